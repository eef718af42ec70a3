"""Editing state for single-line text fields."""

from dataclasses import dataclass

from demo_game.table.table import clean


@dataclass(slots=True)
class Field:
    """The text and cursor position of a single-line text field."""

    text: str = ""
    length_max: int = 200
    cursor: int = 0
    was_truncated: bool = False
    """True if the most recent input was truncated to fit `length_max`."""

    def type(self, typed: str) -> None:
        """Insert typed or pasted text at the cursor, dropping control characters."""
        # Handle a single typed space separately, because `_sanitize` would strip it.
        kept = " " if typed == " " else _sanitize(typed)
        room = max(0, self.length_max - len(self.text))
        self.was_truncated = len(kept) > room
        kept = kept[:room]
        self.text = self.text[: self.cursor] + kept + self.text[self.cursor :]
        self.cursor += len(kept)

    def backspace(self) -> None:
        """Delete the character before the cursor."""
        self.was_truncated = False
        if self.cursor:
            self.text = self.text[: self.cursor - 1] + self.text[self.cursor :]
            self.cursor -= 1

    def delete(self) -> None:
        """Delete the character after the cursor."""
        self.text = self.text[: self.cursor] + self.text[self.cursor + 1 :]

    def move(self, by: int) -> None:
        """Move the cursor by `by` characters, staying within the text."""
        self.cursor = max(0, min(len(self.text), self.cursor + by))

    def home(self) -> None:
        """Move the cursor to the start of the text."""
        self.cursor = 0

    def end(self) -> None:
        """Move the cursor to the end of the text."""
        self.cursor = len(self.text)

    def clear(self) -> str:
        """Empty the field and return its previous text."""
        text, self.text, self.cursor, self.was_truncated = self.text, "", 0, False
        return text

    def put(self, text: str) -> None:
        """Replace the text and move the cursor to its end."""
        self.text = text[: self.length_max]
        self.end()


def _sanitize(typed: str) -> str:
    spread = typed.replace("\n", " ").replace("\t", " ")
    kept = clean(spread, len(spread))
    return (" " if spread.startswith(" ") and kept else "") + kept
