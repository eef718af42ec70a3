"""Records the moves in each member's history, and checks the promises that players rely on.

The ledger sees only commands, committed log entries and the states that they lead to. It knows nothing of how the
library recognizes a retry, or of how it chooses between two copies of a game.
"""

import enum
import hashlib
from collections import defaultdict
from collections.abc import Iterable, Iterator

from failover.rooms.machine import RoomMachine
from failover.rooms.protocol.answers import last_call_in, parse_answer_untrusted
from failover.rooms.protocol.changes import NOT_APPLIED, Change, parse_change_untrusted, parse_part_untrusted
from failover.rooms.protocol.commands import Command, GuestCall, parse_command_untrusted
from failover.rooms.protocol.play import count_accepted
from failover.rooms.protocol.state import RoomState
from failover.rooms.rules.schema import Schema
from failover.state.state_machine import Context
from failover.testing.checkers import Violation
from failover.testing.simulation.world import World


class Effect(enum.Enum):
    """What a guest's call did to the room."""

    NONE = enum.auto()
    CHANGED = enum.auto()
    UNKNOWN = enum.auto()
    """The room has changed, but a timer was due too."""


class Ledger:
    """The moves of one run. Each is identified by a description that no other move has."""

    def __init__(self) -> None:
        self.confirmed: set[str] = set()
        """The moves that any member has applied, or that any phone has been told were accepted."""
        self.generations: defaultdict[bytes, set[str]] = defaultdict(set)
        """The moves in each copy of the game."""
        self.given_up: set[bytes] = set()
        """The generations that a player has given up, by rejoining another one or by leaving the room."""
        self.snapshots: dict[bytes, frozenset[str]] = {}
        """The moves that each snapshot includes, by its hash."""
        self.effects: dict[tuple[str, bytes, int], Effect] = {}
        """The guests' calls that have changed a streamed game, by id and by the resulting branch and revision."""

    def record_command(self, command: Command, before: RoomState, after: RoomState) -> None:
        """Record the effect of a command alone, because its log entry can also hold streamed ticks."""
        if isinstance(command, GuestCall) and after.branch and after.revision != before.revision:
            self.effects[command.call_id, after.branch, after.revision] = _effect_at(before, after.time)

    def give_up(self, generation: bytes, moves: set[str]) -> None:
        """Record a player's consent to lose a copy. Its `moves` may all be older than its generation."""
        self.given_up.add(generation)
        self.generations[generation] |= moves

    def must_survive(self) -> set[str]:
        """Return the confirmed moves that no player has agreed to lose."""
        return self.confirmed.difference(*(self.generations[each] for each in self.given_up))


class AuditedMachine(RoomMachine):
    """A room's state machine that also knows which moves have led to its state."""

    def __init__(self, schema: Schema, ledger: Ledger, world: World) -> None:
        super().__init__(schema)
        self._ledger = ledger
        self._world = world
        self.moves: set[str] = set()

    def apply(self, command: bytes, context: Context) -> bytes:
        """Apply a log entry, and record its moves."""
        before = self.room
        earlier_parts = self._parts
        if context.epoch.generation != self._generation:
            self._ledger.generations[context.epoch.generation] |= self.moves
        reply = super().apply(command, context)
        part = parse_part_untrusted(command)
        if part is not None and part.is_move and reply != NOT_APPLIED:
            change = parse_change_untrusted(bytes(earlier_parts[: part.offset]) + part.data)
            self._world.run_checker(self._record, change, before, context)
        if self.room.inputs != before.inputs or self.room.input_revision > before.input_revision:
            self._confirm(f"the input in {_entry_name(context)}", context)
        return reply

    def snapshot(self) -> Iterator[bytes]:
        """Return a snapshot, and remember its moves."""
        chunks = list(super().snapshot())
        self._ledger.snapshots[_hash(chunks)] = frozenset(self.moves)
        return iter(chunks)

    def restore(self, chunks: Iterable[bytes]) -> None:
        """Restore a snapshot, with its moves."""
        chunks = list(chunks)
        super().restore(chunks)
        self.moves = set(self._ledger.snapshots[_hash(chunks)])

    def _record(self, change: Change, before: RoomState, context: Context) -> None:
        command = parse_command_untrusted(change.moves) if isinstance(change.moves, bytes) else None
        if isinstance(command, GuestCall):
            move = command.call_id
            effect = self._effect_of(move, before, context.time)
            if move in self.moves:
                self._check_retry(move, effect)
                return
            last_call = last_call_in(parse_answer_untrusted(change.reply).outcome)
            if last_call is None or last_call.call_id != move or effect is Effect.NONE:
                return  # the move was not run
        else:
            move = _entry_name(context)
        if count_accepted(change):
            self._confirm(move, context)

    def _effect_of(self, call_id: str, before: RoomState, time: float) -> Effect:
        room = self.room
        if room.revision == before.revision:
            return Effect.NONE
        if room.branch:
            return self._ledger.effects.get((call_id, room.branch, room.revision), Effect.NONE)
        return _effect_at(before, time)

    def _confirm(self, move: str, context: Context) -> None:
        self.moves.add(move)
        self._ledger.confirmed.add(move)
        self._ledger.generations[context.epoch.generation].add(move)

    def _check_retry(self, move: str, effect: Effect) -> None:
        self._world.happened["guest's retry applied"] += 1
        if effect is Effect.CHANGED:
            raise Violation(f"{move} changed the room twice")


def _effect_at(before: RoomState, time: float) -> Effect:
    """Return the effect of a command that has increased the revision."""
    if any(each.deadline <= before.clock.read(time) for each in before.timers):
        return Effect.UNKNOWN
    return Effect.CHANGED


def _entry_name(context: Context) -> str:
    return f"log entry {context.index} of generation {context.epoch.generation.hex()[:6]}"


def _hash(chunks: list[bytes]) -> bytes:
    return hashlib.blake2b(b"".join(chunks), digest_size=16).digest()
