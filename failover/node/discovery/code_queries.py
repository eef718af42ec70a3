"""Keeps a copy of a game from answering a code's queries in place of the running game, which has the same code."""

from hashlib import blake2s

from failover.errors import MalformedBytes
from failover.ids import ClusterId, MemberId
from failover.net.lan.short_code_exchange import NONCE_SIZE, SEEK, split_untrusted
from failover.node.runtime.context import NodeContext
from failover.node.runtime.surroundings import Entropy

HEAD_START_S = 1.0
"""How long a paused member ignores a client's queries, so that a running game can answer first."""
QUERIES_MAX = 64
_RANDOM_SIZE = NONCE_SIZE // 2


def query_nonce(cluster: ClusterId, member: MemberId, entropy: Entropy) -> bytes:
    """Return a nonce by which a member's own side recognizes its queries. To other computers, it is random."""
    return _nonce(cluster, member, entropy(_RANDOM_SIZE))


def _nonce(cluster: ClusterId, member: MemberId, random: bytes) -> bytes:
    return random + blake2s(cluster + member + random, digest_size=NONCE_SIZE - _RANDOM_SIZE).digest()


class QueryFilter:
    """Decides which discovery queries a member's code server gets."""

    def __init__(self, context: NodeContext) -> None:
        self._context = context
        self._engine = context.loop.engine
        self._first_seen: dict[bytes, float] = {}

    def allows(self, datagram: bytes, now: float) -> bool:
        """Return whether to pass a datagram to the server."""
        try:
            kind, nonce, _ = split_untrusted(datagram)
        except MalformedBytes:
            return True  # the server counts it
        if kind != SEEK:
            return True
        if self._is_from_own_side(nonce):
            return False
        if self._engine.view.quorum_loss is None:
            return True
        if len(self._first_seen) >= QUERIES_MAX:
            self._first_seen.clear()
        return now - self._first_seen.setdefault(nonce, now) >= HEAD_START_S

    def _is_from_own_side(self, nonce: bytes) -> bool:
        info = self._context.replica.cluster_info
        if info is None:
            return False
        for member in info.members:
            if nonce == _nonce(info.cluster, member, nonce[:_RANDOM_SIZE]):
                return member == self._context.me or self._engine.is_connected(member)
        return False
