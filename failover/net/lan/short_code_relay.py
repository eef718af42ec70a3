"""The joiner's side of a short code exchange through one relay, without I/O.

The exchange is the SPAKE2 protocol that is also used on a LAN (`net.lan.short_code_exchange`). The relay sees only
the slot and the encrypted messages.
"""

import math
from collections.abc import Callable

from failover.errors import UnreachableCause
from failover.net.addresses import Address
from failover.net.lan.short_code_client import SEARCH_TIMEOUT_S, CodeClient
from failover.net.relay.client import RelayClient
from failover.net.relay.protocol import SLOT_SIZE, TARGET_SIZE, Operation

REGISTER_WITHIN_S = 5.0
SEEK_INTERVAL_S = 0.25
NO_SLOT_INTERVAL_S = 0.6
NO_SLOT_REPLIES = 2
"""How often the relay must report an unknown slot. The first reply can overtake a claim that was just sent."""
NEXT_MEMBER_S = 2.0
"""If an exchange has not finished after this many seconds, the lookup also tries another member of the game."""


class CodeLookup:
    """Asks the members that serve a slot for a ticket. Call `tick` after every step of the client."""

    def __init__(
        self,
        client: RelayClient,
        slot: bytes,
        secret: str,
        entropy: Callable[[int], bytes],
        now: float,
        nonce: bytes | None = None,
    ) -> None:
        self.client = client
        self._slot, self._now, self._began = slot, now, now
        self._seeker = CodeClient(
            code=secret, entropy=entropy, transmit=self._send, call=self._keep_query, now=now, nonce=nonce
        )
        self._query = b""
        self._attempts = self._misses = 0
        self._seek_at = self._last_member_at = -math.inf
        self._members: list[bytes] = []
        """The handles of the members that have answered. `CodeClient` sees each as an address, by its position."""
        self._is_unresolved = self._was_registered = self._is_slot_unknown = False
        self.is_wrong = False
        """Whether the game was found and has rejected the code."""
        self._inbox: list[tuple[int, bytes, bytes]] = []
        client.on_exchange = lambda *message: self._inbox.append(message)

    @property
    def ticket(self) -> str | None:
        """The ticket, once a member has sent it."""
        return self._seeker.ticket

    def set_addresses(self, found: tuple[Address, ...], now: float) -> None:
        """Start the lookup with the result of resolving the relay's name."""
        self._is_unresolved = not found
        self.client.set_addresses(found, now)

    def is_over(self, now: float) -> bool:
        """Return whether the lookup has ended, with or without a ticket."""
        has_failed = self.is_wrong or self._is_unresolved or self.client.refusal or self._misses >= NO_SLOT_REPLIES
        limit_s = SEARCH_TIMEOUT_S if self._was_registered else REGISTER_WITHIN_S
        return self.ticket is not None or bool(has_failed) or now >= self._began + limit_s

    @property
    def progress(self) -> tuple[bool, ...]:
        """How far the lookup got. Of several failed lookups, the greatest has the most useful `problem`.

        An unreachable relay ranks above one that lacks the slot, because the game may be on the unreachable one.
        """
        return self.ticket is not None, self.is_wrong, bool(self._members), not self._is_slot_unknown

    @property
    def cause(self) -> UnreachableCause:
        """Why there is no ticket."""
        if self.is_wrong:
            return "wrong_code"
        if self._is_slot_unknown:
            return "code_not_found"
        return "no_response" if self._was_registered else "relay_unavailable"

    @property
    def problem(self) -> str:
        """Why there is no ticket and what to do about it, in one line."""
        if self.is_wrong:
            return "this code is wrong; check its last eight characters for typos, or ask for a new code"
        if self._is_slot_unknown:
            return (
                f"no game on the relay {self.client.name} has this code; check it for typos and that all players "
                "use the same relay, or ask for a new code"
            )
        if not self._was_registered:
            return self.client.problem
        return (
            f"the game did not answer through the relay {self.client.name}; check that it is still running, and "
            "try again"
        )

    def tick(self, now: float) -> None:
        """Handle the messages that have arrived, and send the queries and retransmissions that are due."""
        self._now = now
        for operation, target, payload in self._inbox:
            if operation == Operation.NO_SLOT:
                self._is_slot_unknown, self._seek_at = True, now + NO_SLOT_INTERVAL_S
                self._misses += payload != b"\1"
            elif operation == Operation.ANSWER:
                self._on_answer(target[SLOT_SIZE:], payload, now)
        self._inbox.clear()
        if self.is_over(now) or not self.client.is_registered:
            return
        self._was_registered = True
        self._seeker.tick(now)
        if now >= max(self._seek_at, self._last_member_at + NEXT_MEMBER_S):
            self._seek_at = now + (NEXT_MEMBER_S if self._members else SEEK_INTERVAL_S)
            attempt = self._attempts.to_bytes(TARGET_SIZE - SLOT_SIZE, "little")
            self.client.send(Operation.ASK, self._slot + attempt, self._query, now)
            self._attempts += 1

    def _on_answer(self, member: bytes, payload: bytes, now: float) -> None:
        self._is_slot_unknown, self._misses = False, 0
        if member not in self._members:
            if now < self._last_member_at + NEXT_MEMBER_S:
                return
            self._members.append(member)
            self._last_member_at = now
        if payload:
            self._seeker.datagram_received(payload, Address("", self._members.index(member)), now)
        else:
            self.is_wrong = True

    def _keep_query(self, query: bytes) -> None:
        """Store the discovery query, which this class sends on its own schedule."""
        self._query = query

    def _send(self, datagram: bytes, member: Address) -> None:
        self.client.send(Operation.ASK, self._slot + self._members[member.port], datagram, self._now)
