"""Lays out a start screen's switch for port mapping, and its network check."""

from collections.abc import Callable

from failover.ui.layout import GAP, SMALL_SIZE, Button, Card, CardBuilder, Rect, Style
from failover.ui.network_check import SWITCH
from failover.ui.screen import Toolkit
from failover.ui.screen_launcher import CHECK, REPORT_NOTICE, SWITCH_NOTICE, ScreenLauncher

PURPOSE = "The check finds out whether you can host friends in other homes."
CHECK_WIDTH = 136
ROW_HEIGHT = 24
WIDTH = 480


class NetworkView:
    """Adds the controls to the start screen's card, and builds the card of the check."""

    def __init__(self, launcher: ScreenLauncher, toolkit: Toolkit) -> None:
        self._launcher = launcher
        self._toolkit = toolkit
        self._is_copied = False

    def append_controls(self, card: CardBuilder, show_check: Callable[[], None], *, is_enabled: bool) -> None:
        """Add the switch, and the button that leads to the check. A game that is opening disables both."""
        if not self._launcher.has_check:
            return
        rect = Rect(card.right - CHECK_WIDTH, card.y, CHECK_WIDTH, ROW_HEIGHT)
        if self._launcher.has_switch:
            self._append_switch(card, card.inner_width - CHECK_WIDTH - GAP, is_enabled=is_enabled)
        else:
            rect = rect._replace(x=card.left)
            card.y += ROW_HEIGHT + GAP
        card.add_button(rect, Button("network", CHECK, show_check, is_enabled=is_enabled), SMALL_SIZE)
        card.y += GAP

    def build_check(
        self, go_back: Callable[[], None], guarded: Callable[[Button], Button], dots: str, style: Style
    ) -> Card:
        """Return the card. `guarded` keeps the double click that has opened it from starting the check."""
        launcher = self._launcher
        card = CardBuilder(style, WIDTH, padding=24)
        card.append_heading(CHECK, style.theme.text, size=26)
        card.append_paragraph(f"{PURPOSE} {launcher.check.notice}", style.theme.hint, SMALL_SIZE)
        verdict = launcher.verdict()
        start = Button("check", "Check again" if verdict else "Start the check", self._start, is_main=not verdict)
        card.append_buttons([guarded(Button("back", "Back", go_back)), guarded(start)])
        card.y += GAP
        if launcher.check.is_running:
            card.append_paragraph(f"Checking{dots}", style.theme.warning)
        elif verdict:
            self._append_result(card, verdict)
        return card.finish()

    def _append_result(self, card: CardBuilder, verdict: list[str]) -> None:
        theme = card.style.theme
        for paragraph in verdict:
            card.append_paragraph(paragraph, theme.text)
        card.y += GAP
        label = "Report copied" if self._is_copied else "Copy a report for the game's author"
        card.append_buttons([Button("report", label, self._copy_report)])
        card.append_paragraph(REPORT_NOTICE, theme.hint, SMALL_SIZE)

    def _append_switch(self, card: CardBuilder, width: float, *, is_enabled: bool) -> None:
        style = card.style
        theme = style.theme
        is_on = self._launcher.is_switched_on
        middle = card.y + ROW_HEIGHT / 2
        button = Button("homes", SWITCH, self._launcher.toggle, is_enabled=is_enabled)
        rect = Rect(card.left, card.y, width, ROW_HEIGHT)
        card.add_target(rect, button)
        card.add_box(rect, theme.panel)  # leaves only the edge of the keyboard's outline
        card.add_box(
            Rect(card.left + 2, middle - 8, 30, 16), theme.accent if is_on else theme.control, radius=8, layer=4
        )
        knob = Rect(card.left + (18 if is_on else 4), middle - 6, 12, 12)
        card.add_box(knob, theme.text if is_on else theme.hint, radius=6, layer=5)
        card.add_text(SWITCH, card.left + 38, middle, theme.text if is_enabled else theme.hint, SMALL_SIZE)
        card.y += ROW_HEIGHT + GAP / 2
        card.append_paragraph(SWITCH_NOTICE, theme.hint, SMALL_SIZE)

    def _start(self) -> None:
        self._is_copied = False
        self._launcher.check.start()

    def _copy_report(self) -> None:
        self._toolkit.copy(self._launcher.report())
        self._is_copied = True
