"""Lays out an overlay in a window, and decides which input it takes from the game.

A dialog can appear while the player is busy with the game, so two rules keep that input from making a choice:

- The overlay takes no key but its own until the player presses that one. It gives the keyboard back whenever the
  choices change, and Enter acts only on a button that the player has then selected with Tab.
- A choice ignores the mouse for a moment after it has appeared, and for as long as the player keeps clicking.
"""

import math
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Any, Literal, get_args

from failover import Choice, Prompt, UsageError
from failover.rooms import Room, is_tryout
from failover.ui.launcher import OpenGame
from failover.ui.layout import GAP, SMALL_SIZE, Button, Card, CardBuilder, Rect, Style, mix
from failover.ui.overlay_model import OverlayModel, PlayerRow
from failover.ui.screen import MARGIN, Screen, Size, Toolkit
from failover.ui.theme import Theme

Corner = Literal["topleft", "topright", "bottomleft", "bottomright"]

REFRESH_S = 0.1
PLAYERS_REFRESH_S = 0.3
"""Listing four players takes about 1 ms, so doing that more often would use up a frame's budget of 0.3 ms."""
REPLY_S = 0.05
"""How soon the effect of a button is looked up."""
NOTICE_S = 4.0
READING_S_PER_CHARACTER = 0.05
NOTICES_MAX = 12
DIALOG_WIDTH = 460
ROW_HEIGHT = 42
ROWS_PER_PAGE = 6
RESTART = "restart"
RESTART_TEXT = (
    "Do this if the game is stuck. The server starts again from its last save, on another computer if possible. "
    "Every player loses whatever it has not saved."
)


class _Notices:
    """Shows notices in turn, so that a burst of them hides none. They pass faster while others are waiting."""

    def __init__(self) -> None:
        self.visible: tuple[str, ...] = ()
        self._shown_at: dict[str, float] = {}
        """When each notice became visible, oldest first. The time is infinite for one that is waiting."""

    def update(self, new: list[str], now: float, capacity: int, *, keeps_last: bool) -> None:
        queued = self._shown_at | dict.fromkeys(new, math.inf)
        if keeps_last and len(queued) == 1:
            queued = dict.fromkeys(queued, now)
        speed = 4 if len(queued) > capacity else 1
        self._shown_at = {
            text: shown_at
            for text, shown_at in list(queued.items())[-NOTICES_MAX:]
            if speed * (now - shown_at) < NOTICE_S + READING_S_PER_CHARACTER * len(text)
        }
        self.visible = tuple(self._shown_at)[:capacity]
        for text in self.visible:
            self._shown_at[text] = min(self._shown_at[text], now)


