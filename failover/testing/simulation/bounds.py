"""Checks that a member's queues and tables stay within their size limits under any faults."""

from typing import TYPE_CHECKING

from failover.net.peer.channels import CHANNELS_MAX, PROVISIONAL_MAX
from failover.net.peer.context import INBOX_MAX
from failover.node.membership.changes import CHANGES_MAX
from failover.node.recovery.divergence import DIGESTS_KEPT
from failover.node.requests.host_session import PENDING_MAX
from failover.node.runtime.engine import AWAITING_WRITE_MAX
from failover.node.runtime.event_queue import EVENTS_MAX
from failover.raft.lease import ROUNDS_KEPT
from failover.state.deduplication import KEPT_BYTES_MAX, OUTSTANDING_MAX, WINDOW
from failover.testing.checkers import Violation

if TYPE_CHECKING:
    from failover.node.components import Components

JOINERS_MAX = 64
SLACK = 8


def tables(node: Components) -> dict[str, tuple[int, int]]:
    """Return the current size and the size limit of each of the member's queues and tables."""
    engine, hosting, changes = node.engine, node.server.session, node.server.changes
    core, peers = engine._core, engine._peers
    timing, context = node.context.settings.timing, peers._context
    cluster_info = node.replica.cluster_info
    members = max(len(cluster_info.members) if cluster_info else 0, len(peers._members)) + 1
    found = {
        "messages awaiting a disk write": (len(engine._awaiting_write), AWAITING_WRITE_MAX),
        "outstanding client requests": (len(node.requests._pending), OUTSTANDING_MAX),
        "early requests": (len(node.server._early), PENDING_MAX),
        "requests in flight on the host": (len(hosting._pending) if hosting else 0, PENDING_MAX + CHANGES_MAX),
        "refusals": (sum(map(len, hosting._refused.values())) if hosting else 0, WINDOW * members),
        "bytes of idempotency keys": (node.replica.idempotency_table.size, KEPT_BYTES_MAX),
        "membership changes": (len(changes._changes) if changes else 0, CHANGES_MAX),
        "events": (len(node.context.events._events), EVENTS_MAX + SLACK),
        "digests": (len(node.divergence._digests), DIGESTS_KEPT),
        "digests reported by peers": (len(node.divergence._reported), DIGESTS_KEPT),
        "link reports": (len(node.links._received), members + SLACK),
        "inbox": (len(context.inbox), INBOX_MAX + SLACK),
        "channels": (
            len(context.channels),
            (CHANNELS_MAX + PROVISIONAL_MAX) * (members + JOINERS_MAX),
        ),
        "attempts": (len(context.attempts), SLACK * (members + JOINERS_MAX)),
        "sessions": (len(node.replica.client_sessions._sessions), members),
        "heartbeat rounds": (
            len(core._leader_role.lease._sent) if core._leader_role else 0,
            ROUNDS_KEPT,
        ),
    }
    for session in node.replica.client_sessions._sessions.values():
        found[f"replies of session {session.session}"] = (len(session.replies), WINDOW + 1)
    applied_ahead = core.log.last_index - core.applied_index
    found["applied entries in memory"] = (
        core.log.last_index - core.log.base_index - applied_ahead,
        # The limit is generous, because the log cannot be compacted until a snapshot has been stored. A slow
        # snapshot or a full disk delays that, and the log keeps growing in the meantime.
        4 * (timing.snapshot_entries + timing.kept_entries) + PENDING_MAX,
    )
    return found


def check_bounds(node: Components) -> None:
    """Raise `Violation` if any of the member's queues or tables exceeds its size limit."""
    for name, (size, limit) in tables(node).items():
        if size > limit:
            raise Violation(f"the size of {name} is {size}, which exceeds the limit of {limit}")
