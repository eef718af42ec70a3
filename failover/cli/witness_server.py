"""The server behind `failover witness`: runs one witness per game, all in a single process.

Each game has its own storage file and task, so a failure in one game does not affect the others. Games come from
three sources: existing storage files in the folder, tickets on the command line, and ticket files that are later
added to the `tickets` subfolder.
"""

import re
from collections.abc import Callable, Sequence
from pathlib import Path

import trio

from failover.cli.witness_game import SUFFIX, NewTicket, Options, TicketCallback, WitnessedGame
from failover.cli.witness_tickets import TicketFolder
from failover.errors import BadTicket, FailoverError
from failover.net.lan import short_code_text
from failover.net.tickets import Ticket
from failover.node.discovery.short_codes import ticket_by_code

GAMES_MAX = 64
POLL_INTERVAL_S = 2.0
"""How often the ticket folder is scanned for new files."""
TICKETS = "tickets"
"""The name of the subfolder for ticket files, inside the storage folder."""


class WitnessServer:
    """Runs a witness for each stored game and for each game that it receives a ticket for.

    Args:
        folder: Contains the storage files and the ticket folder. Created if it does not exist.
        options: The options for all games.
        output: Called with a game's short ID (empty for the server itself) and a line of output.
    """

    def __init__(self, folder: Path, options: Options, output: Callable[[str, str], None]) -> None:
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        self._folder = folder
        self._options = options
        self._output = output
        self.games: dict[str, WitnessedGame] = {}
        """The games that are running or being joined, keyed by hexadecimal cluster ID."""
        self._pending_lookups = 0
        """The number of short code lookups in progress."""
        self._ticket_folder = TicketFolder(folder / TICKETS, self.use_ticket)
        self._nursery: trio.Nursery
        self._has_served = False

    @property
    def is_empty(self) -> bool:
        """True if the storage folder contains no stored games."""
        return not self._stored()

    def _stored(self) -> list[str]:
        return sorted(path.stem for path in self._folder.glob(f"*{SUFFIX}") if _is_cluster(path.stem))

    async def run(self, tickets: Sequence[str]) -> None:
        """Serve games until canceled.

        The server resumes the stored games, uses `tickets` to join new games, and watches the ticket folder for
        more. This method returns early only if `tickets` is not empty, every ticket in it fails, and there is no
        other game to serve.
        """
        async with trio.open_nursery() as self._nursery:
            for name in self._stored():
                self._start_game(name, None)
            # Let the tasks of the resumed games run first. Each of those games must bind the port that it used
            # last time, before a new game can take that port.
            for _ in range(2):
                await trio.lowlevel.checkpoint()
            for ticket in tickets:
                self.use_ticket(ticket, self._record_ticket_result)
            while not tickets or self._has_served or self.games or self._pending_lookups:
                self._ticket_folder.poll()
                await trio.sleep(POLL_INTERVAL_S)

    def use_ticket(self, ticket: str, done: TicketCallback) -> None:
        """Join a game with a ticket or short code. Call `done` with True on success and False on failure."""
        if short_code_text.is_code(ticket):
            self._pending_lookups += 1
            self._nursery.start_soon(self._look_up, ticket, done)
            return
        try:
            name = Ticket.parse(ticket).cluster.hex()
        except BadTicket as error:
            self._output("", str(error))
            done(False)
        else:
            new = NewTicket(ticket, done)
            if name in self.games:
                self.games[name].use_ticket(new)
            else:
                self._start_game(name, new)

    def _record_ticket_result(self, succeeded: bool) -> None:
        self._has_served |= succeeded

    async def _look_up(self, code: str, done: TicketCallback) -> None:
        bind = "0.0.0.0" if ":" in self._options.bind else self._options.bind  # noqa: S104  # all interfaces
        try:
            ticket = await ticket_by_code(code, bind=bind, relay=self._options.relay)
        except FailoverError as error:
            self._output("", str(error))
            done(False)
        else:
            self.use_ticket(ticket, done)
        finally:
            self._pending_lookups -= 1

    def _start_game(self, name: str, ticket: NewTicket | None) -> None:
        if len(self.games) >= GAMES_MAX:
            self._output(
                name[:8], f"cannot serve this game: this process has reached its limit of {GAMES_MAX} games"
            )
            if ticket is not None:
                ticket.done(False)
            return
        game = WitnessedGame(
            self._folder / (name + SUFFIX), self._options, lambda line: self._output(name[:8], line)
        )
        self.games[name] = game
        self._nursery.start_soon(self._serve, name, game, ticket)

    async def _serve(self, name: str, game: WitnessedGame, ticket: NewTicket | None) -> None:
        try:
            await game.serve(ticket)
        finally:
            del self.games[name]


def _is_cluster(name: str) -> bool:
    return re.fullmatch("[0-9a-f]{32}", name) is not None
