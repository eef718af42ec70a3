"""Chooses and draws the banner that reports the host's status.

The banner is amber while the host is unresponsive, green after a host migration, and red while the game is
paused or split.
"""

from dataclasses import dataclass

from demo_game.client.error_text import sentence
from demo_game.client.host_changes import HostChanges
from demo_game.play.host_change_text import NO_REROLL, OFFLINE, awaited_players, list_names, players_needed
from demo_game.rules.palette import TEXT, Colour
from demo_game.table.table import Phase, Table
from demo_game.window.drawing.page import Box, Page
from demo_game.window.drawing.shapes import mixed
from demo_game.window.screens.screen import ScreenContext

_BACKGROUNDS: dict[str, Colour] = {"silent": (122, 78, 12), "moved": (26, 104, 70), "alone": (130, 40, 36)}
BANNER_S = 6.0
NO_HOST_BANNER_DELAY_S = 0.15
"""Seconds without a host before a warning banner appears. Most host migrations finish sooner than this."""
NAMES_MAX = 2
"""The number of missing players that fit beside the banner's buttons."""
LAYER = 8
TEXT_LAYER = LAYER + 2
"""The layer of the banner's message, by which the probe recognizes it."""
SIZES = (18.0, 16.0, 14.0)
"""Font sizes for the banner, largest first.

If the text is too wide even for the smallest, the sentence about the dice moves to a second line. Player names are
shortened only as a last resort.
"""
LINE_HEIGHT = 19.0
SPLIT_OPTIONS = ("split", "Options (J)")


@dataclass(frozen=True, slots=True)
class Banner:
    """A status message at the top of the screen."""

    tone: str
    """The banner's style: `silent` (amber), `moved` (green) or `alone` (red)."""
    message: str
    """The banner's text, as a format string with one `{}` placeholder for each item in `names`."""
    names: tuple[str, ...] = ()
    actions: tuple[tuple[str, str], ...] = ()
    """The banner's buttons, as (action name, label) pairs."""
    detail: str = ""
    """A second line, if any."""

    @property
    def text(self) -> str:
        """The full message with the names filled in."""
        return self.message.format(*self.names)


def choose_banner(changes: HostChanges, now: float, table: Table) -> Banner | None:
    """Return the banner to show, or None if there is nothing to report."""
    status = changes.interruption
    if status.is_paused:
        return _pause_banner(changes)
    if changes.no_host_since is not None and now - changes.no_host_since >= NO_HOST_BANNER_DELAY_S:
        paused = ", clock paused" if table.phase is Phase.PLAY else ""
        return Banner("silent", f"Host not responding ({now - changes.no_host_since:.1f} s){paused}")
    if changes.recent and now < changes.recent[-1].at + BANNER_S:
        return Banner("moved", *changes.announcement(changes.recent[-1], table))
    if status.split:
        return Banner("alone", "The game has split from {}", (list_names(status.others),), (SPLIT_OPTIONS,))
    return Banner("alone", "{}", (changes.note,)) if changes.note else None


def _pause_banner(changes: HostChanges) -> Banner:
    status = changes.interruption
    outage = status.outage
    alone = (("alone", "Continue alone (C)"),) if "alone" in status.offers else ()
    if outage.problem or (lost := changes.quorum) is None:
        return Banner("alone", "The game is paused", (), alone, sentence(outage.problem))
    if status.split:
        return Banner("alone", "Paused and split from {}", (list_names(status.others),), (SPLIT_OPTIONS, *alone))
    if outage.is_offline:
        return Banner("alone", OFFLINE, (), alone)
    awaited = awaited_players(lost)
    names = lost.missing
    if len(names) > NAMES_MAX:
        needed = players_needed(lost)
        awaited = "1 player" if needed == 1 else f"{needed} players"
        names = ()
    if outage.advice:
        return Banner("alone", f"Waiting for {awaited} to reconnect", names, (), outage.advice)
    if "wait" in status.offers:
        message = f"Waiting for {awaited}. Continuing in {status.seconds_left} s"
        return Banner("alone", message, names, (("wait", "Keep waiting (W)"), *alone))
    if changes.chose_to_wait:
        return Banner("alone", f"Waiting for {awaited}…", names, alone)
    message = f"Waiting for {awaited} to reconnect"
    if outage.why_no_countdown:
        return Banner("alone", message, names, alone, f"No countdown: {outage.why_no_countdown}")
    return Banner("alone", message, names, (("wait", "Wait (W)"), *alone))


def banner(page: Page, context: ScreenContext, box: Box) -> bool:
    """Draw the current status banner. Return False if there is no banner to draw, and True otherwise.

    The banner is as wide as its text requires, and is centered in `box`.
    """
    client = context.client
    shown = (
        choose_banner(client.host_changes, page.frame_context.now, client.table) if client is not None else None
    )
    if shown is None:
        return False
    if shown.tone == "silent":
        page.redraw_in(0.1)
    elif client is not None and client.host_changes.interruption.is_paused:
        page.redraw_in(0.25)  # the countdown and the reason change without an event
    buttons = [(name, text, page.frame_context.measure(text, 15.0, False) + 32) for name, text in shown.actions]
    beside = sum(width + 10 for _, _, width in buttons)
    room = box.width - 48 - beside
    lines, size = _fit(page, shown, room)
    wide = min(room, max(page.frame_context.measure(line, size, True) for line in lines)) + 48 + beside
    x = box.x + (box.width - wide) / 2
    page.base += LAYER
    page.panel(Box(x, box.y, wide, box.height), _BACKGROUNDS[shown.tone])
    for number, line in enumerate(lines):
        y = box.middle[1] + LINE_HEIGHT * (number - (len(lines) - 1) / 2)
        page.write(line, x + 24, y, size, TEXT, room=wide - 46 - beside, bold=True, layer=2)
    right = x + wide - 10
    for name, label, width in reversed(buttons):
        spot = Box(right - width, box.y + 8, width, box.height - 16)
        lit = page.target(name, spot)
        page.panel(spot, mixed(_BACKGROUNDS[shown.tone], (255, 255, 255), 28 if lit else 16), radius=7.0, layer=2)
        page.write(label, *spot.middle, 15.0, TEXT, room=width - 8, anchor="center", layer=3)
        right -= width + 10
    page.base -= LAYER
    return True


def _fit(page: Page, shown: Banner, room: float) -> tuple[list[str], float]:
    """Return the lines and the font size with which the banner's text fits the width `room`."""
    if shown.detail:
        first = page.format_to_fit(shown.message, shown.names, SIZES[-1], room, bold=True)
        return [first, shown.detail], SIZES[-1]
    for size in SIZES:
        if page.frame_context.measure(shown.text, size, True) <= room:
            return [shown.text], size
    first = shown.message.removesuffix(f" {NO_REROLL}")
    second = [NO_REROLL] if first != shown.message else []
    return [page.format_to_fit(first, shown.names, SIZES[-1], room, bold=True), *second], SIZES[-1]
