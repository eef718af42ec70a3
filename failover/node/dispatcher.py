"""Applies committed log entries, and routes the Raft engine's other output to a member's components."""

import logging
from functools import partial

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
    DiskFailing,
    Farewell,
    GenerationEnded,
    Inquiry,
    InquiryAnswer,
    Introduction,
    JoinAccepted,
    JoinRequest,
    KeyedAsk,
    Lineage,
    LineageV1,
    LinkReport,
    PresenceAck,
    PresenceReport,
    RejoinRequest,
    ShortCodeState,
    SlowCall,
    Waiting,
)
from failover.node.components import Components
from failover.raft.core import Core
from failover.raft.effects import Effects
from failover.raft.messages import Entry, PreVoteResponse
from failover.raft.status import CoreView
from failover.state.cluster_info import ClusterInfo
from failover.state.log_records import Admit, AdmitWitness, Caller, RemoveMember, SystemAction
from failover.state.versions import decode_records
from failover.util.trio_tools import ki_protected

log = logging.getLogger("failover.events")


@ki_protected
class Dispatcher:
    """Implements the engine's `Listener`: applies committed entries, and routes messages to the components."""

    def __init__(self, components: Components) -> None:
        self._components = components
        self._me = components.context.me
        self._emit = components.context.events.put
        self._view: CoreView | None = None
        self._version = components.startup.known.version
        """The cluster's application version, as last reported to the application.

        It is remembered so that `VersionRaised` is emitted only once per upgrade.
        """
        self._stored_index = components.engine.with_core(Core.status).last_index
        """The index of the last entry that was in the log at startup."""
        components.replica.on_action = self._on_action

    def on_view(self, view: CoreView, previous_contact: tuple[float, float]) -> None:
        """Propagate a change of leader, term or membership to the components."""
        parts, before, self._view = self._components, self._view, view
        if before is None or (view.leader, view.term) != (before.leader, before.term):
            parts.requests.set_host(view.host, view.term)
            parts.unreliable.set_leader(view.leader, view.term)
        parts.lifecycle.notify_status()
        parts.host_changes.on_view(view, previous_contact)
        if before is None or view.membership is not before.membership:
            parts.directory.sync()
        parts.presence.on_view(view)
        parts.links.count_failures_survived()
        parts.meetings.review()

    def on_effects(self, effects: Effects, received_snapshot: object) -> None:
        """Act on the Raft core's output: apply entries, handle snapshots and reads, and start or stop hosting."""
        parts = self._components
        if effects.stop_host is not None:
            parts.host_changes.on_stop_host(effects.stop_host)
            parts.server.stop(effects.stop_host)
        if effects.apply:
            try:
                took_s = self._apply(effects.apply)
            except MachineFailed as error:
                parts.lifecycle.stop(error)
                raise
            parts.loop.on_applied(effects.apply[-1].index, took_s)
        if effects.install_snapshot is not None:
            on_restored = partial(self._on_restored, effects.install_snapshot.last_term)
            parts.snapshots.install(effects.install_snapshot, received_snapshot, on_restored)
        if effects.keep_snapshot is not None:
            parts.snapshots.keep(effects.keep_snapshot, received_snapshot)
        for member in effects.send_snapshot:
            assert self._view is not None
            parts.snapshots.send(member, self._view.term)
        if effects.take_snapshot:
            parts.snapshots.take()
        if effects.become_host is not None:
            parts.server.begin(effects.become_host)
        if effects.reads:
            parts.reads.on_confirmed(effects.reads)

    def on_member_restarted(self, member: MemberId) -> None:
        """Discard what is known about the links of the member's previous process, and check its generation."""
        self._components.links.on_member_restarted(member)
        self._components.meetings.review()

    def after_iteration(self) -> None:
        """If this member is the host, start any queued membership change that is no longer blocked."""
        if (changes := self._components.server.changes) is not None:
            changes.advance()

    # --- applying log entries ---

    def _apply(self, entries: tuple[Entry, ...]) -> float:
        """Apply a batch of entries, and return the time spent on the work that a replay would repeat."""
        parts, replica, divergence = self._components, self._components.replica, self._components.divergence
        session, cluster_info, has_membership = parts.server.session, replica.cluster_info, False
        commits = session.commits if session is not None else {}
        began_at = parts.loop.clock()
        for entry, record in zip(entries, decode_records(entries), strict=True):
            reply = replica.apply(entry, record)
            if (caller := getattr(record, "caller", None)) is not None:
                self._answer(caller, reply)
            if entry.index in commits:
                commits.pop(entry.index)(reply)
            if entry.index >= divergence.next_index:
                divergence.on_applied(entry.index, is_host=session is not None)
            has_membership = has_membership or entry.membership is not None
        took_s = parts.loop.clock() - began_at
        replica.refresh_view()
        if session is not None and session.progressed:
            session.progressed.unpark_all()
        if has_membership or replica.cluster_info is not cluster_info:
            # Update the peer directory once per batch of entries. Only the membership at the end of the batch
            # matters.
            parts.directory.sync()
            parts.short_codes.refresh_invitation()
            parts.generations.on_applied()
            parts.lifecycle.notify_status()
            self._report_version()
        if entries[-1].term > parts.host_changes.term and replica.cluster_info is not None:
            parts.host_changes.on_new_term_applied(replica.cluster_info, entries[-1].term)
            parts.meetings.review()
        parts.lifecycle.changed.notify()
        return took_s

    def _answer(self, caller: Caller, reply: bytes | None) -> None:
        if caller.member == self._me and reply is not None:
            self._components.requests.on_applied(caller, reply)
        if (session := self._components.server.session) is not None:
            session.answer(caller, reply)

    def _on_action(self, action: SystemAction, before: ClusterInfo, after: ClusterInfo) -> None:
        if isinstance(action, Admit) and action.info.member in after.members:
            name = after.members[action.info.member].name
            self._emit(MemberJoined(action.info.member, name, isinstance(action, AdmitWitness)))
        elif isinstance(action, RemoveMember):
            self._components.lifecycle.was_removed |= action.member == self._me
            self._components.presence.disconnect(action.member)
            if action.is_removal:
                index = self._components.replica.applied_index
                self._components.meetings.kicks.record(index, before.name_of(action.member))
            self._report_departure(action, before)

    def _report_departure(self, action: RemoveMember, before: ClusterInfo) -> None:
        """Emit `MemberLeft`, and log it unless the line would mislead an operator.

        A member replays old departures at every start, and when it joins. One of them may concern the member's own
        predecessor, which had the same name.
        """
        parts, name = self._components, before.name_of(action.member)
        is_other = action.member != self._me
        is_old = parts.replica.applied_index <= self._stored_index or self._me not in before.members
        is_predecessor = parts.startup.is_group and name == parts.startup.info.name
        if is_other and is_predecessor and not is_old:
            log.info("this member has replaced an earlier member named %s", name)
        is_logged = not (is_other and (is_old or is_predecessor))
        self._emit(MemberLeft(action.member, name, action.is_removal), is_logged=is_logged)

    def _on_restored(self, term: Term) -> None:
        parts = self._components
        parts.directory.sync()
        parts.meetings.kicks.record_snapshot(parts.replica.applied_index)
        self._report_version()
        # In an idle game, no entry follows the snapshot that would report the host.
        if term > parts.host_changes.term and parts.replica.cluster_info is not None:
            parts.host_changes.on_new_term_applied(parts.replica.cluster_info, term)
        parts.lifecycle.notify_status()

    def _report_version(self) -> None:
        cluster_info = self._components.replica.cluster_info
        if cluster_info is not None and cluster_info.version > self._version:
            self._version = cluster_info.version
            self._emit(VersionRaised(cluster_info.version))

    # --- routing messages ---

    def on_message(self, sender: MemberId, message: object) -> None:  # noqa: PLR0912  # one case for each kind
        """Route a non-Raft message to the component that handles it. The sender may be this member itself."""
        parts = self._components
        match message:
            case _ if sender in parts.engine.departed:
                self._on_departed_message(sender, message)
            case Ask() | KeyedAsk():
                parts.server.on_request(sender, message)
            case Answer():
                parts.requests.on_answer(sender, message)
            case AskReadIndex():
                parts.reads.on_request(sender, message.number, parts.server.session)
            case AnswerReadIndex():
                parts.reads.on_response(sender, message)
            case AskHandOver(target):
                parts.loop.command(lambda core, now: core.hand_over(target, now))
            case DigestReport() if not parts.replica.is_witness:
                parts.divergence.compare(sender, message)
            case Farewell():
                self._on_removed(message.index)
            case AskIntroduction():
                self._introduce_members_to(sender)
            case Introduction():
                parts.directory.on_peer_list(message.members)
            case PresenceReport() | PresenceAck():
                parts.presence.on_message(sender, message)
            case LinkReport():
                parts.links.on_report(sender, message)
            case DiskFailing():
                parts.stalls.on_report(sender)
            case SlowCall():
                parts.stalls.on_slow_call(sender, message)
            case ShortCodeState():
                parts.short_codes.on_state(sender, message)
            case PreVoteResponse():
                parts.continuation.probes.on_response(sender, message)
            case Waiting():
                parts.continuation.on_report(sender, message)

    def _introduce_members_to(self, member: MemberId) -> None:
        parts = self._components
        parts.loop.send(member, parts.directory.peer_list())
        if parts.server.changes is not None:
            parts.server.changes.on_member_without_host(member)

    def on_joiner_message(self, sender: MemberId, message: object) -> None:
        """Route a message that has arrived over a joiner's connection, or from another generation."""
        parts = self._components
        is_asked = parts.search.is_inquiring(sender)
        match message:
            case JoinRequest():
                if isinstance(message, RejoinRequest):
                    parts.meetings.on_rejoin_request(sender)
                parts.joiners.on_request(sender, message)
            case Lineage() if parts.meetings.is_relative(sender):
                parts.meetings.on_lineage(sender, message)
            case LineageV1() if parts.meetings.is_relative(sender):
                parts.meetings.on_older_lineage(sender)
                parts.search.answers.on_older_lineage(sender)
            case Waiting() if parts.meetings.is_relative(sender):
                parts.continuation.on_report(sender, message)
            case Waiting() if is_asked:
                parts.search.answers.on_waiting(sender)
            case GenerationEnded() if is_asked or parts.meetings.is_relative(sender):
                parts.meetings.on_ended(sender, message.generation)
            case Inquiry():
                parts.standings.on_inquiry(sender, message)
                parts.continuation.on_inquiry(sender)
                parts.search.on_inquiry(sender)
            case InquiryAnswer() if is_asked:
                parts.search.answers.on_answer(sender, message)
            case JoinAccepted() if is_asked:
                parts.search.answers.on_accepted(sender, message)
            case _:  # such as a late response, or a `Lineage` from a peer that was never a member
                parts.engine.counters["guest: message not allowed"] += 1

    def _on_departed_message(self, sender: MemberId, message: object) -> None:
        if isinstance(message, AskIntroduction):
            self._components.directory.notify_removed(sender)
        else:
            self._components.engine.counters["departed: message not allowed"] += 1

    def _on_removed(self, index: int) -> None:
        """Stop this member, because a peer reports that it was removed at or before log index `index`."""
        parts, cluster_info = self._components, self._components.replica.cluster_info
        if index <= parts.replica.applied_index and cluster_info is not None and self._me in cluster_info.members:
            # The peer's report is out of date. This member has already applied the log up to `index`, and is still
            # in the cluster.
            return
        if parts.lifecycle.was_removed or not parts.meetings.typed_game.defers_removal(parts.engine.generation):
            parts.context.stop_as_removed()
