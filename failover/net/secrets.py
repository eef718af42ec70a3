"""The keys that all members share."""

from __future__ import annotations

from typing import Annotated

from failover.encoding.bounds import Range
from failover.ids import SecretKey, immutable

SECRETS_MAX = 4
"""How many versions of the secrets stay valid. A member that missed fewer key rotations can still reconnect."""


@immutable
class Secrets:
    """One version of the cluster's shared keys, which are rotated when a member leaves.

    Instances are stored in the Raft log and in the storage's metadata records.
    """

    version: Annotated[int, Range(0, 2**32 - 1)]
    psk: SecretKey
    """The pre-shared key that is mixed into every handshake between members."""
    entry_key: SecretKey
    """The key for the mac1 of handshakes, without which they are dropped unanswered. Tickets contain it."""

    def __repr__(self) -> str:
        return f"Secrets(version={self.version})"
