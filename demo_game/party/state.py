"""The state of a match, and the options that outlast it.

A game that the first release saved lacks some fields. Their defaults therefore describe how that release plays.
"""

from dataclasses import dataclass, field
from typing import Literal

ROUNDS = 3

Step = Literal["writing", "voting", "reveal"]


@dataclass
class Options:
    """The room's lobby, which every phone receives."""

    timer_factor: int = 1
    """Multiplies the time for writing and for voting."""
    deck: str = ""
    """The prompts in their order. During a match they are in `Match.deck`, which phones do not receive."""
    dismissed_match: int = 0
    """The number of the last match that "New game" has put away. Its scores are not shown."""


@dataclass
class Match:
    """The whole state. Players are identified by id, because a late joiner can inherit a vacated seat."""

    prompts: list[str]
    round: int = 1
    step: Step = "writing"
    names: dict[bytes, str] = field(default_factory=dict)
    scores: dict[bytes, int] = field(default_factory=dict)
    """Includes all of this round's points from the moment that the reveal starts."""
    answers: dict[bytes, str] = field(default_factory=dict)
    votes: dict[bytes, str] = field(default_factory=dict)

    # The first release did not save the fields below.
    drafts: dict[bytes, str] = field(default_factory=dict)
    """What players have typed but not sent. If they send nothing, it becomes their answer."""
    awaited: list[bytes] = field(default_factory=list)
    """The players whose moves would end this step early."""
    seconds: float | None = None
    """The full length of the running timer."""
    unrevealed: int = 0
    """How many of the best answers the reveal has yet to show."""
    final_points: int = 1
    """What a vote is worth in the last round."""
    deck: str = ""

    @property
    def ballot(self) -> list[str]:
        """The distinct answers. They are sorted, because the order of their arrival would reveal the authors."""
        return sorted(set(self.answers.values()))

    @property
    def done(self) -> list[bytes]:
        """The players who have made their move in this step."""
        return sorted(self.answers if self.step == "writing" else self.votes)

    @property
    def points_per_vote(self) -> int:
        """What a vote is worth in this round."""
        return self.final_points if self.round == ROUNDS else 1

    def points_for(self, text: str) -> int:
        """Return what an answer earns each of its authors in this round."""
        return self.points_per_vote * list(self.votes.values()).count(text)
