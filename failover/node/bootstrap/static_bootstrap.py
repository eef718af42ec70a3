"""Defines the initial state of a cluster that several computers create together.

Each initial member starts with empty storage and writes the same first log entries. The members can therefore
start in any order. All initial members are voters from the first entry on, so the cluster needs a majority of the
whole group to make progress. An ordinary election chooses the first host.
"""

from dataclasses import dataclass
from typing import Annotated

from failover.encoding.bounds import MaxSize
from failover.errors import UsageError
from failover.ids import ClusterId, Generation, LogIndex, MemberId, Term
from failover.messages import WIRE, JoinAccepted
from failover.net.crypto.noise import public_key
from failover.net.secrets import Secrets
from failover.node.bootstrap.join_client import NOTE_CLUSTER
from failover.raft.effects import HardState, Write
from failover.raft.membership import Membership
from failover.raft.messages import Entry
from failover.state.log_records import ACTIONS, RECORDS, Admit, Founding, MemberInfo, SystemCommand
from failover.storage.contract import Identity, Storage

INITIAL_MEMBERS_MAX = 7
"""The maximum number of initial members, limited by what fits into one datagram."""


@dataclass(frozen=True, slots=True)
class StaticBootstrap:
    """The parameters of a new cluster, which are identical on all of its initial members."""

    cluster: ClusterId
    generation: Generation
    secrets: Secrets
    first_term: Term
    """The Raft term of the first log entries.

    This term must be higher than every term of any earlier cluster on these computers. Applications use fencing
    tokens (epochs) that are based on the term, and a fencing token must never decrease.
    """
    members: Annotated[tuple[MemberInfo, ...], MaxSize(INITIAL_MEMBERS_MAX)]
    """The initial voters, including placeholders for computers that have not started yet."""

    def write_to(self, storage: Storage, private_key: bytes, promise_ceiling_s: float) -> None:
        """Initialize empty storage for one of the initial members, so that `open_member` can resume from it.

        Args:
            storage: the storage to initialize, which must be empty.
            private_key: the member's private key, 32 random bytes.
            promise_ceiling_s: the initial limit on the length of the member's promises, in seconds. A promise is a
                period in which the member refuses to vote for a new host. Pass `Timing.promise_ceiling_first_s`.

        Raises:
            UsageError: the key does not belong to an initial member, or the storage is not empty.
        """
        member = MemberId(public_key(private_key))
        if storage.identity() is not None or member not in {info.member for info in self.members}:
            raise UsageError(
                "cannot create the cluster: the storage must be empty, and private_key must belong to one "
                "of the initial members"
            )
        storage.found(Identity(member, private_key, self.cluster), HardState(Term(0), None, promise_ceiling_s))
        first_state = HardState(self.first_term, None, promise_ceiling_s)
        storage.write((Write(number=1, hard_state=first_state, entries=self._entries()),))
        versions = self.members[0].versions
        known = JoinAccepted((self.secrets,), self.generation, self.members, versions.newest, versions.level)
        storage.set_note(NOTE_CLUSTER, WIRE.encode(known))

    def _entries(self) -> tuple[Entry, ...]:
        first, *others = self.members
        founding = Founding(self.cluster, self.generation, first, self.secrets)
        records = [RECORDS.encode(founding)]
        records += [RECORDS.encode(SystemCommand(0, None, ACTIONS.encode(Admit(info, b"")))) for info in others]
        membership = Membership(voters=frozenset(info.member for info in self.members))
        return tuple(
            Entry(LogIndex(number), self.first_term, record, membership if number == 1 else None)
            for number, record in enumerate(records, 1)
        )
