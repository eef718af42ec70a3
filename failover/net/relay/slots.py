"""The relay's table of slots, which maps the public part of each internet code to the members that serve it.

Every member of a game claims the game's slot with the same token. The code therefore keeps working when any of
them leaves, and the relay does not need to know which member is the host.
"""

import hmac

from failover.ids import mutable
from failover.net.rate_limit import TokenBucket

CLAIMS_PER_CLIENT_MAX = 8
CLAIMS_PER_SLOT_MAX = 64
ASKS_PER_S = 100.0
"""Limits the datagrams that strangers can send to one game through its slot."""


@mutable
class Slot:
    token: bytes
    asks: TokenBucket
    claimants: list[bytes]
    """The session indexes of the members that serve the slot. Never empty."""


class Slots:
    """Tracks which clients have claimed which slots. A client is identified by its session index."""

    def __init__(self) -> None:
        self._slots: dict[bytes, Slot] = {}
        self._claims: dict[bytes, list[bytes]] = {}

    def __len__(self) -> int:
        return len(self._slots)

    def get(self, number: bytes) -> Slot | None:
        """Return a slot, or None if no client has claimed it."""
        return self._slots.get(number)

    def claim(self, client: bytes, number: bytes, token: bytes, now: float) -> bool:
        """Add a claim, and return whether it holds. The first token keeps the slot until all its claims end."""
        slot = self._slots.get(number) or Slot(token, TokenBucket(ASKS_PER_S, ASKS_PER_S, now), [])
        if not hmac.compare_digest(slot.token, token):
            return False
        if client in slot.claimants:
            return True
        if (
            len(self._claims.get(client, ())) >= CLAIMS_PER_CLIENT_MAX
            or len(slot.claimants) >= CLAIMS_PER_SLOT_MAX
        ):
            return False
        slot.claimants.append(client)
        self._slots[number] = slot
        self._claims.setdefault(client, []).append(number)
        return True

    def release(self, client: bytes, number: bytes) -> None:
        """Remove a client's claim, if it has one."""
        claims = self._claims.get(client, [])
        if number not in claims:
            return
        claims.remove(number)
        if not claims:
            del self._claims[client]
        self._slots[number].claimants.remove(client)
        if not self._slots[number].claimants:
            del self._slots[number]

    def release_all(self, client: bytes) -> None:
        """Remove all of a client's claims."""
        for number in list(self._claims.get(client, ())):
            self.release(client, number)
