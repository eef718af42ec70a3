"""Several machines found a cluster together, each with a new storage: none can go on without a majority of all.

All of them write the same first entries, so it does not matter who wrote them first. They know each other from
then on, and the first host is elected like every other.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Annotated

from failover.encoding.bounds import MaxSize
from failover.errors import UsageError
from failover.ids import ClusterId, Generation, LogIndex, MemberId, Term
from failover.messages import WIRE, JoinAccepted
from failover.net.crypto.noise import public_key
from failover.net.secrets import Secrets
from failover.node.bootstrap.newcomer import NOTE_CLUSTER
from failover.raft.effects import HardState, Write
from failover.raft.membership import Membership
from failover.raft.messages import Entry
from failover.state.log_records import ACTIONS, RECORDS, Admit, Founding, MemberInfo, SystemCommand
from failover.storage.contract import Identity, Storage

FOUNDERS_MAX = 7
"""So many fit into one datagram."""


@dataclass(frozen=True, slots=True)
class JointFounding:
    """What the founders have agreed on; equal on all of them."""

    cluster: ClusterId
    generation: Generation
    secrets: Secrets
    first_term: Term
    """Above all terms of whatever these machines founded before, so that epochs only rise."""
    members: Annotated[tuple[MemberInfo, ...], MaxSize(FOUNDERS_MAX)]
    """All that count for a majority from the beginning on, also those that have not started yet."""

    def write_to(self, storage: Storage, private_key: bytes, promise_ceiling_s: float) -> None:
        """Make a new storage that of one of these members; `open_member` resumes it.

        Args:
            storage: a new one.
            private_key: of the member: 32 bytes from a random source.
            promise_ceiling_s: `Timing.promise_ceiling_first_s`.

        Raises:
            UsageError: the key is of no member, or the storage is not new.
        """
        member = MemberId(public_key(private_key))
        if storage.identity() is not None or member not in {info.member for info in self.members}:
            raise UsageError("a cluster is founded by its founders, each with a new storage")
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
        everybody = Membership(voters=frozenset(info.member for info in self.members))
        return tuple(
            Entry(LogIndex(number), self.first_term, record, everybody if number == 1 else None)
            for number, record in enumerate(records, 1)
        )
