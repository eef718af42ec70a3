"""Advises a leader on ranking the members, selecting voters, choosing a successor and stepping down.

The leader's heartbeats carry only the receiver's own rank. The full ranking is mainly for display, and is sent in
a separate `RankingNotice`. The leader sends that message after each change, and repeats it periodically in case it
was lost.
"""

import math
from collections.abc import Collection, Mapping

from failover.ids import LogIndex, MemberId, immutable
from failover.raft.connectivity import FULLY_CONNECTED
from failover.raft.log import LogReader
from failover.raft.membership import Membership
from failover.raft.messages import UNKNOWN_HINT, Ranked
from failover.raft.policy import voter_selection
from failover.raft.policy.backoff import COMMIT_TIMEOUT_MAX_S, COMMIT_TIMEOUT_S, DiskTimeout, FailedTransfers
from failover.raft.policy.promise_length import PromiseLength
from failover.raft.policy.ranking import Debounce, Fitness, MemberHealth, Ranking
from failover.raft.progress import REACHABLE_S, Progress, Sending
from failover.raft.survivor import ExitReader
from failover.raft.timing import Timing

REVIEW_INTERVAL_S = 0.1
RETRY_DELAY_S = 0.005
STEADY_S = 0.5
"""How long a learner must have been reachable and caught up before it is promoted to voter.

An unreliable voter could cost the cluster its quorum.
"""
HEARTBEATS_MISSED_MAX = 4
"""The maximum number of heartbeats that a learner may have missed and still be promoted to voter.

A learner that has missed more may have shut down.
"""
SOLE_VOTER_MISSED_MAX = 2
"""Replaces `HEARTBEATS_MISSED_MAX` for a sole voter that is meant to survive the crash of any other member.

It would lose its quorum by promoting a learner that had crashed before its watchdog started.
"""
SILENT_VOTER_S = 5.0
"""How long the third of three voters may be unresponsive before it is demoted, with `survivor.py` in use.

The two that remain then survive a crash. The price is that the third cannot help if it returns just as one of them
loses its connection, so a brief outage must not cost it its vote. A voter that has crashed is demoted at once.
"""
LATE_LEARNER_S = 0.25
"""How long to delay demoting a closing voter while a learner that could replace it has not responded yet."""
CONNECTIVITY_DWELL_S = 5.0
"""How long other voters must stay better connected before they replace healthy voters.

This is longer than a Wi-Fi stall, and than the time that a new member needs for hole punching.
"""
REGROW_AFTER_S = 30.0
"""How long the number of voters stays reduced after the reason, a missing link, was last seen.

Without this delay, a link that comes and goes would make the cluster alternate between three and five voters.
"""
SUCCESSOR_WAIT_S = 0.1
SUCCESSOR_ROUND_TRIPS = 4
"""A game without a host waits for the fittest voter for at most `SUCCESSOR_WAIT_S` plus this many round trips.

Finding the end of that voter's log takes one round trip, sending the rest takes another, and a retransmission
takes two more. The constant part allows for its disk, and for a link whose latency has not been measured yet.
"""
ANNOUNCE_CHANGE_S = 0.5
ANNOUNCE_AGAIN_S = 5.0
"""Seconds between announcements of the members' ranking, while the ranking stays the same.

After a change, the shorter interval `ANNOUNCE_CHANGE_S` applies.
"""


class PolicyState:
    """The fitness ranking, the connectivity and the adaptive timeouts, which outlast a term."""

    def __init__(self, timing: Timing) -> None:
        self.fitness = Fitness()
        self.connectivity = FULLY_CONNECTED
        self.promise_length = PromiseLength(timing)
        self.failed_transfers = FailedTransfers()
        self.disk_timeout = DiskTimeout(timing.write_stall_s)
        self.commit_timeout_s = COMMIT_TIMEOUT_S
        self.fitter_rest_s = timing.fitter_rest_s
        """How long this member must lead before it may transfer leadership to a fitter voter."""
        self.deprioritized_until = -math.inf
        self.predecessor: MemberId | None = None
        """The latest leader, unless that is this member or has chosen this member as its successor."""

    def deprioritize(self, until: float) -> None:
        """Let every other voter campaign before this member, until the given time."""
        self.deprioritized_until = max(self.deprioritized_until, until)


@immutable
class Advice:
    """What `LeaderPolicy.review` recommends: a ranking to announce, new voters, or a successor.

    A field is None if no such action is needed.
    """

    ranking: tuple[Ranked, ...] | None = None
    voters: frozenset[MemberId] | None = None
    successor: MemberId | None = None


