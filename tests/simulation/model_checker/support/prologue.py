"""Builds an initial state that already has a host, so that searches do not have to explore the first election."""

from failover.ids import Term
from failover.raft.messages import PeerCommitment
from tests.simulation.model_checker.support.cluster import Cluster, StateParts
from tests.simulation.model_checker.support.member import Do, Receive

TICKS_MAX = 50


def elect(cluster: Cluster, first: int, candidate: int) -> int:
    """Return a state in which `candidate` is host and all voters know that its log is committed.

    The state is reached by real steps from `first`: time passes, only `candidate` campaigns, and every message is
    delivered once. No messages remain in flight, except to the model's `late` member, and a duplicate of
    each member's latest `PeerCommitment`.
    """
    cluster.rounds_before = (Term(2), TICKS_MAX)
    parts = cluster.apart(first)
    voters = range(len(cluster.model.voters))
    for _ in range(TICKS_MAX):
        parts = _settled(cluster, _done(cluster, parts, candidate, "tick"))
        host = cluster.seen[parts[2 * candidate]]
        if host.is_host and all(cluster.seen[parts[2 * voter]].commit_index == len(host.log) for voter in voters):
            cluster.rounds_before = (host.term, host.rounds)
            if cluster.model.late is not None:
                parts = _propose(cluster, parts, candidate, cluster.names.index(cluster.model.late))
            if cluster.model.survivor_continues:
                _duplicate_commitments(cluster, parts)
            return cluster.together(parts)
        parts = _done(cluster, parts, -1, "time")
        parts[-1] = cluster.history(cluster.histories[parts[-1]]._replace(ticks=0))  # not counted toward ticks_max
    raise AssertionError(f"no host was elected within {TICKS_MAX} ticks")


def _duplicate_commitments(cluster: Cluster, parts: StateParts) -> None:
    for place, sender in enumerate(cluster.names):
        survivor = cluster.member(parts[2 * place]).core._state.survivor
        for receiver, peer in survivor._peers.items():
            message = cluster.action(Receive(sender, (PeerCommitment(Term(0), survivor.incarnation, *peer.sent),)))
            inbox = 2 * cluster.names.index(receiver) + 1
            parts[inbox] = cluster.inbox(tuple(sorted((*cluster.inboxes[parts[inbox]], message))))


def _propose(cluster: Cluster, parts: StateParts, host: int, late: int) -> StateParts:
    parts = _after(cluster, parts, host, cluster.action(Do("propose")))
    waiting, parts[2 * late + 1] = parts[2 * late + 1], cluster.inbox(())
    parts = _settled(cluster, parts)
    parts[2 * late + 1] = waiting
    return parts


def _settled(cluster: Cluster, parts: StateParts) -> StateParts:
    """Deliver messages and complete writes until none are pending."""
    while True:
        for place in range(len(cluster.names)):
            messages = cluster.inboxes[parts[2 * place + 1]]
            if messages:
                parts = _after(cluster, parts, place, messages[0])
                left = tuple(m for m in cluster.inboxes[parts[2 * place + 1]] if m != messages[0])
                parts[2 * place + 1] = cluster.inbox(left)
                break
            if "write" in cluster.seen[parts[2 * place]].own:
                parts = _done(cluster, parts, place, "write")
                break
        else:
            return parts


def _done(cluster: Cluster, parts: StateParts, place: int, what: str) -> StateParts:
    return _after(cluster, parts, place, cluster.by_itself[what])


def _after(cluster: Cluster, parts: StateParts, place: int, action: int) -> StateParts:
    result = cluster.after(parts, place, action)
    if result is None:
        return parts.copy()
    assert result[1] is None, result[1]
    return result[0]
