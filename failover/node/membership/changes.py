"""The host's side of membership: validates admissions, removals and invites, and appends them to the log.

Membership has two layers:

- The Raft membership lists the voters and learners. It changes as soon as a log entry is appended.
- `ClusterInfo` holds names, addresses, invites and secrets. It changes only when a log entry is applied.

An admission or removal updates both layers with a single log entry. This module adds and removes members, and the
Raft core decides which members vote.

    joiner --admit--> learner <--Raft core--> voter
                       |   ^
       cluster is full |   | reconnects              any member --remove or leave--> departed
                       v   |
                      inactive

A system action is a request that the library handles itself, such as an admission. Any member can send a system
action to the host. A joiner is not a member yet, so it contacts a member, which forwards the request (see
`joiners`). The host then proceeds as follows:

1. The host refuses the action if the sender is not allowed to request it, or if it needs a higher feature level.
2. For an admission, the host checks the joiner's invite and versions, and the state machine's rules (see
   `admission`). If joiners need approval, the host also asks the application (see `join_approval`).
3. The host queues admissions, removals and new invites. It appends all other actions immediately.
4. The host starts a queued change only after it has applied the previous membership change. The previous change
   might have used up an invite or the last free seat, so an admission is validated again at this point. A change
   that cannot start yet stays queued, and does not block later changes.

The queue is not replicated. After a host migration, the senders retransmit their requests to the new host. A host
never removes itself: it hands over the host role, and its successor performs the removal. When the cluster has
`MEMBERS_MAX` members, a disconnected learner is made inactive to free a slot (see `absent_members`).

A member that returns from another generation has discarded its votes and its log. The host therefore removes it
from the Raft membership and admits it again, as if it were a new learner (see `Readmit`).

A departing member knows the cluster's secrets, so the host must replace them. During Raft's joint consensus phase,
the departing member still votes and receives the log. The host therefore appends the new secrets only after that
phase has ended. New invites also wait for the end of the phase, because each invite contains a secret.
`ClusterInfo` records that new secrets are due, so that the next host can create them after a host migration.

While no change is in progress, the host also upgrades the cluster to the newest application version that all
members support. A cluster that is too old for the host itself is upgraded first, without waiting for any member.
"""

import logging
from collections.abc import Callable
from dataclasses import replace

from failover import messages
from failover.errors import MalformedBytes
from failover.ids import LogIndex, MemberId, SecretKey, mutable
from failover.net.crypto.handshake import INVITE_ID_SIZE
from failover.net.crypto.noise import is_usable
from failover.net.secrets import Secrets
from failover.node.membership import admission
from failover.node.membership.absent_members import AbsentMembers
from failover.node.membership.join_approval import Decision, JoinApproval
from failover.node.requests.host_session import HostSession
from failover.node.runtime.context import NodeContext
from failover.raft.membership import Membership
from failover.state.application import without_description
from failover.state.cluster_info import ADMITTED, MEMBERS_MAX, ClusterInfo
from failover.state.log_records import (
    ACTIONS,
    RECORDS,
    REQUESTED_ACTIONS,
    USES_MAX,
    Admit,
    AdmitWitness,
    Caller,
    CloseInvite,
    NewSecrets,
    OpenInvite,
    OpenInviteFor,
    Readmit,
    RemoveMember,
    SystemAction,
    SystemCommand,
    UpdateAddresses,
    UpgradeVersion,
)
from failover.state.versions import cluster_level, feature_gate_error, incompatibility

log = logging.getLogger("failover")

CHANGES_MAX = 16
"""The maximum number of queued membership changes. Further requests are dropped, and their senders retry."""


@mutable
class _Change:
    caller: Caller
    action: Admit | Readmit | RemoveMember | OpenInvite


