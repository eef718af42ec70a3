"""Lays out the shared screen for the current state of a room. The result is plain data, and needs no display."""

from __future__ import annotations

import math

from demo_game.party.rules import Entry, SillyQuestions, View
from demo_game.rules.palette import Colour
from demo_game.window.drawing import glyphs, shapes
from demo_game.window.drawing.page import Box, Page
from failover.rooms import Paused, Player, Room

NIGHT, PANEL, RAISED = (27, 20, 56), (43, 34, 84), (68, 55, 125)
WHITE, QUIET, YELLOW = (255, 255, 255), (190, 181, 226), (255, 209, 72)
GREEN, PINK = (104, 226, 168), (255, 138, 160)
HINTS = {"writing": "Answer on your phone", "voting": "Vote on your phone", "reveal": "The votes are in"}


def roster(room: Room[View]) -> list[Player]:
    """Return the players to list: those of the match by score, or those of the next match."""
    if room.phase != "playing" or (view := room.view) is None:
        return list(room.lineup)
    return sorted((each for each in room.players if not each.has_left), key=lambda p: -view.scores.get(p.id, 0))


def keys(room: Room[View], selected: Player | None) -> dict[str, str]:
    """Return the keys that work now, with their labels."""
    found = {}
    if room.is_split:
        found["J"] = "Join the other game"
    if room.is_paused:
        found["C"] = "Continue alone"
    elif selected is not None:
        return {"Enter": f"Remove {selected.name}", "R": "Next player", "Esc": "Cancel"}
    elif room.is_owner and not room.is_closed:
        if room.phase != "playing":
            found |= {"Enter": "Play again" if room.match else "Start", "B": "Add a bot"}
        if roster(room):
            found["R"] = "Remove a player"
    return found | {"N": "New game", "F11": "Full screen"}


def safety(room: Room[View]) -> tuple[str, Colour]:
    """Return a sentence on what the game would survive, and its color."""
    if room.is_paused or room.is_closed or room.phase == "connecting":
        return "The game is not running", PINK
    if lost := room.failures_survived:
        return f"The game survives losing {'any one laptop' if lost == 1 else f'any {lost} laptops'}", GREEN
    if room.survives_crash:
        return "The game survives a crash, but a power cut pauses it briefly", GREEN
    return "The game stops if this laptop does", YELLOW


def draw(page: Page, room: Room[View], selected: Player | None, notice: str) -> Box | None:
    """Fill the page, and return the square in which the QR code belongs, if it is shown."""
    width, height = page.frame_context.width, page.frame_context.height
    page.write("Silly Questions", 40, 44, 32, YELLOW, room=320, bold=True)
    sentence, colour = safety(room)
    role = "This screen is the host" if room.is_host else "This screen is a backup"
    page.write(sentence, width - 40, 32, 17, colour, room=800, anchor="right")
    if room.code and colour != PINK:
        hint = f"{role}  ·  Add a laptop: demo-game party {room.code}"
        page.write(hint, width - 40, 57, 17, QUIET, room=860, anchor="right")
    _key_bar(page, keys(room, selected), height - 50)
    if notice:
        page.write(notice, width / 2, height - 72, 20, YELLOW, room=width - 80, anchor="center")

    body = Box(40, 88, width - 80, height - 180)
    if room.is_paused or room.is_closed or room.phase == "connecting":
        title = "Paused" if room.is_paused else "The room is closed" if room.is_closed else "Connecting…"
        _centered(page, title, body.inset(0, body.height / 2 - 90), 72, bold=True)
        if (pause := room.pause) is not None:
            advice = _advice(pause)
            _centered(page, advice, Box(body.x + 200, body.middle[1] + 70, body.width - 400, 80), 26, QUIET)
        return None
    if (view := room.view) is None:
        return _lobby(page, room, body, selected)
    stage, side = Box(body.x, body.y, body.width - 320, body.height), Box(body.right - 296, body.y, 296, 190)
    if room.phase == "over":
        _results(page, room, view, stage)
    else:
        _round(page, view, stage, room.time_left(SillyQuestions.next_step) or 0.0)
    step = min(44, (body.height - 196) / max(1, len(roster(room))))
    for index, player in enumerate(roster(room)):
        _player(page, room, player, Box(side.x, side.bottom + 10 + index * step, side.width, step - 4), selected)
    return _invitation(page, room, side, 15)


