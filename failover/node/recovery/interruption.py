"""The one status from which rooms, phones and low-level games show pauses and splits. It does no I/O.

Every text calls the local computer "this computer", so that a gateway can substitute its name for a phone.
"""

import math
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace

from failover.errors import Superseded
from failover.events import (
    Event,
    GenerationBegan,
    GenerationMet,
    HostChanged,
    MemberConnected,
    QuorumLost,
    QuorumRegained,
    Stopped,
)
from failover.ids import Generation
from failover.node.recovery.prompt import Choice, ChoiceName, Prompt

LABELS: dict[ChoiceName, str] = {
    "wait": "Keep waiting",
    "alone": "Continue alone",
    "keep": "Keep this game",
    "rejoin": "Join the other game",
}
REJOIN_LOSS = "You give up all moves made in this copy since the split."
"""It has no count, because the copy may keep running while the player decides."""
UNVERIFIED_LOSS = "You give up this whole copy for a game that may be unrelated."
NOT_SPLIT = "The game is no longer split."
UNKNOWN_FORK = "It is unknown which moves differ, as when a player has restored a backup."
OTHER_ENDED = "That game has ended."
ONLY_COPY = "; the game that it had before rejoining is saved in "
"""Separates the reason for a refusal to continue alone from the path of the archive."""


@dataclass(frozen=True, slots=True)
class Outage:
    """The details of a pause, which change while it lasts. `OutageWatch.outage` returns them."""

    missing: tuple[str, ...] = ()
    """The names of the members that the game is waiting for."""
    is_offline: bool = False
    """Whether this computer has lost its network."""
    continues_in_s: float | None = None
    """The seconds until this member continues alone by itself, or None if no countdown is running."""
    why_no_countdown: str = ""
    """Why there is no countdown despite `continue_after_s`, as in "this computer was asleep or frozen", or ""."""
    problem: str = ""
    """Why no move can be confirmed, if the cause is a disk or anything else but lost contact, or else ""."""
    can_continue: bool = False
    """Whether to offer `Member.continue_alone`. If a connected member should call it instead, see `advice`."""
    lost_entries: int = 0
    """How many committed entries that call is known to lose."""
    is_disk_failing: bool = False
    """Whether this computer's own writes fail or hang, even if the game still runs."""
    advice: str = ""
    """What the player can try, such as asking a player who has a newer copy to continue, or ""."""
    ahead: tuple[str, ...] = ()
    """The names of the connected members that may have moves which continuing here would lack."""

    def __str__(self) -> str:
        return f"{self._describe()} {self.advice}".rstrip()

    def _describe(self) -> str:
        if self.problem:
            return f"The game is paused: {self.problem}."
        if self.is_offline:
            return "The game is paused: this computer is offline. Check its Wi-Fi or network cable."
        waiting = f"The game is paused: waiting for {', '.join(self.missing) or 'the other players'}"
        if self.continues_in_s is not None:
            return f"{waiting}. Play continues within {self.continues_in_s:g} s."
        if self.why_no_countdown:
            return f"{waiting} to reconnect. Play does not continue by itself, because {self.why_no_countdown}."
        return f"{waiting} to reconnect."


