"""The lobby screen: seats, invites, game options and chat.

The lobby's state is replicated, so it survives a host migration.
"""

import time
from pathlib import Path
from typing import TYPE_CHECKING

from demo_game.play.network_text import IN_WINDOW, code_reach
from demo_game.rules.bots import Skill
from demo_game.rules.land import SIZES
from demo_game.rules.palette import AMBER, CARD, GREEN, LEAF, QUIET, ROW, SEATS
from demo_game.rules.rules import PLAYERS_MAX
from demo_game.table.commands import AddBot, Kick, Option, Ready, RemoveBot, SetOption, Start
from demo_game.table.table import Phase, Seat, abbreviate_names
from demo_game.window.drawing import glyphs, shapes
from demo_game.window.drawing.fields import Field
from demo_game.window.drawing.frame_context import FrameContext
from demo_game.window.drawing.page import Box, Page
from demo_game.window.drawing.shapes import ink
from demo_game.window.screens.chat import ChatBox
from demo_game.window.screens.host_banner import banner
from demo_game.window.screens.network_card import Network
from demo_game.window.screens.overlays import ContinueAloneCard, Pause, SplitCard
from demo_game.window.screens.rules_card import Rules
from demo_game.window.screens.running_games import rejoin, rejoin_button, running_games
from demo_game.window.screens.screen import Screen, ScreenContext

if TYPE_CHECKING:
    from demo_game.client.client import Client

CODE_SIZES = (29.0, 25.0, 21.0)
TURNS_S = (0, 15, 30, 45, 60, 90, 120, 300, 600)
REJOIN_OFFER_S = 43_200.0
"""For this many seconds (12 hours) after the player leaves a game, new lobbies offer to rejoin it."""
ROUNDS = (5, 10, 15, 20, 30, 40, 60, 99)