class MembershipChanges:
    """Handles admissions, removals, invites and other system actions while this member is the host.

    An instance lasts for one period as host. Members send any unfinished requests again to the next host.
    """

    def __init__(
        self,
        context: NodeContext,
        session: HostSession,
        approval: JoinApproval,
        has_open_code: Callable[[bytes], bool],
    ) -> None:
        self._context = context
        self._me = context.me
        self._loop = context.loop
        self._replica = context.replica
        self._surroundings = context.surroundings
        self._session = session
        self._approval = approval
        self._has_open_code = has_open_code
        self._absent = AbsentMembers(self._context)
        self._returning: list[MemberId] = []
        """Members that were evicted while offline, have reconnected, and are waiting to receive the log again."""
        self._warned_full: set[MemberId] = set()
        """Evicted members that tried to return while the cluster was full.

        The set is used to log only one warning per member.
        """
        self._changes: list[_Change] = []
        self._readmitted: dict[MemberId, bytes] = {}
        """For each member, the latest `Readmit.nonce` for which it was outside the Raft membership."""
        self._closing: dict[bytes, LogIndex] = {}
        """The log index of each `CloseInvite` entry that has been appended but not yet applied, by invite id.
        These invites already count as closed, and admit no more joiners.
        """
        self._appended_secrets_version = 0
        """The version number of the newest cluster secrets that this host has appended to the log."""
        self._upgrade_index = LogIndex(0)
        """The log index of the latest cluster version upgrade that this host has appended. Admissions wait until
        that entry is applied, so that joiners are checked against the new version.
        """
        machine = self._replica.machine
        level_min = max(cluster_level(self._replica.versions.level), getattr(machine, "cluster_level_min", 0))
        self._minimum = UpgradeVersion(getattr(machine, "cluster_version_min", 1), level_min)
        """The oldest cluster that this program hosts. Only a room's state machine has those private attributes."""
        self._checked_info: ClusterInfo | None = None
        """The last `ClusterInfo` that the host checked without finding any work to do.

        The check looks for a possible version upgrade and for members to remove. It is not repeated until the
        `ClusterInfo` changes.
        """

    # --- requests from members ---

    def on_request(self, caller: Caller, body: bytes) -> None:
        """Validate a requested system action, such as an admission, then refuse, queue or append it."""
        try:
            action = REQUESTED_ACTIONS.decode_untrusted(body)
        except MalformedBytes:
            self._session.refuse(caller, "the host does not support this action")
            return
        if isinstance(action, Readmit):
            self._enqueue(caller, action)
            return
        if isinstance(action, OpenInviteFor):
            action = action.from_now(self._surroundings.unix_time())
        assert isinstance(action, SystemAction)
        if (reason := _refusal_reason(action, caller) or self._feature_gate_error(action)) is not None:
            self._session.refuse(caller, reason)
        elif isinstance(action, Admit | RemoveMember | OpenInvite):
            self._enqueue(caller, action)
        elif (index := self._propose(caller, action)) is None:
            self._session.answer(caller, None)
        elif isinstance(action, CloseInvite):
            applied = self._replica.applied_index
            self._closing = {invite: at for invite, at in self._closing.items() if at > applied}
            self._closing[action.invite] = index

    def _enqueue(self, caller: Caller, action: Admit | Readmit | RemoveMember | OpenInvite) -> None:
        if isinstance(action, Admit) and not self._is_confirmed(caller, action):
            return
        if len(self._changes) < CHANGES_MAX:
            self._changes.append(_Change(caller, action))
            self.advance()
        else:
            self._session.answer(caller, None)

    def on_member_without_host(self, member: MemberId) -> None:
        """Handle a message in which `member` reports that it has no leader.

        If `member` was evicted, the message shows that it is online again, so the host adds it back to the Raft
        membership. A member without a leader sends this message twice a second.
        """
        if member not in self._returning and member in self._context.inactive_members():
            self._returning.append(member)
            self.advance()

    # --- pending work ---

    def advance(self) -> None:
        """Start any pending work that is no longer blocked.

        This covers queued membership changes, secret rotation, evictions and version upgrades.
        """
        cluster_info = self._replica.cluster_info
        if cluster_info is None:
            return
        if cluster_info.version < self._minimum.version or cluster_info.level < self._minimum.level:
            if self._is_idle():
                self._upgrade_to_minimum(cluster_info)
            return
        if self._returning and self._is_idle() and self._activate(self._returning[0]):
            del self._returning[0]
        for change in tuple(self._changes):
            if not self._is_idle():
                return
            # Some changes cannot start yet, such as a removal that would leave too few voters for a quorum. Such a
            # change stays in the queue, and the loop moves on to the next change.
            if self._begin(change) and change in self._changes:
                self._changes.remove(change)
        if (
            cluster_info.are_new_secrets_due
            and not self._replica.only_evictions_since_rotation
            and self._is_idle()
        ):
            self._rotate_secrets(cluster_info)
        if cluster_info is not self._checked_info and self._is_idle():
            if (forgotten := self._absent.next_to_remove(cluster_info)) is not None:
                self._change_learners(self._membership.learners, self._record(None, RemoveMember(forgotten)))
            else:
                self._upgrade_version(cluster_info)
        if len(self._membership.members) > MEMBERS_MAX and self._is_idle():
            self._make_room()  # a cluster that the first release has stored can exceed the limit

    @property
    def _membership(self) -> Membership:
        membership = self._loop.engine.view.membership
        assert membership is not None
        return membership

    def _is_idle(self) -> bool:
        """Return whether the last membership change or version upgrade is complete and applied."""
        return max(self._loop.engine.view.membership_index, self._upgrade_index) <= self._replica.applied_index

    def _rotate_secrets(self, cluster_info: ClusterInfo) -> None:
        version = cluster_info.secrets[0].version + 1
        if self._membership.is_joint or self._appended_secrets_version >= version:
            return
        if feature_gate_error(NewSecrets, cluster_info) is not None:
            return  # a host with a newer library rotates them
        entropy = self._surroundings.entropy
        secrets = Secrets(version, SecretKey(entropy(32)), SecretKey(entropy(32)))
        if self._propose(None, NewSecrets(secrets)) is not None:
            # Remember the version of the new secrets. Otherwise the host would generate secrets again while their
            # log entry is waiting to be applied.
            self._appended_secrets_version = version

    def _upgrade_to_minimum(self, cluster_info: ClusterInfo) -> None:
        """Upgrade the cluster past the members that are too old for this host, which may never return.

        In every release, an upgrade takes effect only as far as all members have announced their support. The host
        therefore announces that on their behalf. Such a member stops with `WrongVersion` when it applies the
        upgrade, so it can neither misread later entries nor host. It keeps its place and its storage.
        """
        for info in cluster_info.members.values():
            newest = max(info.versions.newest, self._minimum.version)
            level = max(info.versions.level, self._minimum.level)
            versions = replace(info.versions, newest=newest, level=level)
            if versions != info.versions:
                self._propose(None, UpdateAddresses(replace(info, versions=versions)))
        if (index := self._propose(None, self._minimum)) is not None:
            self._upgrade_index = index

    def _upgrade_version(self, cluster_info: ClusterInfo) -> None:
        """Upgrade the cluster to the newest application version that all members support."""
        counts_former = getattr(self._replica.machine, "waits_for_former_members", False)
        supported = cluster_info.supported_by_all(counts_former=counts_former)
        due = UpgradeVersion(supported.version, cluster_info.level)
        is_upgrade = due.version != cluster_info.version
        # Check that the running program really supports the new version. The cluster has a record of the versions
        # that this member supports, but a different build might have written that record using the same storage.
        if not is_upgrade or incompatibility(self._replica.versions, due.version, due.level) is not None:
            self._checked_info = cluster_info
        elif (index := self._propose(None, due)) is not None:
            self._upgrade_index = index

    def _begin(self, change: _Change) -> bool:
        match change.action:
            case Admit():
                return self._admit(change.caller, change.action)
            case Readmit():
                return self._readmit(change.caller, change.action)
            case RemoveMember():
                return self._remove(change.caller, change.action.member)
            case OpenInvite():
                return self._open_invite(change.caller, change.action)

    def _open_invite(self, caller: Caller, invite: OpenInvite) -> bool:
        """Append the invite to the log. Return False if the caller must try again later.

        No invite is appended during joint consensus. In that phase, a departing member still receives the log, and
        could read the invite's secret.
        """
        return not self._membership.is_joint and self._propose(caller, invite) is not None

    def _answer_if_decided(self, caller: Caller, action: Admit) -> bool:
        """Reply to a join request immediately if the joiner is already a member or must be refused.

        Returns whether a reply was sent.
        """
        cluster_info = self._replica.cluster_info
        assert cluster_info is not None
        if not is_usable(action.info.member):
            self._session.refuse(
                caller, "the id of the joining member is not a usable public key for the encryption handshake"
            )
        elif action.info.member in cluster_info.departed:
            self._session.refuse(caller, admission.DEPARTED)
        elif action.info.member in cluster_info.members:
            self._session.answer(caller, ADMITTED)
        elif isinstance(action, AdmitWitness) and self._has_other_witness(action.info.member):
            self._session.refuse(
                caller,
                "the cluster already has a witness, and a second would not help; remove the existing one first",
            )
        elif action.invite in self._closing or not self._is_invited(action, cluster_info):
            self._session.refuse(caller, "the invite is used up, expired or closed; ask for a new ticket")
        elif (reason := self._unsuitability(action, cluster_info)) is not None:
            self._session.refuse(caller, reason)
            self._approval.on_unsuitable(action.info.sanitized().name, reason)
        else:
            return False
        return True

    def _is_invited(self, action: Admit, cluster_info: ClusterInfo) -> bool:
        """An invite expires by the wall clock, which can be wrong, so it also works while its code is open."""
        return cluster_info.admits(action, self._surroundings.unix_time()) or self._has_open_code(action.invite)

    def _unsuitability(self, action: Admit, cluster_info: ClusterInfo) -> str | None:
        """Return the reason to refuse a joiner that has a valid invite, or None if there is none."""
        wrong_version = incompatibility(action.info.versions, cluster_info.version, cluster_info.level)
        if isinstance(action, AdmitWitness) or action.info.member in cluster_info.former:
            return wrong_version
        mismatch = admission.application_mismatch(self._replica, action.info.addresses)
        return mismatch or admission.refusal_reason(self._context, action.info, wrong_version)

    def _has_other_witness(self, joiner: MemberId) -> bool:
        """Return whether the cluster has a witness (tie-breaking voter) other than the joiner.

        A witness exists to make an even number of voters odd, so a second witness would never be useful.

        A joining witness appears in the Raft membership as soon as its admission is appended to the log. It may
        then retransmit its join request, and must not be mistaken for a second witness.
        """
        return bool(self._membership.witnesses - {joiner})

    def _is_confirmed(self, caller: Caller, action: Admit) -> bool:
        """Return whether the application has approved the joiner, so that its admission may be queued."""
        if self._answer_if_decided(caller, action):
            return False
        cluster_info = self._replica.cluster_info
        if cluster_info is not None and action.info.member in cluster_info.former:
            return True  # a former member was already approved when it first joined
        verdict, reason = self._approval.on_request(action.info, is_witness=isinstance(action, AdmitWitness))
        if verdict is Decision.OPEN:
            self._session.answer(caller, b"", messages.Verdict.WAITING)
        elif verdict is Decision.NO:
            self._session.refuse(caller, reason)
        return verdict is Decision.YES

    def _admit(self, caller: Caller, action: Admit) -> bool:
        return self._answer_if_decided(caller, action) or self._append_admission(caller, action)

    def _readmit(self, caller: Caller, action: Readmit) -> bool:
        """Take the next step of removing a member from the Raft membership and adding it back as a learner."""
        member, membership, cluster_info = action.info.member, self._membership, self._replica.cluster_info
        assert cluster_info is not None
        admit = (AdmitWitness if action.is_witness else Admit)(action.info, b"")
        reason = incompatibility(action.info.versions, cluster_info.version, cluster_info.level)
        if member == self._me or member not in {*cluster_info.members, *cluster_info.former}:
            reason = "it is not one of this game's members; join with a ticket and a new storage file"
        elif member in membership.members and action.is_witness != (member in membership.witnesses):
            reason = "a player cannot become a witness, and a witness cannot become a player"
        elif action.is_witness and self._has_other_witness(member):
            reason = "the cluster already has a witness"
        if reason is None and member not in membership.members:
            self._readmitted[member] = action.nonce
            is_member = member in cluster_info.members
            return self._append_admission(caller, admit) if is_member else self._admit(caller, admit)
        if reason is not None:
            self._session.refuse(caller, reason)
        elif membership.is_joint or self._readmitted.get(member) != action.nonce:
            self._change(membership.voters - {member}, membership.learners - {member}, b"")
            return False
        else:
            self._session.answer(caller, ADMITTED)
        return True

    def _append_admission(self, caller: Caller, action: Admit) -> bool:
        membership = self._membership
        if len(membership.members) >= MEMBERS_MAX:
            if is_full := self._make_room():
                self._session.refuse(caller, is_full)
            return bool(is_full)
        learners = membership.learners | {action.info.member}
        witnesses = frozenset({action.info.member} if isinstance(action, AdmitWitness) else ())
        record = self._record(caller, replace(action, info=without_description(action.info)))
        return self._change(membership.voters, learners, record, witnesses)

    def _activate(self, member: MemberId) -> bool:
        """Make an evicted member a learner again. Return False if the caller should try again later."""
        if member not in self._context.inactive_members():
            return True
        if len(self._membership.members) < MEMBERS_MAX:
            return self._change_learners(self._membership.learners | {member})
        if (is_full := self._make_room()) and member not in self._warned_full:
            self._warned_full.add(member)
            log.warning("cannot reactivate a returning member yet: %s", is_full)
        return bool(is_full)

    def _make_room(self) -> str:
        """Try to free a slot in a full cluster by evicting a disconnected learner.

        Returns an error message if all learners are connected, and "" otherwise. A result of "" does not mean that
        a slot is free yet, because a learner is evicted only after it has been disconnected long enough.
        """
        if self._absent.are_all_connected():
            return f"the cluster is full: all {MEMBERS_MAX} members are connected, so one must leave first"
        if (member := self._absent.next_inactive()) is not None:
            self._checked_info = None
            self._change_learners(self._membership.learners - {member})
        return ""

    def _remove(self, caller: Caller, member: MemberId) -> bool:
        membership, cluster_info = self._membership, self._replica.cluster_info
        assert cluster_info is not None
        if member not in {*membership.members, *cluster_info.members, *cluster_info.former}:
            # The member is no longer in the cluster. Refuse the request, unless the member was asking for its own
            # removal. In that case, a separate message notifies the member that it has been removed.
            if member != caller.member:
                self._session.refuse(caller, "cannot remove a member that is not in the cluster")
            return True
        if membership.voters == {member}:
            self._session.refuse(caller, "the only voter in a cluster cannot leave; close the member instead")
            return True
        # A host cannot remove itself, so it hands over. The request is then retransmitted to the next host, which
        # performs the removal.
        if member == self._me:
            self._loop.command(lambda core, now: core.hand_over(None, now))
            return False
        depart = self._record(caller, RemoveMember(member, is_removal=member != caller.member))
        return self._change(membership.voters - {member}, membership.learners - {member}, depart)

    def _change_learners(self, learners: frozenset[MemberId], record: bytes = b"") -> bool:
        return self._change(self._membership.voters, learners, record)

    def _change(
        self,
        voters: frozenset[MemberId],
        learners: frozenset[MemberId],
        record: bytes,
        new_witnesses: frozenset[MemberId] = frozenset(),
    ) -> bool:
        entry = self._loop.engine.with_core(
            lambda core, now: core.change_membership(voters, learners, record, now, new_witnesses)
        )
        if entry is not None:
            self._loop.wake()
        return entry is not None

    def _propose(self, caller: Caller | None, action: SystemAction) -> LogIndex | None:
        record, now = self._record(caller, action), self._session.clock()
        return self._loop.propose(record, now) if now < self._session.lease_until else None

    def _feature_gate_error(self, action: SystemAction) -> str | None:
        cluster_info = self._replica.cluster_info
        assert cluster_info is not None
        return feature_gate_error(type(action), cluster_info)

    def _record(self, caller: Caller | None, action: SystemAction) -> bytes:
        assert self._feature_gate_error(action) is None, "this action would stop members that do not support it"
        return RECORDS.encode(
            SystemCommand(self._session.time_us(self._loop.clock()), caller, ACTIONS.encode(action))
        )


def _refusal_reason(action: SystemAction, caller: Caller) -> str | None:
    """Return the reason why the caller may not request this action, or None if it may."""
    match action:
        case UpdateAddresses() if action.info.member != caller.member:
            return "a member may update only its own addresses"
        case NewSecrets():
            return "only the host may generate new secrets"
        case UpgradeVersion():
            return "only the host may raise the cluster version"
        case OpenInvite() if not (
            len(action.invite) == INVITE_ID_SIZE and len(action.secret) == 32 and 1 <= action.uses <= USES_MAX
        ):
            return f"an invite must have a well-formed id and secret, and must allow 1 to {USES_MAX} uses"
    return None
