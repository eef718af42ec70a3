"""Remembers the entry keys that the cluster has replaced, so that a ticket outlives other players' departures.

A ticket's contacts were members when it was issued, so each has seen its entry key, and the keys need not be
replicated. The cluster cannot simply keep one key instead: a member with an older library recognizes a ticket that
would end its lockout by the new key.
"""

from collections.abc import Sequence
from functools import partial

from failover.net.secrets import Secrets
from failover.node.runtime.context import NodeContext

NOTE_ENTRY_KEYS = "entry keys"
"""The key of the metadata record that lists the entry keys that this member has seen, oldest first."""
KEY_SIZE = 32
KEYS_MAX = 128
"""More than a full cluster and all the joiners of one ticket can replace by leaving."""


class EntryKeys:
    """Stores the keys, and gives the retired ones to the network layer."""

    def __init__(self, context: NodeContext) -> None:
        self._context = context
        note = context.storage.get_note(NOTE_ENTRY_KEYS) or b""
        self.stored = tuple(note[at : at + KEY_SIZE] for at in range(0, len(note), KEY_SIZE))
        """The keys that this member had seen before it started."""
        self._keys = self.stored

    def __contains__(self, key: bytes) -> bool:
        return key in self._keys

    def record(self, secrets: Sequence[Secrets]) -> None:
        """Add the entry keys of these secrets, which are ordered newest first."""
        loop = self._context.loop
        keys = tuple(dict.fromkeys((*self._keys, *(each.entry_key for each in reversed(secrets)))))[-KEYS_MAX:]
        if keys != self._keys and len(keys) > 1:
            note = partial(self._context.storage.set_note, NOTE_ENTRY_KEYS, b"".join(keys))
            loop.engine.writer.run(note, lambda _: None)
        self._keys = keys
        loop.with_peers(lambda peers, _: peers.set_retired_entry_keys(keys))
