"""What a member does when its core has decided, and when messages come that are not the core's."""

from __future__ import annotations

from failover.errors import MachineFailed
from failover.events import MemberJoined, MemberLeft, VersionRaised
from failover.ids import MemberId, Term
from failover.messages import (
    Answer,
    AnswerReadIndex,
    Ask,
    AskHandOver,
    AskIntroduction,
    AskReadIndex,
    DigestReport,
    Farewell,
    Introduction,
    JoinRequest,
    KeyedAsk,
    Lineage,
)
from failover.node.host_changes import host_of
from failover.node.parts import Parts
from failover.node.runtime.trio_tools import unbroken
from failover.raft.effects import ReadAnswer, SnapshotMeta, StopReason
from failover.raft.messages import Entry
from failover.state.cluster_info import ClusterInfo
from failover.state.log_records import Admit, AdmitWitness, Depart, SystemAction


@unbroken
class NodeHandler:
    """Implements `runtime.handler.Handler` with the parts of a member; most calls go straight to one of them."""

    def __init__(self, parts: Parts, version: int) -> None:
        """Begin; `version` of the rules is what the application knows to be played."""
        self._parts = parts
        self._me = parts.context.me
        self._emit = parts.context.events.put
        self._known_host: tuple[MemberId | None, Term] = (None, Term(0))
        self._membership_seen: object = None
        self._version = version

    # --- the tenure ---

    def stop_host(self, reason: StopReason) -> None:
        """The tenure is over."""
        self._parts.host_changes.tenure_ended(reason)
        self._parts.server.stop(reason)

    def become_host(self, term: Term) -> None:
        """The tenure begins."""
        self._parts.server.begin(term)

    def reads_answered(self, answers: tuple[ReadAnswer, ...]) -> None:
        """A quorum has answered, or this member no longer leads."""
        self._parts.reads.core_answered(answers)

    # --- entries ---

    def apply(self, entries: tuple[Entry, ...]) -> None:
        """Apply, answer, compare."""
        try:
            self._apply(entries)
        except MachineFailed as error:
            self._parts.lifetime.stop(error)
            raise

    def _apply(self, entries: tuple[Entry, ...]) -> None:
        parts, replica, server = self._parts, self._parts.replica, self._parts.server
        before_all = replica.cluster_info
        for entry in entries:
            before = replica.cluster_info
            applied = replica.apply(entry)
            if applied.caller is not None and applied.caller.member == self._me and applied.reply is not None:
                parts.requests.applied(applied.caller, applied.reply)
            server.applied(applied)
            if applied.action is not None:
                self._acted(applied.action, before)
            parts.state_check.applied(entry.index, is_host=server.tenure is not None)
        replica.refresh_view()
        server.batch_applied()
        if replica.cluster_info is not before_all or any(entry.membership is not None for entry in entries):
            parts.other_members.sync()  # once for all: who came and went in between is of no interest
            parts.generations.applied()
            self._tell_version()
        if replica.cluster_info is not None:
            parts.host_changes.first_entry(replica.cluster_info, entries[-1].term)
        parts.lifetime.changed.unpark_all()

    def _acted(self, action: SystemAction, before: ClusterInfo | None) -> None:
        """Tell the application who came and who left."""
        cluster_info = self._parts.replica.cluster_info
        assert cluster_info is not None
        if isinstance(action, Admit) and action.info.member in cluster_info.members:
            name = cluster_info.members[action.info.member].name
            self._emit(MemberJoined(action.info.member, name, isinstance(action, AdmitWitness)))
        elif isinstance(action, Depart):
            self._parts.lifetime.was_removed |= action.member == self._me
            assert before is not None, "somebody founded what is left"
            self._emit(MemberLeft(action.member, before.name_of(action.member), action.is_removal))

    def _tell_version(self) -> None:
        cluster_info = self._parts.replica.cluster_info
        if cluster_info is not None and cluster_info.version > self._version:
            self._version = cluster_info.version
            self._emit(VersionRaised(cluster_info.version))

    # --- messages ---

    def message(self, sender: MemberId, message: object) -> None:
        """A message of a member, maybe of this one, that is not for the core."""
        parts = self._parts
        match message:
            case Ask() | KeyedAsk():
                parts.server.ask(sender, message)
            case Answer():
                parts.requests.answered(sender, message)
            case AskReadIndex():
                parts.reads.asked(sender, message.number)
            case AnswerReadIndex():
                parts.reads.answered(sender, message)
            case AskHandOver():
                parts.core.hand_over(message.target, parts.loop.clock())
            case DigestReport() if not parts.replica.is_witness:
                parts.state_check.compare(sender, message)
            case Farewell():
                self._removed(message.index)
            case AskIntroduction():
                parts.loop.send(sender, parts.other_members.introduction())
                parts.changes.hears_no_host(sender)
            case Introduction():
                parts.other_members.introduced(message.members)

    def guest_message(self, sender: MemberId, message: object) -> None:
        """A message of a sender that is no member."""
        if isinstance(message, JoinRequest):
            self._parts.guests.asks(sender, message)
        elif isinstance(message, Lineage) and self._parts.generations.may_tell(sender):
            self._parts.generations.heard(sender, message)
        else:  # an answer to a newcomer, who is one no more; or a lineage of somebody who only holds a ticket
            self._parts.peers.counters["guest: message not allowed"] += 1

    def departed_message(self, sender: MemberId, message: object) -> None:
        """A former member is told that it is none when it asks who is there; nothing else is taken from it."""
        if isinstance(message, AskIntroduction):
            self._parts.other_members.say_farewell(sender)
        else:
            self._parts.peers.counters["departed: message not allowed"] += 1

    def _removed(self, index: int) -> None:
        """Another member says so, which has applied everything up to `index`."""
        parts, cluster_info = self._parts, self._parts.replica.cluster_info
        if index <= parts.replica.applied_index and cluster_info is not None and self._me in cluster_info.members:
            return  # of a time that is over
        if not parts.lifetime.was_removed:
            self._emit(MemberLeft(self._me, cluster_info.name_of(self._me) if cluster_info is not None else ""))
        parts.lifetime.was_removed = True
        parts.lifetime.stop(None)

    # --- snapshots ---

    def install_snapshot(self, meta: SnapshotMeta, received: object) -> None:
        """Take over a leader's snapshot."""
        self._parts.snapshots.install(meta, received, self._restored)

    def _restored(self) -> None:
        """A snapshot brought everything at once, the members too."""
        self._parts.other_members.sync()
        self._tell_version()
        self._parts.lifetime.changed.unpark_all()

    def keep_snapshot(self, meta: SnapshotMeta, received: object) -> None:
        """Take over a leader's snapshot without looking into it."""
        self._parts.snapshots.keep(meta, received)

    def take_snapshot(self) -> None:
        """The log has grown."""
        self._parts.snapshots.take()

    def send_snapshot(self, member: MemberId) -> None:
        """A member is too far behind."""
        self._parts.snapshots.send(member)

    # --- rounds ---

    def nothing_done(self) -> None:
        """A round without effects."""
        self._parts.server.lease_moved(self._parts.core.lease_until)
        self._follow_leader()

    def lease_moved(self, until: float) -> None:
        """The core renewed the lease, or has none."""
        self._parts.server.lease_moved(until)

    def round_done(self, now: float) -> None:
        """After each round: leases, hosts and members as they are now."""
        parts = self._parts
        parts.server.lease_moved(parts.core.lease_until)
        parts.changes.go_on()
        self._follow_leader()
        parts.host_changes.look(now)
        if parts.core.log.membership is not self._membership_seen:
            self._membership_seen = parts.core.log.membership
            parts.other_members.sync()

    def _follow_leader(self) -> None:
        parts, core = self._parts, self._parts.core
        if (core.leader, core.term) != self._known_host:
            self._known_host = (core.leader, core.term)
            parts.requests.host_is(host_of(core), core.term)
            parts.unreliable.leader_is(core.leader, core.term)
            parts.lifetime.changed.unpark_all()
