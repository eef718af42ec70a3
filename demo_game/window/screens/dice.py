"""The strip below the board, which shows attack rolls, toasts or the territories recently lost."""

import hashlib
from collections import Counter
from collections.abc import Mapping, Sequence

from demo_game.rules.palette import GREEN, QUIET, RED, SEATS, TEXT, Colour
from demo_game.rules.rules import Battle
from demo_game.table.table import Table
from demo_game.window.drawing import glyphs
from demo_game.window.drawing.page import Box, Page
from demo_game.window.drawing.shapes import ink
from demo_game.window.screens.attack_animation import ShownPosition

ROW_DICE = 5
ROLLS = 9
"""Number of different faces that a die shows in turn during the rolling animation."""
LINES_MAX = 3


def dice_strip(
    page: Page, box: Box, table: Table, shown: ShownPosition, *, place: int, waits: bool, rolls: bool
) -> None:
    """Draw the strip that shows both sides' dice and the result of an attack.

    Args:
        page: The page to draw on.
        box: The strip's bounds.
        table: The game state, which supplies the seat colors.
        shown: The attack to show.
        place: The viewer's seat index, or -1 for a spectator.
        waits: True if the viewer's attack is awaiting a reply.
        rolls: True to animate the dice.
    """
    page.card(box)
    battle = shown.battle
    if waits and not shown.running:
        _write_message(page, box, "Attack sent. Waiting for the host…")
        return
    if battle is None:
        _write_message(page, box, "Attack rolls appear here.")
        return
    half = (box.width - 190) / 2
    rolling = shown.rolling and rolls
    left, right = Box(box.x, box.y, half, box.height), Box(box.right - half, box.y, half, box.height)
    _side(page, left, table, battle, shown, attacks=True, rolling=rolling)
    _side(page, right, table, battle, shown, attacks=False, rolling=rolling)
    x, y = box.middle
    if shown.running and shown.rolling:
        page.write("vs.", x, y, 17.0, QUIET, room=84, anchor="center", layer=2)
        return
    ours, theirs = sum(battle.attack), sum(battle.defence)
    sign = ">" if ours > theirs else "=" if ours == theirs else "<"
    page.write(sign, x, y - 11, 22.0, QUIET, room=30, bold=True, anchor="center", layer=2)
    for number, away, anchor in ((ours, -20, "right"), (theirs, 20, "left")):
        page.write(str(number), x + away, y - 11, 26.0, room=48, bold=True, anchor=anchor, layer=2)
    text, colour = _verdict(battle, place)
    page.write(text, x, y + 18, 14.0, colour, room=180, bold=True, anchor="center", layer=2)


def _verdict(battle: Battle, place: int) -> tuple[str, Colour]:
    """Return the text and color for an attack's result, from the viewer's perspective."""
    if battle.seat == place:
        return ("Captured!", GREEN) if battle.captured else ("Attack failed", RED)
    if battle.foe == place:
        return ("Territory lost", RED) if battle.captured else ("Defended!", GREEN)
    return ("Captured", TEXT) if battle.captured else ("Defended", TEXT)


def _write_message(page: Page, box: Box, text: str) -> None:
    page.write(text, *box.middle, 16.0, QUIET, room=box.width - 40, anchor="center", layer=2)


def toast_strip(page: Page, box: Box, messages: Sequence[str]) -> None:
    """Draw toast messages in the strip below the map, which normally shows the dice.

    Drawing the messages there keeps them from covering the map.
    """
    page.panel(box, (66, 52, 22), layer=0)
    lines = [line for text in messages for line in page.wrapped(text, 15.0, box.width - 40)][-LINES_MAX:]
    y = box.middle[1] - 10 * (len(lines) - 1)
    for line in lines:
        page.write(line, box.middle[0], y, 15.0, TEXT, room=box.width - 30, anchor="center", layer=2)
        y += 20


def taken_strip(page: Page, box: Box, table: Table, taken: Mapping[int, int]) -> None:
    """Draw a summary of how many territories each opponent has taken since the player's last turn.

    Args:
        page: The page to draw on.
        box: The strip's bounds.
        table: The game state, which supplies the seat colors and names.
        taken: Maps each lost territory to the seat that captured it.
    """
    page.card(box)
    x, y = box.x + 24, box.middle[1]
    x += page.write("Lost since your last turn:", x, y, 16.0, room=230, layer=2) + 18
    by_seat = Counter(taken.values()).most_common()
    names = {seat: table.seats[seat].name for seat, _ in by_seat}
    wide = sum(page.frame_context.measure(name, 14.0, False) + 86 for name in names.values())
    for seat, count in by_seat:
        colour = table.seats[seat].colour
        page.badge(colour, Box(x, y - 13, 26, 26), SEATS[colour])
        x += 34 + page.write(str(count), x + 34, y, 19.0, room=30, bold=True, layer=2) + 8
        if wide <= box.right - 300 - box.x:
            x += page.write(names[seat], x, y, 14.0, QUIET, room=box.right - x, layer=2) + 10
        x += 8


def _side(
    page: Page, box: Box, table: Table, battle: Battle, shown: ShownPosition, *, attacks: bool, rolling: bool
) -> None:
    """Draw the attacker's or defender's symbol and dice. More than five dice are split into two rows."""
    dice = battle.attack if attacks else battle.defence
    seat = battle.seat if attacks else battle.foe
    if seat >= len(table.seats):
        return
    colour = table.seats[seat].colour
    sign = box.x + 32 if attacks else box.right - 32
    page.draw(glyphs.glyph(colour, sign, box.middle[1], 26.0, ink(SEATS[colour])), 2)
    rows = 2 if len(dice) > ROW_DICE else 1
    in_row = -(-len(dice) // rows)
    side = min(36.0, (box.height - 12) / rows - 4, (box.width - 66) / max(4, in_row) - 5)
    step = side + 5
    first = box.x + 62 if attacks else box.right - 62 - step * in_row + 5
    top = box.middle[1] - (rows * step - 5) / 2
    for number, face in enumerate(dice):
        pips = _rolling(face, number, shown.part, attacks) if rolling else face
        row, column = divmod(number, in_row)
        page.draw(glyphs.die(first + step * column, top + step * row, side, pips, warm=not attacks), 2)


def _rolling(face: int, number: int, part: float, attacks: bool) -> int:
    """Return the face that a die shows at one moment of the rolling animation.

    The face is pseudorandom, changes several times during the roll, and gives no hint of the final result.
    """
    turn = int(part * ROLLS * 1.6)
    return hashlib.blake2s(bytes([face, number, turn, attacks])).digest()[0] % 6 + 1
