"""A deterministic harness for a single Raft core, in which the test supplies every message and timer tick.

A `Bench` holds one real core. By default, disk writes complete and entries are applied immediately. Time advances
only when the test asks for it, usually with `at`. The core's effects are recorded in `sent`, `stops`, `hosted` and
similar attributes.
"""

from collections.abc import Iterable

from failover.ids import LogIndex, MemberId, Term
from failover.raft.effects import Effects, HardState, ReadAnswer, SnapshotMeta, StopReason, Write
from failover.raft.membership import Membership
from failover.raft.messages import (
    AppendEntries,
    AppendResponse,
    Entry,
    Heartbeat,
    HeartbeatResponse,
    Message,
    PreVoteRequest,
    PreVoteResponse,
    VoteRequest,
    VoteResponse,
)
from failover.raft.timing import Timing
from failover.settings import Settings
from failover.testing.simulation.simulated_disk import DurableState
from tests.simulation.support.core.driver import DiskJob, Driver, Messages

A, B, C, D, E = (MemberId(name) for name in (b"a", b"b", b"c", b"d", b"e"))
THREE = Membership(frozenset((A, B, C)))
TIMING = Settings.wired().timing
FAR = 10.0
"""A time, in seconds, long after the wait that follows a member's start has expired."""


def entry(index: int, term: int, command: bytes | str = b"", membership: Membership | None = None) -> Entry:
    text = command.encode() if isinstance(command, str) else command
    return Entry(LogIndex(index), Term(term), text, membership)


def log_of(*terms: int, membership: Membership = THREE) -> list[Entry]:
    """Return a log with entries of the given terms. The first entry holds the cluster's initial membership."""
    return [entry(i, term, membership=membership if i == 1 else None) for i, term in enumerate(terms, 1)]


def meta(index: int, term: int, membership: Membership = THREE, at: int = 1) -> SnapshotMeta:
    return SnapshotMeta(LogIndex(index), Term(term), membership, LogIndex(at))