class OverlayView(Screen):
    """Shows a badge in a corner, at most one dialog, and the notices. The badge begins with any `name`."""

    def __init__(
        self, model: OverlayModel, toolkit: Toolkit, theme: Theme, corner: Corner, key: str, name: str = ""
    ) -> None:
        if corner not in get_args(Corner):
            raise UsageError(f"corner must be one of {', '.join(get_args(Corner))}, got {corner!r}")
        super().__init__(toolkit, theme)
        self.dialog: Card | None = None
        """The card that the player can use, if any."""
        self.caption = ""
        """In a window that shows no game: a sentence beneath the list of players, which then never closes."""
        self.actions: tuple[Button, ...] = ()
        """The buttons beneath the caption."""
        self.has_focus = True
        self._model = model
        self._corner = corner
        self._key = key
        self._name = name
        self._state = model.state(with_players=False)
        self._refresh_at = -math.inf
        self._laid_out: object = None
        """Everything on which `cards` depended when they were built."""
        self._notices = _Notices()
        self._is_open = False
        """Whether the player has pressed the overlay's key, which shows the players and takes the keyboard."""
        self._confirming = ""
        """What is waiting for a confirmation: `RESTART`, or the ID of the player to kick."""
        self._page = 0
        self._held: dict[str, bool] = {}
        """The keys that are down, and whether the overlay has taken each."""

    @property
    def is_holding_key(self) -> bool:
        """Whether the overlay has taken a key that is still down. The game should not get that key's text."""
        return any(self._held.values())

    def update(self, size: Size, now: float) -> None:
        """Bring `cards` up to date. It remains the same object while nothing changes."""
        self._count_frame(now)
        if now >= self._refresh_at:
            self._refresh_state()
            self._refresh_at = now + (PLAYERS_REFRESH_S if self._state.players else REFRESH_S)
        selection = (self._hovered, self._selected, self._confirming, self._page, self._is_open)
        inputs = (self._state, self._notices.visible, selection, self._delay_s > 0, self.caption, size)
        if inputs != self._laid_out:
            self._laid_out = inputs
            self.cards = self._lay_out(size)

    def on_key(self, key: str, *, is_shifted: bool = False) -> bool:
        """Handle the press of a key, given its name in lowercase. Return whether the overlay takes it."""
        if key not in self._held:  # otherwise, the key is repeating
            self._held[key] = self._take_key(key, is_shifted)
        return self._held[key]

    def on_key_release(self, key: str) -> bool:
        """Return whether the overlay has taken the press of this key."""
        return self._held.pop(key, False)

    def release_keys(self) -> None:
        """Forget the keys that are down, because the window has lost the focus."""
        self._held.clear()

    def _take_key(self, key: str, is_shifted: bool) -> bool:
        if key == self._key or (key == "escape" and self._is_open):
            self._toggle()
        elif not self._is_open or self.dialog is None:
            return False
        elif key == "tab":
            self._select_next(self.dialog, -1 if is_shifted else 1)
        elif key == "return" and (button := self._buttons(self.dialog).get(self._selected)):
            self._activate(button)
        else:
            return False
        return True

    def _activate(self, button: Button) -> None:
        super()._activate(button)
        self._refresh_at = min(self._refresh_at, self._frame_at + REPLY_S)

    def _toggle(self) -> None:
        self._is_open = not self._is_open
        self._refresh_at = -math.inf
        if self._state.prompt is not None and not self._state.prompt.is_urgent:  # its choices are about to appear
            self._delay_clicks()
        self._confirming = ""
        self._selected = ""
        if self._is_open and self._state.lobby_actions and self._state.prompt is None:
            self._selected = "ready"  # this loses nothing, so it needs no Tab

    def _refresh_state(self) -> None:
        before = self._state
        state = self._model.state(with_players=self._is_open or bool(self.caption))
        if state != before:  # `update` compares an unchanged object much faster
            self._state = state
        has_match_started = bool(before.lobby_text and not state.lobby_text)
        has_new_question = _question(state.prompt) != _question(before.prompt)
        if (has_new_question and state.prompt is not None) or state.lobby_actions != before.lobby_actions:
            self._delay_clicks()
        if has_new_question:
            self._pressed = dict.fromkeys(self._pressed, "")
        if self._is_open and (has_new_question or has_match_started):
            self._toggle()
        notices = self._model.take_notices()
        if self._shows_players:  # the list has the warning, and a notice would cover it
            notices = [each for each in notices if each != state.warning]
        is_unseen = bool(self.caption) and not self.has_focus  # the client's window probably covers this one
        self._notices.update(notices, self._frame_at, 1 if self.dialog else 3, keeps_last=is_unseen)

    @property
    def _shows_players(self) -> bool:
        state = self._state
        return self._is_open or bool(self.caption) or (bool(state.lobby_text) and not state.is_match_over)

    def _copy(self, text: str, what: str) -> None:
        super()._copy(text, what)
        self._model.notify(f"The {what} is on the clipboard.")

    def _ask_to_confirm(self, subject: str) -> None:
        self._confirming = subject
        self._selected = ""
        self._delay_clicks()

    def _confirm(self, action: Callable[[], object]) -> None:
        self._confirming = ""
        action()

    def _turn_page(self) -> None:
        self._page += 1

    # --- layout ---

    def _lay_out(self, size: Size) -> tuple[Card, ...]:
        width, height = size
        style = self._style(size)
        margin = MARGIN * style.scale

        def place(card: Card, x: float, distance: float) -> Card:
            """Put a card at a distance from the corner's edge of the window."""
            return card.moved_to(
                x, distance if self._corner.startswith("top") else height - distance - card.rect.height
            )

        badge = self._badge(style)
        badge = place(
            badge, margin if self._corner.endswith("left") else width - margin - badge.rect.width, margin
        )
        notices = []
        distance = margin
        for text in self._notices.visible:
            notice = self._notice(style, text, min(DIALOG_WIDTH + 60, width / style.scale - 2 * MARGIN))
            if notice.rect.width / 2 + badge.rect.width + margin > width / 2:
                distance = max(distance, badge.rect.height + 1.5 * margin)
            notices.append(place(notice, (width - notice.rect.width) / 2, distance))
            distance += notice.rect.height + margin / 2
        top = badge.rect.height + margin if self.caption else 0  # this dialog never closes to reveal the badge
        dialog = self._dialog((width, round(height - top)))
        self.dialog = dialog and dialog.moved_to(dialog.rect.x, dialog.rect.y + top)
        return (badge, self.dialog, *notices) if self.dialog else (badge, *notices)

    def _dialog(self, size: Size) -> Card | None:
        state = self._state
        kicking = next((each for each in state.players if each.id == self._confirming), None)
        if state.prompt is not None and state.prompt.is_urgent:
            return self._centered(partial(self._prompt, state.prompt), size)
        if kicking is not None and kicking.kick is not None:
            text = f"{kicking.name} is removed for good, and the game gets a new code."
            return self._centered(partial(self._confirmation, "Kick", "this player", text, kicking.kick), size)
        if self._confirming == RESTART and state.restart is not None:
            build = partial(self._confirmation, "Restart", "the server", RESTART_TEXT, state.restart)
            return self._centered(build, size)
        if self._shows_players:
            return self._centered(self._players, size)
        if not state.lobby_text:
            return None
        card = self._centered(self._rematch, size)  # leaves the middle of the window to the game's result
        room_below = 48 if self._corner.startswith("top") else 88  # for the badge and a notice
        return card.moved_to(card.rect.x, size[1] - card.rect.height - room_below * self._style(size).scale)

    def _badge(self, style: Style) -> Card:
        state = self._state
        theme = style.theme
        host = f"Host: {style.shorten(state.host_name, 110, SMALL_SIZE)}" if state.host_name else "No host"
        if state.is_closed:
            host = "Disconnected"
        code = "" if state.is_closed else state.code
        if self._name:
            code = f"You: {style.shorten(self._name, 110, SMALL_SIZE)}   {code}".strip()
        key = self._key.upper()
        code_width = style.width_of(code, SMALL_SIZE, is_bold=True) + 10 if code else 0
        key_width = style.width_of(key, 11) + 14
        width = 32 + code_width + style.width_of(host, SMALL_SIZE) + key_width + 6
        warning = state.prompt.text if state.prompt is not None and not state.prompt.is_urgent else ""
        if self.caption:  # the list of players has it
            warning = ""
        footnote = warning or self._invitation_hint()
        card = CardBuilder(style, max(width, 280) if footnote else width, padding=6)
        dot = theme.good if state.host_name and state.prompt is None else theme.warning
        card.add_box(Rect(10, 11, 8, 8), dot, radius=4)
        card.add_text(code, 24, 15, theme.text, SMALL_SIZE, is_bold=True)
        card.add_text(host, 24 + code_width, 15, theme.hint, SMALL_SIZE)
        card.add_button(Rect(card.right - key_width, 6, key_width, 18), Button("open", key, self._toggle), 11)
        card.y = 24 + GAP
        if footnote and not self._is_open:
            card.left = 10
            card.append_paragraph(footnote, theme.warning if warning else theme.hint, SMALL_SIZE)
        return card.finish(takes_clicks=False)

    def _invitation_hint(self) -> str:
        """Return where the code works, until a friend has joined, unless the list of players shows that."""
        state = self._state
        if not state.is_alone or state.prompt is not None or self._shows_players:
            return ""
        if state.reach_text and state.needs_ticket:
            return f"{state.reach_text} Press {self._key.upper()} to copy the ticket."
        return state.reach_text

    def _notice(self, style: Style, text: str, width_max: float) -> Card:
        card = CardBuilder(style, min(width_max, style.width_of(text[:400]) + 34), padding=8)
        card.left += 8
        card.right -= 8
        card.append_paragraph(text[:400], style.theme.text)
        return card.finish(border=style.theme.accent, takes_clicks=False)

    def _prompt(self, prompt: Prompt[Any], style: Style) -> Card:
        theme = style.theme
        card = CardBuilder(style, DIALOG_WIDTH)
        if self._state.has_ended:
            heading = "The game has ended"
        elif self._state.is_closed:
            heading = "You are no longer in the game"
        elif prompt.find("again"):
            heading = "The match is over"
        elif any(map(prompt.find, ("keep", "rejoin", "reopen", RESTART))):
            heading = "Choose how to continue"
        else:
            heading = "Please wait"
        card.append_heading(heading, theme.warning)
        if prompt.text != f"{heading}.":
            card.append_paragraph(prompt.text, theme.text)
        self._append_choices(card, replace(prompt, choices=tuple(map(self._also_quitting, prompt.choices))))
        if self._state.is_closed:
            card.y += GAP
            card.append_buttons([self._guarded(Button("quit", "Quit", self._toolkit.quit))])
        if prompt.choices or self._state.is_closed:
            self._append_key_hint(card)
        return card.finish(border=theme.warning)

    def _also_quitting(self, choice: Choice[Any]) -> Choice[Any]:
        """The game's own loop must end too, and it may not check `is_closed`."""
        return replace(choice, _on_choice=lambda _: self._toolkit.quit()) if choice.name == "quit" else choice

    def _append_key_hint(self, card: CardBuilder) -> None:
        key = self._key.upper()
        hint = f"Tab selects, Enter confirms, {key} goes back." if self._is_open else f"{key}: use the keyboard"
        card.add_text(hint, card.width / 2, card.y + 10, card.style.theme.hint, 12, align="center")
        card.y += 12 + GAP

    def _confirmation(self, verb: str, target: str, text: str, action: Callable[[], object], style: Style) -> Card:
        card = CardBuilder(style, DIALOG_WIDTH)
        card.append_heading(f"{verb} {target}?", style.theme.warning)
        card.append_paragraph(text, style.theme.text)
        card.y += GAP
        confirm = self._guarded(Button("confirm", verb, partial(self._confirm, action)))
        card.append_buttons([Button("cancel", "Cancel", partial(self._ask_to_confirm, "")), confirm])
        self._append_key_hint(card)
        return card.finish(border=style.theme.warning)

    def _rematch(self, style: Style) -> Card:
        card = CardBuilder(style, DIALOG_WIDTH, padding=14)
        self._append_lobby(card)
        return card.finish()

    def _append_lobby(self, card: CardBuilder) -> None:
        card.append_paragraph(self._state.lobby_text, card.style.theme.hint, SMALL_SIZE)
        buttons = []
        for action in self._state.lobby_actions:
            name = "ready" if action.name == "unready" else action.name  # the button stays selected
            is_main = action.name == "ready" or (action.name == "start" and len(self._state.lobby_actions) == 1)
            button = Button(name, action.label, action.run, is_main=is_main)
            buttons.append(self._guarded(button) if name == "start" else button)  # it appears where Ready was
        card.append_buttons(buttons)

    def _players(self, style: Style) -> Card:
        state = self._state
        card = CardBuilder(style, DIALOG_WIDTH)
        card.add_text(state.code, card.right, card.y + 10, style.theme.text, 20, is_bold=True, align="right")
        card.append_heading("Lobby" if state.lobby_text else "Players", style.theme.hint)
        if state.reach_text:
            card.append_paragraph(state.reach_text, style.theme.text, SMALL_SIZE)
        if state.warning:
            card.append_paragraph(state.warning, style.theme.warning, SMALL_SIZE)
        if state.prompt is not None:
            card.append_paragraph(state.prompt.text, style.theme.text, SMALL_SIZE)
            self._append_choices(card, state.prompt)
        pages = math.ceil(len(state.players) / ROWS_PER_PAGE)
        page = self._page % max(1, pages)
        for row in state.players[page * ROWS_PER_PAGE : (page + 1) * ROWS_PER_PAGE]:
            self._append_row(card, row)
        card.y += GAP / 2
        if state.lobby_text:
            self._append_lobby(card)
        if self.caption:
            card.append_paragraph(self.caption, style.theme.hint, SMALL_SIZE)
        actions = [*self.actions]
        if state.restart is not None and not (state.prompt and state.prompt.find(RESTART)):
            restart = Button(RESTART, "Restart server", partial(self._ask_to_confirm, RESTART))
            actions.append(self._guarded(restart))  # it appears where a lobby's Start was
        card.append_buttons(actions)
        invitations = {"code": state.code, "ticket": state.ticket}
        buttons = [
            Button(what, f"Copy {what}", partial(self._copy, text, what))
            for what, text in invitations.items()
            if text
        ]
        if pages > 1:
            buttons.append(Button("page", f"Page {page + 1}/{pages}", self._turn_page))
        if self._is_open and not self.caption:
            buttons.append(Button("close", "Close", self._toggle))
        card.append_buttons(buttons)
        self._append_key_hint(card)
        return card.finish()

    def _append_row(self, card: CardBuilder, row: PlayerRow) -> None:
        style = card.style
        theme = style.theme
        middle = card.y + ROW_HEIGHT / 2
        card.add_box(
            Rect(card.left, card.y, card.inner_width, ROW_HEIGHT), mix(theme.panel, theme.control, 0.4), layer=2
        )
        card.add_box(
            Rect(card.left + 12, middle - 4, 8, 8), theme.good if row.is_connected else theme.hint, radius=4
        )
        right = card.right - 10
        has_details = self._is_open or bool(self.caption)
        if has_details and self._state.can_kick:
            if row.kick is not None:
                kick = Button(f"kick {row.id}", "Kick", partial(self._ask_to_confirm, row.id))
                card.add_button(Rect(right - 48, middle - 13, 48, 26), kick, SMALL_SIZE)
            right -= 60
        if has_details:
            ping = "" if row.ping_ms is None else f"Ping {row.ping_ms} ms"
            fitness = "" if row.fitness is None else f"Fitness {row.fitness}"
            card.add_text(ping, right, middle - 8, theme.text, 12, align="right")
            card.add_text(fitness, right, middle + 9 if ping else middle, theme.hint, 12, align="right")
            right -= 92
        if row.is_ready:
            card.add_text("Ready", right, middle, theme.good, SMALL_SIZE, is_bold=True, align="right")
            right -= 56
        left = card.left + 30
        name = style.shorten(row.name, right - left)
        card.add_text(
            name, left, middle - 8 if row.notes else middle, theme.text if row.is_connected else theme.hint
        )
        notes = style.shorten(" · ".join(row.notes), right - left, 12)
        card.add_text(notes, left, middle + 10, theme.warning if "Host" in row.notes else theme.hint, 12)
        card.y += ROW_HEIGHT + GAP / 2


def tryout_name(game: OpenGame) -> str:
    """Return the player's name under `failover try`, whose windows would otherwise look alike, or else ""."""
    if not is_tryout():
        return ""
    return game.player.name if isinstance(game, Room) else game.name


def _question(prompt: Prompt[Any] | None) -> object:
    """Return what identifies a prompt's buttons. It ignores the countdown."""
    return prompt and (prompt.choices, prompt.is_urgent, bool(prompt.ticket))