def _advice(pause: Paused) -> str:
    if pause.is_offline:
        return "Connect this laptop to the Wi-Fi again, or press C to continue without the other laptops."
    if pause.continue_after_s is not None:
        return "The game continues without the missing laptop in a moment."
    return "Run demo-game party again on the missing laptop, or press C to continue without it."


def _lobby(page: Page, room: Room[View], body: Box, selected: Player | None) -> Box | None:
    right, players = Box(body.x + 560, body.y, body.width - 560, body.height), roster(room)
    missing = SillyQuestions.min_players - len(players)
    status = f"Waiting for {missing} more. Bots count too." if missing > 0 else "Start when everyone is here."
    page.write("Scan the code to play", right.x, right.y + 30, 42, WHITE, room=right.width, bold=True)
    page.write(f"Use the same Wi-Fi. {status}", right.x, right.y + 80, 21, QUIET, room=right.width)
    seats = _grid(Box(right.x, right.y + 118, right.width, right.height - 118), 2, 6)
    for index, box in enumerate(seats):
        if index < len(players):
            _player(page, room, players[index], box, selected)
        else:
            page.draw(shapes.frame(box.x, box.y, box.width, box.height, 10, 2, shapes.ink(PANEL)))
    return _invitation(page, room, Box(body.x, body.y, 520, body.height), 28)


def _invitation(page: Page, room: Room[View], box: Box, size: float) -> Box | None:
    if not room.url:
        return None
    page.panel(box, WHITE, radius=16, layer=0)
    line = Box(box.x + 8, box.bottom - size * 2.2, box.width - 16, size * 1.6)
    _centered(page, room.url.removeprefix("http://"), line, size, NIGHT, bold=True)
    side = min(box.width - 16, line.y - box.y - 4)
    return Box(box.middle[0] - side / 2, box.y + 4, side, side)


def _player(page: Page, room: Room[View], player: Player, box: Box, selected: Player | None) -> None:
    view, size, y = room.view if room.phase == "playing" else None, min(26, box.height * 0.6), box.middle[1]
    is_selected = selected is not None and selected.id == player.id
    page.panel(box, PINK if is_selected else RAISED if player.is_connected else PANEL, layer=0)
    colour = NIGHT if is_selected else WHITE if player.is_connected else QUIET
    if player.is_ready if view is None else view.step != "reveal" and player.id in view.done:
        page.draw(glyphs.tick(box.x + 22, y, size * 0.8, shapes.ink(NIGHT if is_selected else GREEN)))
    else:
        page.draw(shapes.disc(box.x + 22, y, 4, shapes.ink(QUIET)))
    note = "bot" if player.is_bot and view is None else "" if player.is_connected else "offline"
    note = f"{note}  {view.scores.get(player.id, 0)}".strip() if view else note
    used = page.write(note, box.right - 12, y, min(size, 20), colour, room=130, anchor="right")
    page.write(player.name, box.x + 42, y, size, colour, room=box.width - 64 - used, bold=True)


def _round(page: Page, view: View, stage: Box, left_s: float) -> None:
    heading = f"Round {view.round} of {view.rounds}  ·  {HINTS[view.step]}"
    page.write(heading, stage.x, stage.y + 16, 24, QUIET, room=stage.width - 90)
    colour = PINK if left_s <= 10 and view.step != "reveal" else YELLOW
    page.write(str(math.ceil(left_s)), stage.right, stage.y + 14, 36, colour, room=80, bold=True, anchor="right")
    page.panel(Box(stage.x, stage.y + 42, stage.width, 8), PANEL, layer=0)
    page.panel(Box(stage.x, stage.y + 42, max(8, stage.width * math.ceil(left_s) / view.seconds), 8), colour)
    if view.step == "writing":
        card = Box(stage.x, stage.y + 66, stage.width, stage.height - 66)
        page.panel(card, PANEL, radius=16, layer=0)
        _centered(page, view.prompt, card.inset(50), 60, bold=True)
        return
    _centered(page, view.prompt, Box(stage.x, stage.y + 58, stage.width, 66), 32, bold=True)
    area, count = Box(stage.x, stage.y + 132, stage.width, stage.height - 132), len(view.entries)
    if not count:
        _centered(page, "Nobody answered.", area, 40, QUIET)
    columns = 1 if count <= 3 else 2 if count <= 8 else 3
    for entry, box in zip(view.entries, _grid(area, columns, max(2, math.ceil(count / columns))), strict=False):
        _entry(page, entry, box, is_best=0 < len(entry.voters) == len(view.entries[0].voters))