class Lobby(Screen):
    """The lobby screen, where players gather before a game.

    After the game is started, the lobby stays visible briefly while the members agree on a random seed for the
    dice.
    """

    name = "lobby"

    def __init__(self, context: ScreenContext) -> None:
        super().__init__()
        self._context = context
        self._skill = Skill.MEDIUM
        self._chat = ChatBox(context)
        self.fields = {"chat": Field(length_max=200)}
        here = context.client.config.data.absolute() if context.client is not None else None
        left = [game for game in running_games(context.saved) if Path(game.folder) != here]
        self._previous_game = next(
            (game for game in left if game.people and time.time() - game.at < REJOIN_OFFER_S), None
        )
        """A recent multiplayer game that may still be running, or None.

        The lobby offers to rejoin that game, in case the player opened a new lobby by mistake.
        """

    def page(self, frame_context: FrameContext) -> Page:
        page = Page(frame_context)
        client = self._context.client
        if client is None:
            return page
        left, top = (frame_context.width - 1200) / 2, (frame_context.height - 720) / 2
        page.title(left, top + 54)
        self._seats(page, Box(left, top + 126, 584, 496))
        self._invites(page, Box(left + 600, top + 126, 600, 224))
        self._options(page, Box(left + 600, top + 366, 292, 256))
        self._chat.draw(page, Box(left + 908, top + 366, 292, 256), self.fields["chat"])
        self._foot(page, Box(left, top + 638, 1200, 58))
        above = Box(left + 600, top + 42, 600, 52)
        if banner(page, self._context, above):
            return page
        if client.crash_warning:
            page.panel(above, shapes.mixed(CARD, AMBER, 12))
            page.paragraph(client.crash_warning, above.inset(16, 4), 15.0, AMBER, layer=2)
        elif self._previous_game is not None and self._is_empty:
            rejoin_button(page, "back", above, self._previous_game)
        elif client.crash_note:
            page.panel(above, CARD)
            page.paragraph(client.crash_note, above.inset(12, 6), 13.5, QUIET, layer=2)
        return page

    @property
    def _is_empty(self) -> bool:
        """True if no other human player has a seat."""
        client = self._context.client
        return client is not None and all(
            seat.member == client.me for seat in client.table.seats if seat.is_person
        )

    # --- seats ---

    def _seats(self, page: Page, box: Box) -> None:
        client = self._context.client
        assert client is not None
        table = client.table
        page.card(box)
        page.write("Lobby", box.x + 24, box.y + 32, 20.0, room=160, bold=True)
        sitting = f"{len(table.seats)} of {table.options.players} seats taken"
        page.write(sitting, box.right - 24, box.y + 32, 15.0, QUIET, room=240, anchor="right")
        for number in range(table.options.players):
            row = Box(box.x + 24, box.y + 60 + 52.5 * number, box.width - 48, 46)
            if number < len(table.seats):
                self._seat(page, row, table.seats[number])
            else:
                self._open_seat(page, row, number)

    def _seat(self, page: Page, row: Box, seat: Seat) -> None:
        client = self._context.client
        assert client is not None
        page.panel(row, ROW, radius=8.0)
        page.badge(seat.colour, Box(row.x + 9, row.y + 9, 28, 28), SEATS[seat.colour])
        right = row.right - 14
        if not seat.is_person:
            button = Box(row.right - 46, row.y + 6, 38, 34)
            page.button(f"unbot {seat.colour}", button, "×", size=20.0)
            right = button.x - 10
        elif client.table.moderator == client.me and seat.member != client.me:
            button = Box(row.right - 46, row.y + 6, 38, 34)
            page.button(f"kick {seat.colour}", button, "×", size=20.0)
            right = button.x - 10
        state, colour = self._state(seat)
        width = page.write(state, right, row.middle[1], 15.0, colour, room=190, anchor="right", layer=2)
        name_x = row.x + 50
        if seat.is_person and seat.member == client.table.host:
            page.draw(glyphs.crown(name_x + 9, row.middle[1] - 1, 19.0, ink(AMBER)), 2)
            name_x += 28
        you = " (you)" if seat.member == client.me and seat.is_person else ""
        room = right - min(width, 190) - 12 - name_x
        tail = page.frame_context.measure(you, 17.0, False)
        name = page.truncated(seat.name, 17.0, room - tail)
        page.write(name + you, name_x, row.middle[1], 17.0, room=room, layer=2)

    def _state(self, seat: Seat) -> tuple[str, tuple[int, int, int]]:
        client = self._context.client
        assert client is not None
        if seat.skill:
            return f"{Skill(seat.skill).name.capitalize()} bot", QUIET
        if seat.away_ms:
            return "Away", AMBER
        hosts = "Host · " if seat.member == client.table.host else ""
        return (f"{hosts}Ready", GREEN) if seat.nonce_hash else (f"{hosts}Not ready", QUIET)

    def _open_seat(self, page: Page, row: Box, number: int) -> None:
        page.panel(row, shapes.mixed(CARD, ROW, 45), radius=8.0)
        page.write("Open seat", row.x + 50, row.middle[1], 16.0, QUIET, room=200, layer=2)
        client = self._context.client
        if client is not None and client.place >= 0 and number == len(client.table.seats):
            page.button(
                "skill", Box(row.right - 252, row.y + 6, 112, 34), self._skill.name.capitalize(), size=15.0
            )
            page.button("bot", Box(row.right - 130, row.y + 6, 120, 34), "+ Add bot", size=15.0)

    # --- invites ---

    def _invites(self, page: Page, box: Box) -> None:
        client = self._context.client
        assert client is not None
        page.card(box)
        inner = box.inset(24, 20)
        room = inner.width
        page.write("Invite players", inner.x, inner.y + 12, 20.0, room=room, bold=True)
        if not client.ticket:
            text = client.code_error or "Any player can invite others to this table."
            page.paragraph(text, Box(inner.x, inner.y + 40, room, 70), 15.0, QUIET)
            page.button("invite", Box(inner.x, inner.bottom - 50, 260, 50), "Create a code and ticket")
            return
        if client.code:
            self._code(page, Box(inner.x, inner.y + 30, room, 106), client)
        else:
            page.paragraph(
                f"No code available. {client.code_error}", Box(inner.x, inner.y + 34, room, 90), 15.0, AMBER
            )
        chip = Box(inner.x, inner.bottom - 46, room - 136, 52)
        page.panel(chip, ROW, radius=8.0)
        page.write(client.ticket, chip.x + 12, chip.middle[1], 14.0, QUIET, room=chip.width - 24, layer=2)
        page.button("copy", Box(chip.right + 10, chip.y, 126, chip.height), "Copy ticket", "Ctrl+C", size=15.0)

    def _code(self, page: Page, box: Box, client: Client) -> None:
        """Draw the short code, and below it where the code works."""
        code = client.code
        status = client.status
        chip = Box(box.x, box.y, box.width, 44)
        page.panel(chip, LEAF)
        # A code with many wide letters needs a smaller font, because a truncated code is useless.
        room = chip.width - 16
        size = next((each for each in CODE_SIZES if page.frame_context.measure(code, each, True) <= room), 18.0)
        page.write(code, *chip.middle, size, room=room, bold=True, anchor="center", layer=2)
        if status is not None:
            colour = QUIET if status.relay is None else GREEN if status.relay.is_connected else AMBER
            note = Box(box.x, chip.bottom + 4, box.width, box.bottom - chip.bottom - 4)
            reach = code_reach(status, IN_WINDOW, maps_port=client.config.map_port)
            page.paragraph(reach, note, 14.0, colour, gap=1.35)

    # --- game options ---

    def _options(self, page: Page, box: Box) -> None:
        client = self._context.client
        assert client is not None
        page.card(box)
        inner = box.inset(24, 20)
        options, mine = client.table.options, client.place >= 0
        page.write("Game", inner.x, inner.y + 12, 20.0, room=120, bold=True)
        clock = f"{options.turn_s} s" if options.turn_s else "No limit"
        rows = (
            ("players", "Seats", str(options.players)),
            ("map", "Map", options.size.name.capitalize()),
            ("turn", "Turn", clock),
            ("rounds", "Rounds", str(options.rounds)),
        )
        for number, (name, label, value) in enumerate(rows):
            page.choice(
                name, Box(inner.x, inner.y + 44 + 44 * number, inner.width, 36), label, value, enabled=mine
            )

    def _foot(self, page: Page, box: Box) -> None:
        client = self._context.client
        assert client is not None
        page.button("pause", Box(box.x, box.y, 130, box.height), "Menu", "Esc")
        page.button("rules", Box(box.x + 142, box.y, 130, box.height), "Rules", "F1")
        page.button("network", Box(box.x + 284, box.y, 130, box.height), "Network", "F2")
        if client.place < 0:
            full = len(client.table.seats) >= client.table.options.players
            text = "Spectating. All seats are taken." if full else "You are spectating."
            button = Box(box.right - 238, box.y, 238, box.height)
            page.write(text, button.x - 24, box.middle[1], 17.0, AMBER, room=340, anchor="right")
            page.button("sit", button, "Take a seat", kind="main", enabled=not full)
            return
        if client.table.phase is Phase.REVEAL:
            message = "Seeding the dice…"
            page.write(message, box.right, box.middle[1], 18.0, AMBER, room=500, anchor="right")
            return
        ready = bool(client.table.seats[client.place].nonce_hash)
        start = Box(box.x + 850, box.y, 350, box.height)
        waits = self._start_blocker()
        page.button(
            "ready",
            Box(box.x + 600, box.y, 238, box.height),
            "You are ready" if ready else "Ready",
            "R to cancel" if ready else "R",
            kind="on" if ready else "main",
        )
        page.button(
            "start",
            start,
            "Start game",
            waits or "Enter",
            kind="main" if ready else "quiet",
            enabled=not waits,
        )

    def _start_blocker(self) -> str:
        """Return the reason that the game cannot start yet, or "" if it can."""
        client = self._context.client
        assert client is not None
        seats = client.table.seats
        if len(seats) < 2:
            return "Two players are required"
        late = [s.name for s in seats if s.is_person and not s.nonce_hash and not s.away_ms]
        if late:
            return f"Waiting for {abbreviate_names(late)}"
        return ""

    # --- input ---

    def act(self, name: str) -> None:
        client = self._context.client
        if client is None:
            return
        match name.split(" "):
            case ["bot"]:
                client.ask(AddBot(self._skill))
            case ["skill"]:
                self._skill = Skill(self._skill % len(Skill) + 1)
            case ["unbot", colour]:
                client.ask(RemoveBot(int(colour)))
            case ["kick", colour]:
                client.ask(Kick(int(colour)))
            case ["ready"]:
                seat = client.table.seats[client.place]
                client.ask(Ready(b"") if seat.nonce_hash else client.ready())
            case ["start"]:
                client.ask(Start())
            case ["invite"]:
                client.invite()
            case ["sit"]:
                client.sit_down()
            case ["copy"]:
                self.key("copy")
            case ["players" | "map" | "turn" | "rounds" as what, sign]:
                client.ask(self._stepped(what, 1 if sign == "+" else -1))
            case _:
                self._act_other(name)

    def _act_other(self, name: str) -> None:
        """Handle the buttons that open a dialog or rejoin the previous game, and the banner's buttons.

        Any other action is passed on to the chat box.
        """
        context, client = self._context, self._context.client
        match name:
            case "pause":
                context.open_overlay(Pause(context))
            case "rules":
                context.open_overlay(Rules(context))
            case "network":
                context.open_overlay(Network(context))
            case "wait" if client is not None:
                client.keep_waiting()
            case "alone":
                context.open_overlay(ContinueAloneCard(context))
            case "split":
                context.open_overlay(SplitCard(context))
            case "back" if self._previous_game is not None:
                context.leave_table(for_good=True)
                rejoin(context, self._previous_game)
            case _:
                self._chat.act(name, self.fields["chat"])

    def _stepped(self, what: str, by: int) -> SetOption:
        client = self._context.client
        assert client is not None
        options = client.table.options
        match what:
            case "players":
                least = max(2, len(client.table.seats))
                return SetOption(
                    Option.PLAYERS, (options.players - least + by) % (PLAYERS_MAX + 1 - least) + least
                )
            case "map":
                return SetOption(Option.MAP, (options.map + by) % len(SIZES))
            case "turn":
                return SetOption(Option.TURN, _next(TURNS_S, options.turn_s, by))
            case _:
                return SetOption(Option.ROUNDS, _next(ROUNDS, options.rounds, by))

    def enter(self, name: str) -> None:
        self._chat.act(f"send {name}", self.fields["chat"])

    def key(self, key: str) -> bool:
        client = self._context.client
        if client is None:
            return False
        match key:
            case "r" if client.place >= 0:
                self.act("ready")
            case "enter" if not self._context.focus:
                if waits := self._start_blocker():
                    self._context.toast(f"Can't start yet. {waits}.")
                else:
                    self.act("start")
            case "t":
                self._context.focus = "chat"
            case "j" if client.host_changes.interruption.split:
                self.act("split")
            case "f1":
                self.act("rules")
            case "f2":
                self.act("network")
            case "escape":
                self.act("pause")
            case "copy" if client.ticket and not self.fields["chat"].text:
                self._context.copy(client.ticket)
                self._context.toast("Ticket copied to the clipboard.")
            case _:
                return False
        return True

    def step(self, now: float) -> bool:
        """Switch to the board when the game starts, to the loading screen to rejoin, or to the menu on error."""
        del now
        client = self._context.client
        if client is None:
            return False
        if client.error:
            self._context.leave_table(for_good=False)
            return True
        if client.is_rejoining:
            self._context.go("opening")
            return True
        if client.table.phase in (Phase.PLAY, Phase.OVER):
            self._context.sound("start")
            self._context.go("table")
            return True
        return False


def _next(values: tuple[int, ...], value: int, by: int) -> int:
    """Return the choice that is `by` positions after `value` in `values`, wrapping around at the ends.

    If `value` is not in `values`, counting starts from the closest choice.
    """
    here = min(range(len(values)), key=lambda k: abs(values[k] - value))
    return values[(here + by) % len(values)]
