"""Lays out the showcase's overview page: live measurements, host migrations, players and the event log.

A narrow window gets a column without the lists of players and migrations. The board beside it shows the players.
"""

from dataclasses import dataclass
from itertools import dropwhile

from demo_game.rules.palette import AMBER, GREEN, QUIET, RAISED, RED, ROW, TEXT, Colour
from demo_game.showcase.figures import Departure, Failover, gap_at
from demo_game.window.data.texts import format_clock
from demo_game.window.drawing import glyphs, shapes
from demo_game.window.drawing.frame_context import HEIGHT_MIN, FrameContext, page_size
from demo_game.window.drawing.page import Box, Page
from demo_game.window.drawing.shapes import ink

FAILOVERS_SHOWN = 6
EVENTS_SHOWN = 5
_GAP = 16.0
_COLUMN_WIDTH_MIN = 410.0
_COLUMN_GAP = 10.0
_EXIT_HINT = "Press Esc or close this window to exit."
_CAPTIONS = {
    Departure.QUIT: ("after a quit", "the host hands over"),
    Departure.CRASH: ("after a crash", "the host's watchdog reports it"),
    Departure.FREEZE: ("after a freeze", "the others time out"),
}


@dataclass(frozen=True, slots=True)
class PlayerRow:
    """One player process in the overview's player list."""

    name: str
    role: str
    """The player's role: `host`, `player` or `gone` (disconnected)."""
    has_window: bool


@dataclass(frozen=True, slots=True)
class Overview:
    """The data that the overview window displays in one frame.

    All numbers are real measurements from the running showcase.
    """

    failovers: tuple[Failover, ...] = ()
    pauses: int = 0
    """Number of freezes that paused a two-player game."""
    moves: int = 0
    lost: int | None = None
    """Number of acknowledged moves that were lost, or None if not yet known."""
    doubled: int | None = None
    agreed: tuple[str, int, int] | None = None
    """How many players agree on the game state, or None if their states have not been compared yet.

    Players report hashes of their game states. The comparison uses the latest state that every running player has
    reported. The tuple is (hash, number of players that reported this hash, number of running players).
    """
    players: tuple[PlayerRow, ...] = ()
    story: tuple[tuple[int, str], ...] = ()
    """The event log, as (milliseconds since the start, message) pairs."""
    banner: str = ""
    now_ms: int = 0
    round: int = 0
    is_over: bool = False
    complaints: tuple[str, ...] = ()


def overview_size(width: int, height: int) -> tuple[float, float, float]:
    """Like `page_size`, but keep the text readable in a window that is taller than wide."""
    if width >= height:
        return page_size(width, height)
    scale = min(width / _COLUMN_WIDTH_MIN, height / HEIGHT_MIN)
    return width / scale, height / scale, scale


def overview_page(shown: Overview, frame_context: FrameContext) -> Page:
    """Lay out the overview page for one frame."""
    page = Page(frame_context)
    width, height = frame_context.width, frame_context.height
    if width >= height:
        _wide_page(page, Box(20, 18, width - 40, height - 36), shown)
    else:
        _column_page(page, Box(12, 12, width - 24, height - 24), shown)
    return page


def _wide_page(page: Page, whole: Box, shown: Overview) -> None:
    _heading(page, Box(whole.x, whole.y, whole.width, 62), shown)
    y = whole.y + 74
    third = (whole.width - 2 * _GAP) / 3
    for number, (value, label, under, colour) in enumerate(_large_tiles(shown)):
        box = Box(whole.x + number * (third + _GAP), y, third, 150)
        _figure(page, box, value, label, under, colour, 64.0)
    y += 150 + _GAP
    fourth = (whole.width - 3 * _GAP) / 4
    for number, (value, label, under, colour) in enumerate(_small_tiles(shown)):
        box = Box(whole.x + number * (fourth + _GAP), y, fourth, 112)
        _figure(page, box, value, label, under, colour, 40.0)
    y += 112 + _GAP
    foot = Box(whole.x, whole.bottom - 50, whole.width, 50)
    left = Box(whole.x, y, whole.width * 0.44, foot.y - _GAP - y)
    middle = Box(left.right + _GAP, y, whole.width * 0.19, left.height)
    _changes(page, left, shown)
    _player_list(page, middle, shown)
    _event_log(page, Box(middle.right + _GAP, y, whole.right - middle.right - _GAP, left.height), shown, 15.0)
    if _can_kill(shown):
        _kill_button(page, Box(foot.right - 250, foot.y, 250, foot.height))
        foot = Box(foot.x, foot.y, foot.width - 250 - _GAP, foot.height)
    _foot(page, foot, shown)


