"""The election timer, and this member's campaigns.

With each heartbeat, a member promises not to vote for the length of its election timeout. When that promise ends,
the member waits a little longer and then campaigns. The extra delay depends on the member's rank, which is its
position in the leader's list of preferred successors. After a lost or undecided round, the member backs off for a
random time.

A campaign normally starts with a pre-vote. A candidate skips the pre-vote in two cases, in which the leader is
known to have stopped:

- The candidate is the target of a leadership transfer.
- The candidate is the best-ranked voter, and has received a `ReleaseNotice`.

The delays of neighboring ranks differ by only milliseconds. On a slow link, several members can therefore start a
pre-vote before they receive each other's requests. Each member would win its pre-vote, and the real vote would be
split. To prevent this, a member abandons its own campaign when it grants a pre-vote to a better candidate. A
member does so only once per term, because the better candidate might be unable to win. That candidate would
otherwise block every other campaign forever.
"""

import math
from collections.abc import Callable

from failover.ids import LogIndex, MemberId, Term
from failover.raft.election import Election, Stage
from failover.raft.member_state import MemberState
from failover.raft.membership import Membership
from failover.raft.messages import Entry, HandOver, PreVoteRequest, PreVoteResponse, Release, VoteResponse
from failover.raft.status import QuorumLoss

OUTDATED_S = 3.0
"""How long a member whose log is too old to win waits for another leader before it reports a lost quorum.

The voters that it reaches may have moved on to a newer membership, which has no quorum.
"""
FORGET_LEADER_S = 1.0
"""How long a member that cannot campaign waits for a new leader before it reports a lost quorum.

The wait starts at the earliest time at which another member could have begun an election.
"""
BACKOFF_S = 0.075
BACKOFF_ROUND_TRIPS = 4
"""The random delay before a new campaign is at most `BACKOFF_S` plus this many round-trip times."""
VOTE_TIMEOUT_S = 0.250
VOTE_TIMEOUT_MAX_S = 8.0
"""The upper limit on how long a candidate waits for votes.

The timeout starts at `VOTE_TIMEOUT_S`, and doubles whenever votes arrive too late. It must grow because a voter
writes its vote to disk before responding. With a fixed timeout, the votes of members with slow disks would always
arrive after the election had ended.
"""


