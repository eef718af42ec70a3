"""The host's side of who is a member: admissions, departures, invites, secrets, judged before they are appended.

Changes of membership go one after another, each when the last one is complete and applied here: it may have used
up the invite of the next. What a change must not do is refused, and what cannot begin now waits.

Where there are `MEMBERS_MAX`, one that is away makes room for the next: `absent_members` says which.

A member that departs knows the secrets, and gets the log for as long as the change needs its vote. So new secrets
are drawn, and appended behind the entry after which it gets nothing more; that is due until done, whoever hosts.
An invite holds a secret, too, and waits for the same entry.
"""

from __future__ import annotations

import logging

from failover import messages
from failover.errors import MalformedBytes
from failover.ids import LogIndex, MemberId, SecretKey, mutable
from failover.net.crypto.handshake import INVITE_ID_SIZE
from failover.net.crypto.noise import is_usable
from failover.net.secrets import Secrets
from failover.node.membership.absent_members import AbsentMembers
from failover.node.membership.join_approval import JoinApproval, Verdict
from failover.node.requests.host_session import HostSession
from failover.node.runtime.context import NodeContext
from failover.raft.membership import Membership
from failover.state.cluster_info import ADMITTED, MEMBERS_MAX, ClusterInfo
from failover.state.log_records import (
    ACTIONS,
    RECORDS,
    USES_MAX,
    Admit,
    AdmitWitness,
    Caller,
    CloseInvite,
    Depart,
    Moved,
    NewSecrets,
    OpenInvite,
    OpenInviteFor,
    Raise,
    SystemAction,
    SystemCommand,
)
from failover.state.versions import why_not, why_not_yet

log = logging.getLogger("failover")

CHANGES_MAX = 16
"""Changes of membership that wait for the one in progress."""


@mutable
class _Change:
    caller: Caller
    action: Admit | Depart | OpenInvite


