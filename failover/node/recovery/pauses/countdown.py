"""Decides whether a member without a quorum counts down to continuing alone, or why it waits instead.

This is policy, not safety. If only the path between two healthy computers fails, both continue, and
`fork_rules` keeps the moves of both. `outage_watch` gathers the facts and acts on the result.
"""

from dataclasses import dataclass
from enum import Enum

RECONNECT_S = 1.0
"""This is added to the delay, because contact takes a moment to resume after a stall that was just shorter."""
RESPONDING_S = 2.0
"""A partner that is running but has no leader sends a datagram more often than this."""


class Wait(Enum):
    """Why there is no countdown. Each value completes "Play does not continue by itself, because ..."."""

    STARTED = "the missing players may have newer moves"
    FROZEN = "this computer was asleep or frozen"
    NETWORK_LOST = "this computer lost a network connection"
    NETWORK_UNKNOWN = "this computer could not check its own network"
    NO_RELAY = "an internet or VPN game needs a working relay for that"
    CHOSEN = "a player at this computer chose to wait"
    DISK = "this computer cannot save the game"
    SEVERAL_PEERS = "the others may be playing on without this computer"
    PARTNER_HAS_QUORUM = "the other computer can play on without this one"
    PARTNER_CONTINUED = "the other computer has its own copy of the game"
    PARTNER_RESPONDS = "the other computer still responds"
    LOSS = "the missing players have moves that this computer lacks"
    REFUSED = "this computer is not ready to host the game"


@dataclass(frozen=True, slots=True, kw_only=True)
class Facts:
    """What a member knows. Its *partner* is the only other member that was connected when it last had a leader."""

    delay_s: float
    paused_s: float
    """How long this member has been without a quorum."""
    disturbance: Wait | None
    """The first sign since the last contact that this computer may have caused the silence."""
    has_partner: bool
    partner_has_quorum: bool
    """Whether the partner can confirm moves without this member."""
    silence_s: float | None
    """How long the partner has been unresponsive, or None if it is in another generation."""
    is_disk_failing: bool
    lost_entries: int
    """The value of `Loss.entries`."""
    can_begin: bool
    """Whether the Raft core would start a generation now."""


def decide(facts: Facts) -> float | Wait:
    """Return the seconds until the member continues alone, which are 0 if that is due, or why it waits."""
    if (reason := _reason_to_wait(facts)) is not None:
        return reason
    if facts.silence_s is None:
        return Wait.PARTNER_CONTINUED
    total_s = facts.delay_s + RECONNECT_S
    # Each datagram restarts the countdown, so one that is overdue might otherwise be shown forever.
    if facts.paused_s > total_s and facts.silence_s < RESPONDING_S:
        return Wait.PARTNER_RESPONDS
    if facts.silence_s < total_s:
        return min(total_s - facts.silence_s, facts.delay_s)
    if not facts.can_begin:
        return Wait.REFUSED
    return 0.0


def _reason_to_wait(facts: Facts) -> Wait | None:
    if facts.is_disk_failing:
        return Wait.DISK
    if facts.disturbance is not None:
        return facts.disturbance
    if not facts.has_partner:
        return Wait.SEVERAL_PEERS
    if facts.partner_has_quorum:
        return Wait.PARTNER_HAS_QUORUM
    if facts.lost_entries:
        return Wait.LOSS
    return None
