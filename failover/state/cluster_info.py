"""Replicated cluster metadata that Raft's membership does not cover: names, addresses, secrets and invites.

The metadata changes only when a log record is applied, and every snapshot includes it.
"""

from collections.abc import Hashable, Mapping
from dataclasses import dataclass, field, replace

from failover.ids import ClusterId, Generation, MemberId, immutable
from failover.net.secrets import SECRETS_MAX, Secrets
from failover.net.tickets import invite_fingerprint
from failover.state.log_records import (
    FEATURE_LEVEL,
    Admit,
    Ancestor,
    CloseInvite,
    Founding,
    MemberInfo,
    NewGeneration,
    NewSecrets,
    OpenInvite,
    RemoveMember,
    SystemAction,
    UpdateAddresses,
    UpgradeVersion,
)

MEMBERS_MAX = 28
"""The maximum number of members in a cluster.

The limit exists because the whole Raft membership must fit in the single datagram that announces a snapshot.
"""
DEPARTED_MAX = 64
"""The maximum length of `ClusterInfo.departed`, the list of members that left or were removed.

A member on that list cannot rejoin under the same id.
"""
INVITES_MAX = 64
"""The maximum number of stored invites.

At the limit, a new invite replaces an invite that is used up, or the oldest invite if none is used up.
"""

ANCESTORS_MAX = 8
"""The maximum length of `ClusterInfo.ancestors`, which records past forks of the cluster's history.

When the list is full, the oldest entry is dropped.
"""
FORMER_MAX = 16
"""The maximum number of members in `ClusterInfo.former`.

That field lists the members that were left behind when another member called `continue_alone`.
"""

ADMITTED, DONE = b"admitted", b"done"