@dataclass(frozen=True, slots=True)
class Interruption:
    """Whether a game is paused, split, or both. It is immutable, so any thread may read it.

    Start with `Interruption()`. Replace it with the result of `after` for each of the member's events, and with
    that of `with_outage` a few times per second. Keep it when the member is reopened.
    """

    is_quorum_lost: bool = False
    """Whether the member has had no host since a `QuorumLost` event."""
    outage: Outage = field(default_factory=Outage)
    """The latest details, with the countdown in whole seconds. They matter only while `is_paused`."""
    split: tuple[GenerationMet, ...] = ()
    """The members that have their own copy of the game. Running copies come first, and among them, new ones."""
    is_kept: bool = False
    """Whether the player has chosen to keep this copy of a split game. Set it with `dataclasses.replace`.

    The choice is remembered for the copies in `split`, and applies again if one of them reappears.
    """
    episode: int = 0
    """Increases when a quorum loss begins or ends, or either copy is replaced. That voids all earlier choices."""
    has_other_ended: bool = False
    """Whether a server script has ended the first copy in `split`. Set it with `dataclasses.replace`."""
    _declined: tuple[bytes, ...] = field(default=(), repr=False, compare=False)
    """The ids of the generations over which the player has kept this copy, and of their members.

    A copy that continues alone gets a new generation, but its members identify it until they join this one.
    """

    @property
    def is_paused(self) -> bool:
        """Whether this member's moves cannot be confirmed."""
        return self.is_quorum_lost or bool(self.outage.problem)

    @property
    def can_rejoin(self) -> bool:
        """Whether the first copy in `split` is running, and so can admit this member."""
        return bool(self.split) and self.split[0].has_host

    @property
    def other_generation(self) -> Generation | None:
        """The first copy in `split`, to pass to `Member.rejoin`, or None if the game is not split."""
        return self.split[0].generation if self.split else None

    @property
    def others(self) -> tuple[str, ...]:
        """The names of the members in `other_generation`."""
        return tuple(each.name for each in self.split if each.generation == self.other_generation)

    @property
    def seconds_left(self) -> int | None:
        """The whole seconds until this member continues alone by itself, or None if no countdown is running."""
        if not self.is_quorum_lost or self.outage.continues_in_s is None:
            return None
        return math.ceil(self.outage.continues_in_s)

    @property
    def text(self) -> str:
        """The sentences about the split and the pause, or "" if there is neither."""
        sentences = []
        if self.split and not self.split[0].is_verified:
            sentences.append(describe_unverified(self.split[0].name))
        elif self.can_rejoin:
            sentences.append(f"The game has split: {', '.join(self.others)} continued separately.")
        elif self.split:
            sentences.append(describe_paused_copy(self.others))
        if self.split and self.split[0].is_verified and not self.split[0].index:
            sentences.append(UNKNOWN_FORK)
        if self.split and self.has_other_ended:
            sentences.append(OTHER_ENDED)
        if self.is_paused:
            sentences.append(str(self.outage))
        return " ".join(sentences)

    @property
    def offers(self) -> dict[ChoiceName, str]:
        """The `Choice.name` of each choice that works now, with its `Choice.loss`."""
        offers: dict[ChoiceName, str] = {}
        if self.seconds_left is not None:
            offers["wait"] = ""
        if self.is_quorum_lost and self.outage.can_continue:
            offers["alone"] = _describe_loss(self.outage)
        if self.split and not self.is_paused and not self.is_kept:
            offers["keep"] = ""
        if self.can_rejoin and not self.outage.is_disk_failing:
            offers["rejoin"] = _describe_rejoin(self.split[0])
            if self.has_other_ended:
                offers["rejoin"] += " You can then only see how that game ended."
        return offers

    def prompt[Result](self, on_choice: Callable[[Choice[Result]], Result]) -> Prompt[Result] | None:
        """Return what to show, or None. `Choice.choose` calls `on_choice`, which must check `allows` first."""
        if not self.is_paused and not self.split:
            return None
        choices = [Choice(name, LABELS[name], loss, self.episode, on_choice) for name, loss in self.offers.items()]
        return Prompt(self.text, tuple(choices), self.seconds_left, is_urgent=self.is_paused or not self.is_kept)

    def allows[Result](self, choice: Choice[Result]) -> bool:
        """Return whether a choice from an earlier prompt still works, and loses only what it showed."""
        return choice._episode == self.episode and self.offers.get(choice.name) == choice.loss

    def after(self, event: Event) -> Interruption:
        """Return the status after one of the member's events."""
        status = self._with_event(event)._with_declined(self._declined_after(event))
        is_same_split = status.other_generation == self.other_generation
        is_same_pause = status.is_quorum_lost == self.is_quorum_lost
        if is_same_split and is_same_pause and not isinstance(event, GenerationBegan | Stopped):
            return status
        return replace(status, episode=self.episode + 1)

    def _declined_after(self, event: Event) -> set[bytes]:
        """Add to `_declined` what the program has done with `is_kept` since the previous event."""
        declined = set(self._declined)
        if self.split and self.is_kept != (self.other_generation in declined):
            ids = {*(each.generation for each in self.split), *(each.member for each in self.split)}
            declined = declined | ids if self.is_kept else declined - ids
        match event:
            case GenerationMet(is_split=True) if event.generation in declined or event.member in declined:
                return declined | {event.generation, event.member}
            case MemberConnected() | GenerationMet(ended_by="rejoin"):
                return declined - {event.member}
            case Stopped():
                return set()
            case _:
                return declined

    def _with_declined(self, declined: set[bytes]) -> Interruption:
        split = sorted(self.split, key=lambda each: (not each.has_host, each.generation in declined))
        is_kept = bool(split) and split[0].generation in declined
        return replace(self, split=tuple(split), is_kept=is_kept, _declined=tuple(sorted(declined)))

    def _with_event(self, event: Event) -> Interruption:
        match event:
            case QuorumLost():
                outage = replace(self.outage, missing=event.missing, can_continue=not self.outage.is_disk_failing)
                return replace(self, is_quorum_lost=True, outage=outage)
            case QuorumRegained() | HostChanged() | GenerationBegan():
                return replace(self, is_quorum_lost=False)
            case GenerationMet():
                split = [each for each in self.split if each.member != event.member]
                if event.is_split:
                    split.append(event)
                return replace(self, split=tuple(split))
            case Stopped():
                return replace(self, split=(), outage=replace(self.outage, can_continue=False))
            case _:
                return self

    def with_outage(self, outage: Outage) -> Interruption:
        """Return the status with new details from `OutageWatch.outage`."""
        if outage.continues_in_s is not None:
            outage = replace(outage, continues_in_s=max(1, math.ceil(outage.continues_in_s)))
        if self.is_quorum_lost and not outage.missing and not outage.problem:  # an election is in progress
            outage = replace(outage, missing=self.outage.missing)
        return replace(self, outage=outage)


