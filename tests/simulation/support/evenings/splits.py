"""Checks that a split is reported truthfully and steadily.

- I read that the game is no longer split only if the other players have left their copy.
- I read that their game is paused, or cannot be reached, only if that is so.
- Once I have chosen to keep my game, I am not asked about that copy again.
"""

from dataclasses import dataclass, field

from failover.node.recovery.forks.generation_meetings import EXPIRY_S
from failover.rooms import Split, SplitEnded
from tests.simulation.support.evenings.people import Friend

ANSWER_S = 0.5
STEADY_S = EXPIRY_S + 3.0
"""After this long without a fault, a computer has no excuse for being out of reach."""


@dataclass
class Stay:
    """The time that a friend's program spends in one copy of the game."""

    member: object
    generation: bytes | None
    healthy_since: float
    others: tuple[str, ...] = ()
    """The names in the latest `Split` event."""
    kept: set[bytes] = field(default_factory=set)


@dataclass
class Claim:
    """A `SplitEnded` event that was shown while the other friend was still in another copy."""

    friend: Friend
    other: Friend
    ours: Stay
    theirs: Stay
    text: str


class Splits:
    """A part of `Promises`."""

    def __init__(self, evening, was_kicked):
        self.evening = evening
        self.was_kicked = was_kicked
        self.stays = {}
        self.claims = []

    def keep(self, friend):
        self.evening.world.trace(f"{friend} keeps this game")
        self._stay(friend).kept.add(_other_generation(friend))
        friend.call(friend.room.prompt.find("keep").choose)
        self.evening.wait(0.02)

    def on_event(self, friend, event):
        stay = self._stay(friend)
        if isinstance(event, Split):
            stay.others = event.others
        elif isinstance(event, SplitEnded):
            for other in self.evening.friends:
                if other.name in stay.others:
                    self._on_end(friend, other, str(event))

    def _on_end(self, friend, other, text):
        ours = self._stay(friend)
        theirs = self._stay(other)
        if theirs.generation in (None, ours.generation) or text.startswith("You are") or "has left" in text:
            return
        is_steady = self.evening.now - max(ours.healthy_since, theirs.healthy_since) > STEADY_S
        is_cut_off = not is_steady or self.was_kicked(friend) or self.was_kicked(other)
        if not ("reached" in text and is_cut_off):
            self.claims.append(Claim(friend, other, ours, theirs, text))

    def find_doubts(self):
        """Yield what is wrong now, each with the time for which it may last."""
        for friend in self.evening.friends:
            stay = self._stay(friend)
            if can_keep(friend) and _other_generation(friend) in stay.kept:
                yield f"a question is repeated: {friend} has kept this game, but has been asked", ANSWER_S
        self.claims = [each for each in self.claims if not self._has_come_true(each)]
        for claim in self.claims:
            yield f"the end of a split was false: {claim.friend} has read {claim.text!r}", STEADY_S

    def _has_come_true(self, claim):
        has_moved = self.stays[claim.friend] is not claim.ours or self.stays[claim.other] is not claim.theirs
        return has_moved or ("paused" in claim.text and not claim.other.is_playing)

    def _stay(self, friend):
        member = friend.process.member if friend.room is not None else None
        generation = member._parts.engine.generation if member is not None else None
        stay = self.stays.get(friend)
        if stay is None or stay.member is not member or stay.generation != generation:
            is_fork = stay is not None and stay.member is member
            history = {"others": stay.others, "kept": stay.kept} if is_fork else {}
            stay = self.stays[friend] = Stay(member, generation, self.evening.now, **history)
        if not friend.is_healthy:
            stay.healthy_since = self.evening.now
        return stay


def can_keep(friend):
    prompt = friend.room.prompt if friend.room is not None else None
    return prompt is not None and prompt.find("keep") is not None


def _other_generation(friend):
    return friend.room._link.connectivity.status.other_generation
