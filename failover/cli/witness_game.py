"""Runs the witness for one game, logs its events and restarts it after errors.

The `failover witness` command runs one such witness per game. If a witness stops permanently, the reason is
logged, and the witnesses for the other games keep running. A storage file that is no longer needed is renamed,
never deleted.
"""

import logging
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from contextlib import asynccontextmanager, contextmanager, suppress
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
from failover.node.membership.admission import DEPARTED
from failover.node.runtime.surroundings import Surroundings

RETRY_FIRST_S, RETRY_MAX_S = 5.0, 300.0
"""The first and the maximum delay before retrying after a temporary error. The delay doubles with each retry."""
SUFFIX, REMOVED = ".db", ".removed"
TicketCallback = Callable[[bool], None]
"""A function that is called once per ticket: with True if the ticket worked, or False if it failed."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Options:
    """The operator's command-line options, which apply to all games."""

    name: str = "witness"
    bind: str = "::"
    ports: Sequence[int] = ()
    """The UDP ports to use, one per game. If empty, any free ports are used."""
    port: int = 0
    """The UDP port of a witness that serves a single game, and so has no `ports`."""
    addresses: Sequence[str] = ()
    """Public addresses to advertise to players. With `ports`, they have no port, and each game adds its own."""
    relay: str | Sequence[str] | None = None
    settings: failover.Settings = field(default_factory=failover.Settings)
    is_brief: bool = False
    """Whether to log only what happens to the witness itself."""


@dataclass(frozen=True, slots=True)
class NewTicket:
    """A ticket for joining a game, together with the callback that reports its success or failure."""

    text: str
    done: TicketCallback = lambda succeeded: None


class WitnessedGame:
    """Keeps the witness for one game running.

    Args:
        path: The game's storage file.
        options: The command-line options of `failover witness`.
        output: Called with each line of log output.
    """

    def __init__(self, path: Path, options: Options, output: Callable[[str], None]) -> None:
        self._path = path
        self._options = options
        self._log = GameLog(output, trio.current_time, options.is_brief)
        self._ticket: NewTicket | None = None
        """The ticket to use for the next attempt to open the witness."""
        self._scope = trio.CancelScope()
        self._retry_delay_s = RETRY_FIRST_S
        self.witness: failover.Witness | None = None
        """The running witness, or None while it is not open."""

    def use_ticket(self, ticket: NewTicket) -> None:
        """Use a new ticket to rejoin the game.

        If the witness is already connected to another member, the ticket is not needed and is reported as
        successful.
        """
        if self.witness is not None and _has_connected_peer(self.witness):
            ticket.done(True)
            return
        if self._ticket is not None:
            self._ticket.done(False)  # report the earlier ticket as failed, because the new one replaces it
        self._ticket = ticket
        self._scope.cancel()

    async def serve(self, ticket: NewTicket | None) -> None:
        """Run the witness, reopening it with backoff after errors, until it stops permanently."""
        self._ticket = ticket
        is_over = False
        while not is_over:
            ticket = self._ticket
            with trio.CancelScope() as self._scope:
                is_over = await self._open()
                if not is_over and ticket is self._ticket:
                    await trio.sleep(self._retry_delay_s)
                    self._retry_delay_s = min(2 * self._retry_delay_s, RETRY_MAX_S)

    async def _open(self) -> bool:
        """Open the witness and run it until it closes.

        Returns True if the witness must stay closed, and False if the caller should open it again.
        """
        try:
            await self.run(self._ticket)
            return True
        except StorageMissing:
            # The witness never joined this game, so stop. Keep the storage file: it contains the witness's private
            # key, which is reused if another ticket for this game arrives.
            return True
        except (BadTicket, NotAdmitted) as error:
            # A witness that was removed while it was offline can use its new ticket only as a new member.
            if DEPARTED in str(error) and self._set_storage_aside():
                return False
            self._log.write(str(error))
            # The ticket was rejected. The witness may already be a member of this game, in which case it needs no
            # ticket. Try again without the ticket.
            self._report_ticket_result(False)
            return False
        except (UsageError, StorageCorrupt) as error:
            self._log.write(str(error))
            self._report_ticket_result(False)
            return True
        except FailoverError as error:
            self._log.write(f"{error}; retrying")
            return False
        except Exception as error:
            logging.getLogger("failover").error("%s: %r", self._path.name, error, exc_info=error)
            self._log.write(f"internal error: {error!r}; retrying")
            return False

    async def run(self, ticket: NewTicket | None) -> None:
        """Run the witness until it is removed from the game. Unlike `serve`, this raises all errors."""
        self._ticket = ticket
        await failover.run_member(self._open_witness, self._log.watch, self._log.on_event)
        self._set_storage_aside()

    def _set_storage_aside(self) -> bool:
        """Rename the storage file after a removal, and return whether that succeeded."""
        old = self._path.with_suffix(REMOVED)
        with suppress(OSError):
            self._path.replace(old)
        self._log.write(f"this witness was removed from the game; you can delete its storage file, {old.name}")
        return not self._path.exists()

    @asynccontextmanager
    async def _open_witness(self) -> AsyncIterator[failover.Witness]:
        options, ticket = self._options, self._ticket
        with self._storage() as (storage, transport):
            addresses = options.addresses
            if transport is not None:
                port = transport.address.port
                addresses = [f"[{each}]:{port}" if ":" in each else f"{each}:{port}" for each in addresses]
            async with failover.open_witness(
                storage=storage,
                ticket=ticket.text if ticket is not None else None,
                name=options.name,
                bind=options.bind,
                port=options.port,
                addresses=addresses,
                relay=options.relay,
                settings=options.settings,
                transport=transport,
                # Leave Python's garbage collector at its defaults. Pauses for garbage collection are too short to
                # affect a witness.
                surroundings=Surroundings(freeze_gc=False),
            ) as witness:
                self.witness, self._retry_delay_s = witness, RETRY_FIRST_S
                self._log.opened(witness, has_joined=ticket is not None)
                self._report_ticket_result(True)
                try:
                    yield witness
                finally:
                    self.witness = None

    @contextmanager
    def _storage(self) -> Iterator[tuple[failover.Storage, failover.UdpTransport | None]]:
        """Open the game's storage file and UDP socket, yield them as a pair, and close both on exit.

        Without the `--ports` option, no socket is opened, and the pair is (storage, None). `open_witness` then
        binds a free port itself.
        """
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
        """Bind a UDP socket to one of the ports from `--ports`.

        The port that this game used last time is preferred, because the other members still send to that port. If
        that port is unavailable, the first free port is used.
        """
        ports = list(self._options.ports)
        noted = storage.get_note(NOTE_PORT)
        for port in [port for port in ports if noted == b"%d" % port] + ports:
            with suppress(PortInUse):
                transport = failover.UdpTransport(self._options.bind, port)
                storage.set_note(NOTE_PORT, b"%d" % port)
                return transport
        raise PortInUse(
            f"all ports from {ports[0]} to {ports[-1]} are in use; specify a larger range with --ports"
        )

    def _report_ticket_result(self, succeeded: bool) -> None:
        ticket, self._ticket = self._ticket, None
        if ticket is not None:
            ticket.done(succeeded)


def _has_connected_peer(witness: failover.Witness) -> bool:
    return any(info.is_connected for info in witness.status().members if info.member != witness.id)
