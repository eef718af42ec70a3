"""Invariant checkers for whole members, rather than for the Raft core alone.

The checkers observe the members' behavior, and do not know which faults were injected.
"""

from collections.abc import Iterable

from failover.events import BecomeHost, Event, StopHost, Stopped
from failover.ids import Epoch, LogIndex, MemberId, Term
from failover.raft.membership import Membership
from failover.raft.messages import (
    HandOver,
    Heartbeat,
    HeartbeatResponse,
    Message,
    Release,
    ReleaseNotice,
    VoteRequest,
    VoteResponse,
)
from failover.state.log_records import Caller
from failover.testing.checkers import TwoHosts, Violation

CallerKey = tuple[MemberId, int, int] | tuple[MemberId, bytes]
"""Identifies a request, either as (sender, session, number) or as (sender, idempotency key).

Only the second form stays the same when the sender restarts.
"""


class OneHostSession:
    """Checks that host sessions never overlap, and that each epoch has at most one host session.

    A host session is an uninterrupted period in which one member is the host. The host's own clock determines when
    its lease, and therefore its session, expires.
    """

    def __init__(self) -> None:
        self._begun: dict[Epoch, MemberId] = {}

    @property
    def tenures(self) -> int:
        """The number of times that a member has become the host."""
        return len(self._begun)

    def begins(self, member: MemberId, epoch: Epoch) -> None:
        """Record that `member` became the host, and check that `epoch` is newer than all earlier epochs."""
        if epoch in self._begun:
            raise Violation(f"a second host session started in {epoch}")
        if any(epoch.term <= other.term for other in self._begun if other.generation == epoch.generation):
            raise Violation(
                f"host sessions are out of order: the session for {epoch} started after a session in a later term"
            )
        self._begun[epoch] = member

    def run(self, tenures: Iterable[tuple[MemberId, Epoch]]) -> None:
        """Check that at most one host is active.

        `tenures` has a `(member, epoch)` pair for each active host. A host is active if its `Host` object
        currently accepts calls.
        """
        hosts = list(tenures)
        if len(hosts) > 1:
            raise TwoHosts(f"{len(hosts)} hosts are active at the same instant: {hosts}")


HEARTBEATS_KEPT = 4_000
CLOCK_RATE_MAX = 1.1
DIVERGENCE_HINT = (
    "Either `apply` is not deterministic, or `snapshot` and `restore` lose part of the state. "
    "`failover.testing.Checked` can find the field that differs."
)
RELIED_ON = 0.9
"""The largest fraction of a promised period that the leader's lease can cover.

When a member promises not to vote for P seconds, the leader's lease lasts 0.81 * P seconds by the leader's clock.
That clock can run 10% slow. In simulation time, the lease can therefore last 0.81 * P / 0.9 = 0.9 * P seconds.
"""