def _column_page(page: Page, whole: Box, shown: Overview) -> None:
    page.write("SHOWCASE", whole.x + 4, whole.y + 16, 26.0, room=220, bold=True)
    page.write(
        format_clock(shown.now_ms), whole.right - 4, whole.y + 16, 26.0, room=120, bold=True, anchor="right"
    )
    page.paragraph(_introduction(shown), Box(whole.x + 4, whole.y + 36, whole.width - 8, 68), 17.0, QUIET, gap=1.3)
    times = Box(whole.x, whole.y + 112, whole.width, 156)
    _migration_times(page, times, shown)
    counts = Box(whole.x, times.bottom + _COLUMN_GAP, whole.width, 146)
    _counts(page, counts, shown)
    foot = Box(whole.x, whole.bottom - 78, whole.width, 78)
    y = counts.bottom + _COLUMN_GAP
    _event_log(page, Box(whole.x, y, whole.width, foot.y - _COLUMN_GAP - y), shown, 17.0)
    if shown.is_over or shown.complaints:
        text, ground = _status(shown)
        page.panel(foot, ground)
        page.paragraph(text, Box(foot.x + 18, foot.y + 14, foot.width - 36, 50), 17.0, layer=2)
        return
    if _can_kill(shown):
        _kill_button(page, Box(foot.x, foot.y, foot.width, 52))
    page.write(_EXIT_HINT, foot.middle[0], foot.bottom - 8, 16.0, QUIET, room=foot.width, anchor="center")


def _migration_times(page: Page, box: Box, shown: Overview) -> None:
    """Draw the figures of `_large_tiles` as the rows of one card."""
    page.card(box)
    page.write("TIME TO THE NEXT REQUEST", box.x + 18, box.y + 22, 14.0, QUIET, room=box.width - 36, bold=True)
    labels = [when for when, _ in _CAPTIONS.values()]
    for number, (value, _, _, colour) in enumerate(_large_tiles(shown)):
        y = box.y + 54 + 37 * number
        page.write(labels[number], box.x + 18, y, 20.0, room=170)
        page.write(value, box.right - 18, y, 30.0, colour, room=170, bold=True, anchor="right")


def _counts(page: Page, box: Box, shown: Overview) -> None:
    """Draw the figures of `_small_tiles` as the rows of one card."""
    page.card(box)
    for number, (value, label, _, colour) in enumerate(_small_tiles(shown)):
        y = box.y + 25 + 32 * number
        page.write(value, box.x + 116, y, 24.0, colour, room=104, bold=True, anchor="right")
        page.write(label, box.x + 130, y, 20.0, room=box.width - 140)


def _can_kill(shown: Overview) -> bool:
    return bool(shown.round) and not shown.is_over and not shown.complaints


def _kill_button(page: Page, box: Box) -> None:
    page.button("plug", box, "Kill the host now", "P", kind="danger")


def _introduction(shown: Overview) -> str:
    if len(shown.players) == 2:
        return "Each player is a separate process. Two players survive a quit or a crash. A freeze pauses them."
    return "Each player is a separate process. The host quits, crashes or freezes, and the game continues."


def _heading(page: Page, box: Box, shown: Overview) -> None:
    page.write("HEXHOLD", box.x + 2, box.y + 22, 34.0, room=220, bold=True)
    page.write(_introduction(shown), box.x + 236, box.y + 14, 17.0, QUIET, room=box.width - 236 - 130)
    game = f"round {shown.round}" if shown.round else "not started yet"
    count = f"{len(shown.players)} players on this computer, {game}"
    page.write(count, box.x + 236, box.y + 40, 17.0, QUIET, room=box.width - 236 - 130)
    page.write(format_clock(shown.now_ms), box.right - 2, box.y + 22, 30.0, room=120, bold=True, anchor="right")


Figure = tuple[str, str, str, Colour]
"""The contents of one tile that displays a statistic, as (value, label, caption, color of the value)."""


def _large_tiles(shown: Overview) -> tuple[Figure, ...]:
    """Return three tiles with median failover times: after the host quit, crashed and froze."""
    figures = []
    for departure, (when, how) in _CAPTIONS.items():
        median = gap_at(shown.failovers, departure, 0.5)
        figures.append((_ms(median), f"to the next request {when}", how, TEXT if median is None else GREEN))
    if len(shown.players) == 2:
        value, colour = ("Paused", AMBER) if shown.pauses else ("–", TEXT)
        figures[-1] = value, "until a frozen host returns", "a third player or a witness avoids this", colour
    return tuple(figures)


def _small_tiles(shown: Overview) -> tuple[Figure, ...]:
    agreed = shown.agreed
    same = agreed is not None and agreed[1] == agreed[2]
    return (
        (f"{shown.moves:,}", "moves accepted", "acknowledged to players", TEXT),
        (_count(shown.lost), "lost", "accepted but missing", _zero(shown.lost)),
        (_count(shown.doubled), "duplicated", "applied more than once", _zero(shown.doubled)),
        (
            f"{agreed[1]} of {agreed[2]}" if agreed else "–",
            "have the same state",
            f"digest {agreed[0]}" if agreed else "compared every 8 entries",
            TEXT if agreed is None else GREEN if same else RED,
        ),
    )


def _ms(gap: float | None) -> str:
    return "–" if gap is None else f"{gap:.0f} ms"


def _count(count: int | None) -> str:
    return "–" if count is None else str(count)


def _zero(count: int | None) -> Colour:
    """Return the color for an error count: green if it is zero, red if not, and neutral if it is unknown."""
    return TEXT if count is None else RED if count else GREEN


