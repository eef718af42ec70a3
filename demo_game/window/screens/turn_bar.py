"""Draws the turn timer, the name of the player whose turn it is, and the End turn button."""

from demo_game.client.client import Client
from demo_game.rules import rules
from demo_game.rules.palette import AMBER, SEATS, TEXT
from demo_game.rules.rules import Position
from demo_game.table.table import Phase
from demo_game.window.data import texts
from demo_game.window.drawing import shapes
from demo_game.window.drawing.page import Box, Page
from demo_game.window.drawing.shapes import ink

LAST_SECONDS_MS = 6_000


def clock_bar(page: Page, bar: Box, client: Client) -> None:
    """Draw the turn timer and the current player's name.

    While the quorum is lost, the name is left out to make room for the status banner.
    """
    table = client.table
    seat = table.on_turn
    if seat is None:
        page.write("Game over", bar.x, bar.y + 28, 19.0, TEXT, room=170, bold=True)
        return
    mine = seat.member == client.me and seat.is_person
    limit_ms = table.enforced_limit_ms
    left_ms = max(0, limit_ms - client.used_ms(page.frame_context.now)) if limit_ms else 0
    urgent = mine and limit_ms is not None and left_ms <= LAST_SECONDS_MS
    if limit_ms:
        page.draw(shapes.rounded(bar.x, bar.y, bar.width, bar.height, 4, ink((38, 45, 62))), 1)
        wide, colour = max(8.0, round(bar.width * left_ms / limit_ms)), AMBER if urgent else SEATS[seat.colour]
        page.draw(shapes.rounded(bar.x, bar.y, wide, bar.height, 4, ink(colour)), 2)
    if not client.host_changes.interruption.is_paused:
        time_left = f" · {texts.format_clock(left_ms + 999)}" if limit_ms else ""
        whose = "Your turn" if mine else page.truncated(seat.name, 19.0, 170, bold=True)
        colour = AMBER if urgent else TEXT
        page.write(whose + time_left, bar.x, bar.y + 30, 19.0, colour, room=250, bold=True)


def end_button(page: Page, box: Box, client: Client, shown: Position, *, mine: bool) -> None:
    """Draw the End turn button.

    While the player cannot move, the button is disabled and its label gives the reason, such as "Not your turn".
    Once the game is over, a Results button is drawn instead.

    Args:
        page: The page to draw on.
        box: The button's bounds.
        client: The window's connection to the game.
        shown: The game position that is currently on screen.
        mine: True if the local player can move.
    """
    if client.table.phase is Phase.OVER:
        page.button("results", box, "Results", "Enter", kind="main")
        return
    under = f"+{rules.income(shown, shown.seat)} dice · Space" if mine else ""
    idle = "Spectating" if client.place < 0 else "Not your turn" if client.place in shown.owners else "Eliminated"
    kind, size = ("main", 20.0) if mine else ("quiet", 17.0)
    page.button("end turn", box, "End turn" if mine else idle, under, kind=kind, enabled=mine, size=size)
