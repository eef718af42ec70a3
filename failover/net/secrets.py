"""The keys that all members share."""

from __future__ import annotations

from typing import Annotated

from failover.encoding.bounds import Range
from failover.ids import SecretKey, immutable

SECRETS_MAX = 4
"""Versions that are still good for members: one that slept through fewer departures gets back."""


@immutable
class Secrets:
    """The keys of one version; when a member leaves, the next one begins. In the log and in notes, too."""

    version: Annotated[int, Range(0, 2**32 - 1)]
    psk: SecretKey
    """Ends every handshake between members."""
    entry_key: SecretKey
    """Without it a datagram is not even looked at. Tickets hold it."""

    def __repr__(self) -> str:
        return f"Secrets(version={self.version})"
