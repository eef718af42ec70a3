"""`Rules`: a base class for state machines that need only a move handler. The state is a dict of plain values.

class Coins(Rules):
    def first_state(self):
        return {"coins": 10}

    def play(self, state, move, context):
        state["coins"] -= move["take"]
        return state["coins"]

left = PLAIN.decode(await member.request(PLAIN.encode({"take": 2})))
"""

import hashlib
import logging
from collections.abc import Iterable, Iterator
from typing import Any

from failover import Context, MalformedBytes
from failover.machines.coding import PLAIN, round_trip

log = logging.getLogger("failover")

CHUNK_SIZE = 60_000


class Rules:
    """Base class for a small state machine: override `first_state` and `play`. Games should use `failover.rooms`.

    Pass an instance to `open_member` or `start_member`. This class implements `view`, `snapshot`, `restore` and
    `digest` for you. It serializes the whole state after every move, which is fast enough for states of up to
    about 10 kB. For a larger state, implement `StateMachine` directly or use `open_dictionary`.
    """

    def __init__(self) -> None:
        self._state = self.first_state()
        self._stored, self._state = round_trip(self._state)

    def first_state(self) -> dict[Any, Any]:
        """Return the initial state of a new game.

        The state may contain None, bool, int, float, str and bytes values, and lists and dicts of these.
        """
        return {}

    def play(self, state: dict[Any, Any], move: Any, context: Context) -> Any:
        """Handle a player's move, and return the reply for that player.

        Modify `state` in place. To reject the move, leave `state` unchanged.

        This method must be deterministic and depend only on its arguments. Use `context.time` for the clock and
        `context.random` for random numbers.

        If the method raises an exception, the state is rolled back. The player then receives a reply that
        describes the exception, such as `{"error": "ValueError: not your turn"}`.
        """
        raise NotImplementedError(f"{type(self).__name__} needs a method `play(self, state, move, context)`")

    # --- the StateMachine interface ---

    def apply(self, command: bytes, context: Context) -> bytes:
        """Decode a move, pass it to `play` and encode the reply. Rolls the state back if `play` raises."""
        try:
            reply = PLAIN.encode(self.play(self._state, PLAIN.decode(command), context))
            # Serialize and deserialize the state, so that it is identical to the state of a member that restored
            # it from a snapshot. For example, this turns tuples into lists.
            self._stored, self._state = round_trip(self._state)
        # These errors may occur on only some computers, so turning them into a reply would make members diverge.
        except MemoryError, RecursionError:
            raise
        except Exception as error:
            # Do not log MalformedBytes. It means that a player sent an undecodable move, not that `play` has a
            # bug.
            if not isinstance(error, MalformedBytes):
                log.warning(
                    "%s.play raised an exception; the state was rolled back", type(self).__name__, exc_info=error
                )
            self._state = PLAIN.decode(self._stored)
            return PLAIN.encode({"error": f"{type(error).__name__}: {error}"[:200]})
        return reply

    def view(self) -> dict[Any, Any]:
        """Return a deep copy of the state, so that readers cannot affect the replicated state."""
        state: dict[Any, Any] = PLAIN.decode(self._stored)
        return state

    def snapshot(self) -> Iterator[bytes]:
        """Yield the serialized state in chunks."""
        stored = self._stored
        return (stored[at : at + CHUNK_SIZE] for at in range(0, len(stored), CHUNK_SIZE))

    def restore(self, chunks: Iterable[bytes]) -> None:
        """Replace the state with one that `snapshot` produced."""
        self._stored = b"".join(chunks)
        self._state = PLAIN.decode(self._stored)

    def digest(self) -> bytes:
        """Return a 16-byte hash of the serialized state."""
        return hashlib.blake2b(self._stored, digest_size=16).digest()
