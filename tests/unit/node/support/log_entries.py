"""Applies log entries directly to a replica, without a cluster."""

from failover.ids import LogIndex, MemberId, Term
from failover.net.secrets import Secrets
from failover.raft.membership import Membership
from failover.raft.messages import Entry
from failover.state.log_records import (
    ACTIONS,
    RECORDS,
    AppCommand,
    Caller,
    SystemAction,
    SystemCommand,
)
from failover.state.replica import Replica

SECRETS = Secrets(1, bytes(32), bytes(32))


B = MemberId(b"b" * 32)


C = MemberId(b"c" * 32)


def apply(replica: Replica, caller: Caller | None, what: bytes | SystemAction, *voters: MemberId) -> bytes | None:
    record: object = (
        AppCommand(0, caller, what) if isinstance(what, bytes) else SystemCommand(0, caller, ACTIONS.encode(what))
    )
    membership = Membership(voters=frozenset(voters)) if voters else None
    index = LogIndex(replica.applied_index + 1)
    return replica.apply(Entry(index, Term(1), RECORDS.encode(record), membership))
