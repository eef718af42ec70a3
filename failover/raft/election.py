"""One round of an election, as its candidate sees it (Raft paper, §5.2; pre-vote: dissertation, §9.6).

Each round is a new object, so a response to an earlier round cannot be counted for a later one.
"""

import math
from enum import Enum

from failover.ids import MemberId, Term
from failover.raft.member_state import MemberState
from failover.raft.messages import PreVoteRequest, PreVoteResponse, Release, VoteRequest, VoteResponse

RETRANSMIT_FIRST_S = 0.010
RETRANSMIT_MAX_S = 0.1
"""The longest interval between retransmissions of a vote request.

The interval starts at `RETRANSMIT_FIRST_S` and doubles with each retransmission.
"""
UNRESPONSIVE_TIMEOUT_S = 0.020
"""How much longer a candidate waits for votes once it can win only with an unresponsive voter's vote."""


class Stage(Enum):
    """The two rounds of an election."""

    PRE_VOTE = "pre-vote"
    VOTE = "vote"


class Election:
    """Requests and counts the votes of one round."""

    def __init__(
        self,
        state: MemberState,
        stage: Stage,
        term: Term,
        now: float,
        *,
        release: Release | None = None,
        unresponsive: frozenset[MemberId] = frozenset(),
        yield_s: float = 0.0,
        timeout_s: float = 0.0,
    ) -> None:
        membership = state.log.membership
        assert membership is not None
        self._state = state
        self._membership = membership
        self.stage = stage
        self.term = term
        """The term that this member campaigns for."""
        self._release = release
        self.unresponsive = unresponsive
        """The voters that did not respond to the pre-vote, and are probably unreachable."""
        self._yield_s = yield_s
        """Extra seconds to wait before asking a voter again after a temporary refusal.

        A voter refuses while it is bound by its promise to the old leader not to vote. The extra delay starts when
        that promise ends. At that moment, the voter might start its own campaign, which should win if the voter
        has the better rank. Without the delay, both members could campaign at once. Each member would grant the
        other's pre-vote, and the real vote would be split.
        """
        self._granted: set[MemberId] = {state.me} if stage is Stage.PRE_VOTE else set()
        self._refused: set[MemberId] = set()
        self._send_at = dict.fromkeys(sorted(membership.all_voters - {state.me}), now)
        self._retransmit_s = dict.fromkeys(self._send_at, RETRANSMIT_FIRST_S)
        self._first_sent_at: dict[MemberId, float] = {}
        self.expires_at = now + max(timeout_s, state.timing.promise_s)
        self.responded: set[MemberId] = {state.me}

    @property
    def deadline(self) -> float:
        """The time of the next retransmission, or the end of the round."""
        return min(self.expires_at, min(self._send_at.values(), default=math.inf))

    def send_requests(self, now: float) -> None:
        for voter, due in self._send_at.items():
            if due <= now:
                self._send_request(voter, now)
                self._send_at[voter] = now + self._retransmit_s[voter]
                self._retransmit_s[voter] = min(2 * self._retransmit_s[voter], RETRANSMIT_MAX_S)

    def count_own_vote(self) -> None:
        """Count the candidate's vote for itself. Call this only once that vote is on disk."""
        self._granted.add(self._state.me)

    def is_answered_by(self, stage: Stage, response: PreVoteResponse | VoteResponse) -> bool:
        """Return whether `response` belongs to this round, that is, whether its stage and term match."""
        return stage is self.stage and response.request_term == self.term

    def count(self, sender: MemberId, response: PreVoteResponse | VoteResponse, now: float) -> None:
        if sender not in self._send_at and sender not in self._granted | self._refused:
            return  # the sender is not a voter in this round
        self.responded.add(sender)
        sent_at = self._first_sent_at.pop(sender, now)
        if response.granted:
            self._granted.add(sender)
            self._refused.discard(sender)
            self._send_at.pop(sender, None)
            if self._membership.has_quorum(self._granted | {self._state.me}):
                self._state.election_round_trip_s = now - sent_at
        elif sender in self._granted:
            return  # ignore a delayed refusal from a voter that has since granted its vote
        elif response.retry_after_s > 0:
            self._send_at[sender] = now + response.retry_after_s + self._yield_s
        else:
            self._refused.add(sender)
            self._send_at.pop(sender, None)

    def is_won(self, now: float) -> bool | None:
        """Return True if a quorum has granted its votes, False if the round is lost, and None if undecided."""
        if self._state.me in self._granted and self._membership.has_quorum(self._granted):
            # A win requires the candidate's own vote to be on disk. Otherwise the candidate could lead, crash,
            # forget the vote and win the same term a second time.
            return True
        if not self._membership.can_reach_quorum(self._refused):
            return False
        if not self._membership.can_reach_quorum(self._refused | (self.unresponsive - self.responded)):
            self.expires_at = min(self.expires_at, now + UNRESPONSIVE_TIMEOUT_S)
        return None

    def missing(self) -> frozenset[MemberId]:
        """Return the voters that have not responded in this round."""
        return self._membership.all_voters - self.responded

    @property
    def is_only_slow(self) -> bool:
        """Whether this round is a real vote, not a pre-vote, and no voter has refused.

        Any missing votes are then probably just delayed by slow disks.
        """
        return self.stage is Stage.VOTE and not self._refused

    @property
    def is_outdated(self) -> bool:
        """Whether this round is a pre-vote that would need a voter which has refused for good.

        Such a voter follows no leader, but has a more up-to-date log.
        """
        return self.stage is Stage.PRE_VOTE and not self._membership.has_quorum(self.responded - self._refused)

    def has_reached_quorum(self) -> bool:
        """Return whether a quorum has responded, with a grant or a refusal."""
        return self._membership.has_quorum(self.responded)

    def _send_request(self, voter: MemberId, now: float) -> None:
        state = self._state
        self._first_sent_at.setdefault(voter, now)
        last_index, last_term = state.log.last_index, state.log.last_term
        if self.stage is Stage.PRE_VOTE:
            state.send_now(voter, PreVoteRequest(self.term, last_index, last_term))
        else:
            # The request describes the candidate's log, so send it only once that log is durable. Otherwise the
            # candidate could crash, lose entries and campaign again in the same term. It could then win with a
            # delayed vote that was granted on the basis of the lost entries. The request waits only for the log,
            # and not for the candidate's own vote to be stored.
            send = state.send_now if state.disk_progress.durable_index == last_index else state.send_after_store
            send(voter, VoteRequest(self.term, last_index, last_term, self._release))
