"""One of the games that `failover witness` serves: its witness is opened, logged, and opened again if need be.

It ends with a line that says why, and no other game ends with it. A storage that is of no more use gets another
name; nothing is ever deleted.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path

import trio

import failover
from failover.cli.witness_log import GameLog
from failover.errors import (
    BadTicket,
    FailoverError,
    NotAdmitted,
    PortInUse,
    StorageCorrupt,
    StorageMissing,
    UsageError,
)
from failover.node.bootstrap.startup import NOTE_PORT
from failover.node.runtime.surroundings import Surroundings

AGAIN_FIRST_S, AGAIN_MAX_S = 5.0, 300.0
"""What may work the next time is tried again after this long; doubled each time."""
SUFFIX, REMOVED = ".db", ".removed"
Done = Callable[[bool], None]
"""Called once, with whether a ticket was useful."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Options:
    """What the operator chose for all games."""

    name: str = "witness"
    bind: str = "::"
    ports: Sequence[int] = ()
    """One for each game; empty: any free ones."""
    addresses: Sequence[str] = ()
    """Without a port: each game has its own."""
    settings: failover.Settings = field(default_factory=failover.Settings)


@dataclass(frozen=True, slots=True)
class NewTicket:
    """A ticket, and what to call when it has been tried."""

    text: str
    done: Done


class WitnessedGame:
    """One game, and its witness.

    Args:
        path: its storage.
        options: the operator's.
        say: called with a line for people.
    """

    def __init__(self, path: Path, options: Options, say: Callable[[str], None]) -> None:
        self._path = path
        self._options = options
        self._log = GameLog(say, trio.current_time)
        self._ticket: NewTicket | None = None
        """The ticket with which it is opened next."""
        self._scope = trio.CancelScope()
        self._pause_s = AGAIN_FIRST_S
        self.witness: failover.Witness | None = None
        """While it is open."""

    def take(self, ticket: NewTicket) -> None:
        """Join with this ticket, unless the witness hears another member already."""
        if self.witness is not None and _hears_another(self.witness):
            ticket.done(True)
            return
        if self._ticket is not None:
            self._ticket.done(False)  # a newer one takes its place
        self._ticket = ticket
        self._scope.cancel()

    async def serve(self, ticket: NewTicket | None) -> None:
        """Be its witness until that has ended for good."""
        self._ticket = ticket
        is_over = False
        while not is_over:
            ticket = self._ticket
            with trio.CancelScope() as self._scope:
                is_over = await self._open()
                if not is_over and ticket is self._ticket:
                    await trio.sleep(self._pause_s)
                    self._pause_s = min(2 * self._pause_s, AGAIN_MAX_S)

    async def _open(self) -> bool:
        """Open it once, and stay until it is closed; returns whether it is over for good."""
        try:
            return await self._stay()
        except StorageMissing:
            return True  # it never joined; the next ticket goes on with the key that is in there
        except (BadTicket, NotAdmitted) as error:
            self._log.write(str(error))
            self._tried(False)  # it may be a member already: try again without it
            return False
        except (UsageError, StorageCorrupt) as error:
            self._log.write(str(error))
            self._tried(False)
            return True
        except FailoverError as error:
            self._log.write(f"{error}; trying again")
            return False
        except Exception as error:
            logging.getLogger("failover").error("%s: %r", self._path.name, error, exc_info=error)
            self._log.write(f"a bug in this program: {error!r}; trying again")
            return False
        finally:
            self.witness = None

    async def _stay(self) -> bool:
        options, ticket = self._options, self._ticket
        with self._storage() as (storage, transport):
            port = transport.address.port if transport is not None else 0
            async with failover.open_witness(
                storage=storage,
                ticket=ticket.text if ticket is not None else None,
                name=options.name,
                bind=options.bind,
                addresses=[f"[{each}]:{port}" if ":" in each else f"{each}:{port}" for each in options.addresses],
                settings=options.settings,
                transport=transport,
                surroundings=Surroundings(tends_garbage=False),  # a short pause does no harm here
            ) as witness:
                self.witness, self._pause_s = witness, AGAIN_FIRST_S
                self._log.opened(witness, has_joined=ticket is not None)
                self._tried(True)
                was_removed = await self._log.follow(witness)
        if was_removed:
            old = self._path.with_suffix(REMOVED)
            with suppress(OSError):
                self._path.replace(old)
            self._log.write(f"the members removed this witness; {old.name} is of no more use")
        return was_removed

    @contextmanager
    def _storage(self) -> Iterator[tuple[failover.Storage, failover.UdpTransport | None]]:
        """The storage, and the socket if the operator chose ports; closed afterwards."""
        storage = failover.SqliteStorage(self._path)
        try:
            transport = self._transport(storage) if self._options.ports else None
            try:
                yield storage, transport
            finally:
                if transport is not None:
                    transport.close()
        finally:
            storage.close()

    def _transport(self, storage: failover.Storage) -> failover.UdpTransport:
        """On the port of the last run, else on the first that is free: others remember where it was."""
        ports = list(self._options.ports)
        noted = storage.get_note(NOTE_PORT)
        for port in [port for port in ports if noted == b"%d" % port] + ports:
            with suppress(PortInUse):
                transport = failover.UdpTransport(self._options.bind, port)
                storage.set_note(NOTE_PORT, b"%d" % port)
                return transport
        raise PortInUse(f"none of the ports {ports[0]} to {ports[-1]} is free; give more of them")

    def _tried(self, was_useful: bool) -> None:
        ticket, self._ticket = self._ticket, None
        if ticket is not None:
            ticket.done(was_useful)


def _hears_another(witness: failover.Witness) -> bool:
    return any(info.is_connected for info in witness.status().members if info.member != witness.id)