class PromisesKept:
    """Checks that no member votes while it has promised the leader not to.

    When a member responds to a heartbeat, it promises not to campaign or vote for a different leader for a given
    period. The leader's lease relies on these promises, and starts when the heartbeat is sent. This checker
    therefore measures the period from the same moment.

    A promise ends early in two cases:

    - The leader, or the leader of a later term, announces that it has stepped down.
    - The leader crashes, and a helper process (its watchdog) reports the crash to the other members.
    """

    def __init__(self) -> None:
        self._sent: dict[tuple[MemberId, Term, int], float] = {}
        """The times at which recent heartbeats were sent, keyed by (leader, term, heartbeat number)."""
        self._promised: dict[MemberId, dict[Release, float]] = {}
        """For each member, the simulation times until which it has promised not to vote.

        The inner key identifies the leader that received the promise, and that leader's term.
        """
        self._released_term = Term(0)
        self._led: dict[MemberId, Term] = {}
        self.kept = 0
        """Number of votes and vote requests that have passed this check."""

    def on_send(self, sender: MemberId, to: MemberId, message: Message, now: float) -> None:
        """Record an outgoing message, or check that it does not break a promise not to vote.

        This method records heartbeats, the promises in heartbeat responses, and announcements that a leader has
        stepped down. It checks votes and vote requests against the recorded promises.
        """
        match message:
            case Heartbeat():
                self._led[sender] = message.term
                self._sent[sender, message.term, message.round] = now
                if len(self._sent) > HEARTBEATS_KEPT:
                    del self._sent[next(iter(self._sent))]
            case HeartbeatResponse() if message.promise_s > 0:
                self._record_promise(sender, Release(to, message.term), message)
            case HandOver() | ReleaseNotice(crashed=False):
                self._released_term = max(self._released_term, message.term)
            case VoteRequest():
                self._check_vote(sender, sender, message.term, now)
            case VoteResponse() if message.granted:
                self._check_vote(sender, to, message.term, now)

    def on_exit_notice(self, member: MemberId) -> None:
        """Record that the watchdog process of `member` has reported the member's crash.

        If `member` was the leader, its followers had promised not to vote. The report ends those promises.
        """
        self._released_term = max(self._released_term, self._led.get(member, Term(0)))

    def check_withheld(self, member: MemberId, withheld_s: float, now: float) -> None:
        """Check that a member which will withhold its vote for `withheld_s` on its own clock keeps its promises.

        This finds a promise that is too short at once. Otherwise, an election would have to fall into the gap.
        """
        until = now + max(0.0, withheld_s) / CLOCK_RATE_MAX
        for holder, needed in self._promised.get(member, {}).items():
            if self._released_term < holder.term and until < needed:
                raise Violation(
                    f"{member.hex()[:8]} may vote from time {until:.6f}, but its promise to the leader of term "
                    f"{holder.term} ({holder.leader.hex()[:8]}) was not to vote before time {needed:.6f}"
                )

    def _record_promise(self, member: MemberId, holder: Release, message: HeartbeatResponse) -> None:
        sent = self._sent.get((holder.leader, holder.term, message.round))
        if sent is not None:
            promised = self._promised.setdefault(member, {})
            promised[holder] = max(promised.get(holder, 0.0), sent + RELIED_ON * message.promise_s)

    def _check_vote(self, member: MemberId, candidate: MemberId, term: Term, now: float) -> None:
        """Check that a vote or vote request does not break any of the member's promises not to vote.

        A promise to the leader of term T forbids only votes in later terms. A vote in term T or earlier is
        harmless, because it cannot elect a newer leader. Such a vote can be sent after the promise if a slow disk
        write delayed the vote.
        """
        promised = self._promised.get(member, {})
        for holder, until in list(promised.items()):
            if until <= now:
                del promised[holder]
            elif holder.leader != candidate and self._released_term < holder.term < term:
                raise Violation(
                    f"{member.hex()[:8]} supported candidate {candidate.hex()[:8]} at time {now:.6f}, but "
                    f"its promise to the leader of term {holder.term} ({holder.leader.hex()[:8]}) was not "
                    f"to vote before time {until:.6f}"
                )
        self.kept += 1


class AloneOnlyAfterAnExit:
    """Checks that the voters change without joint consensus only when one of two has survived the other's exit."""

    def __init__(self) -> None:
        self.exited: set[MemberId] = set()
        """The members whose watchdog has reported an exit that no survivor has acted on yet."""

    def commits(self, before: Membership, after: Membership) -> bool:
        """Check a committed membership change, and return whether a survivor made it."""
        if before.is_joint or after.is_joint or before.voters == after.voters:
            return False
        dropped = before.voters - after.voters
        if len(before.voters_that_may_host) != 2 or len(before.voters) != 2 or not after.voters < before.voters:
            raise Violation(f"the voters changed without joint consensus, from {before} to {after}")
        if not dropped <= self.exited:
            raise Violation(f"a member continued alone, but no exit of {min(dropped).hex()[:8]} was reported")
        self.exited -= dropped
        return True


