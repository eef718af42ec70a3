"""The one status from which rooms, phones and low-level games show pauses and splits. It does no I/O.

Every text calls the local computer "this computer", so that a gateway can substitute its name for a phone.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import dataclass, field, replace

from failover.events import Event, GenerationBegan, GenerationMet, HostChanged, QuorumLost, QuorumRegained, Stopped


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
    """Whether `Member.continue_alone` would end the pause."""
    lost_entries: int = 0
    """How many committed entries that call is known to lose."""

    def __str__(self) -> str:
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
    """The members that have their own copy of the game. Those whose copy is running come first."""

    @property
    def is_paused(self) -> bool:
        """Whether this member's moves cannot be confirmed."""
        return self.is_quorum_lost or bool(self.outage.problem)

    @property
    def can_rejoin(self) -> bool:
        """Whether the first copy in `split` is running, and so can admit this member."""
        return bool(self.split) and self.split[0].has_host

    def after(self, event: Event) -> Interruption:
        """Return the status after one of the member's events."""
        match event:
            case QuorumLost():
                return replace(self, is_quorum_lost=True, outage=replace(self.outage, missing=event.missing))
            case QuorumRegained() | HostChanged():
                return replace(self, is_quorum_lost=False)
            case GenerationBegan():
                return replace(self, outage=replace(self.outage, can_continue=False))
            case GenerationMet():
                split = [each for each in self.split if each.member != event.member]
                if event.is_split:
                    split.append(event)
                return replace(self, split=tuple(sorted(split, key=lambda each: not each.has_host)))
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


def describe_disks(others: Sequence[str]) -> str:
    """Return `Outage.problem` for the disks of these members, or for this computer's if there are none."""
    computers = " and ".join(f"{name}'s computer" for name in others) or "this computer"
    return f"the disk of {computers} is full or failing. Free some space on it to continue"