class MembershipChanges:
    """Handles the system actions during one period as host. Members send unfinished ones to the next host."""

    def __init__(self, context: NodeContext, session: HostSession, approval: JoinApproval) -> None:
        self._context = context
        self._me = context.me
        self._loop = context.loop
        self._replica = context.replica
        self._surroundings = context.surroundings
        self._session = session
        self._approval = approval
        self._absent = AbsentMembers(self._context)
        self._back: list[MemberId] = []
        """Inactive members that are here again."""
        self._kept_out: set[MemberId] = set()
        """Those of them for which there was no room: the log says so once for each."""
        self._changes: list[_Change] = []
        self._closing: dict[bytes, LogIndex] = {}
        """Invites whose end is appended, and where: nobody comes in behind that."""
        self._secrets_begun = 0
        """Of the last secrets that this tenure has appended."""
        self._raised_at = LogIndex(0)
        """Where this tenure raised the version or the level last: joiners behind that are judged by it."""
        self._looked_at: ClusterInfo | None = None
        """In which nothing is to be raised, and nobody to be forgotten."""

    # --- requests of members ---

    def on_request(self, caller: Caller, body: bytes) -> None:
        """A member asks for an action of the library."""
        try:
            action = self._replica.kinds.asked.decode_untrusted(body)
        except MalformedBytes:
            self._session.refuse(caller, "this host does not know the action")
            return
        if isinstance(action, OpenInviteFor):
            action = action.from_now(self._surroundings.unix_time())
        assert isinstance(action, SystemAction)
        if (reason := _why_not(action, caller) or self._why_not_yet(action)) is not None:
            self._session.refuse(caller, reason)
        elif isinstance(action, Admit | Depart | OpenInvite):
            self._take_change(caller, action)
        elif (index := self._propose(caller, action)) is None:
            self._session.answer(caller, None)
        elif isinstance(action, CloseInvite):
            applied = self._replica.applied_index
            self._closing = {invite: at for invite, at in self._closing.items() if at > applied}
            self._closing[action.invite] = index

    def _take_change(self, caller: Caller, action: Admit | Depart | OpenInvite) -> None:
        if isinstance(action, Admit) and not self._is_confirmed(caller, action):
            return
        if len(self._changes) < CHANGES_MAX:
            self._changes.append(_Change(caller, action))
            self.advance()
        else:
            self._session.answer(caller, None)

    def on_member_without_host(self, member: MemberId) -> None:
        """A member says so, twice a second. If it is inactive, it is to get the log again."""
        if member not in self._back and member in self._context.inactive_members():
            self._back.append(member)
            self.advance()

    # --- what is due ---

    def advance(self) -> None:
        """Begin what can begin now: the next change of membership, the secrets that a departure made due, what all
        members know by now."""
        if self._back and self._is_free() and self._activate(self._back[0]):
            del self._back[0]
        for change in tuple(self._changes):
            if not self._is_free():
                return
            # One that cannot begin now (no quorum would be left, ...) does not hold up the others.
            if self._begin(change) and change in self._changes:
                self._changes.remove(change)
        cluster_info = self._replica.cluster_info
        if cluster_info is None:
            return
        if cluster_info.are_new_secrets_due and not self._replica.only_made_room and self._is_free():
            self._renew_secrets(cluster_info)
        if cluster_info is not self._looked_at and self._is_free():
            if (forgotten := self._absent.next_forgotten(cluster_info)) is not None:
                self._change_learners(self._membership.learners, self._record(None, Depart(forgotten)))
            else:
                self._raise(cluster_info)
        if len(self._membership.members) > MEMBERS_MAX and self._is_free():
            self._make_room()  # an older version let them in

    @property
    def _membership(self) -> Membership:
        membership = self._loop.engine.view.membership
        assert membership is not None
        return membership

    def _is_free(self) -> bool:
        """Return whether the last membership change or version upgrade is complete and applied."""
        return max(self._loop.engine.view.membership_index, self._raised_at) <= self._replica.applied_index

    def _renew_secrets(self, cluster_info: ClusterInfo) -> None:
        version = cluster_info.secrets[0].version + 1
        if self._membership.is_joint or self._secrets_begun >= version:
            return
        if why_not_yet(NewSecrets, cluster_info) is not None:
            return  # due until they all know it
        entropy = self._surroundings.entropy
        secrets = Secrets(version, SecretKey(entropy(32)), SecretKey(entropy(32)))
        if self._propose(None, NewSecrets(secrets)) is not None:
            self._secrets_begun = version  # until it is applied, it is due and on its way

    def _raise(self, cluster_info: ClusterInfo) -> None:
        """Have the cluster play by what all its members know."""
        due = cluster_info.known_to_all()
        is_news = (due.version, due.level) != (cluster_info.version, cluster_info.level)
        # What the cluster info says of this member may be of another program, until it has said the news.
        if not is_news or why_not(self._replica.versions, due.version, due.level) is not None:
            self._looked_at = cluster_info
        elif (index := self._propose(None, due)) is not None:
            self._raised_at = index

    def _begin(self, change: _Change) -> bool:
        match change.action:
            case Admit():
                return self._admit(change.caller, change.action)
            case Depart():
                return self._dismiss(change.caller, change.action.member)
            case OpenInvite():
                return self._open_invite(change.caller, change.action)

    def _open_invite(self, caller: Caller, invite: OpenInvite) -> bool:
        """Append it where nobody who departs reads its secret."""
        return not self._membership.is_joint and self._propose(caller, invite) is not None

    def _is_settled(self, caller: Caller, action: Admit) -> bool:
        """Answer a joiner about whom there is nothing to decide; else False."""
        cluster_info = self._replica.cluster_info
        assert cluster_info is not None
        if not is_usable(action.info.member):
            self._session.refuse(caller, "its id is no key that others could talk to")
        elif action.info.member in cluster_info.departed:
            self._session.refuse(caller, "its membership was ended, for good; join with a new storage")
        elif action.info.member in cluster_info.members:
            self._session.answer(caller, ADMITTED)
        elif isinstance(action, AdmitWitness) and self._has_witness_beside(action.info.member):
            self._session.refuse(caller, "there is a witness already, and two are of no more use: remove that one")
        elif action.invite in self._closing or not cluster_info.admits(action, self._surroundings.unix_time()):
            self._session.refuse(caller, "the invite is used up, expired or closed; ask for a new ticket")
        elif (reason := why_not(action.info.versions, cluster_info.version, cluster_info.level)) is not None:
            self._session.refuse(caller, reason)
        else:
            return False
        return True

    def _has_witness_beside(self, joiner: MemberId) -> bool:
        """One makes an even number of players odd; a second would make it even again, or wait for ever.

        The joiner itself is one as soon as that is appended, and may ask again before it is applied.
        """
        return bool(self._membership.witnesses - {joiner})

    def _is_confirmed(self, caller: Caller, action: Admit) -> bool:
        """Whether the application lets the joiner in. It is asked before the joiner takes a place in the queue."""
        if self._is_settled(caller, action):
            return False
        cluster_info = self._replica.cluster_info
        if cluster_info is not None and action.info.member in cluster_info.former:
            return True  # it was let in once, and did nothing but stay behind
        verdict, reason = self._approval.judge(action.info, is_witness=isinstance(action, AdmitWitness))
        if verdict is Verdict.OPEN:
            self._session.answer(caller, b"", messages.Verdict.WAITING)
        elif verdict is Verdict.NO:
            self._session.refuse(caller, reason)
        return verdict is Verdict.YES

    def _admit(self, caller: Caller, action: Admit) -> bool:
        if self._is_settled(caller, action):
            return True
        membership = self._membership
        if len(membership.members) >= MEMBERS_MAX:
            if is_full := self._make_room():
                self._session.refuse(caller, is_full)
            return bool(is_full)
        learners = membership.learners | {action.info.member}
        witnesses = frozenset({action.info.member} if isinstance(action, AdmitWitness) else ())
        return self._change(membership.voters, learners, self._record(caller, action), witnesses)

    def _activate(self, member: MemberId) -> bool:
        """Give an inactive member the log again; False if that has to wait."""
        if member not in self._context.inactive_members():
            return True
        if len(self._membership.members) < MEMBERS_MAX:
            return self._change_learners(self._membership.learners | {member})
        if (is_full := self._make_room()) and member not in self._kept_out:
            self._kept_out.add(member)
            log.warning("a member is back, and waits: %s", is_full)
        return bool(is_full)

    def _make_room(self) -> str:
        """Make a member inactive that nobody needs; returns why not, if there is none and will not be soon."""
        if self._absent.are_all_here():
            return f"there are {MEMBERS_MAX} members, and all of them are here: one has to leave first"
        if (member := self._absent.next_inactive()) is not None:
            self._looked_at = None
            self._change_learners(self._membership.learners - {member})
        return ""

    def _dismiss(self, caller: Caller, member: MemberId) -> bool:
        membership = self._membership
        if member not in membership.members and member not in self._context.inactive_members():
            if member != caller.member:  # else the farewell tells it
                self._session.refuse(caller, "that is not a member")
            return True
        if membership.voters == {member}:
            self._session.refuse(caller, "the only voter cannot leave; close it instead")
            return True
        if member == self._me:  # the next host does it, when it is asked again
            self._loop.command(lambda core, now: core.hand_over(None, now))
            return False
        depart = self._record(caller, Depart(member, is_removal=member != caller.member))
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
        return self._loop.propose(self._record(caller, action), self._loop.clock())

    def _why_not_yet(self, action: SystemAction) -> str | None:
        cluster_info = self._replica.cluster_info
        assert cluster_info is not None
        return why_not_yet(type(action), cluster_info)

    def _record(self, caller: Caller | None, action: SystemAction) -> bytes:
        assert self._why_not_yet(action) is None, "it would stop the members that do not know it"
        return RECORDS.encode(
            SystemCommand(self._session.time_us(self._loop.clock()), caller, ACTIONS.encode(action))
        )


def _why_not(action: SystemAction, caller: Caller) -> str | None:
    """Why a member may not ask for this, if it may not."""
    match action:
        case Moved() if action.info.member != caller.member:
            return "a member says itself where it is"
        case NewSecrets():
            return "the host draws the secrets"
        case Raise():
            return "the host says what is played"
        case OpenInvite() if not (
            len(action.invite) == INVITE_ID_SIZE and len(action.secret) == 32 and 1 <= action.uses <= USES_MAX
        ):
            return f"an invite lets in 1 to {USES_MAX} members"
    return None