def _entry(page: Page, entry: Entry, box: Box, *, is_best: bool) -> None:
    page.panel(box, YELLOW if is_best else RAISED, radius=14, layer=0)
    ink, inner = NIGHT if is_best else WHITE, box.inset(14, 6)
    if entry.authors:
        size = min(22, box.height / 5.8)
        y, accent = inner.bottom - size * 0.8, NIGHT if is_best else YELLOW
        votes = f"+{len(entry.voters)} from {', '.join(entry.voters)}" if entry.voters else "no votes"
        if page.frame_context.measure(votes, size, False) > inner.width * 0.6:
            votes = f"+{len(entry.voters)}"
        used = page.write(votes, inner.right, y, size, ink, room=inner.width, anchor="right")
        page.write(" & ".join(entry.authors), inner.x, y, size, accent, room=inner.width - used - 16, bold=True)
        inner = Box(inner.x, inner.y, inner.width, inner.height - size * 1.5)
    _centered(page, entry.text, inner, 36, ink)


def _results(page: Page, room: Room[View], view: View, stage: Box) -> None:
    page.panel(stage, PANEL, radius=16, layer=0)
    winners: list[str] = room.result
    title = f"{' & '.join(winners)} {'wins' if len(winners) == 1 else 'win'}!" if winners else "Nobody scored."
    page.draw(glyphs.crown(stage.middle[0], stage.y + 52, 56, shapes.ink(YELLOW)))
    _centered(page, title, Box(stage.x + 30, stage.y + 86, stage.width - 60, 100), 60, YELLOW, bold=True)
    scores = [(view.scores.get(each.id, 0), each.name) for each in room.players if not each.has_left]
    columns = 1 if len(scores) <= 6 else 2
    table = Box(stage.x, stage.y + 196, stage.width, stage.height - 220).inset(200 if columns == 1 else 30, 0)
    for (score, name), box in zip(sorted(scores, reverse=True), _grid(table, columns, 6), strict=False):
        page.panel(box, RAISED)
        place, y = 1 + sum(other > score for other, _ in scores), box.middle[1]
        page.write(f"{place}.", box.x + 52, y, 24, QUIET, room=48, anchor="right")
        page.write(name, box.x + 66, y, 24, WHITE, room=box.width - 140, bold=True)
        page.write(str(score), box.right - 16, y, 24, YELLOW, room=50, bold=True, anchor="right")


def _key_bar(page: Page, labels: dict[str, str], y: float) -> None:
    x = 40.0
    for key, label in labels.items():
        cap = Box(x, y, page.frame_context.measure(key, 16, True) + 20, 30)
        page.panel(cap, RAISED, radius=7, layer=0)
        page.write(key, *cap.middle, 16, WHITE, room=cap.width, bold=True, anchor="center")
        end = cap.right + 10 + page.write(label, cap.right + 10, cap.middle[1], 18, QUIET, room=400)
        page.target(key, Box(x, y, end - x, cap.height))
        x = end + 30


def _grid(area: Box, columns: int, rows: int, gap: float = 10) -> list[Box]:
    width, height = (area.width + gap) / columns, (area.height + gap) / rows
    corners = [
        (area.x + column * width, area.y + row * height) for row in range(rows) for column in range(columns)
    ]
    return [Box(x, y, width - gap, height - gap) for x, y in corners]


def _centered(page: Page, text: str, box: Box, size: float, colour: Colour = WHITE, *, bold: bool = False) -> None:
    """Wrap text in the middle of a box, at the largest size up to `size` at which it fits."""
    width = box.width / (1.18 if bold else 1)  # `wrapped` measures the regular font
    while len(lines := page.wrapped(text, size, width)) * size * 1.25 > box.height and size > 11:
        size = int(size * 0.9)
    lines = lines[: max(1, int(box.height / (size * 1.25)))]
    for index, line in enumerate(lines):
        y = box.middle[1] + (index - (len(lines) - 1) / 2) * size * 1.25
        page.write(line, box.middle[0], y, size, colour, room=box.width + 1, bold=bold, anchor="center")