class ExactlyOnce:
    """Checks that each request is applied at only one log index, and that its sender gets the right reply."""

    def __init__(self) -> None:
        self._index: dict[CallerKey, LogIndex] = {}
        self._reply: dict[CallerKey, bytes] = {}
        self.answered = 0

    def on_apply(self, caller: Caller, index: LogIndex, key: bytes | None = None) -> None:
        """Record that a member's state machine applied the request's command at `index`."""
        which = _request_key(caller.member, caller.session, caller.number, key)
        known = self._index.setdefault(which, index)
        if known != index:
            raise Violation(f"request {_format_key(which)} was applied twice, at indexes {known} and {index}")

    def replied(self, caller: Caller, reply: bytes, key: bytes | None = None) -> None:
        """Record the state machine's reply to a request, and check that all members computed the same reply."""
        which = _request_key(caller.member, caller.session, caller.number, key)
        known = self._reply.setdefault(which, reply)
        if known != reply:
            raise Violation(
                f"request {_format_key(which)} produced different replies: {known!r} and {reply!r}. "
                f"{DIVERGENCE_HINT}"
            )

    def answers(self, member: MemberId, session: int, number: int, reply: bytes, key: bytes | None = None) -> None:
        """Check that the reply delivered to the sender is the reply that the state machine returned."""
        which = _request_key(member, session, number, key)
        self.answered += 1
        if which not in self._reply:
            raise Violation(f"request {_format_key(which)} received a reply but was never applied")
        if self._reply[which] != reply:
            raise Violation(
                f"request {_format_key(which)} received the reply {reply!r}, expected {self._reply[which]!r}"
            )


def _request_key(member: MemberId, session: int, number: int, key: bytes | None) -> CallerKey:
    return (member, session, number) if key is None else (member, key)


def _format_key(which: CallerKey) -> str:
    member, *rest = which
    return "/".join((member.hex()[:8], *map(repr, rest)))


class FreshReads:
    """Checks that each read of one process waits for every entry that was applied anywhere before it began.

    The history of operations reveals a read index that is too low only if the reader happens to lag behind.
    """

    def __init__(self) -> None:
        self._needed: dict[int, int] = {}

    def begins(self, number: int, applied_index: int) -> None:
        """Record that a read begins, when the highest index that any member has applied is `applied_index`."""
        self._needed[number] = applied_index

    def waits_for(self, number: int, index: LogIndex) -> None:
        """Check the index that a read has received."""
        if index < self._needed[number]:
            raise Violation(f"a read waits only for index {index}, but {self._needed[number]} was already applied")


class SameStates:
    """Checks that members that have applied the same entries have the same state digest."""

    def __init__(self) -> None:
        self._digests: dict[LogIndex, bytes] = {}

    def is_at(self, member: MemberId, index: LogIndex, digest: bytes) -> None:
        """Record the state digest of `member` after it has applied all entries up to `index`."""
        known = self._digests.setdefault(index, digest)
        if known != digest:
            raise Violation(
                f"the state of member {member.hex()[:8]} after log entry {index} differs from that of the other "
                f"members. {DIVERGENCE_HINT}"
            )


class EventsInOrder:
    """Checks the order of one process's events.

    `BecomeHost` and `StopHost` must alternate, epochs must increase, and `Stopped` must be the last event.
    """

    def __init__(self) -> None:
        self._running: Epoch | None = None
        self._last: Epoch | None = None
        self._is_over = False

    def on_event(self, event: Event, epoch_now: Epoch | None) -> None:
        """Check that `event` can validly follow the member's earlier events.

        If the member is currently the host, `epoch_now` is its epoch. Otherwise, `epoch_now` is None.
        """
        if self._is_over:
            raise Violation(f"{event} was emitted after Stopped")
        match event:
            case BecomeHost():
                if self._running is not None:
                    raise Violation(
                        f"{event} was emitted while the member was still the host: StopHost for "
                        f"{self._running} must come first"
                    )
                if self._last is not None and event.epoch.term <= self._last.term:
                    raise Violation(
                        f"{event} must have a higher term than the member's previous host session, {self._last}"
                    )
                self._running = self._last = event.epoch
            case StopHost():
                if self._running != event.epoch:
                    raise Violation(f"{event} does not match the active epoch {self._running}")
                if epoch_now is not None:
                    raise Violation(
                        f"{event} was emitted while the Host object's methods still accept calls; they "
                        "must be disabled first"
                    )
                self._running = None
            case Stopped():
                if self._running is not None:
                    raise Violation(
                        "the Stopped event was emitted while the member was still the host: StopHost for "
                        f"{self._running} must come first"
                    )
                self._is_over = True
