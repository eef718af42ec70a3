"""The keys that all members share, and those with which a joiner connects."""

from typing import Annotated

from failover.encoding.bounds import MaxSize, Range
from failover.ids import SecretKey, immutable

SECRETS_MAX = 4
"""How many versions of the cluster's secrets are accepted at a time.

A member can still reconnect if it missed fewer than this many key rotations while it was offline.
"""


@immutable
class Secrets:
    """One version of the cluster's shared keys.

    The cluster creates a new version when a member leaves. Versions are stored both in the Raft log and in each
    member's storage metadata.
    """

    version: Annotated[int, Range(0, 2**32 - 1)]
    psk: SecretKey
    """The pre-shared key that is mixed into every handshake between members."""
    entry_key: SecretKey
    """The key from which the first MAC (mac1) of each handshake datagram is computed.

    Members silently drop handshakes from senders that lack this key. Tickets contain it, so that joiners can
    connect.
    """

    def __repr__(self) -> str:
        return f"Secrets(version={self.version})"


@immutable
class Credentials:
    """What a member presents in place of the `psk` when it connects as a joiner."""

    invite_id: Annotated[bytes, MaxSize(16)]
    invite_secret: Annotated[bytes, MaxSize(32)]
    entry_key: bytes | None = None
    """A ticket's entry key, or None for the member's own."""

    def __repr__(self) -> str:
        return "Credentials()"


KNOWN_KEY = Credentials(b"\xff" * 16, bytes(32))
"""Stands in for an invite if the responder knows the initiator's key, which alone authenticates the handshake."""


def entry_key_only(entry_key: bytes) -> Secrets:
    """Return `Secrets` for a joiner's handshake, which needs only an entry key. The other fields are zeros."""
    return Secrets(0, SecretKey(bytes(32)), SecretKey(entry_key))
