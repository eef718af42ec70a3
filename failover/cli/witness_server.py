"""`failover witness` at work: one process, and many games, each with a storage and a task of its own.

What ends one game does not end the others. The games are those with a storage in the folder, those of the tickets
on the command line, and those whose tickets are put into the folder `tickets` later.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from pathlib import Path

import trio

from failover.cli.witness_game import SUFFIX, Done, NewTicket, Options, WitnessedGame
from failover.cli.witness_tickets import TicketFolder
from failover.errors import BadTicket, FailoverError
from failover.net.lan import short_code_text
from failover.net.tickets import Ticket
from failover.node.discovery.short_codes import ticket_by_code

GAMES_MAX = 64
LOOK_S = 2.0
"""How often the folder of tickets is looked into."""
TICKETS = "tickets"
"""The name of the folder of tickets, in that of the storages."""


class WitnessServer:
    """See the module's docstring.

    Args:
        folder: holds the storages and the folder of tickets; is made if it is not there.
        options: for all games.
        say: called with the short name of a game, or nothing, and a line.
    """

    def __init__(self, folder: Path, options: Options, say: Callable[[str, str], None]) -> None:
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        self._folder = folder
        self._options = options
        self._say = say
        self.games: dict[str, WitnessedGame] = {}
        """Those that are served or tried, by the cluster's id in hexadecimal."""
        self._looked_up = 0
        """Short codes that are being looked up."""
        self._ticket_folder = TicketFolder(folder / TICKETS, self.take)
        self._nursery: trio.Nursery
        self._has_served = False

    @property
    def is_empty(self) -> bool:
        """Whether the folder holds no game's storage."""
        return not self._stored()

    def _stored(self) -> list[str]:
        return sorted(path.stem for path in self._folder.glob(f"*{SUFFIX}") if _is_cluster(path.stem))

    async def run(self, tickets: Sequence[str]) -> None:
        """Resume what the folder holds, join with the tickets, take what comes; until cancelled.

        Returns if there were tickets and none was useful, and there is no other game to serve.
        """
        async with trio.open_nursery() as self._nursery:
            for name in self._stored():
                self._begin(name, None)
            for _ in range(2):  # those have the ports of their last run now, before any newcomer looks for one
                await trio.lowlevel.checkpoint()
            for ticket in tickets:
                self.take(ticket, self._tried)
            while not tickets or self._has_served or self.games or self._looked_up:
                self._ticket_folder.look()
                await trio.sleep(LOOK_S)

    def take(self, ticket: str, done: Done) -> None:
        """Use a ticket, or a short code; `done` is called once it is known whether it was useful."""
        if short_code_text.is_code(ticket):
            self._looked_up += 1
            self._nursery.start_soon(self._look_up, ticket, done)
            return
        try:
            name = Ticket.parse(ticket).cluster.hex()
        except BadTicket as error:
            self._say("", str(error))
            done(False)
        else:
            new = NewTicket(ticket, done)
            if name in self.games:
                self.games[name].take(new)
            else:
                self._begin(name, new)

    def _tried(self, was_useful: bool) -> None:
        self._has_served |= was_useful

    async def _look_up(self, code: str, done: Done) -> None:
        bind = self._options.bind
        try:
            ticket = await ticket_by_code(code, bind="0.0.0.0" if ":" in bind else bind)  # noqa: S104  # the word for "all"
        except FailoverError as error:
            self._say("", str(error))
            done(False)
        else:
            self.take(ticket, done)
        finally:
            self._looked_up -= 1

    def _begin(self, name: str, ticket: NewTicket | None) -> None:
        if len(self.games) >= GAMES_MAX:
            self._say(name[:8], f"not served: this process has {GAMES_MAX} games already")
            if ticket is not None:
                ticket.done(False)
            return
        game = WitnessedGame(self._folder / (name + SUFFIX), self._options, lambda line: self._say(name[:8], line))
        self.games[name] = game
        self._nursery.start_soon(self._serve, name, game, ticket)

    async def _serve(self, name: str, game: WitnessedGame, ticket: NewTicket | None) -> None:
        try:
            await game.serve(ticket)
        finally:
            del self.games[name]


def _is_cluster(name: str) -> bool:
    return re.fullmatch("[0-9a-f]{32}", name) is not None
