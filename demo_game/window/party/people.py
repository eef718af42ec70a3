"""Draws the players, and the invitation with which more can join."""

from demo_game.party.opening import PartyRoom
from demo_game.window.drawing import glyphs, shapes
from demo_game.window.drawing.page import Box, Page
from demo_game.window.party.style import GREEN, NIGHT, PANEL, PINK, QUIET, RAISED, WHITE, centered
from failover.rooms import Player


def draw_invitation(page: Page, room: PartyRoom, box: Box, size: float) -> Box | None:
    """Draw the address or why there is none, and return the square in which the QR code belongs, if any."""
    if room.url_problem:
        page.panel(box, PANEL, radius=16, layer=0)
        centered(page, room.url_problem, box.inset(size), size, PINK)
        return None
    if not room.url:
        return None
    page.panel(box, WHITE, radius=16, layer=0)
    line = Box(box.x + 8, box.bottom - size * 2.2, box.width - 16, size * 1.6)
    centered(page, room.url.removeprefix("http://"), line, size, NIGHT, bold=True)
    side = min(box.width - 16, line.y - box.y - 4)
    return Box(box.middle[0] - side / 2, box.y + 4, side, side)


def draw_player(page: Page, room: PartyRoom, player: Player, box: Box, selected: Player | None) -> None:
    """Draw one row of a list of players."""
    size = min(26, box.height * 0.6)
    y = box.middle[1]
    ground, ink, accent = RAISED, WHITE, GREEN
    if selected is not None and selected.id == player.id:
        ground, ink, accent = PINK, NIGHT, NIGHT
    elif not player.is_connected:
        ground, ink = PANEL, QUIET
    page.panel(box, ground, layer=0)
    if _has_tick(room, player):
        page.draw(glyphs.tick(box.x + 22, y, size * 0.8, shapes.ink(accent)))
    else:
        page.draw(shapes.disc(box.x + 22, y, 4, shapes.ink(QUIET)))
    used = page.write(_note(room, player), box.right - 12, y, min(size, 20), ink, room=130, anchor="right")
    page.write(player.name, box.x + 42, y, size, ink, room=box.width - 64 - used, bold=True)


def _has_tick(room: PartyRoom, player: Player) -> bool:
    if room.phase != "playing" or room.view is None:
        return player.is_ready
    return room.view.step != "reveal" and player.id in room.view.done


def _note(room: PartyRoom, player: Player) -> str:
    presence = ""
    if not player.is_connected:
        presence = "away" if room.is_away(player) else "offline"
    if room.phase == "playing" and room.view is not None:
        return f"{presence}  {room.view.scores.get(player.id, 0)}".strip()
    return "bot" if player.is_bot else presence
