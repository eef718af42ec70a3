"""One member in the model checker: a real Raft core, a modeled disk and a modeled server function.

A member has no reference to the others: each step returns the messages that it sent. Its clock always reads 0 (see
`freezing.py`).
"""

import math
from dataclasses import dataclass
from hashlib import sha256

from failover.ids import MemberId, Term
from failover.raft.core import Core
from failover.raft.effects import Effects, HardState, Write
from failover.raft.election import Election, Stage
from failover.raft.messages import (
    Entry,
    HandOver,
    Heartbeat,
    HeartbeatResponse,
    Message,
    PreVoteRequest,
    PreVoteResponse,
    Release,
    ReleaseNotice,
    VoteRequest,
)
from failover.raft.status import Role
from tests.simulation.model_checker.support.model import Model
from tests.simulation.support.core.driver import take_effects

NOW = 0.0
Sent = tuple[MemberId, Message]


def earliest() -> float:
    """Replace the RNG so that a member may campaign immediately. Delaying its tick covers all other values."""
    return 0.0


@dataclass(frozen=True, slots=True)
class ExitNotice:
    """The datagram that a watchdog sends when its member's process dies."""

    secret: bytes
    term: Term
    """The last term in which the dead process was leader. Only the checks use this field."""


@dataclass(frozen=True, slots=True)
class Receive:
    """An action that delivers a datagram."""

    sender: MemberId
    messages: tuple[Message | ExitNotice, ...]


@dataclass(frozen=True, slots=True)
class Do:
    """Any action other than a delivery. `arguments` are passed to the corresponding method of the core."""

    what: str
    arguments: tuple[object, ...] = ()


class Outcome:
    """The effects of a step outside the member itself."""

    def __init__(self) -> None:
        self.sent: list[Sent] = []
        self.began: Term | None = None
        """The term of the host session that started in this step, if any."""
        self.broken: str | None = None
        """A description of the guarantee that the member violated in this step, if any."""