@immutable
class ClusterInfo:
    """The cluster's metadata at one log index. It is immutable: each change returns a new instance."""

    cluster: ClusterId
    generation: Generation
    secrets: tuple[Secrets, ...]
    """The most recent versions of the cluster's shared secrets, newest first."""
    members: dict[MemberId, MemberInfo]
    invites: dict[bytes, OpenInvite]
    departed: tuple[MemberId, ...] = ()
    """The members that most recently left the cluster or were removed from it, oldest first."""
    are_new_secrets_due: bool = False
    """Whether the cluster's shared secrets must be replaced, because a former member still knows them."""
    ancestors: tuple[Ancestor, ...] = ()
    """The earlier branches of the cluster's history, newest first.

    Each call of `continue_alone` starts a new branch (a generation) and adds the previous branch to this list.
    """
    former: Mapping[MemberId, MemberInfo] = field(default_factory=dict)
    """The members that were excluded when another member called `continue_alone`.

    They are allowed to rejoin without an invite, until they are removed.
    """
    version: int = 1
    """The version of the game rules that is in effect."""
    level: int = FEATURE_LEVEL
    """The version of the log format that the cluster uses, also called its feature level.

    The version determines which kinds of record the log can contain. Members never append a record that needs a
    newer version.
    """

    @classmethod
    def founded(cls, record: Founding) -> ClusterInfo:
        """Return the initial metadata of a cluster, given its first log record."""
        founder, versions = {record.founder.member: record.founder.sanitized()}, record.founder.versions
        return cls(
            record.cluster,
            record.generation,
            (record.secrets,),
            founder,
            {},
            version=versions.newest,
            level=versions.level,
        )

    def admits(self, action: Admit, unix_now: float) -> bool:
        """Return whether the member named in `action` is allowed to join.

        A new member needs an open invite, but a current member does not. A member also needs no invite if it was
        left behind when another member called `continue_alone`.
        """
        if action.info.member in self.members or action.info.member in self.former:
            return True
        invite = self.invites.get(action.invite)
        return invite is not None and invite.is_open(unix_now)

    def name_of(self, member: MemberId) -> str:
        """Return a member's display name, or "" if it is neither a member nor in `former`."""
        info = self.members.get(member) or self.former.get(member)
        return info.name if info is not None else ""

    def after(self, action: SystemAction) -> tuple[ClusterInfo, bytes]:
        """Apply a committed change to the cluster's metadata, such as admitting a member.

        Returns a pair: the new metadata, and the reply for the member that requested the change.
        """
        match action:
            case OpenInvite():
                if action.invite in self.invites:  # already open; opening it again would reset its use count
                    return self, DONE
                return replace(self, invites=self._invites_with_free_slot() | {action.invite: action}), DONE
            case CloseInvite():
                return replace(self, invites=_without(self.invites, action.invite)), DONE
            case Admit():
                return self._after_admitting(action)
            case RemoveMember():
                return self._after_departing(action), DONE
            case NewSecrets():
                return self._after_rotating(action.secrets), DONE
            case UpdateAddresses():
                if action.info.member not in self.members:
                    return self, DONE
                return replace(self, members=self.members | {action.info.member: action.info.sanitized()}), DONE

            case UpgradeVersion():
                # The host proposed this upgrade when all members supported it, but a member might have restarted
                # with an older program since then. Upgrade only to the highest version that all members still
                # support.
                known = self.supported_by_all()
                version = max(self.version, min(action.version, known.version))
                return replace(self, version=version, level=max(self.level, min(action.level, known.level))), DONE

    def supported_by_all(self, *, counts_former: bool = False) -> UpgradeVersion:
        """Return the highest game rules version and library feature level that all members support.

        Offline members count too, and with `counts_former`, so do those that `continue_alone` left behind. The
        result is never lower than the cluster's current version and level.
        """
        versions = [info.versions for info in {**(self.former if counts_former else {}), **self.members}.values()]
        version = min((each.newest for each in versions), default=self.version)
        if any(each.oldest > version for each in versions):
            version = self.version
        level = min((each.level for each in versions), default=self.level)
        return UpgradeVersion(max(self.version, version), max(self.level, level))

    def after_fork(self, record: NewGeneration) -> ClusterInfo:
        """Return the metadata after a member has called `continue_alone` and become the only member."""
        stayed = {member: info for member, info in self.members.items() if member != record.founder}
        former = {**_without(self.former, record.founder), **stayed}
        return replace(
            self,
            generation=record.generation,
            members={record.founder: self.members[record.founder]},
            ancestors=(record.parent, *self.ancestors)[:ANCESTORS_MAX],
            former=dict(list(former.items())[-FORMER_MAX:]),
        )

    def _after_departing(self, action: RemoveMember) -> ClusterInfo:
        """Return the metadata that results from a member leaving or being removed.

        The departed member still knows the shared secrets, so the result records that they must be replaced. If
        the member did not leave voluntarily, all invites are closed as well.
        """
        return replace(
            self,
            members=_without(self.members, action.member),
            former=_without(self.former, action.member),
            departed=(*self.departed, action.member)[-DEPARTED_MAX:],
            invites={} if action.is_removal else self.invites,
            are_new_secrets_due=True,
        )

    def _after_rotating(self, secrets: Secrets) -> ClusterInfo:
        """Return the metadata with `secrets` as the newest shared secrets.

        If no new secrets are needed, return the metadata unchanged. That can happen after a host migration, when
        both the old and the new host have proposed new secrets. Only the first proposal takes effect.
        """
        if not self.are_new_secrets_due or secrets.version != self.secrets[0].version + 1:
            return self
        return replace(self, secrets=(secrets, *self.secrets)[:SECRETS_MAX], are_new_secrets_due=False)

    def _invites_with_free_slot(self) -> dict[bytes, OpenInvite]:
        if len(self.invites) < INVITES_MAX:
            return self.invites
        used_up = (key for key, invite in self.invites.items() if invite.uses == 0)
        going = next(used_up, next(iter(self.invites)))
        return _without(self.invites, going)

    def _after_admitting(self, action: Admit) -> tuple[ClusterInfo, bytes]:
        if action.info.member in self.members:
            return self, ADMITTED
        # Do not check the invite again; the host checked it before appending this log entry. It is too late to
        # refuse anyway, because the entry has already added the member to Raft's membership.
        members, invites = self.members | {action.info.member: action.info.sanitized()}, self.invites
        former = _without(self.former, action.info.member)
        if (invite := invites.get(action.invite)) is not None:
            # Keep the invite even if it is now used up. The joining member might miss the host's response, and
            # would then need the same invite to retry.
            invites = invites | {action.invite: replace(invite, uses=max(0, invite.uses - 1))}
        return replace(self, members=members, invites=invites, former=former), ADMITTED


def _without[K: Hashable, V](table: Mapping[K, V], gone: K) -> dict[K, V]:
    return {key: value for key, value in table.items() if key != gone}


@dataclass(frozen=True, slots=True)
class Invite:
    """An open invite, as returned by `Member.invites`."""

    id: bytes
    """The invite's 16-byte id, which you can pass to `Member.close_invite`.

    The id is not secret, because the id alone does not let anyone join.
    """
    fingerprint: str
    """Eight hex digits that identify the invite.

    The `failover ticket` command prints the same digits for this invite's ticket. Use them to find out which
    invite a ticket belongs to.
    """
    uses: int
    """How many more members can join with this invite."""
    expires_at: int
    """When the invite expires, as Unix time on the host's clock; 0 means never."""


def open_invites(cluster_info: ClusterInfo | None, unix_now: float) -> tuple[Invite, ...]:
    """Return the invites that are neither used up nor expired, oldest first."""
    if cluster_info is None:
        return ()
    return tuple(
        Invite(each.invite, invite_fingerprint(each.invite), each.uses, each.expires_at)
        for each in cluster_info.invites.values()
        if each.is_open(unix_now)
    )