def describe_unverified(name: str) -> str:
    """Describe a split with a game whose `GenerationMet.is_verified` is false."""
    return (
        f"The code leads to {name}'s game, but this computer cannot verify that it continues your saved game. "
        "Join it only if you trust the code."
    )


def describe_paused_copy(names: Sequence[str]) -> str:
    """Describe a split with a copy that has no host, whose players need not have done anything."""
    return (
        f"The game has split: {' and '.join(names)}'s copy may have moves that yours lacks, and is paused. They "
        "can give it up and join you, or continue it so that you can join them."
    )


def describe_split_end(event: Event) -> str:
    """Describe the event that has emptied `Interruption.split`. The other copy may well exist still."""
    match event:
        case GenerationMet(ended_by="silence"):
            return f"{event.name}'s game can no longer be reached."
        case GenerationMet(ended_by="", has_host=False):
            return f"{event.name}'s game is paused."
        case Stopped(error=Superseded()):
            return "You are switching to another copy of the game."
        case Stopped():
            return "You are leaving this game."
        case _:
            return NOT_SPLIT


def describe_kicks(kicked: Sequence[str]) -> str:
    """Describe `GenerationMet.kicked`, or return "" if it is empty."""
    sentences = []
    if names := [each for each in kicked if each]:
        noun = "kick" if len(names) == 1 else "kicks"
        sentences.append(f"This undoes the {noun} of {' and '.join(names)}, who may then return.")
    if "" in kicked:
        sentences.append("Any kicks that you have missed since the split are undone too.")
    return " ".join(sentences)


def _describe_rejoin(other: GenerationMet) -> str:
    loss = REJOIN_LOSS if other.is_verified else UNVERIFIED_LOSS
    return f"{loss} {describe_kicks(other.kicked)}".rstrip()


def _describe_loss(outage: Outage) -> str:
    entries = outage.lost_entries
    if outage.ahead:
        return f"You lose any moves that only {', '.join(outage.ahead)} or the missing players have."
    if not entries:
        return "You lose any moves that only the missing players have."
    updates = "1 confirmed update" if entries == 1 else f"{entries} confirmed updates"
    return f"You lose at least {updates} that only the missing players have."


def describe_disks(others: Sequence[str]) -> str:
    """Return `Outage.problem` for the disks of these members, or for this computer's if there are none."""
    computers = " and ".join(f"{name}'s computer" for name in others) or "this computer"
    return f"the disk of {computers} is full or failing. Free some space on it to continue"