class Member:
    """A member's process and disk, including all state that affects its future behavior."""

    def __init__(self, me: MemberId, tick_s: float, hard_state: HardState, entries: tuple[Entry, ...]) -> None:
        self.me = me
        self.tick_s = tick_s
        """How far the member's clock advances during one tick of true time."""
        self.hard_state = hard_state
        self.entries = entries
        """The entries that are durable on disk."""
        self.pending: list[tuple[Write, tuple[Sent, ...]]] = []
        """Writes in progress, each with the messages to send when it completes."""
        self.function_until = -math.inf
        """The time until which the server function may act: the end of the lease, unless it has already
        stopped.
        """
        self.promised: dict[Release, float] = {}
        """Expiry of each promise that the member has sent. The checks keep this record across restarts."""
        self.secret = me
        """The watchdog's secret, which is different for each process."""
        self.incarnation = 0
        """The number of the current process, or 0 in a model without `survivor_continues`."""
        self.led_term = Term(0)
        self.core: Core

    def start(self, model: Model) -> None:
        """Start a new process from the state on disk."""
        self.pending = []
        self.function_until = -math.inf
        self.incarnation += model.survivor_continues
        self.core = Core(
            self.me,
            timing=model.timing,
            hard_state=self.hard_state,
            snapshot=None,
            entries=self.entries,
            rng=earliest,
            now=NOW,
            survivor_incarnation=self.incarnation,
        )
        if self.me in model.watchdogs:
            self.secret, self.led_term = self.secret + b"'", Term(0)
            self.core.set_exit_commitment(sha256(self.secret).digest())

    def act(self, action: Receive | Do, model: Model) -> Outcome:
        """Perform one action and execute all of its immediate effects."""
        outcome = Outcome()
        before = self._helped()
        if isinstance(action, Receive):
            for message in action.messages:
                if isinstance(message, ExitNotice):
                    self.core.receive_exit_notice(message.secret, NOW)
                else:
                    self.core.receive(action.sender, message, NOW)
        else:
            self._do(action, model, outcome)
        self._carry_out(model, outcome)
        if self.core.role is Role.LEADER and self.me in model.watchdogs:
            self.led_term = self.core.term
        self._watch_promises(before, action, outcome)
        self.forget()
        return outcome

    def _do(self, action: Do, model: Model, outcome: Outcome) -> None:
        match action.what:
            case "tick":
                self.core.tick(NOW)
            case "write":
                self._complete_write(outcome)
            case "crash":
                if self.me in model.watchdogs:
                    notice = ExitNotice(self.secret, self.led_term)
                    outcome.sent += [(other, notice) for other in model.members if other != self.me]
                self.start(model)
            case "forge":
                self.core.receive_exit_notice(b"a guess", NOW)
            case "unwind":
                self._unwind()
            case "propose":
                self.core.propose(b"x", NOW)
            case "resign":
                self.core.resign(NOW)
            case "hand over":
                self.core.hand_over(*action.arguments, NOW)  # type: ignore[arg-type]
            case "change":
                self.core.change_membership(*action.arguments, b"", NOW)  # type: ignore[call-arg,arg-type]
            case "ask":
                self.core._state.policy.promise_length._backoff.value_s = action.arguments[0]  # type: ignore[attr-defined]
            case _:
                raise ValueError(action.what)

    def _carry_out(self, model: Model, outcome: Outcome) -> None:
        while True:
            effects = take_effects(self.core, NOW)
            again = self._carry_out_once(effects, model, outcome)
            if not model.pre_votes:
                again = self._grant_pre_votes() or again
            if self.me not in model.slow_disks and self.pending:
                self._complete_write(outcome)
                again = True
            if not model.slow_function and not self.core._state.host_is_stopped and self.core.host_term is None:
                self._unwind()
                again = True
            if not again:
                break
        if self.core.host_term is not None:
            self.function_until = self.core.lease_until

    def _carry_out_once(self, effects: Effects, model: Model, outcome: Outcome) -> bool:
        assert effects.install_snapshot is None and not effects.send_snapshot and not effects.take_snapshot
        self._send(effects.messages_now, model, outcome)
        if effects.write is not None:
            self.pending.append((effects.write, effects.messages_after_store))
        elif effects.messages_after_store and self.pending:
            write, waiting = self.pending[-1]
            # Deduplicate, so that repeated requests do not grow the state. The network can redeliver a message
            # anyway.
            self.pending[-1] = (write, tuple(dict.fromkeys(waiting + effects.messages_after_store)))
        else:
            self._send(effects.messages_after_store, model, outcome)
        if effects.apply:
            self.core.on_applied(effects.apply[-1].index, NOW)
        if effects.become_host is not None:
            outcome.began = effects.become_host
        return bool(effects.apply)

    def _send(self, messages: tuple[Sent, ...], model: Model, outcome: Outcome) -> None:
        for to, message in messages:
            if isinstance(message, PreVoteRequest) and not model.pre_votes:
                continue
            outcome.sent.append((to, message))

    def _grant_pre_votes(self) -> bool:
        """Grant a pending pre-vote on behalf of every voter."""
        election = self.core._candidate_role.election
        if election is None or election.stage is not Stage.PRE_VOTE:
            return False
        membership = self.core.log.membership
        assert membership is not None
        for voter in sorted(membership.all_voters - {self.me}):
            self.core.receive(voter, PreVoteResponse(self.core.term, election.term, True), NOW)
        return True

    def _complete_write(self, outcome: Outcome) -> None:
        write, waiting = self.pending.pop(0)
        self.hard_state = write.hard_state or self.hard_state
        kept = self.entries
        if write.truncate_from is not None:
            kept = tuple(entry for entry in kept if entry.index < write.truncate_from)
        self.entries = kept + write.entries
        assert [entry.index for entry in self.entries] == list(range(1, len(self.entries) + 1))
        self.core.on_stored(write.number, NOW)
        outcome.sent += waiting

    def _unwind(self) -> None:
        self.core.on_host_stopped(NOW)
        self.function_until = -math.inf

    # --- checking promises against the messages sent ---

    def _helped(self) -> tuple[Term, MemberId | None, Election | None]:
        return self.core.term, self.core._state.voted_for, self.core._candidate_role.election

    def _watch_promises(
        self,
        before: tuple[Term, MemberId | None, Election | None],
        action: Receive | Do,
        outcome: Outcome,
    ) -> None:
        core = self.core
        received = action.messages if isinstance(action, Receive) else ()
        said = [message for _, message in self._said(outcome) if isinstance(message, HeartbeatResponse)]
        for asked in received:
            for answer in said:
                if isinstance(asked, Heartbeat) and (answer.round, answer.term) == (asked.round, asked.term):
                    holder = Release(action.sender, answer.term)
                    self.promised[holder] = max(self.promised.get(holder, NOW), NOW + answer.promise_s)
        for message in received:
            release = message.release if isinstance(message, VoteRequest | HandOver) else message
            if isinstance(release, Release | ReleaseNotice | ExitNotice):
                self.promised = {key: until for key, until in self.promised.items() if key.term > release.term}
        if ReleaseNotice(core.term, crashed=False) in (message for _, message in outcome.sent):
            self.promised.clear()  # releasing its own term also releases all earlier terms
        has_voted = (core.term, core._state.voted_for) != before[:2] and core._state.voted_for is not None
        if has_voted and not (isinstance(action, Do) and action.what == "crash"):
            for holder, until in self.promised.items():
                if until > NOW and holder.term < core.term:  # one datagram can cause a vote and then a promise
                    whom = "itself" if core._state.voted_for == self.me else core._state.voted_for.decode()
                    outcome.broken = f"voted for {whom} before its promise to {holder.leader.decode()} expired"

    def _said(self, outcome: Outcome) -> list[Sent]:
        return outcome.sent + [said for _, waiting in self.pending for said in waiting]

    def forget(self) -> None:
        """Discard state that can no longer affect behavior, so that equivalent states are identical."""
        self.promised = {holder: until for holder, until in self.promised.items() if until > NOW}
        if self.function_until <= NOW:
            self.function_until = -math.inf
        if not self.pending:
            self.core._state.disk_progress._number = 0
        if self.core._leader_role is not None:
            lease = self.core._leader_role.lease
            oldest = NOW - self.core._state.timing.promise_max_s
            lease._sent = {number: sent for number, sent in lease._sent.items() if sent > oldest}
            lease._asked = {number: lease._asked[number] for number in lease._sent}
