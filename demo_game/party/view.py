"""What a screen or a phone may show of a match."""

from dataclasses import dataclass, field

from demo_game.party.state import ROUNDS, Match, Step


@dataclass
class Entry:
    """An answer on the ballot. `authors` and `voters` hold names, and are empty until the reveal."""

    text: str
    authors: list[str] = field(default_factory=list)
    voters: list[str] = field(default_factory=list)


@dataclass
class View:
    """Only a phone's view has its player's `answer`, `draft` and `vote`."""

    prompt: str
    round: int
    rounds: int
    step: Step
    seconds: float
    done: list[bytes]
    awaited: list[bytes]
    scores: dict[bytes, int]
    entries: list[Entry]
    """The ballot, or the answers that have been revealed so far, with the best first."""
    unrevealed: int
    points_per_vote: int
    answer: str | None = None
    draft: str | None = None
    vote: str | None = None


def public_view(match: Match, seconds: float) -> View:
    """Return what everyone may see. Neither the entries nor the scores are ahead of the reveal."""
    entries = _entries(match)
    secret = {entry.text for entry in entries[: match.unrevealed]}
    scores = dict(match.scores)
    for author, text in match.answers.items():
        if text in secret:
            scores[author] -= match.points_for(text)
    return View(
        prompt=match.prompts[match.round - 1],
        round=match.round,
        rounds=ROUNDS,
        step=match.step,
        seconds=seconds,
        done=match.done,
        awaited=match.awaited,
        scores=scores,
        entries=entries[match.unrevealed :],
        unrevealed=match.unrevealed,
        points_per_vote=match.points_per_vote,
    )


def _entries(match: Match) -> list[Entry]:
    if match.step == "writing":
        return []
    entries = [Entry(text) for text in match.ballot]
    if match.step == "reveal":
        for entry in entries:
            entry.authors = [match.names[each] for each, text in match.answers.items() if text == entry.text]
            entry.voters = [match.names[each] for each, text in match.votes.items() if text == entry.text]
        entries.sort(key=lambda entry: -len(entry.voters))
    return entries