class LeaderPolicy:
    """Advises the leader during one term, based on the log and on the followers' replication progress."""

    def __init__(
        self,
        me: MemberId,
        timing: Timing,
        log: LogReader,
        progress: Mapping[MemberId, Progress],
        state: PolicyState,
        survivor: ExitReader | None,
        now: float,
    ) -> None:
        self._survivor = survivor
        self._me, self._timing, self._log, self._progress, self._state = me, timing, log, progress, state
        self.elected_at = now
        self.review_at = now
        """When `review` should be called next."""
        self.ranking = Ranking(me, state.fitness.order)
        self._announced_at = -math.inf
        self._has_ranking_changed = False
        self._swap, self._fitter, self._late_learner = Debounce(), Debounce(), Debounce()
        self._better_connected = Debounce()
        self._regrows_at = -math.inf
        """The time before which the voters must not grow beyond three. See `REGROW_AFTER_S`."""
        self._rests_until = now + state.fitter_rest_s
        self._commit_index: LogIndex | None = None
        self._committed_at = now
        self.nominee: MemberId | None = None
        """See `Core.nominate`."""
        self._predecessor = state.predecessor
        state.predecessor = None
        state.fitness.rank = None

    @property
    def _membership(self) -> Membership:
        assert self._log.membership is not None
        return self._log.membership

    def is_new_leader(self, now: float) -> bool:
        """Return whether this leader was elected so recently that members may not have responded to it yet."""
        return now < self.elected_at + REACHABLE_S

    # --- ranking and voters ---

    def review(self, now: float, *, is_leaving: bool, is_host: bool) -> Advice:
        """Rank the members, and recommend whether to change the voters or to hand over to a fitter member."""
        self.review_at = now + REVIEW_INTERVAL_S
        membership = self._membership
        health = self._health(membership, now, is_leaving=is_leaving)
        self._has_ranking_changed |= self.ranking.update(health.values(), membership.all_voters)
        self._state.fitness.order, ranking = self.ranking.order, None
        if now >= self._announced_at + (ANNOUNCE_CHANGE_S if self._has_ranking_changed else ANNOUNCE_AGAIN_S):
            self._announced_at, self._has_ranking_changed, ranking = now, False, self.ranking.order
        if self._me not in membership.voters:
            # This leader is being demoted, so it leaves the choice of voters and host to its successor.
            return Advice(ranking)
        voters = self._better_voters(membership, health, now)
        return Advice(ranking, voters, self._fitter_host(membership, health, now) if is_host else None)

    def retry_soon(self, now: float) -> None:
        """Schedule another review soon, because the recommended change of voters could not begin yet."""
        self.review_at = now + RETRY_DELAY_S

    def _health(self, membership: Membership, now: float, *, is_leaving: bool) -> dict[MemberId, MemberHealth]:
        me, timing, witnesses = self._me, self._timing, membership.witnesses
        # Changing the voters is urgent if a voter is closing or if the leader is a witness. In an urgent case, do
        # not wait for unresponsive voters to return or for learners to prove reliable. A learner that is closing
        # does not make the change urgent. Otherwise members that join only briefly would be promoted needlessly.
        leaving = {member for member, each in self._progress.items() if each.is_leaving}
        leaving |= self._gone(membership, leaving, now)
        is_closing = not leaving.isdisjoint(membership.all_voters)
        # A member that is still replaying the log could stall the others as a voter. It is promoted only if this
        # leader needs a successor, because the alternative is then to have no host at all.
        needs_successor = is_leaving or me in witnesses
        is_urgent = needs_successor or is_closing
        grace_s, steady_s = (REACHABLE_S, 0.0) if is_urgent else (timing.voter_grace_s, STEADY_S)
        own_hint = self.ranking.smooth(me, self._state.fitness.hint)
        health = {me: MemberHealth(member=me, hint=own_hint, is_witness=me in witnesses, is_leaving=is_leaving)}
        is_sole_survivor = self._survivor is not None and len(membership.all_voters) == 1
        missed_max = SOLE_VOTER_MISSED_MAX if is_sole_survivor else HEARTBEATS_MISSED_MAX
        for member, progress in self._progress.items():
            ready_since = progress.update_readiness(
                self._log.last_index, now, must_have_applied=not needs_successor
            )
            is_responding = progress.heard_at > now - missed_max * timing.heartbeat_s
            health[member] = MemberHealth(
                member=member,
                hint=self.ranking.smooth(member, progress.hint),
                is_witness=member in witnesses,
                is_ready=ready_since <= now,
                is_steady=is_responding and ready_since <= now - steady_s,
                has_failed=max(progress.heard_at, self.elected_at) <= now - grace_s,
                is_leaving=member in leaving,
                is_deprioritized=progress.is_deprioritized,
            )
        return health

    def _gone(self, membership: Membership, closing: Collection[MemberId], now: float) -> set[MemberId]:
        """Return the members to treat as if they had closed, so that the voters shrink as players drop out.

        Shrinking to two voters helps only if each of them would survive the other's crash.
        """
        if (survivor := self._survivor) is None:
            return set()
        gone = {
            member
            for member, progress in self._progress.items()
            if member in survivor.exited or max(progress.heard_at, self.elected_at) <= now - SILENT_VOTER_S
        }
        staying = membership.voters.difference(gone, closing, {self._me})
        may_shrink = len(staying) > 1 or all(map(survivor.has_watchdog, staying))
        return gone if may_shrink else gone & membership.learners

    def _better_voters(
        self, membership: Membership, health: Mapping[MemberId, MemberHealth], now: float
    ) -> frozenset[MemberId] | None:
        me, timing = self._me, self._timing
        swap = voter_selection.fitness_swap(membership, me=me, health=health, margin=timing.swap_margin)
        if self._swap.update(swap, now) < timing.swap_dwell_s:
            swap = None
        if self.nominee is not None:
            swap = voter_selection.swap_for(self.nominee, membership, me=me, health=health)
        voters = voter_selection.voters_wanted(
            membership, me=me, health=health, swap=swap, kept=timing.voters_kept
        )
        voters = self._apply_connectivity(membership, health, voters, now)
        is_early = voters is not None and voter_selection.overlooks_late_learner(membership, voters, health)
        if self._late_learner.update(is_early or None, now) < LATE_LEARNER_S and is_early:
            self.retry_soon(now)
            return None
        return voters

    def _apply_connectivity(
        self,
        membership: Membership,
        health: Mapping[MemberId, MemberHealth],
        wanted: frozenset[MemberId] | None,
        now: float,
    ) -> frozenset[MemberId] | None:
        """Adjust the `wanted` voters to the paths between the members, with hysteresis."""
        timing = self._timing
        heard_since = now - timing.voter_grace_s
        best = voter_selection.best_connected(
            membership,
            wanted,
            me=self._me,
            health=health,
            connectivity=self._state.connectivity,
            relays=[
                m for m, each in self._progress.items() if each.heard_at > heard_since and not each.is_leaving
            ],
            kept=timing.voters_kept,
        )
        is_override = best is not None and best != wanted
        is_lasting = self._better_connected.update(is_override or None, now) >= CONNECTIVITY_DWELL_S
        size = len(membership.voters)
        if size < 3 or any(health[voter].is_absent for voter in membership.voters):
            return best  # filling a vacancy must not wait
        if is_override and not is_lasting:
            return None
        is_reduced = best is not None and len(best) < size and is_override
        is_kept_small = best is None and wanted is not None and len(wanted) > size and now < self._regrows_at
        if is_reduced or is_kept_small:
            self._regrows_at = now + REGROW_AFTER_S
        return None if best is not None and len(best) > size and now < self._regrows_at else best

    def _fitter_host(
        self, membership: Membership, health: Mapping[MemberId, MemberHealth], now: float
    ) -> MemberId | None:
        timing = self._timing
        if not timing.fitter_margin:
            return None
        fitter = voter_selection.fitter_host(membership, me=self._me, health=health, margin=timing.fitter_margin)
        if self._fitter.update(fitter, now) < timing.fitter_dwell_s or fitter is None or now < self._rests_until:
            return None
        # Double the cooldown before the next leadership transfer. Hosting can itself lower a member's fitness
        # score, so some other member may always look fitter than the current host. With a fixed cooldown, the
        # resulting transfers would never slow down.
        self._state.fitter_rest_s *= 2
        self._rests_until = now + self._state.fitter_rest_s
        return fitter

    # --- successors ---

    def successors(self, now: float) -> list[MemberId]:
        """Return the voters that run the application, are reachable and are not closing."""
        return [voter for voter in sorted(self._membership.voters_that_may_host) if self._is_staying(voter, now)]

    def best(self, members: Collection[MemberId], now: float) -> MemberId | None:
        """Return the best successor among `members`, or None if `members` is empty.

        The best successor is the fittest member that is nearly caught up, preferably one that has also applied the
        log. If no member is nearly caught up, the member with the longest log is chosen. Members that recently
        failed to take over are the last choice.
        """

        def score(member: MemberId) -> tuple[int, ...]:
            return *self.suitability(member, now), self._progress[member].match_index

        # Of several equal members, `max` returns the first. The ranking breaks ties in the same order.
        return max(sorted(members), key=score, default=None)

    def suitability(self, member: MemberId, now: float) -> tuple[int, ...]:
        """Return a key by which a better successor compares higher."""
        progress = self._progress[member]
        is_close = progress.is_close(self._log.last_index)
        hint = self.ranking.hint(member) if is_close else 0
        has_failed = self._state.failed_transfers.has(member, now)
        is_preferred = not progress.is_deprioritized and not progress.has_backlog
        return not has_failed, is_close, is_preferred, hint

    def fitter_voters(self, now: float) -> dict[MemberId, int]:
        """Return the voters that should host instead of this newly elected leader, with their fitness scores.

        A voter that has not responded yet is judged by the previous leader's ranking. That leader is never among
        the results, because it has just failed or resigned. There are no results if it chose this one.
        """
        own_hint = self._state.fitness.hint
        margin = self._timing.fitter_margin
        if self._predecessor is None or not margin or own_hint == UNKNOWN_HINT:
            return {}
        fitter = {}
        for voter in sorted(self._membership.voters_that_may_host - {self._me, self._predecessor}):
            progress = self._progress[voter]
            hint = self.ranking.hint(voter) if progress.hint is None else progress.hint
            is_willing = not progress.is_leaving and not progress.is_deprioritized
            has_failed = self._has_exited(voter) or self._state.failed_transfers.has(voter, now)
            if hint >= own_hint + margin and is_willing and not has_failed:
                fitter[voter] = hint
        return fitter

    def has_successor(self, now: float) -> bool:
        """Return whether another member could become the host.

        A learner counts too, because it can be promoted to voter first.
        """
        others = self._membership.members - self._membership.witnesses - {self._me}
        return any(self.is_new_leader(now) or self._is_staying(member, now) for member in others)

    def others_can_elect(self, now: float) -> bool:
        """Return whether the other reachable voters form a quorum that includes a member able to host."""
        reachable = [member for member, progress in self._progress.items() if progress.is_reachable(now)]
        return self._membership.has_quorum(reachable) and bool(self.successors(now))

    def can_commit_without_disk(self, durable_index: LogIndex, now: float) -> bool:
        """Return whether transferring leadership would help while this leader's disk is stalled.

        This leader has stored its log only up to `durable_index`. A transfer helps if a successor has
        stored more, and if the other voters can elect a leader without this member.
        """
        is_ahead = any(self._progress[each].match_index > durable_index for each in self.successors(now))
        return is_ahead and self.others_can_elect(now)

    def _is_staying(self, member: MemberId, now: float) -> bool:
        progress = self._progress.get(member)
        if progress is None or self._has_exited(member):
            return False
        return progress.is_reachable(now) and not progress.is_leaving

    def _has_exited(self, member: MemberId) -> bool:
        return self._survivor is not None and member in self._survivor.exited

    # --- stalled commits ---

    def restart_commit_timeout(self, now: float) -> None:
        self._committed_at = now

    def check_stalled(self, commit_index: LogIndex, now: float) -> bool:
        """Return True if the leader should step down because its entries are not reaching a quorum.

        The leader steps down only after it has committed nothing for `commit_timeout_s`. This method then doubles
        that timeout. For the length of the new timeout, this member lets the other voters campaign first.

        A bad link can deliver small heartbeats but lose large appends. Without this check, a leader on such a link
        would keep its lease forever, and no better leader could be elected. cockroachdb/cockroach#107060 describes
        a similar case.

        Entries count as having reached a follower even if the follower has not stored them yet. They also count as
        having reached a follower that is being sent a snapshot.
        """
        state = self._state
        has_advanced = self._commit_index is not None and commit_index > self._commit_index
        self._commit_index = commit_index
        if has_advanced:
            state.commit_timeout_s = COMMIT_TIMEOUT_S
        if has_advanced or commit_index == self._log.last_index:
            self._committed_at = now
        if now - self._committed_at < state.commit_timeout_s:
            return False
        reached = [
            member
            for member, each in self._progress.items()
            if each.sending is Sending.SNAPSHOT or max(each.match_index, each.reported_index) > commit_index
        ]
        if self._membership.has_quorum([self._me, *reached]):
            return False
        state.commit_timeout_s = min(2 * state.commit_timeout_s, COMMIT_TIMEOUT_MAX_S)
        state.deprioritize(now + state.commit_timeout_s)
        return True
