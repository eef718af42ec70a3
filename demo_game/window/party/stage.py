"""Draws a round, with its reveal, and the results of a match. `age_s` is the time since the latest cue."""

import math
import random
from dataclasses import replace

from demo_game.party.opening import PartyRoom
from demo_game.party.view import Entry, View
from demo_game.window.drawing import glyphs, shapes
from demo_game.window.drawing.page import Box, Page
from demo_game.window.party.cues import HURRY_S
from demo_game.window.party.style import GREEN, NIGHT, PANEL, PINK, QUIET, RAISED, WHITE, YELLOW, centered, grid

HINTS = {"writing": "Answer on your phone", "voting": "Vote on your phone", "reveal": "The votes are in"}
SLIDE_S = 0.45
CONFETTI_S = 2.5
CONFETTI_COUNT = 40


def draw_round(page: Page, room: PartyRoom, view: View, stage: Box, left_s: float, age_s: float) -> None:
    """Draw the clock, the question, the answers, and what the game is waiting for."""
    _clock(page, view, stage, left_s)
    status = _status(room, view)
    colour = YELLOW if room.is_clock_stopped else QUIET
    page.write(status, stage.middle[0], stage.bottom - 12, 22, colour, room=stage.width, anchor="center")
    area = Box(stage.x, stage.y + 62, stage.width, stage.height - 100)
    if view.step == "writing":
        _question(page, view, area, age_s)
        return
    centered(page, view.prompt, replace(area, height=62), 32, bold=True)
    area = Box(area.x, area.y + 70, area.width, area.height - 70)
    if not view.entries:
        centered(page, "Nobody answered.", area, 40, QUIET)
    elif view.step == "voting":
        _ballot(page, view, area)
    else:
        _reveal(page, view, area, age_s)


def _clock(page: Page, view: View, stage: Box, left_s: float) -> None:
    title = f"Round {view.round} of {view.rounds}"
    if view.points_per_vote > 1:
        title = "Final round, double points"
    hint = "No vote" if view.step == "reveal" and len(view.entries) + view.unrevealed < 2 else HINTS[view.step]
    page.write(f"{title}  ·  {hint}", stage.x, stage.y + 16, 24, QUIET, room=stage.width - 90)
    bar = Box(stage.x, stage.y + 42, stage.width, 8)
    page.panel(bar, PANEL, layer=0)
    if view.unrevealed:
        return
    seconds = math.ceil(left_s)
    colour = PINK if left_s <= HURRY_S and view.step != "reveal" else YELLOW
    page.write(str(seconds), stage.right, stage.y + 14, 36, colour, room=80, bold=True, anchor="right")
    page.panel(replace(bar, width=max(8, bar.width * min(1, seconds / view.seconds))), colour)


def _status(room: PartyRoom, view: View) -> str:
    if room.is_clock_stopped:
        away = ", ".join(each.name for each in room.players if room.is_away(each))
        return f"The clock is stopped until the phones are back{': ' if away else '.'}{away}"
    if view.unrevealed:
        return f"{view.unrevealed} to go…"
    if view.step == "reveal" and len(view.entries) == 1:
        reason = "All answers were the same" if len(view.entries[0].authors) > 1 else "Only one player answered"
        return f"{reason}, so there is no vote."
    awaited = [each.name for each in room.players if each.id in view.awaited]
    return f"Waiting for {', '.join(awaited)}" if awaited else ""


def _question(page: Page, view: View, card: Box, age_s: float) -> None:
    page.panel(card, PANEL, radius=16, layer=0)
    inner = card.inset(50)
    if view.points_per_vote > 1:
        banner = _slid(page, Box(inner.x, card.y + 24, inner.width, 64), age_s)
        page.panel(banner, YELLOW, radius=14)
        centered(page, "Final round: votes count double!", banner, 36, NIGHT, bold=True)
        inner = Box(inner.x, inner.y + 60, inner.width, inner.height - 60)
    centered(page, view.prompt, inner, 60, bold=True)


def _ballot(page: Page, view: View, area: Box) -> None:
    count = len(view.entries)
    columns = 1 + (count > 3) + (count > 8)
    for entry, box in zip(view.entries, grid(area, columns, max(2, math.ceil(count / columns))), strict=False):
        _entry(page, view, entry, box, 36)


