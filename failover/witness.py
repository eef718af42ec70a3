"""Witnesses: members that vote but do not run the game, such as an always-on tiebreaker for two players.

async with failover.open_witness(storage="witness.db", ticket=ticket) as witness:
    async for event in witness.events(): ...

A witness is an ordinary member whose state machine is `WitnessMachine`. It votes and helps to renew the host's
lease. It stores the log and the latest snapshot, but ignores the application's data in them. It never becomes the
host and sends no application requests.
"""

import os
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager

from failover.events import Event
from failover.member import Member, open_member
from failover.net.sockets import Transport
from failover.node.hosting.host import Host
from failover.node.runtime.surroundings import Surroundings
from failover.node.status import Status
from failover.settings import Settings
from failover.state.state_machine import WitnessMachine
from failover.storage.contract import Storage
from failover.util.trio_tools import ki_protected


@ki_protected
class Witness:
    """A running witness: a member that votes but does not run the game.

    Create it with `open_witness`, and use it only from the trio event loop that opened it.
    """

    def __init__(self, member: Member) -> None:
        self.id = member.id
        """The witness's member id: the public key that was generated with its storage."""
        self.address = member.address
        """The primary local address on which the witness listens."""
        self._member = member
        self._lifecycle = member._lifecycle

    @property
    def fingerprint(self) -> str:
        """A 16-character hash of the witness's public key.

        To verify the witness's identity, compare this with the `JoinRequested.fingerprint` that the host receives.
        """
        return self._member.fingerprint

    def status(self) -> Status:
        """Return an immutable report on the witness's status and on what it knows about the other members.

        The report's `digest` field is empty, because a witness has no application state to hash.
        """
        return self._member.status()

    def events(self) -> AsyncIterator[Event]:
        """Return an async iterator over the witness's events. The last event is `Stopped`.

        Only one task may read events. That task can leave the `async for` loop and continue reading later. A
        witness never receives `BecomeHost` or `StateDiverged`. A `MemberLeft` event with the witness's own id
        means that the witness is no longer a member, and its storage file can be deleted.
        """
        return self._member.events()

    def poll(self) -> list[Event]:
        """Return the events that have occurred since the last call. Never blocks."""
        return self._member.poll()

    async def leave(self) -> None:
        """Permanently leave the cluster. The storage file can then be deleted.

        This call waits until the other members no longer need the witness. They can then recover without the
        witness even if they crash immediately afterward. If the other members stop responding, the call returns
        after `Settings.request_timeout_s`.

        Raises:
            OutcomeUnknown: No host responded in time. The request to leave may still take effect.
        """
        await self._member.leave()


@ki_protected
@asynccontextmanager
async def open_witness(
    *,
    storage: Storage | str | os.PathLike[str],
    ticket: str | None = None,
    name: str = "witness",
    bind: str = "::",
    port: int = 0,
    addresses: Sequence[str] = (),
    relay: str | Sequence[str] | None = None,
    port_mapping: bool | None = None,
    settings: Settings | None = None,
    transport: Transport | None = None,
    wake: Callable[[], None] | None = None,
    surroundings: Surroundings | None = None,
) -> AsyncIterator[Witness]:
    """Open a witness, a member that votes but does not run the game. Use it with `async with`.

    If the storage already belongs to a witness, that witness resumes. Otherwise a new witness joins with `ticket`.

    With a witness, a game of two players survives the loss of one computer, and a game of four the loss of two.
    The witness needs none of the game's code, so it works with any game that uses this library. A cluster admits
    at most one witness. The cluster makes the witness a voter only if an extra voter lets the cluster survive more
    failures. Otherwise, the witness only stores the log.

    Args:
        storage: The path of the storage file, or a `Storage`. It must not be a player's storage, because a player
            cannot become a witness.
        ticket: A ticket from `invite()` or a code from `short_code()`. A witness needs no special ticket. The
            application can recognize a witness by `MemberJoined.is_witness`. If `Settings.confirm_identity` is on,
            the application can also check `JoinRequested.is_witness` before admitting the witness.
        settings: As for `open_member`. Use the same settings as the players if possible. The defaults also work
            with any cluster, because the witness learns the players' timeouts from their messages.

    Raises:
        NotAdmitted: The cluster refused the witness, possibly because the cluster already has a witness.
        UsageError: The storage belongs to a player.

    The other arguments and exceptions are those of `open_member`.

    When the `async with` block exits, even by cancellation, the witness stops being a voter but remains a member.
    Call `leave()` to end the membership.
    """
    async with open_member(
        WitnessMachine(),
        storage=storage,
        ticket=ticket,
        serve=_serve,
        name=name,
        bind=bind,
        port=port,
        addresses=addresses,
        relay=relay,
        port_mapping=port_mapping,
        settings=settings,
        transport=transport,
        wake=wake,
        fitness=_unknown_fitness,
        surroundings=surroundings,
    ) as member:
        yield Witness(member)


async def _serve(host: Host) -> None:
    raise AssertionError("a witness never hosts")


def _unknown_fitness() -> int:
    """Return 0, the fitness score that means "unknown".

    Fitness measures how suitable a computer is as the host. A witness never hosts, so it skips the measurement.
    """
    return 0
