"""Lays out a start screen in a window, and edits its two text fields."""

import math
import re
from collections import Counter
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Any, NamedTuple

from failover import Prompt
from failover.rooms import SavedRoom
from failover.ui.layout import BUTTON_HEIGHT, GAP, SMALL_SIZE, Button, Card, CardBuilder, Rect, Style, mix
from failover.ui.network_view import NetworkView
from failover.ui.screen import MARGIN, Screen, Size, Toolkit
from failover.ui.screen_launcher import ScreenLauncher
from failover.ui.start_model import Place, StartModel
from failover.ui.theme import Theme

WIDTH = 440
ROWS_PER_PAGE = 2
ALL_SAVED_PER_PAGE = 5
ALL_SAVED_WIDTH = 520
LENGTHS_MAX = {"name": 64, "code": 4096}


class _Row(NamedTuple):
    """A button for a saved or a listed game."""

    name: str
    text: str
    detail: str
    run: Callable[[], None]


class StartView(Screen):
    """Takes all of the window's input. The names of the two fields are those of the model's attributes."""

    def __init__(
        self, model: StartModel, launcher: ScreenLauncher, toolkit: Toolkit, theme: Theme, title: str
    ) -> None:
        super().__init__(toolkit, theme)
        self._model = model
        self._network = NetworkView(launcher, toolkit)
        self._shows_check = False
        """Whether the network check replaces the fields."""
        self._title = title
        self._pages: Counter[Place] = Counter()
        self._after_caret = 0
        """How many characters of the selected field follow the caret."""
        self._is_all_marked = False
        """Whether the next edit replaces the whole field."""
        self._dots = ""
        self._size = (0, 0)
        self._choices: object = None
        self._saved_page: int | None = None
        """The page of all saved games that replaces the fields, if the player has asked for that."""
        self._deleting: SavedRoom | None = None
        """The game about which the screen is asking."""
        self._select_field(self._first_choice() if model.name else "name")

    def update(self, size: Size, now: float) -> None:
        """Lay out `cards` for this frame."""
        self._dots = "." * (1 + int(3 * now) % 3)
        self._count_frame(now)
        prompt = self._model.prompt
        choices = prompt and (prompt.choices, bool(prompt.ticket))
        if choices != self._choices:
            self._choices = choices
            self._size = (0, 0)
            self._select_field("" if prompt else self._first_choice())
            self._delay_clicks()
        card = self._centered(self._current_builder(), size)
        if self.cards and size == self._size:  # a message must not move the buttons above it
            card = card.moved_to(card.rect.x, min(self.cards[0].rect.y, size[1] - card.rect.height - MARGIN / 2))
        self._size = size
        self.cards = (card,)

    def on_text(self, text: str) -> None:
        """Insert typed or pasted text into the selected field."""
        if text := re.sub(r"[\x00-\x1f\x7f-\x9f\ud800-\udfff\ufeff]", "", text):
            if self._selected == "recent":
                self._select_field("code")
            before, after = self._split_at_caret()
            self._set_field(before + text, after)

    def on_key(self, key: str) -> None:
        """Handle a key, given its name in lowercase, or one of "shift+tab", "paste" and "select all"."""
        before, after = self._split_at_caret()
        match key:
            case "tab" | "down" | "shift+tab" | "up" if self.cards:
                self._select_next(self.cards[0], 1 if key in ("tab", "down") else -1)
                self._select_field(self._selected)
            case "return":
                self._submit()
            case "escape":
                self._go_back()
            case "paste" if self._saved_page is None and not self._shows_check:
                self._paste(self._selected)
            case "select all":
                self._is_all_marked = True
            case "backspace":
                self._set_field(before[:-1], after)
            case "delete":
                self._set_field(before, after[1:])
            case "left" | "right" | "home" | "end":
                length = len(self._field_text())
                step = {"left": 1, "right": -1, "home": length, "end": -length}[key]
                self._after_caret = min(max(self._after_caret + step, 0), length)
                self._is_all_marked = False

    def _activate(self, button: Button) -> None:
        super()._activate(button)
        if self._model.error and self._model.place in LENGTHS_MAX and button.name.startswith(("host", "join")):
            self._select_field(self._model.place)

    def _submit(self) -> None:
        buttons = self._buttons(self.cards[0]) if self.cards else {}
        button = buttons.get("join" if self._selected == "code" else self._selected)
        is_delayed = self._shows_check or (self._saved_page is not None and not self._model.progress)
        if self._selected == "name":
            self._select_field(self._first_choice())
        elif button and (button.is_enabled or self._model.prompt or is_delayed):  # a delay affects only the mouse
            self._activate(button)

    def _go_back(self) -> None:
        if self._shows_check:
            self._show(None)
        elif self._model.progress or self._saved_page is None:
            self._model.cancel()
        elif self._deleting is not None:
            self._show(self._saved_page)
        else:
            self._show(None)

    def _show(self, saved_page: int | None, deleting: SavedRoom | None = None, *, check: bool = False) -> None:
        """Switch between the fields, a page of all saved games, the question about one of them, and the check."""
        self._model.cancel()
        self._model.error = ""
        self._saved_page = saved_page
        self._deleting = deleting
        self._shows_check = check
        self._size = (0, 0)
        self._select_field(self._first_choice() if self._model.name or check or saved_page is not None else "name")
        self._delay_clicks()

    def _delete(self, saved: SavedRoom) -> None:
        self._show(self._saved_page)
        self._model.delete(saved)

    def _first_choice(self) -> str:
        if self._shows_check:
            return "check"
        if self._saved_page is not None:
            return "back"
        return "recent" if self._model.recent and not self._model.code else "code"

    def _select_field(self, name: str) -> None:
        self._selected = name
        self._after_caret = 0
        self._is_all_marked = False

    def _field_text(self) -> str:
        return str(getattr(self._model, self._selected)) if self._selected in LENGTHS_MAX else ""

    def _split_at_caret(self) -> tuple[str, str]:
        text = "" if self._is_all_marked else self._field_text()
        caret = max(0, len(text) - self._after_caret)
        return text[:caret], text[caret:]

    def _set_field(self, before: str, after: str) -> None:
        if self._selected in LENGTHS_MAX:
            setattr(self._model, self._selected, before[: LENGTHS_MAX[self._selected] - len(after)] + after)
            self._after_caret = len(after)
            self._is_all_marked = False
            self._model.error = ""

    def _paste(self, name: str) -> None:
        """A pasted code replaces the field's contents, because nothing can be added to a code."""
        if name != "name":
            self._select_field("code")
            self._is_all_marked = True
        self.on_text(self._toolkit.paste().strip())
        self._is_all_marked = False

    def _turn_page(self, place: Place) -> None:
        self._pages[place] += 1

    def _current_builder(self) -> Callable[[Style], Card]:
        if self._model.prompt is not None:
            return partial(self._build_prompt, self._model.prompt)
        if self._shows_check:
            return partial(self._network.build_check, self._go_back, self._guarded, self._dots)
        if self._deleting is not None:
            return partial(self._build_question, self._deleting)
        if self._saved_page is not None:
            return partial(self._build_all_saved, self._saved_page)
        return self._build

    def _build_all_saved(self, page: int, style: Style) -> Card:
        model = self._model
        card = CardBuilder(style, ALL_SAVED_WIDTH, padding=24)
        card.append_heading("All saved games", style.theme.text, size=26)
        page_count = max(1, math.ceil(len(model.all_saved) / ALL_SAVED_PER_PAGE))
        page = min(page, page_count - 1)  # the last page may have lost its only game
        for index, saved in list(enumerate(model.all_saved))[page * ALL_SAVED_PER_PAGE :][:ALL_SAVED_PER_PAGE]:
            rect = Rect(card.right - 68, card.y, 68, BUTTON_HEIGHT)
            row = _Row(f"open {index}", *model.describe(saved), partial(model.resume, saved))
            self._append_row(card, "saved", row, margin=rect.width + GAP)
            card.add_button(
                rect, Button(f"delete {index}", "Delete", partial(self._show, page, saved)), SMALL_SIZE
            )
        if not model.all_saved:
            card.append_paragraph("There are no saved games.", style.theme.hint)
        self._append_status(card, "saved")
        card.y += GAP
        buttons = [Button("back", "Back", partial(self._show, None))]
        if page_count > 1:
            label = f"{'Next' if page + 1 < page_count else 'First'} page ({page + 1} of {page_count})"
            buttons.append(Button("next page", label, partial(self._turn_saved_page, (page + 1) % page_count)))
        card.append_buttons(buttons)
        return card.finish()

    def _turn_saved_page(self, page: int) -> None:
        self._saved_page = page

    def _build_question(self, saved: SavedRoom, style: Style) -> Card:
        card = CardBuilder(style, WIDTH, padding=24)
        card.append_heading("Delete a saved game", style.theme.text, size=26)
        card.append_paragraph(self._model.delete_question(saved), style.theme.text)
        card.y += GAP
        keep = Button("back", "Keep it", self._go_back, is_main=True)
        card.append_buttons([keep, self._guarded(Button("delete", "Delete it", partial(self._delete, saved)))])
        return card.finish(border=style.theme.warning)

    def _build_prompt(self, prompt: Prompt[Any], style: Style) -> Card:
        card = CardBuilder(style, WIDTH, padding=24)
        heading = "The game has ended" if self._model.has_ended else self._title
        card.append_heading(heading, style.theme.text, size=26)
        card.append_paragraph(prompt.text, style.theme.text)
        self._append_choices(card, prompt)
        card.y += GAP
        card.append_buttons([self._guarded(Button("back", "Back", self._model.cancel))])
        return card.finish(border=style.theme.warning)

    def _build(self, style: Style) -> Card:
        model = self._model
        card = CardBuilder(style, WIDTH, padding=24)
        card.append_heading(self._title, style.theme.text, size=26)
        self._append_caption(card, "Your name")
        self._add_field(card, "name", card.inner_width, "")
        self._end_row(card, "name")
        recent = model.recent
        if recent is not None:
            players, when = model.describe(recent)
            others = players.removeprefix(recent.name).strip()
            row = _Row("recent", f"Continue {others or 'your game'}", when, model.resume_recent)
            self._append_row(card, "recent", row, is_main=not model.code)
        self._append_status(card, "recent")
        is_main = not model.code and recent is None
        host = self._opening_button("host", Button("host", "Host a game", model.host, is_main=is_main))
        card.add_button(Rect(card.left, card.y, card.inner_width, BUTTON_HEIGHT), host)
        self._end_row(card, "host")
        self._append_caption(card, "Or join with a code or a ticket")
        self._add_field(card, "code", card.inner_width - 160, "XXXX-XXXX")
        join = self._opening_button("code", Button("join", "Join", model.join, is_main=bool(model.code)))
        card.add_button(Rect(card.right - 152, card.y, 76, BUTTON_HEIGHT), join)
        paste = Button("paste", "Paste", partial(self._paste, "code"))
        card.add_button(Rect(card.right - 68, card.y, 68, BUTTON_HEIGHT), paste)
        self._end_row(card, "code")
        self._append_saved(card)
        self._network.append_controls(card, partial(self._show, None, check=True), is_enabled=not model.progress)
        if model.is_listed:  # this comes last, because it changes by itself
            self._append_listed(card)
        card.y -= GAP
        return card.finish()

    def _opening_button(self, place: Place, button: Button) -> Button:
        """Disable a button while it waits, so that a double click neither repeats nor cancels the attempt."""
        return replace(button, is_enabled=not (self._model.progress and self._model.place == place))

    def _append_caption(self, card: CardBuilder, text: str) -> None:
        card.append_paragraph(text, card.style.theme.hint, SMALL_SIZE)
        card.y -= GAP / 2

    def _end_row(self, card: CardBuilder, place: Place) -> None:
        card.y += BUTTON_HEIGHT + GAP
        self._append_status(card, place)
        card.y += GAP

    def _append_status(self, card: CardBuilder, place: Place) -> None:
        model = self._model
        theme = card.style.theme
        if model.place == place and model.error:
            card.append_paragraph(model.error, theme.error, SMALL_SIZE)
        elif model.place == place and model.progress:
            cancel = Button("cancel", "Cancel", model.cancel)
            card.add_text(model.progress + self._dots, card.left, card.y + 12, theme.warning, SMALL_SIZE)
            card.add_button(Rect(card.right - 68, card.y, 68, 24), cancel, SMALL_SIZE)
            card.y += 24 + GAP

    def _add_field(self, card: CardBuilder, name: Place, width: float, placeholder: str) -> None:
        style = card.style
        theme = style.theme
        rect = Rect(card.left, card.y, width, BUTTON_HEIGHT)
        middle = card.y + BUTTON_HEIGHT / 2
        card.add_target(rect, Button(name, "", partial(self._select_field, name)))
        card.add_box(rect, theme.background)
        text: str = getattr(self._model, name)
        caret = len(text) - self._after_caret if name == self._selected else 0
        start = max(0, caret - 80)
        while style.width_of(text[start:caret]) > width - 36:
            start += 1
        visible = style.shorten(text[start : start + 100], width - 20)
        card.add_text(
            visible or placeholder,
            rect.x + 10,
            middle,
            theme.text if text else mix(theme.hint, theme.background, 0.5),
        )
        if name == self._selected and self._is_all_marked:
            card.add_box(Rect(rect.x + 9, middle - 10, style.width_of(visible) + 2, 20), theme.accent, layer=4)
        elif name == self._selected:
            x = rect.x + 10 + style.width_of(text[start:caret])
            card.add_box(Rect(x, middle - 10, 1.5, 20), theme.text, radius=0, layer=4)

    def _append_listed(self, card: CardBuilder) -> None:
        model = self._model
        rows = [
            _Row(f"join {each.code}", each.title, each.code, partial(model.join_listed, each))
            for each in model.listed or ()
        ]
        caption = "Or join a game on this network" if rows else f"Searching this network for games{self._dots}"
        self._append_list(card, "listed", model.search_error or caption, rows)

    def _append_saved(self, card: CardBuilder) -> None:
        model = self._model
        recent = model.recent
        rows = [
            _Row(f"saved {index}", *model.describe(each), partial(model.resume, each))
            for index, each in enumerate(model.saved)
            if each != recent
        ]
        if rows or model.place == "saved":
            self._append_list(card, "saved", f"Or continue {'another' if recent else 'a'} game", rows)
        if model.all_saved:
            button = Button("all saved", "All saved games", partial(self._show, 0))
            card.add_button(Rect(card.left, card.y - GAP / 2, 128, 24), button, SMALL_SIZE)
            card.y += 24 + GAP

    def _append_list(self, card: CardBuilder, place: Place, caption: str, rows: list[_Row]) -> None:
        if self._pages[place] * ROWS_PER_PAGE >= len(rows):
            self._pages[place] = 0
        first = self._pages[place] * ROWS_PER_PAGE
        caption_y = card.y
        self._append_caption(card, caption)
        card.y += GAP / 2
        for row in rows[first : first + ROWS_PER_PAGE]:
            self._append_row(card, place, row)
        if len(rows) > ROWS_PER_PAGE:
            left = len(rows) - first - ROWS_PER_PAGE
            more = Button(
                f"more {place}", f"{left} more" if left > 0 else "First", partial(self._turn_page, place)
            )
            card.add_button(Rect(card.right - 68, caption_y - 2, 68, 22), more, SMALL_SIZE)
        self._append_status(card, place)
        card.y += GAP

    def _append_row(
        self, card: CardBuilder, place: Place, row: _Row, *, is_main: bool = False, margin: float = 0
    ) -> None:
        style = card.style
        middle = card.y + BUTTON_HEIGHT / 2
        rect = Rect(card.left, card.y, card.inner_width - margin, BUTTON_HEIGHT)
        button = self._opening_button(place, Button(row.name, "", row.run, is_main=is_main))
        if self._saved_page is not None and button.is_enabled:  # a double click may have opened the page
            button = self._guarded(button)
        card.add_button(rect, button)
        detail_color = style.theme.text if is_main else style.theme.hint
        card.add_text(row.detail, rect.x + rect.width - 12, middle, detail_color, SMALL_SIZE, align="right")
        width = rect.width - 36 - style.width_of(row.detail, SMALL_SIZE)
        text = style.shorten(row.text[:100], width, is_bold=is_main)
        card.add_text(text, card.left + 12, middle, style.theme.text, is_bold=is_main)
        card.y += BUTTON_HEIGHT + GAP
