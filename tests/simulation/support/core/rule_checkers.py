"""Checkers for individual protocol rules.

Each one catches a bug immediately that would otherwise break safety only after several further faults. They cover
what must be durable before a message is sent, which entries a leader may commit, valid membership changes, the
contents of snapshots, linearizable reads and memory bounds.
"""

from collections import deque
from collections.abc import Iterable, Sequence

from failover.ids import LogIndex, MemberId, Term
from failover.raft.effects import HardState, SnapshotMeta
from failover.raft.membership import Membership
from failover.raft.messages import AppendResponse, Entry, HeartbeatResponse, Message, VoteResponse
from failover.raft.timing import Timing
from failover.testing.checkers import Violation

WRITES_MAX = 4096
"""The most writes that may be pending. A disk that hangs for seconds accumulates one for each round that stores
data.
"""


def check_durable_before_send(member: MemberId, to: MemberId, message: Message, disk: HardState) -> None:
    """Check that the state a message relies on is durable before it is sent (Raft, figure 2: persistent state).

    Args:
        member: The sender.
        to: The recipient.
        message: Any Raft message. Only responses that grant or acknowledge something are checked.
        disk: The sender's durable state.
    """
    match message:
        case VoteResponse() if message.granted:
            if (disk.term, disk.voted_for) != (message.request_term, to) and disk.term <= message.request_term:
                raise Violation(f"{member!r} votes for {to!r}, but its durable state is {disk}")
        case HeartbeatResponse() if message.promise_s > 0:
            if message.promise_s > disk.promise_ceiling_s:
                raise Violation(f"{member!r} promises {message.promise_s:.3f} s, but its durable state is {disk}")
            if message.term > disk.term:
                raise Violation(f"{member!r} promises in term {message.term}, but its durable state is {disk}")
        case AppendResponse() if message.success and message.term > disk.term:
            raise Violation(
                f"{member!r} acknowledges entries in term {message.term}, but its durable state is {disk}"
            )


class OwnTermCommits:
    """Checks that a leader counts replicas only to commit entries of its own term (Raft, 5.4.2 and figure 8)."""

    def __init__(self) -> None:
        self._at_first: dict[tuple[MemberId, int, Term], LogIndex] = {}

    def leads(self, member: MemberId, life: int, term: Term, commit_index: LogIndex, at: Term | None) -> None:
        """Check the leader of `term`, which has committed up to `commit_index`, an entry of term `at`."""
        if commit_index > self._at_first.setdefault((member, life, term), commit_index) and at != term:
            raise Violation(
                f"{member!r} commits entry {commit_index} of term {at} by counting replicas in term {term}"
            )


class OrderOfMemberships:
    """Checks that the set of voters changes only through a joint membership (Raft, 6)."""

    def __init__(self, founding: Membership) -> None:
        self._at: list[tuple[LogIndex, Membership]] = [(LogIndex(1), founding)]
        self._seen = LogIndex(1)
        self._last_term = Term(1)

    def applied(self, entries: Iterable[Entry]) -> None:
        """Check the membership changes among the entries that a member applies."""
        for entry in entries:
            if entry.index != self._seen + 1:
                continue  # already checked
            self._seen = entry.index
            if entry.membership is not None:
                self._follows(entry, entry.membership)
            self._last_term = entry.term

    def _follows(self, entry: Entry, after: Membership) -> None:
        before = self._at[-1][1]
        if entry.term != self._last_term:
            raise Violation(
                f"membership change {entry} is the first of its term, so the commit index was not known yet"
            )
        if before.outgoing:
            is_right = not after.outgoing and after.voters == before.voters
        else:
            is_right = after.outgoing == before.voters or (not after.outgoing and after.voters == before.voters)
        if not is_right:
            raise Violation(f"invalid membership change: {after} at index {entry.index} follows {before}")
        self._at.append((entry.index, after))

    def snapshot(self, member: MemberId, meta: SnapshotMeta) -> None:
        """Check that a snapshot that `member` takes or receives holds the membership committed at its index."""
        index, membership = next(at for at in reversed(self._at) if at[0] <= meta.last_index)
        if meta.last_index <= self._seen and (meta.membership_index, meta.membership) != (index, membership):
            raise Violation(
                f"{member!r} has snapshot {meta}, but the committed membership is {membership} at index {index}"
            )


class Reads:
    """Checks that a linearizable read sees every entry that was applied before it began (dissertation, 6.4)."""

    def answered(self, member: MemberId, index: LogIndex, done_at_asking: int) -> None:
        """Check a read index against the highest index that any member had applied when the read began."""
        if index < done_at_asking:
            raise Violation(
                f"{member!r} serves a stale read at index {index}; {done_at_asking} was applied before it began"
            )


class Sizes:
    """Checks that a member's memory use, apart from its log, stays bounded under any input.

    The checker measures every collection of every object that is reachable from the core. A collection without an
    explicit bound may hold only a few items per member.
    """

    def __init__(self, timing: Timing, members_max: int) -> None:
        self._each_member = 4 * members_max + 8
        self._bounds = {
            "Lease._sent": 256,
            "Lease._asked": 256,
            "FollowerRole._buffered": 64,
            "Progress._in_flight": timing.window_messages,
            "DiskProgress._pending": WRITES_MAX,
            "Log._memberships": timing.snapshot_entries,
        }
        self.largest: dict[str, int] = {}

    def look_at(self, member: MemberId, core: object) -> None:
        """Check the sizes of all collections that are reachable from `core`."""
        reached: list[object] = [core]
        known = {id(core)}
        while reached:
            thing = reached.pop()
            for name, value in _attributes(thing):
                if isinstance(value, list | dict | set | deque):
                    self._measure(member, f"{type(thing).__name__}.{name}", value)
                    inner: Iterable[object] = value.values() if isinstance(value, dict) else ()
                else:
                    inner = (value,)
                for each in inner:
                    if _is_of_the_core(each) and id(each) not in known:
                        known.add(id(each))
                        reached.append(each)

    def _measure(
        self, member: MemberId, name: str, collection: Sequence[object] | dict[object, object] | set[object]
    ) -> None:
        size = len(collection)
        self.largest[name] = max(size, self.largest.get(name, 0))
        if name in ("Log._entries", "Log._offsets"):
            return  # the log itself is bounded by compaction and by the limit on uncommitted entries
        if size > self._bounds.get(name, self._each_member):
            raise Violation(f"{member!r} keeps {size} in {name}")


def _is_of_the_core(thing: object) -> bool:
    kind = type(thing)
    return kind.__module__.startswith("failover.raft.") and (
        hasattr(thing, "__dict__") or hasattr(kind, "__slots__")
    )


def _attributes(thing: object) -> list[tuple[str, object]]:
    if hasattr(thing, "__dict__"):
        return list(vars(thing).items())
    return [(name, getattr(thing, name)) for name in getattr(type(thing), "__slots__", ()) if hasattr(thing, name)]
