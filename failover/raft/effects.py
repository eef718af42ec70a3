"""The actions that the Raft core asks its caller to perform, such as sending messages and writing to disk.

The caller makes no decisions. It performs the actions in the order of the fields of `Effects`, and reports each
completion to the core (`Core.on_stored`, `Core.on_applied` and so on).
"""

from dataclasses import field
from enum import Enum

from failover.ids import LogIndex, MemberId, Term, immutable, mutable
from failover.raft.membership import Membership
from failover.raft.messages import Entry, HeartbeatResponse, Message

COALESCE_AFTER = 5
"""The outbox length at which a new heartbeat response starts to replace the previous one.

While fewer messages are queued, every heartbeat gets its own response. Responses are dropped only under a backlog,
because the leader treats an unanswered heartbeat as lost.
"""


class StopReason(Enum):
    """Why a member stopped being the host."""

    LEASE_LOST = "lease lost"
    """Too few voters responded in time, so another member may become the host."""
    HIGHER_TERM = "higher term"
    """Another member has a higher term."""
    HANDED_OVER = "handed over"
    """The host gave up its role voluntarily.

    Either a handover was requested, or the host was closing, or its server function failed.
    """
    CLOSED = "closed"
    """This member was closed at a time when it could not transfer leadership to another member."""


@immutable
class HardState:
    """The state that must survive a restart, apart from the log.

    It consists of the term and the vote (Raft, figure 2), and a limit on how long this member may promise not to
    vote.
    """

    term: Term = Term(0)
    voted_for: MemberId | None = None
    promise_ceiling_s: float = 0.0
    """An upper bound, in seconds, on how long this member has promised to withhold its vote.

    The promises themselves are not stored. After a restart, the member therefore waits this long before it votes.
    """


@immutable
class SnapshotMeta:
    """A snapshot's position in the log."""

    last_index: LogIndex
    last_term: Term
    membership: Membership
    """The membership in force at `last_index`; it is committed."""
    membership_index: LogIndex


@immutable
class ReadAnswer:
    """The result of `Core.read`."""

    number: int
    """The number that `Core.read` returned."""
    index: LogIndex | None
    """The log index that a member must apply before it reads, or None if the read was refused.

    A refused read must be retried with the current leader.
    """


@immutable
class Write:
    """One storage transaction. Either all of it survives a crash or none of it.

    The storage first drops the entries from `truncate_from` on, then appends `entries`, and then compacts the log
    up to `compact_to`.
    """

    number: int
    """Identifies this write to `Core.on_stored`. The numbers are consecutive, and writes complete in order."""
    hard_state: HardState | None = None
    truncate_from: LogIndex | None = None
    entries: tuple[Entry, ...] = ()
    """Consecutive entries that directly follow the stored log, after any truncation."""
    compact_to: LogIndex | None = None
    """Entries up to this index may be deleted, because the stored snapshot covers them."""


@immutable
class Effects:
    """The actions that the caller of `Core` must perform before it waits for the next input."""

    stop_host: StopReason | None = None
    """If set, first cancel the server function, and call `Core.on_host_stopped` once it has exited."""
    messages_now: tuple[tuple[MemberId, Message], ...] = ()
    """Messages that may be sent before `write` is durable, such as the leader's appends and heartbeats.

    See the Raft dissertation, §10.2.1.
    """
    write: Write | None = None
    """Write these changes to disk, and call `Core.on_stored` once they are durable."""
    messages_after_store: tuple[tuple[MemberId, Message], ...] = ()
    """Messages, such as votes and acknowledgements, to send only once `write` and earlier writes are durable."""
    apply: tuple[Entry, ...] = ()
    """Apply these committed entries in order, then call `Core.on_applied`."""
    install_snapshot: SnapshotMeta | None = None
    """Store the snapshot that was just received, and restore the state machine from it.

    Call `Core.on_snapshot_installed` afterward.
    """
    keep_snapshot: SnapshotMeta | None = None
    """On a witness, store the received snapshot without replacing the log, then call `Core.on_snapshot_stored`."""
    send_snapshot: tuple[MemberId, ...] = ()
    """Send the stored snapshot to these members, then call `Core.on_snapshot_sent`."""
    take_snapshot: bool = False
    """Take a snapshot at the applied index, then call `Core.on_snapshot_stored`."""
    become_host: Term | None = None
    """Start the server function for this term."""
    reads: tuple[ReadAnswer, ...] = ()
    """The results of `Core.read`."""
    deadline: float = float("inf")
    """Call `Core.tick` at this time, unless another input comes first."""

    @property
    def concerns_application(self) -> bool:
        """Whether any action is requested other than sending messages and writing to the log."""
        has_snapshot = self.install_snapshot or self.keep_snapshot or self.send_snapshot or self.take_snapshot
        return bool(self.apply or self.stop_host or self.become_host or self.reads or has_snapshot)


@mutable
class Outbox:
    """Collects outgoing messages and other requested actions until `Core.take_effects` is called."""

    stop_host: StopReason | None = None
    messages_now: list[tuple[MemberId, Message]] = field(default_factory=list)
    messages_after_store: list[tuple[MemberId, Message]] = field(default_factory=list)
    install_snapshot: SnapshotMeta | None = None
    keep_snapshot: SnapshotMeta | None = None
    send_snapshot: list[MemberId] = field(default_factory=list)
    reads: list[ReadAnswer] = field(default_factory=list)

    def __bool__(self) -> bool:
        has_snapshot = self.install_snapshot or self.keep_snapshot or self.send_snapshot
        return bool(self.messages_now or self.messages_after_store or self.stop_host or self.reads or has_snapshot)

    def coalesce(self, to: MemberId, response: HeartbeatResponse) -> None:
        """If many messages are queued, drop the previous heartbeat response that `response` supersedes.

        After this process has been paused for several seconds, its socket holds hundreds of heartbeats. Answering
        every heartbeat would flood the leader. The flood would delay the other members' responses, which the
        leader needs to renew its lease.
        """
        for queued in (self.messages_now, self.messages_after_store):
            if len(queued) >= COALESCE_AFTER:
                receiver, last = queued[-1]
                if receiver == to and isinstance(last, HeartbeatResponse) and last.round < response.round:
                    queued.pop()

    def take(
        self,
        write: Write | None,
        apply: tuple[Entry, ...],
        take_snapshot: bool,
        become_host: Term | None,
        deadline: float,
    ) -> Effects:
        """Build an `Effects` from the arguments and the contents of the outbox, and empty the outbox."""
        effects = Effects(
            stop_host=self.stop_host,
            messages_now=tuple(self.messages_now),
            write=write,
            messages_after_store=tuple(self.messages_after_store),
            apply=apply,
            install_snapshot=self.install_snapshot,
            keep_snapshot=self.keep_snapshot,
            send_snapshot=tuple(self.send_snapshot),
            take_snapshot=take_snapshot,
            become_host=become_host,
            reads=tuple(self.reads),
            deadline=deadline,
        )
        self.stop_host = self.install_snapshot = self.keep_snapshot = None
        self.messages_now, self.messages_after_store, self.send_snapshot, self.reads = [], [], [], []
        return effects
