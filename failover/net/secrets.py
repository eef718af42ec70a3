"""The keys that all members share."""

from __future__ import annotations

from typing import Annotated

from failover.encoding.bounds import Range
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
