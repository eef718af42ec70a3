"""Tracks whose keys vouch for an answer to an `Inquiry`, after this member has joined an unverified game.

That game's history may be forged, and may list the real members. If they trusted this member's key, or it trusted
theirs, the forger could get into the real game. A peer is trusted again once it has connected as a member, which
proves that it shares the new history's `psk`.
"""

from collections.abc import Iterable
from functools import partial

from failover.ids import MEMBER_ID_SIZE, MemberId
from failover.node.bootstrap.rejoin import NOTE_TRUSTED_KEYS
from failover.node.runtime.context import NodeContext

KEYS_MAX = 128


class KeyTrust:
    """Trusts every key unless the storage has `NOTE_TRUSTED_KEYS`."""

    def __init__(self, context: NodeContext) -> None:
        self._context = context
        note = context.storage.get_note(NOTE_TRUSTED_KEYS) or b""
        self._only = [note[at : at + MEMBER_ID_SIZE] for at in range(0, len(note), MEMBER_ID_SIZE)]

    def includes(self, peer: MemberId) -> bool:
        """Return whether this member's key and the peer's may vouch for their answers to each other."""
        return not self._only or peer in self._only

    def record_connected(self, peers: Iterable[MemberId]) -> None:
        """Trust the peers that are connected as members."""
        if self._only and (new := [each for each in peers if each not in self._only]):
            self._only = [*self._only, *new][-KEYS_MAX:]
            note = partial(self._context.storage.set_note, NOTE_TRUSTED_KEYS, b"".join(self._only))
            self._context.loop.engine.writer.run(note, lambda _: None)
