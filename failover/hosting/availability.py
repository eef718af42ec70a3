"""Moves the host role away from a program that has stopped polling or has resigned, if another one can serve.

Such a program publishes that in its `Status`. The role thus never goes to a program that is known to be
no better, and the other players can see what they are waiting for. All of this is policy, and cannot lose a save.
"""

import errno
from contextlib import suppress

from failover import HostChanged, MemberId, NotHost
from failover.hosting.locator import HostUnavailable
from failover.hosting.period import Period
from failover.node.member_internals import MemberInternals
from failover.rooms.own_server import Ability, ServerLink, Status

STEP_S = 0.25
"""The interval of `step`. Durations are counted in steps, because a frozen process cannot poll."""
RETRY_S = 2.0
"""How soon a program that has resigned gets the role again, if no other one can serve."""
AVOID_S = 300.0
"""For how long it remains the last choice, whatever its fitness."""
PROMOTION_S = 45.0
"""How long it keeps the role for a learner that could serve. This exceeds `Timing.swap_dwell_s`."""
LATE_POLL_S = 0.75
"""After this long without a poll, other programs go first in an election, unless such gaps are usual."""
_HEALTHY = (Ability.READY,)
_WILLING = (Ability.READY, Ability.RELUCTANT)
_LAST_RESORT = (Ability.DOUBTFUL,)
UNABLE = (Ability.DOUBTFUL, Ability.FAILED)
"""The abilities that report a failure."""


class Availability:
    """Outlives a member that is reopened. Only the member's trio loop uses it."""

    def __init__(self, poll_timeout_s: float) -> None:
        self._poll_timeout_s = poll_timeout_s
        self._idle_s = 0.0
        self._previous_idle_s = 0.0
        self._has_lost_role = False
        """Whether the current gap between two polls has cost this program the role."""
        self._resigned: Period | None = None
        self._resignation = ""
        self._since_resignation_s = AVOID_S
        self.has_ended = False
        """Whether the player has the text with which the game has ended."""
        self.script_status: Status | None = None
        """Replaces the status while a server script is known not to work here.

        With FAILED, the program keeps the role only while no other one may serve.
        """

    @property
    def is_last_choice(self) -> bool:
        """Whether any other program would be a better host."""
        return self._is_stalled or self._since_resignation_s < AVOID_S or self._script_ability in UNABLE

    @property
    def _script_ability(self) -> Ability:
        return Ability.READY if self.script_status is None else self.script_status.ability

    @property
    def _is_stalled(self) -> bool:
        return self._idle_s >= self._poll_timeout_s

    def on_resigned(self, period: Period, reason: str, link: ServerLink) -> None:
        """Record that the program cannot serve now, or without a reason, that its server must be replaced."""
        self._resigned = period
        self._resignation = reason
        self._since_resignation_s = 0.0
        link.publish_status(self._status())

    def step(self, link: ServerLink, *, is_active: bool) -> None:
        """Record whether the program has polled since the last step, and publish the resulting status."""
        self._since_resignation_s += STEP_S
        if not is_active:
            self._idle_s += STEP_S
            link.notify()  # a program that is waiting for events polls again, unless its loop is blocked
        else:
            self._previous_idle_s = self._idle_s
            self._idle_s = 0.0
            if self._has_lost_role:  # a server that is slow to start would otherwise never get to run anywhere
                self._has_lost_role = False
                self._poll_timeout_s *= 2
        is_late = self._idle_s >= LATE_POLL_S + self._previous_idle_s
        if self.is_last_choice or is_late:
            MemberInternals(link.member).avoid_hosting(4 * STEP_S)
        link.publish_status(self._status())

    async def review_role(self, period: Period, link: ServerLink) -> None:
        """On the host, pass the role on if the program cannot serve."""
        if period is self._resigned:
            await period.flush()
            await self._find_successor(link)
        elif self._is_stalled:
            self._has_lost_role |= await _hand_over(link, _others_with(link, _WILLING))
        elif self._script_ability is Ability.DOUBTFUL:
            await _hand_over(link, _others_with(link, _HEALTHY))
        elif period.saves.has_saved:
            self._since_resignation_s = AVOID_S

    async def _find_successor(self, link: ServerLink) -> None:
        healthy = _others_with(link, _HEALTHY)
        if await _hand_over(link, healthy):
            return
        # A learner must be promoted first, which happens only under a leader that stays for a while.
        if self._resignation and self._since_resignation_s < (PROMOTION_S if healthy else RETRY_S):
            return
        if await _hand_over(link, _others_with(link, _WILLING)):
            return
        if self._script_ability is Ability.FAILED:
            await _hand_over(link, _others_with(link, _LAST_RESORT))
        else:
            MemberInternals(link.member).resign()  # another attempt needs a new epoch

    def _status(self) -> Status:
        if self.has_ended:
            return Status(Ability.ENDED)
        if self.script_status is not None:
            return self.script_status
        if self._is_stalled:
            return Status(Ability.UNRESPONSIVE)
        if self._resignation and self._resigned is not None and self._resigned.host.is_running():
            return Status(Ability.FAILED, self._resignation)
        return Status(Ability.RELUCTANT if self.is_last_choice else Ability.READY)


def describe_resignation(reason: object) -> str:
    """Return the argument of `Hosting.resign` as the players see it, without an error number."""
    if isinstance(reason, OSError) and reason.errno == errno.EADDRINUSE:
        return "another program is using its port"
    if isinstance(reason, OSError) and reason.strerror:
        return f"{reason.strerror}: {reason.filename}" if reason.filename else str(reason.strerror)
    return str(reason) or "the game has declined"


def host_problem(host: HostChanged, link: ServerLink) -> HostUnavailable | None:
    """Return why the host's program is not serving, if it has published a reason."""
    status = link.status_of(host.host)
    is_own_delay = host.host == link.member.id and status.ability is Ability.UNRESPONSIVE
    if status.ability in (*_WILLING, *_LAST_RESORT, Ability.ENDED) or is_own_delay:
        return None
    reason = f"{host.name}'s computer cannot run the server: {status.problem}. Waiting for a computer that can."
    return HostUnavailable(host.name, reason)


def unable_computers(link: ServerLink) -> dict[MemberId, str]:
    """Return a sentence for each connected computer, including this one, that has reported a failure."""
    connected = {each.id: each.name for each in link.member.members if each.is_connected}
    statuses = {each: link.status_of(each) for each in connected}
    return {
        member: f"{connected[member]}'s computer cannot take over as the host: {status.problem}."
        for member, status in statuses.items()
        if status.ability in UNABLE
    }


def have_all_failed(link: ServerLink) -> bool:
    """Return whether every connected player's computer, including this one, reports that it cannot serve."""
    players = {link.member.id, *connected_players(link)}
    return all(link.status_of(each).ability is Ability.FAILED for each in players)


def connected_players(link: ServerLink) -> set[MemberId]:
    """Return the other players who are connected."""
    connected = {each.id for each in link.member.members if each.is_connected and not each.is_witness}
    return connected - {link.member.id}


def _others_with(link: ServerLink, abilities: tuple[Ability, ...]) -> set[bytes]:
    return {each for each in connected_players(link) if link.status_of(each).ability in abilities}


async def _hand_over(link: ServerLink, candidates: set[bytes]) -> bool:
    """Start a leadership transfer to the fittest of the candidates, and return whether one can take over."""
    for successor in MemberInternals(link.member).next_hosts():
        if successor in candidates and link.member.is_host:
            with suppress(NotHost):  # it is unreachable or closing
                await link.member.hand_over(successor)
                return True
    return False
