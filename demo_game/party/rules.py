"""The rules of Silly Questions: everyone answers a question in secret, and then votes for the best answer."""

from __future__ import annotations

import unicodedata
from dataclasses import dataclass, field, replace
from typing import Literal

from demo_game.party.prompts import BOT_ANSWERS, PROMPTS
from failover.rooms import Action, Game, GameContext, InvalidMove, Player, action, move, timer

ROUNDS = 3
ANSWER_MAX = 60
SECONDS = {"writing": 60, "voting": 30, "reveal": 12}
JOINERS = "\u200c\u200d"
"""The only invisible characters that an answer may contain. Emoji and Persian need them."""

Step = Literal["writing", "voting", "reveal"]


@dataclass
class Match:
    """The whole state. Players are identified by id, because a late joiner can inherit a vacated seat."""

    prompts: list[str]
    round: int = 1
    step: Step = "writing"
    names: dict[bytes, str] = field(default_factory=dict)
    scores: dict[bytes, int] = field(default_factory=dict)
    answers: dict[bytes, str] = field(default_factory=dict)
    votes: dict[bytes, str] = field(default_factory=dict)

    @property
    def ballot(self) -> list[str]:
        """The distinct answers. They are sorted, because the order of their arrival would reveal the authors."""
        return sorted(set(self.answers.values()))

    @property
    def done(self) -> list[bytes]:
        """The players who have made their move in this step."""
        return sorted(self.answers if self.step == "writing" else self.votes)


@dataclass
class Entry:
    """An answer on the ballot. `authors` and `voters` hold names, and are empty until the reveal."""

    text: str
    authors: list[str] = field(default_factory=list)
    voters: list[str] = field(default_factory=list)


@dataclass
class View:
    """What a screen or a phone may show. Only a phone's view has its player's `answer` and `vote`."""

    prompt: str
    round: int
    rounds: int
    step: Step
    seconds: int
    done: list[bytes]
    scores: dict[bytes, int]
    entries: list[Entry]
    answer: str | None = None
    vote: str | None = None


def normalized(text: str) -> str:
    """Return the text as one line, without control characters, invisible formatting or extra spaces."""
    kept = (c for c in text if c.isspace() or c in JOINERS or unicodedata.category(c) not in ("Cc", "Cf", "Cs"))
    return unicodedata.normalize("NFC", " ".join("".join(kept).split())).strip(f" {JOINERS}")


class SillyQuestions(Game[Match]):
    """Each vote earns the answer's author a point. Players who give the same answer all get its points."""

    id = "org.failover.silly-questions"
    min_players, max_players = 3, 12  # two players could only vote for each other
    join_in_progress = True
    continue_after_s = 5
    guests, guest_page = True, "page"

    def setup(self, ctx: GameContext) -> Match:
        ctx.start_timer(self.next_step, SECONDS["writing"])
        pool = PROMPTS[ctx.match % 2 :: 2]  # alternating halves, so that a rematch has new questions
        return Match(ctx.random.sample(pool, ROUNDS))

    @move
    def answer(self, match: Match, ctx: GameContext, number: int, text: str) -> None:
        """Answer in round `number`. A phone that was offline must not answer the next question by mistake."""
        if (match.round, match.step) != (number, "writing"):
            raise InvalidMove("The time for answers is up.")
        if not 1 <= len(text := normalized(text)) <= ANSWER_MAX:
            raise InvalidMove(f"Write an answer of 1 to {ANSWER_MAX} characters.")
        match.answers[ctx.player.id], match.names[ctx.player.id] = text, ctx.player.name
        self.continue_if_done(match, ctx)

    @move
    def vote(self, match: Match, ctx: GameContext, text: str) -> None:
        """Vote for an answer, or change the vote."""
        if match.step != "voting" or text not in match.ballot:  # one message, or it would confirm a guess
            raise InvalidMove("You cannot vote for that now.")
        if text == match.answers.get(ctx.player.id):
            raise InvalidMove("You cannot vote for your own answer.")
        match.votes[ctx.player.id], match.names[ctx.player.id] = text, ctx.player.name
        self.continue_if_done(match, ctx)

    @timer
    def next_step(self, match: Match, ctx: GameContext) -> None:
        """Go from writing to voting, to the reveal, and then to the next round or the end."""
        if match.step == "writing" and len(match.ballot) > 1:
            match.step = "voting"
        elif match.step != "reveal":
            match.step = "reveal"
            for author, text in match.answers.items():
                match.scores[author] = match.scores.get(author, 0) + list(match.votes.values()).count(text)
        elif match.round < ROUNDS:
            match.round, match.step, match.answers, match.votes = match.round + 1, "writing", {}, {}
        else:
            scores = [(match.scores.get(each.id, 0), each.name) for each in ctx.players if not each.has_left]
            ctx.end([name for score, name in scores if 0 < score == max(scores)[0]])
            return
        ctx.start_timer(self.next_step, SECONDS[match.step])

    def continue_if_done(self, match: Match, ctx: GameContext) -> None:
        """End the step early once every connected player has moved, unless only bots are connected."""
        present = [each for each in ctx.players if each.is_connected]
        if all(each.id in match.done for each in present) and not all(each.is_bot for each in present):
            self.next_step(match, ctx)

    def on_leave(self, match: Match, ctx: GameContext) -> None:
        if match.step == "writing":
            match.answers.pop(ctx.player.id, None)  # a player may have been removed for writing something rude
        if match.step != "reveal":
            self.continue_if_done(match, ctx)

    def spectator_view(self, match: Match) -> View:
        entries = [] if match.step == "writing" else [Entry(text) for text in match.ballot]
        if match.step == "reveal":
            for entry in entries:
                entry.authors = [match.names[each] for each, text in match.answers.items() if text == entry.text]
                entry.voters = [match.names[each] for each, text in match.votes.items() if text == entry.text]
            entries.sort(key=lambda entry: -len(entry.voters))
        prompt, seconds = match.prompts[match.round - 1], SECONDS[match.step]
        return View(prompt, match.round, ROUNDS, match.step, seconds, match.done, match.scores, entries)

    def view(self, match: Match, player: Player) -> View:
        public = self.spectator_view(match)
        return replace(public, answer=match.answers.get(player.id), vote=match.votes.get(player.id))

    def actions(self, match: Match, player: Player) -> list[Action]:
        """List the moves from which bots and `simulate` choose. The game's own page does not need them."""
        if match.step == "reveal" or player.id in match.done:
            return []
        if match.step == "voting":
            others = [text for text in match.ballot if text != match.answers.get(player.id)]
            return [action(SillyQuestions.vote, text=text, label=text) for text in others]
        if player.is_bot:
            unused = [text for text in BOT_ANSWERS if text not in match.ballot]
            return [action(SillyQuestions.answer, number=match.round, text=text) for text in unused]
        return [action(SillyQuestions.answer, number=match.round, label="Answer")]
