"""What to show a player during a pause or a split, in a form that suits any toolkit."""

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Literal

ChoiceName = Literal["wait", "alone", "keep", "rejoin", "restart", "again", "start", "quit"]


@dataclass(frozen=True)
class Choice[Result]:
    """One answer to a `Prompt`."""

    name: ChoiceName
    """Identifies the choice. Bind keys to names, because a choice's position in the prompt can change."""
    label: str
    """The text for a button, such as "Continue alone"."""
    loss: str
    """A sentence on what the choice gives up, or "" if it gives up nothing. Show it with the label."""
    _episode: int = field(repr=False)
    _on_choice: Callable[[Choice[Result]], Result] = field(repr=False, compare=False)

    def choose(self) -> Result:
        """Make this choice. A room returns a `Reply`, and any thread may call this.

        The call is rejected if this pause or split is over, or if the choice would now lose something else.
        """
        return self._on_choice(self)

    def __str__(self) -> str:
        return f"{self.label}. {self.loss}".rstrip()


@dataclass(frozen=True)
class Prompt[Result]:
    """Why the game is paused, split or closed, and what the player can do. In a terminal, print `str(prompt)`."""

    text: str
    """A few sentences, which include any countdown. Wrap them."""
    choices: tuple[Choice[Result], ...]
    """The choices that work now. There may be none, as when a disk is full."""
    seconds_left: int | None
    """The whole seconds until this computer continues alone by itself, or None if no countdown is running."""
    is_urgent: bool
    """False while the game runs and the player has chosen to keep it. Do not cover the game then."""
    ticket: str = field(default="", repr=False)
    """A ticket that leads the missing players back if this computer's public address has changed, or "".

    Offer to copy it. It admits no new player.
    """

    def find(self, name: str) -> Choice[Result] | None:
        """Return the choice with this name, or None if it is not offered."""
        return next((each for each in self.choices if each.name == name), None)

    def __str__(self) -> str:
        return "\n".join([self.text, *(f"  Type '{each.name}': {each}" for each in self.choices)])