def _reveal(page: Page, view: View, area: Box, age_s: float) -> None:
    """Draw the latest answer in a spotlight. The earlier ones keep their places below it."""
    latest, *earlier = view.entries
    places = len(earlier) + view.unrevealed
    spotlight = replace(area, height=area.height * (0.5 if places <= 6 else 0.36))
    _entry(page, view, latest, _slid(page, spotlight, age_s), 56)
    below = Box(area.x, spotlight.bottom + 14, area.width, area.bottom - spotlight.bottom - 14)
    columns = 1 + (places > 2) + (places > 4) + (places > 9)
    boxes = grid(below, columns, max(2, math.ceil(places / columns)))
    for box in boxes[: view.unrevealed]:
        page.panel(box, PANEL, radius=14, layer=0)
    for entry, box in zip(earlier, boxes[view.unrevealed :], strict=False):
        _entry(page, view, entry, box, 26)
    if _is_best(view, latest):
        _confetti(page, area, age_s)


def _is_best(view: View, entry: Entry) -> bool:
    return not view.unrevealed and 0 < len(entry.voters) == len(view.entries[0].voters)


def _entry(page: Page, view: View, entry: Entry, box: Box, size: float) -> None:
    ground, ink, accent = RAISED, WHITE, YELLOW
    if _is_best(view, entry):
        ground, ink, accent = YELLOW, NIGHT, NIGHT
    page.panel(box, ground, radius=14, layer=0)
    inner = box.inset(14, 6)
    if entry.authors:
        small = round(min(26, box.height / 5))
        y = inner.bottom - small * 0.8
        points = f"+{len(entry.voters) * view.points_per_vote}"
        votes = f"{points} from {', '.join(entry.voters)}" if entry.voters else "no votes"
        if page.frame_context.measure(votes, small, False) > inner.width * 0.6:
            votes = points
        used = page.write(votes, inner.right, y, small, ink, room=inner.width, anchor="right")
        page.write(" & ".join(entry.authors), inner.x, y, small, accent, room=inner.width - used - 16, bold=True)
        inner = replace(inner, height=inner.height - small * 1.5)
    centered(page, entry.text, inner, size, ink)


def _slid(page: Page, box: Box, age_s: float) -> Box:
    """Return where a box is on its way in from the left."""
    if age_s >= SLIDE_S:
        return box
    page.redraw_in(0)
    return replace(box, x=box.x - box.right * (1 - age_s / SLIDE_S) ** 3)


def _confetti(page: Page, area: Box, age_s: float) -> None:
    if age_s >= CONFETTI_S:
        return
    page.redraw_in(0)
    scatter = random.Random(1)  # the same pieces in every frame
    share = age_s / CONFETTI_S
    for _ in range(CONFETTI_COUNT):
        x = area.x + area.width * scatter.random() + 14 * math.sin(6 * age_s + scatter.uniform(0, math.tau))
        y = area.y + area.height * share * scatter.uniform(0.3, 1)
        ink = shapes.ink(scatter.choice((PINK, GREEN, WHITE)), round(255 * (1 - share**3)))
        page.draw(shapes.rectangle(x, y, 9, 14, ink), 3)


def draw_results(page: Page, room: PartyRoom, view: View, stage: Box, age_s: float) -> None:
    """Draw the winners and the final scores."""
    page.panel(stage, PANEL, radius=16, layer=0)
    winners: list[str] = room.result
    title = f"{' & '.join(winners)} {'wins' if len(winners) == 1 else 'win'}!" if winners else "Nobody scored."
    page.draw(glyphs.crown(stage.middle[0], stage.y + 52, 56, shapes.ink(YELLOW)))
    centered(
        page, title, Box(stage.x + 30, stage.y + 86, stage.width - 60, 100), 60, YELLOW, bold=True, is_english=True
    )
    finishers = [each for each in room.players if not each.has_left or each.id in view.scores]
    scores = [(view.scores.get(each.id, 0), each.name) for each in finishers]
    columns = 1 if len(scores) <= 6 else 2
    table = Box(stage.x, stage.y + 196, stage.width, stage.height - 220).inset(200 if columns == 1 else 30, 0)
    for (score, name), box in zip(sorted(scores, reverse=True), grid(table, columns, 6), strict=False):
        page.panel(box, RAISED)
        place, y = 1 + sum(other > score for other, _ in scores), box.middle[1]
        page.write(f"{place}.", box.x + 52, y, 24, QUIET, room=48, anchor="right")
        page.write(name, box.x + 66, y, 24, WHITE, room=box.width - 140, bold=True)
        page.write(str(score), box.right - 16, y, 24, YELLOW, room=50, bold=True, anchor="right")
    if winners:
        _confetti(page, stage, age_s)
