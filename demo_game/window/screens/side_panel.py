"""The panel next to the board, which shows the players, the network status and the chat."""

from demo_game.client.client import Client
from demo_game.rules import rules
from demo_game.rules.palette import AMBER, GREEN, QUIET, ROW, SEATS, TEXT
from demo_game.rules.rules import Position
from demo_game.table.table import Seat, Table
from demo_game.window.data import texts
from demo_game.window.drawing import glyphs, shapes
from demo_game.window.drawing.fields import Field
from demo_game.window.drawing.page import Box, Page
from demo_game.window.drawing.shapes import ink, mixed
from demo_game.window.screens.chat import ChatBox
from demo_game.window.screens.screen import ScreenContext

WIDTH = 308.0
TURN_PERCENT = 20
"""How strongly the current player's row is tinted with their seat color, in percent."""


class SidePanel:
    """Draws the board's side panel and handles its actions."""

    def __init__(self, context: ScreenContext) -> None:
        self._context = context
        self._chat = ChatBox(context)

    def draw(self, page: Page, box: Box, position: Position, typed: Field) -> None:
        client = self._context.client
        if client is None:
            return
        page.card(box)
        inner = box.inset(14)
        page.write("HEXHOLD", inner.x + 4, inner.y + 10, 19.0, room=150, bold=True)
        rounds = f"Round {position.round} of {position.rounds}"
        page.write(rounds, inner.x + 4, inner.y + 30, 13.0, QUIET, room=150)
        page.button("pause", Box(inner.right - 68, inner.y + 2, 68, 32), "Menu", size=14.0)
        y = inner.y + 48
        now_ms = self._cluster_ms(client, page.frame_context.now)
        for place, seat in enumerate(client.table.seats):
            self._player(page, Box(inner.x, y, inner.width, 42), client, position, place, seat, now_ms)
            y += 47
        y = self._network(page, Box(inner.x, y + 2, inner.width, 30), client)
        self._chat.draw(page, Box(inner.x, y, inner.width, inner.bottom - y), typed, card=False)

    def act(self, name: str, typed: Field) -> None:
        """Handle a button press in the side panel.

        The action "plug" comes from a developer button, and crashes the host. Any other action is passed on to the
        chat box.
        """
        client = self._context.client
        if name == "plug" and client is not None:
            client.crash_host()
        else:
            self._chat.act(name, typed)

    def _cluster_ms(self, client: Client, now: float) -> int:
        """Estimate the current cluster time in milliseconds.

        Cluster time is the clock that the timestamps in the game state refer to. The panel needs it to show how
        long a player has been disconnected.
        """
        clock = client.table.clock
        return clock.mark_ms + client.used_ms(now) - clock.used_ms

    def _player(
        self, page: Page, row: Box, client: Client, position: Position, place: int, seat: Seat, now_ms: int
    ) -> None:
        table, y = client.table, row.middle[1]
        turn, out = table.on_turn is seat, place not in position.owners
        page.panel(row, mixed(ROW, SEATS[seat.colour], TURN_PERCENT) if turn else ROW, radius=8.0)
        badge = mixed(SEATS[seat.colour], ROW, 60) if out else SEATS[seat.colour]
        page.badge(seat.colour, Box(row.x + 7, row.y + 7, 28, 28), badge)
        quiet, right, stock = TEXT if turn else QUIET, row.right - 10, position.stock[place]
        if out:
            page.write("Out", right, y, 14.0, quiet, room=50, anchor="right", layer=2)
        else:
            land, income = str(position.owners.count(place)), f"+{rules.income(position, place)}"
            page.write(income, right, y, 14.0, quiet, room=38, anchor="right", layer=2)
            page.write(land, right - 38, y, 18.0, room=30, bold=True, anchor="right", layer=2)
        if stock and not out:
            page.write(f"{stock} kept", right - 70, y, 12.5, quiet, room=48, anchor="right", layer=2)
        x = row.x + 44
        room = right - (118 if stock else 72) - x
        note = self._note(table, seat, now_ms, turn=turn, mine=seat.member == client.me and seat.is_person)
        name_x, name_y = x, y - (8 if note else 0)
        if seat.is_person and seat.member == table.host:
            page.draw(glyphs.crown(x + 8, name_y - 1, 16.0, ink(AMBER)), 2)
            name_x += 22
        colour = TEXT if turn or not (out or seat.away_ms) else QUIET
        page.write(seat.name, name_x, name_y, 15.5, colour, room=x + room - name_x, bold=turn, layer=2)
        if note:
            colour = TEXT if turn else AMBER if seat.away_ms else QUIET
            page.write(note, x, y + 10, 12.5, colour, room=room, layer=2)

    def _note(self, table: Table, seat: Seat, now_ms: int, *, turn: bool, mine: bool) -> str:
        note = texts.seat_note(table, seat, now_ms)
        if mine and not note:
            return "Your turn" if turn else "You"
        return note

    def _network(self, page: Page, row: Box, client: Client) -> float:
        """Draw the network status row, and return the y coordinate below it.

        Clicking the row opens the network dialog.
        """
        if client.status is None or client.config.solo:
            return row.y
        problem, names = texts.network_problem(client.status, client.table)
        if client.host_changes.interruption.is_paused:
            problem, names = "game paused", ()
        elif client.crash_warning and not problem:
            problem = "one weak link"
        lit = page.target("network", row)
        page.panel(row, mixed(ROW, TEXT, 12) if lit else ROW, radius=8.0)
        page.draw(shapes.disc(row.x + 16, row.middle[1], 4.5, ink(AMBER if problem else GREEN)), 2)
        text = page.format_to_fit(f"Network: {problem or 'OK'}", names, 14.0, row.width - 66)
        page.write(text, row.x + 30, row.middle[1], 14.0, AMBER if problem else TEXT, room=row.width - 66, layer=2)
        page.write("F2", row.right - 10, row.middle[1], 13.0, QUIET, room=24, anchor="right", layer=2)
        if not self._context.dev:
            return row.bottom + 10
        spot = Box(row.x, row.bottom + 6, row.width, 26)
        page.button("plug", spot, "Crash the host", kind="danger", size=13.0)
        return spot.bottom + 10