def _figure(page: Page, box: Box, value: str, label: str, under: str, colour: Colour, size: float) -> None:
    page.card(box)
    x, room = box.x + 20, box.width - 36
    page.write(value, x, box.y + 18 + size * 0.42, size, colour, room=room, bold=True)
    page.write(label, x, box.bottom - 42, 18.0, room=room)
    page.write(under, x, box.bottom - 20, 14.0, QUIET, room=room)


def _changes(page: Page, box: Box, shown: Overview) -> None:
    """Draw the recent host migrations, each with a bar that shows how long it took."""
    page.card(box)
    page.write("HOST MIGRATIONS", box.x + 18, box.y + 22, 14.0, QUIET, room=box.width - 36, bold=True)
    worst = max((each.gap_ms for each in shown.failovers), default=1.0)
    y = box.y + 40
    for each in shown.failovers[-FAILOVERS_SHOWN:]:
        if y + 32 > box.bottom:
            break
        middle = y + 15
        page.write(each.source, box.x + 18, middle, 18.0, room=92)
        page.draw(glyphs.chevron(box.x + 122, middle, 13.0, ink(AMBER), left=False), 2)
        page.write(each.target, box.x + 138, middle, 18.0, room=92)
        page.write(each.departure.verb, box.x + 236, middle, 14.0, QUIET, room=88)
        x = box.x + 330
        wide = box.right - 112 - x
        page.draw(shapes.rounded(x, middle - 6, wide, 12, 6, ink(RAISED)), 1)
        page.draw(shapes.rounded(x, middle - 6, max(12.0, wide * each.gap_ms / worst), 12, 6, ink(GREEN)), 2)
        page.write(_ms(each.gap_ms), box.right - 18, middle, 18.0, room=94, bold=True, anchor="right")
        y += 32
    if not shown.failovers:
        page.write("None yet", box.x + 18, y + 15, 18.0, QUIET, room=box.width - 36)


def _player_list(page: Page, box: Box, shown: Overview) -> None:
    """Draw the player list, marking the host and any disconnected players."""
    page.card(box)
    page.write("PLAYERS", box.x + 18, box.y + 22, 14.0, QUIET, room=box.width - 36, bold=True)
    step = min(32.0, (box.height - 46) / max(1, len(shown.players)))
    for number, player in enumerate(shown.players):
        y = box.y + 40 + step * (number + 0.5)
        colour = {"host": AMBER, "gone": RED}.get(player.role, GREEN)
        if player.role == "host":
            page.draw(glyphs.crown(box.x + 26, y - 1, 17.0, ink(AMBER)), 2)
        else:
            page.draw(shapes.disc(box.x + 26, y, 5.0, ink(colour)), 2)
        tail = {"host": "Host", "gone": "Offline"}.get(player.role, "" if player.has_window else "Headless")
        size = min(18.0, step - 4)
        page.write(player.name, box.x + 44, y, size, room=box.width - 140)
        page.write(
            tail, box.right - 16, y, 14.0, colour if player.role != "player" else QUIET, room=78, anchor="right"
        )


def _event_log(page: Page, box: Box, shown: Overview, size: float) -> None:
    """Draw the most recent lines of the event log."""
    page.card(box)
    page.write("EVENT LOG", box.x + 18, box.y + 22, 14.0, QUIET, room=box.width - 36, bold=True)
    rows: list[tuple[str, str]] = []
    for at_ms, text in shown.story[-EVENTS_SHOWN:]:
        first, *more = page.wrapped(text, size, box.width - 86)
        rows += [(format_clock(at_ms), first), *(("", line) for line in more)]
    fit = int((box.height - 46) // 22)
    y = box.y + 40
    for when, text in dropwhile(lambda row: not row[0], rows[-fit:]):  # omit the end of a message that is cut off
        page.write(when, box.x + 18, y + 11, 14.0, QUIET, room=44)
        page.write(text, box.x + 66, y + 11, size, room=box.width - 84)
        y += 22


def _status(shown: Overview) -> tuple[str, Colour]:
    """Return the errors, the final result or the latest announcement, if any, and a color for its background."""
    text, ground = shown.banner, (26, 104, 70)
    if shown.complaints:
        text, ground = "; ".join(shown.complaints), (130, 40, 36)
    elif shown.is_over:
        count = len(shown.failovers)
        replaced = "1 host migration" if count == 1 else f"{count} host migrations"
        if shown.pauses:
            replaced += ", 1 pause" if shown.pauses == 1 else f", {shown.pauses} pauses"
        text = f"Done: {replaced}, no moves lost or duplicated, all in sync."
    return text, ground


def _foot(page: Page, box: Box, shown: Overview) -> None:
    """Draw the footer, which shows the status or how to exit."""
    text, ground = _status(shown)
    if text:
        page.panel(box, ground)
        page.write(text, *box.middle, 20.0, room=box.width - 40, bold=True, anchor="center", layer=2)
    else:
        page.panel(box, ROW)
        page.write(_EXIT_HINT, *box.middle, 16.0, QUIET, room=box.width - 40, anchor="center", layer=2)