class Bench(Driver):
    def __init__(
        self,
        me: MemberId = A,
        *,
        log: Iterable[Entry] | None = None,
        term: int | None = None,
        voted_for: MemberId | None = None,
        ceiling: float = 0.1,
        snapshot: SnapshotMeta | None = None,
        timing: Timing = TIMING,
        disk_is_slow: bool = False,
        now: float = 0.0,
    ) -> None:
        entries = log_of(1) if log is None else list(log)
        last = entries[-1].term if entries else Term(0)
        hard_state = HardState(Term(term if term is not None else last), voted_for, ceiling)
        super().__init__(me, DurableState(hard_state, {each.index: each for each in entries}, snapshot), timing)
        self.now = now
        self.disk_is_slow = disk_is_slow
        self.handles_snapshots = False
        """If not set, snapshot effects are only recorded, and the test reports their completion to the core."""
        self.start()

    def start(self) -> Bench:
        """Start, or restart, from what is on the disk, and clear the records of effects."""
        self.sent: list[tuple[MemberId, Message]] = []
        self.writes: list[Write] = []
        self.stops: list[StopReason] = []
        self.hosted: list[Term] = []
        self.applied: list[Entry] = []
        self.installs: list[SnapshotMeta] = []
        self.keeps: list[SnapshotMeta] = []
        self.snapshots_sent: list[MemberId] = []
        self.snapshots_taken = 0
        self.reads: list[ReadAnswer] = []
        self._pending: list[Write] = []
        self.load(lambda: 0.5)
        self.rank_by_name()
        return self.round()

    # --- inputs ---

    def at(self, now: float) -> Bench:
        """Advance the clock to `now`, calling `tick` at each deadline as a real driver does."""
        while (due := self.effects.deadline) <= now:
            self.now = max(self.now, due)
            self.tick()
        self.now = now
        return self

    def oversleep(self, now: float) -> Bench:
        """Advance the clock to `now` without calling the core, as if the process had been paused."""
        self.now = now
        return self

    def get(self, sender: MemberId, *messages: Message) -> Bench:
        for message in messages:
            self.receive(sender, message)
        return self

    def finish_writes(self, upto: int | None = None) -> Bench:
        """Complete the pending writes: all of them, or those up to a number."""
        while self._pending and (upto is None or self._pending[0].number <= upto):
            super().submit(DiskJob(self._pending.pop(0)))
        return self.round()

    # --- the driver's environment ---

    def clock(self) -> float:
        return self.now

    def observe(self, effects: Effects) -> None:
        for record, value in (
            (self.stops, effects.stop_host),
            (self.writes, effects.write),
            (self.installs, effects.install_snapshot),
            (self.keeps, effects.keep_snapshot),
            (self.hosted, effects.become_host),
        ):
            if value is not None:
                record.append(value)
        self.applied.extend(effects.apply)
        self.snapshots_sent.extend(effects.send_snapshot)
        self.snapshots_taken += effects.take_snapshot
        self.reads.extend(effects.reads)

    def send(self, messages: Messages) -> None:
        self.sent.extend(messages)

    def send_snapshot(self, to: MemberId) -> None:
        if self.handles_snapshots:
            super().send_snapshot(to)

    def submit(self, job: DiskJob) -> bool:
        if not isinstance(job.content, Write):
            return self.handles_snapshots and super().submit(job)
        if self.disk_is_slow:
            self._pending.append(job.content)
            return False
        return super().submit(job)

    # --- outputs ---

    def take[M](self, kind: type[M], to: MemberId | None = None) -> list[M]:
        """Return the sent messages of type `kind`, and clear the record of all sent messages, of any type."""
        found = [m for receiver, m in self.sent if isinstance(m, kind) and to in (None, receiver)]
        self.sent.clear()
        return found

    def last[M](self, kind: type[M], to: MemberId | None = None) -> M:
        return self.take(kind, to)[-1]

    @property
    def terms(self) -> list[int]:
        log = self.core.log
        return [e.term for e in log.between(log.base_index, log.last_index)]

    # --- shortcuts ---

    def stand(self) -> Bench:
        """Advance time until the member starts to campaign by requesting pre-votes."""
        while not any(isinstance(m, PreVoteRequest) for _, m in self.sent):
            self.at(self.effects.deadline)
        return self

    def win(self, voters: Iterable[MemberId] = (B, C)) -> Bench:
        """Make the member win an election with the votes of `voters`."""
        self.at(max(self.now, FAR)).sent.clear()
        self.stand()
        term = Term(self.core.term + 1)
        for voter in voters:
            self.get(voter, PreVoteResponse(self.core.term, term, granted=True))
        for voter in voters:
            self.get(voter, VoteResponse(term, term, granted=True))
        assert self.core._leader_role is not None
        return self

    def answer_heartbeats(self, *followers: MemberId, granted: float | None = None) -> Bench:
        """Deliver a response to the latest heartbeat from each of `followers`."""
        beats = [m for _, m in self.sent if isinstance(m, Heartbeat)]
        for follower in followers:
            last = self.core.log.last_index
            promise = beats[-1].promise_s if granted is None else granted
            self.get(follower, HeartbeatResponse(self.core.term, beats[-1].round, promise, last))
        return self

    def answer_appends(self, *followers: MemberId) -> Bench:
        """Deliver an acknowledgment of the leader's entire log from each of `followers`."""
        for follower in followers:
            self.get(follower, AppendResponse(self.core.term, True, self.core.log.last_index))
        return self

    def lead(self, followers: Iterable[MemberId] = (B, C)) -> Bench:
        """Make the member win an election, commit its no-op entry and become the host."""
        followers = tuple(followers)
        self.win(followers).answer_heartbeats(*followers).answer_appends(*followers)
        assert self.hosted, "the leader did not become the host"
        return self

    def keep_lease(self, seconds: float, *followers: MemberId) -> Bench:
        """Advance time by `seconds` while `followers` respond to every heartbeat."""
        until = self.now + seconds
        while self.now < until:
            self.at(min(until, self.now + 0.02))
            if any(isinstance(m, Heartbeat) for _, m in self.sent):
                self.answer_heartbeats(*followers)
                self.sent = [(to, m) for to, m in self.sent if not isinstance(m, Heartbeat)]
        return self


def append(term: int, prev: tuple[int, int], *terms: int, commit: int = 0) -> AppendEntries:
    """Return an append with entries of the given terms that follow `prev`, an (index, term) pair."""
    index, prev_term = prev
    entries = tuple(entry(index + n, t, f"{index + n}/{t}") for n, t in enumerate(terms, 1))
    return AppendEntries(Term(term), LogIndex(index), Term(prev_term), entries, LogIndex(commit))


def beat(term: int, round_: int = 1, promise: float = 0.075, commit: int = 0) -> Heartbeat:
    return Heartbeat(Term(term), round_, promise, LogIndex(commit))


def vote(term: int, last: tuple[int, int] = (9, 9), release: object = None) -> VoteRequest:
    return VoteRequest(Term(term), LogIndex(last[0]), Term(last[1]), release)  # type: ignore[arg-type]


def pre_vote(term: int, last: tuple[int, int] = (9, 9)) -> PreVoteRequest:
    return PreVoteRequest(Term(term), LogIndex(last[0]), Term(last[1]))
