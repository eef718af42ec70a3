"""The mouse and keyboard handling that the start screen and the overlay share in any window."""

import math
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Any, Protocol

from failover import Prompt
from failover.ui.layout import GAP, SMALL_SIZE, Button, Card, CardBuilder, Style
from failover.ui.overlay_model import PAUSED_TICKET
from failover.ui.theme import Theme

MARGIN = 10
CLICK_DELAY_S = 0.7
FRAME_MAX_S = 0.1
"""A longer frame counts as this long toward the delay, because the clicks made during it are still queued."""
Size = tuple[int, int]


class Toolkit(Protocol):
    """What a screen needs from a front end."""

    def measure(self, text: str, size: int, is_bold: bool) -> float:
        """Return the width of a line in pixels."""

    def copy(self, text: str) -> None:
        """Put a string on the clipboard."""

    def paste(self) -> str:
        """Return the string on the clipboard, or ""."""

    def quit(self) -> None:
        """Act as if the player had closed the window."""


class Screen:
    """Tracks the pointer and the keyboard's selection over the cards that were last laid out."""

    def __init__(self, toolkit: Toolkit, theme: Theme) -> None:
        self.cards: tuple[Card, ...] = ()
        self._toolkit = toolkit
        self._theme = theme
        self._hovered = ""
        self._copied = ""
        self._selected = ""
        self._pressed: dict[int, str] = {}
        """Each mouse button whose press this screen has taken, with the name of the target under it."""
        self._delay_s = 0.0
        """How much longer the guarded buttons ignore the mouse. Each click meanwhile restarts the delay."""
        self._frame_at = -math.inf

    def on_move(self, x: float, y: float) -> None:
        """Handle a movement of the pointer."""
        button = self._button_at(x, y)
        self._hovered = button.name if button else ""

    def on_press(self, x: float, y: float, mouse_button: int) -> bool:
        """Handle a press of a mouse button, where 1 is the left one. Return whether this screen takes it."""
        if self._delay_s > 0:
            self._delay_s = CLICK_DELAY_S
        button = self._button_at(x, y)
        self._pressed.pop(mouse_button, None)
        if button is None and not any(card.takes_clicks and card.rect.contains(x, y) for card in self.cards):
            return False
        self._pressed[mouse_button] = button.name if button and button.is_enabled and mouse_button == 1 else ""
        return True

    def on_release(self, x: float, y: float, mouse_button: int) -> bool:
        """Complete a click that began on the same button. Return whether this screen took the press."""
        pressed = self._pressed.pop(mouse_button, None)
        button = self._button_at(x, y)
        if button is not None and button.name == pressed and button.is_enabled:
            self._activate(button)
        return pressed is not None

    def _activate(self, button: Button) -> None:
        button.run()

    def _count_frame(self, now: float) -> None:
        self._delay_s -= min(now - self._frame_at, FRAME_MAX_S)
        self._frame_at = now

    def _delay_clicks(self) -> None:
        """Call this when a guarded button appears, possibly under a pointer that is clicking on something else."""
        self._delay_s = CLICK_DELAY_S

    def _guarded(self, button: Button) -> Button:
        return replace(button, is_enabled=self._delay_s <= 0)

    def _copy(self, text: str, what: str) -> None:
        self._toolkit.copy(text)
        self._copied = text

    def _append_choices(self, card: CardBuilder, prompt: Prompt[Any]) -> None:
        if prompt.ticket:
            label = "Ticket copied" if prompt.ticket == self._copied else "Copy ticket"
            card.append_paragraph(PAUSED_TICKET, card.style.theme.text)
            card.append_buttons([Button("return ticket", label, partial(self._copy, prompt.ticket, "ticket"))])
        for choice in prompt.choices:
            card.y += GAP / 2
            button = Button(choice.name, choice.label, choice.choose, is_main=choice.name in ("again", "start"))
            card.append_buttons([self._guarded(button)])
            if choice.loss:
                card.y -= GAP / 2
                card.append_paragraph(choice.loss, card.style.theme.warning, SMALL_SIZE)

    def _button_at(self, x: float, y: float) -> Button | None:
        for card in reversed(self.cards):
            if card.targets and card.rect.contains(x, y):
                hits = (button for rect, button in card.targets if rect.contains(x - card.rect.x, y - card.rect.y))
                return next(hits, None)
        return None

    def _buttons(self, card: Card) -> dict[str, Button]:
        return {button.name: button for _, button in card.targets}

    def _select_next(self, card: Card, step: int) -> None:
        names = list(self._buttons(card))
        if self._selected in names:
            self._selected = names[(names.index(self._selected) + step) % len(names)]
        elif names:
            self._selected = names[0 if step > 0 else -1]

    def _style(self, size: Size) -> Style:
        # The exponent keeps text legible at 640×480, and keeps dialogs modest at 1920×1080.
        scale = self._theme.scale * max(0.1, min(size[0] / 800, size[1] / 600)) ** 0.7
        return Style(self._theme, scale, self._toolkit.measure, self._hovered, self._selected)

    def _centered(self, build: Callable[[Style], Card], size: Size) -> Card:
        """Build a card, shrink it until it fits into the window, and center it."""
        style = self._style(size)
        card = build(style)
        while (card.rect.width > size[0] - MARGIN or card.rect.height > size[1] - MARGIN) and style.scale > 0.3:
            style = replace(style, scale=0.94 * style.scale)
            card = build(style)
        return card.moved_to((size[0] - card.rect.width) / 2, (size[1] - card.rect.height) / 2)