class CandidateRole:
    """Runs this member's election campaigns.

    The methods that can decide an election return True if this member has won it.
    """

    def __init__(self, state: MemberState, rng: Callable[[], float], term_skip: int = 0) -> None:
        self._state = state
        self._rng = rng
        self._term_skip = term_skip
        self.election: Election | None = None
        """The election round in progress, or None while this member is a follower or the leader."""
        self._due = math.inf
        self._vote_timeout_s = VOTE_TIMEOUT_S
        self._pre_vote_timeout_s = 0.0
        """The minimum duration of a pre-vote round. It grows when a response arrives after its round ended."""
        self._pre_vote_began_at = -math.inf
        self._yielded_in_term = Term(0)
        self.quorum_loss: QuorumLoss | None = None
        """Which voters were missing, if too few responded in the last election round. Otherwise None."""

    # --- the timer ---

    @property
    def deadline(self) -> float:
        """The time at which `tick` must next be called."""
        if self.election is not None:
            return self.election.deadline
        state = self._state
        if state.host_is_stopped or state.log.membership is None:
            return self._due
        # Campaign last, because this member cannot host until its previous server function has exited.
        return self._due + self._last_place_s(state.log.membership)

    def tick(self, now: float) -> None:
        """Start an election if one is due, retransmit pending vote requests, or end an expired round."""
        if self.election is None:
            if now >= self.deadline:
                self._begin_pre_vote(now)
        elif now >= self.election.expires_at:
            self._on_lost(self.election, now)
        else:
            self.election.send_requests(now)

    def reset_timer(self, now: float) -> None:
        """Schedule this member's next attempt to be elected leader.

        After each heartbeat, a member promises not to vote for another leader for some time. The attempt starts
        once that time and an extra delay have passed. The delay depends on the member's position in the leader's
        list of preferred successors.
        """
        self._due = max(self._state.promise.until(), now) + self._stagger_s(now)

    def restart(self, now: float) -> None:
        """Abandon this member's election round, and campaign again as soon as its promises allow."""
        self.election = None
        self.reset_timer(now)

    def back_off(self, now: float, at_least_s: float = 0.0) -> None:
        """Campaign again after a random delay."""
        delay_s = self._rng() * max(self._backoff_s(), self._pre_vote_timeout_s)
        self._due = max(self._state.promise.until(), now + delay_s, now + at_least_s) + self._stagger_s(now)

    def yield_to_other(self, now: float) -> None:
        """Abandon this member's election round, and give another candidate time to win."""
        self.election = None
        self._due = now + self._state.timing.promise_s + self._stagger_s(now)

    def on_leader_known(self) -> None:
        """Reset the election timeouts and clear any recorded quorum loss, now that there is a leader."""
        self.quorum_loss, self._vote_timeout_s, self._pre_vote_timeout_s = None, VOTE_TIMEOUT_S, 0.0
        self._term_skip = 0

    # --- messages ---

    def on_pre_vote_request(
        self, candidate: MemberId, request: PreVoteRequest, withheld_until: float, now: float
    ) -> None:
        """Answer a pre-vote request, which asks whether this member would vote for the candidate.

        Answering does not change this member's term or vote. It also does not cancel this member's promise to the
        current leader not to vote for another one.
        """
        state, election = self._state, self.election
        # Refuse the pre-vote if the disk is stalled, because this member could not store a real vote in time. The
        # candidate might then raise the term, only to lose the election.
        if state.is_disk_stalled(now):
            withheld_until = max(withheld_until, now + state.timing.promise_s)
        is_newer, is_withheld = request.term > state.term, withheld_until > now
        is_up_to_date = state.log.is_up_to_date(request.last_log_index, request.last_log_term)
        granted = is_newer and is_up_to_date and not is_withheld and not state.is_recovering
        # Send a retry delay only if waiting would help. A candidate with an outdated term would still be refused
        # after the delay.
        retry_after_s = withheld_until - now if is_withheld and is_newer else 0.0
        state.send_now(candidate, PreVoteResponse(state.term, request.term, granted, retry_after_s))
        may_yield = granted and self._yielded_in_term != state.term
        if may_yield and election and election.stage is Stage.PRE_VOTE and self._is_better(candidate, request):
            self._yielded_in_term = state.term
            self.yield_to_other(now)

    def on_response(
        self, stage: Stage, sender: MemberId, response: PreVoteResponse | VoteResponse, now: float
    ) -> bool:
        """Count a vote or pre-vote response, and return True if this member has now won the election.

        A response to an earlier round is not counted. It is used only to adjust timeouts.
        """
        election = self.election
        if election is not None and election.is_answered_by(stage, response):
            election.count(sender, response, now)
            return self._decide(election, now)
        if election is not None and response.request_term == election.term:
            election.unresponsive -= {sender}  # a late pre-vote response shows that the voter is reachable
        elif stage is Stage.PRE_VOTE and response.request_term == self._state.term + 1:
            # The response arrived after its pre-vote round had ended, so make future rounds longer. Otherwise a
            # candidate on a slow link would always begin a new round before the responses to the previous round
            # arrive. Competing candidates would then never finish an election.
            needed_s = min(2 * (now - self._pre_vote_began_at), self._state.timing.promise_max_s)
            self._pre_vote_timeout_s = max(self._pre_vote_timeout_s, needed_s)
        return False

    def on_own_vote_stored(self, now: float) -> bool:
        """Count this member's vote for itself, now that it is durable. Return True if the election is won."""
        if self.election is None or self.election.stage is not Stage.VOTE:
            return False
        self.election.count_own_vote()
        return self._decide(self.election, now)

    def on_hand_over(self, sender: MemberId, message: HandOver, now: float) -> None:
        """Campaign immediately, because the leader is transferring leadership to this member.

        The voters have promised the old leader not to vote for another leader. The message releases them from that
        promise.
        """
        state, membership = self._state, self._state.log.membership
        may_host = membership is not None and state.me in membership.voters_that_may_host
        is_current = message.term == state.term and sender == message.release.leader
        if not may_host or not is_current or state.leader == state.me:
            return
        state.policy.predecessor = None  # this member is the chosen one, even if it wins only a later round
        if self.election is not None:
            return
        state.promise.void(message.release.term)
        # Ignore the message if this member cannot campaign yet. The leader will retransmit it.
        if state.promise.withheld_until() <= now and not self._is_busy(now):
            self._begin_vote(now, message.release, frozenset())

    def on_release(self, now: float, *, crashed: bool) -> None:
        """Schedule an election, because the leader has stopped for good.

        The voters no longer have to wait for their election timeouts. The best-ranked voter campaigns immediately,
        and the remaining voters follow in order of rank.
        """
        state = self._state
        if self.election is not None and self.election.stage is Stage.VOTE:
            return
        leader, is_first = state.leader, self._stagger_s(now) == 0
        self.restart(now)
        state.leader = None
        is_free = state.host_is_stopped and state.promise.withheld_until() <= now and not self._is_busy(now)
        if leader is not None and is_first and is_free and self.has_vote():
            self._begin_vote(now, Release(leader, state.term), frozenset({leader} if crashed else ()))

    # --- eligibility ---

    def has_vote(self) -> bool:
        """Return whether this member is a voter in any membership that may still be in force.

        A demoted member still counts as a voter until its demotion is committed, because it may have to campaign.
        Suppose that this member holds the only copy of the entry that demotes it. Its log is then the most up to
        date, so no other member can win an election. This member must campaign, even though its own vote does not
        count (Raft dissertation, §4.2.2 and figure 4.6).
        """
        state = self._state
        memberships = state.log.possible_memberships(state.commit_index)
        return not state.is_recovering and any(state.me in each.all_voters for each in memberships)

    def is_vote_needed(self, now: float) -> bool:
        """Return whether this member should delay closing until a leader has demoted it to learner.

        The member should wait if the cluster may still need its vote, and if there is a leader to demote it.
        Recent contact with any leader is enough, because no leader is known for a moment after a leadership
        transfer.

        The member waits until it knows that the demotion is committed. Until then, the leader could crash without
        having stored the entry that completes the demotion. After a restart, the leader would still count this
        member as a voter. In a cluster of two, the leader would then have no quorum if this member had already
        closed.
        """
        state = self._state
        had_leader_recently = now - state.leader_heard_at < state.timing.promise_max_s
        return state.leader != state.me and had_leader_recently and self.has_vote()

    def _is_busy(self, now: float) -> bool:
        return self._state.is_disk_stalled(now) or self._state.installing is not None

    def _is_better(self, candidate: MemberId, request: PreVoteRequest) -> bool:
        state, log = self._state, self._state.log
        if (request.last_log_term, request.last_log_index) > (log.last_term, log.last_index):
            return True
        assert log.membership is not None
        witnesses, fitness = log.membership.witnesses, state.policy.fitness
        return candidate == min(candidate, state.me, key=lambda m: (m in witnesses, fitness.position(m), m))

    # --- rounds ---

    def _begin_pre_vote(self, now: float) -> None:
        state, membership = self._state, self._state.log.membership
        if membership is None or not self.has_vote() or self._is_busy(now):
            self._due = now + self._backoff_s()
            if now - max(state.leader_heard_at, state.promise.until()) > FORGET_LEADER_S:
                state.leader = None
                # This member cannot campaign, so it cannot find out which voters are reachable. Report all other
                # voters as missing.
                if membership is not None:
                    missing = membership.all_voters - {state.me}
                    self.quorum_loss = QuorumLoss(len(membership.all_voters) - len(missing), missing)
                elif state.is_recovering:
                    self.quorum_loss = QuorumLoss(0, frozenset())
            return
        if (withheld_until := state.promise.withheld_until()) > now:
            self._due = withheld_until
            return
        # Compute the delay before clearing `state.leader`. Otherwise `_stagger_s` would count the old leader as a
        # competing candidate.
        yield_s = self._stagger_s(now)
        state.leader = None
        self._pre_vote_began_at = now
        self.election = Election(
            state, Stage.PRE_VOTE, Term(state.term + 1), now, yield_s=yield_s, timeout_s=self._pre_vote_timeout_s
        )
        if membership.has_quorum({state.me}) or state.membership_alone() is not None:
            self._begin_vote(now, None, self.election.missing())
        else:
            self.election.send_requests(now)

    def _begin_vote(self, now: float, release: Release | None, unresponsive: frozenset[MemberId]) -> None:
        state, timeout_s = self._state, self._vote_timeout_s
        state.leader = None
        state.begin_term(Term(state.term + 1 + self._term_skip), state.me)
        if (alone := state.membership_alone()) is not None:
            # The entry reaches the disk in the same write as this member's vote, and so before it can win. No
            # other member can lead this term, because that would need this member's vote.
            state.log.append(Entry(LogIndex(state.log.last_index + 1), state.term, b"", alone))
        self.election = Election(
            state, Stage.VOTE, state.term, now, release=release, unresponsive=unresponsive, timeout_s=timeout_s
        )
        self.election.send_requests(now)

    def _decide(self, election: Election, now: float) -> bool:
        is_won = election.is_won(now)
        if is_won is False:
            self._on_lost(election, now)
        elif is_won and election.stage is Stage.PRE_VOTE:
            self._begin_vote(now, None, election.missing())
        return bool(is_won) and election.stage is Stage.VOTE

    def _on_lost(self, election: Election, now: float) -> None:
        loss = QuorumLoss(len(election.responded), election.missing())
        leaderless_s = now - max(self._state.leader_heard_at, self._state.promise.until())
        is_stuck = election.is_outdated and leaderless_s > OUTDATED_S
        self.quorum_loss = None if election.has_reached_quorum() and not is_stuck else loss
        if election.is_only_slow:
            self._vote_timeout_s = min(2 * self._vote_timeout_s, VOTE_TIMEOUT_MAX_S)
        self.election = None
        self.back_off(now)

    # --- delays ---

    def _backoff_s(self) -> float:
        state = self._state
        return min(state.timing.promise_s, BACKOFF_S + BACKOFF_ROUND_TRIPS * state.election_round_trip_s)

    def _last_place_s(self, membership: Membership) -> float:
        return 2 * len(membership.all_voters) * self._state.timing.stagger_s

    def _stagger_s(self, now: float) -> float:
        """Return how long this member delays its campaign, so that the best-ranked voter wins unopposed."""
        state, membership = self._state, self._state.log.membership
        if membership is None:
            return 0.0
        if now < state.policy.deprioritized_until or state.is_leaving or state.me not in membership.all_voters:
            return self._last_place_s(membership)
        others, rank = membership.all_voters - {state.me, state.leader}, state.policy.fitness.rank
        if rank is not None:
            return min(rank, len(others)) * state.timing.stagger_s
        # This member has no rank, so it campaigns after all ranked members. Unranked members campaign in the order
        # of their ids, with witnesses last.
        mine = (state.is_witness, state.me)
        ahead = len(others) + sum((voter in membership.witnesses, voter) < mine for voter in others)
        return ahead * state.timing.stagger_s
