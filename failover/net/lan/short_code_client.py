"""The client side of the short code protocol, with which a joining player obtains a ticket.

The client discovers the servers on the LAN, and tries the player's code once on each server. It does no I/O
itself.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass

from spake2 import SPAKE2_A

from failover.errors import MalformedBytes
from failover.net.addresses import Address
from failover.net.lan.short_code_exchange import (
    ANSWER,
    CONFIRM,
    HERE,
    IDS,
    INFINITE,
    NONCE_SIZE,
    OPEN,
    SEEK,
    TICKET,
    Entropy,
    Transmit,
    confirmation,
    datagram,
    finish_untrusted,
    open_untrusted,
    split_untrusted,
)

SEARCH_TIMEOUT_S = 12.0
"""How long the client tries to exchange a code for a ticket, in seconds.

Whenever any client sends a wrong code, the server stops checking codes for 5 seconds. This timeout is long enough
to wait through two of those pauses.
"""
QUERY_SCHEDULE_S = (0.0, 0.2, 0.5, 1.0, 2.0, 4.0, 7.0)
"""When discovery queries are sent, in seconds from the start of the search.

There are several because broadcasts are often lost, especially on Wi-Fi.
"""
RETRANSMIT_INTERVAL_S = 0.3
TRIALS_MAX = 8


@dataclass(slots=True)
class _Trial:
    """The client's state for the exchange with one server."""

    nonce: bytes
    side: SPAKE2_A
    request: bytes
    """The request to retransmit until the server replies.

    This is the OPEN datagram at first, and the CONFIRM datagram once the server has answered the OPEN.
    """
    retransmit_at: float
    key: bytes | None = None


class CodeClient:
    """Exchanges a short code for a ticket. `ticket` is set once a server with the same code has sent it.

    Args:
        code: The short code in canonical form.
        entropy: Returns the given number of random bytes.
        transmit: Sends a datagram.
        call: Broadcasts a datagram to the LAN.
        now: The start time of the search.
    """

    def __init__(
        self, *, code: str, entropy: Entropy, transmit: Transmit, call: Callable[[bytes], None], now: float
    ) -> None:
        self.counters: Counter[str] = Counter()
        self.ticket: str | None = None
        self.server: Address | None = None
        """The address that `ticket` came from."""
        self._code = code.encode()
        self._entropy = entropy
        self._transmit = transmit
        self._broadcast = call
        self._began = now
        self._nonce = entropy(NONCE_SIZE)
        self._query_times = [now + after for after in QUERY_SCHEDULE_S]
        self._trials: dict[Address, _Trial] = {}

    def __repr__(self) -> str:
        return f"CodeClient(has_ticket={self.ticket is not None})"

    @property
    def server_count(self) -> int:
        """The number of servers that have replied that they currently offer a short code."""
        return len(self._trials)

    @property
    def over_at(self) -> float:
        """When the search times out."""
        return self._began + SEARCH_TIMEOUT_S

    @property
    def deadline(self) -> float:
        """The time at which `tick` must next be called."""
        again = min((trial.retransmit_at for trial in self._trials.values()), default=INFINITE)
        return min(again, self._query_times[0] if self._query_times else INFINITE, self.over_at)

    def tick(self, now: float) -> None:
        """Send the discovery query and retransmit unanswered requests, if they are due."""
        if self._query_times and now >= self._query_times[0]:
            self._query_times = [at for at in self._query_times if at > now]
            self._broadcast(datagram(SEEK, self._nonce, b""))
        for server, trial in self._trials.items():
            if now >= trial.retransmit_at:
                trial.retransmit_at = now + RETRANSMIT_INTERVAL_S
                self._transmit(trial.request, server)

    def datagram_received(self, data: bytes, source: Address, now: float) -> None:
        """Handle an untrusted datagram. An invalid one is counted and gets no reply."""
        try:
            kind, nonce, body = split_untrusted(data)
            trial = self._trials.get(source)
            if kind == HERE and nonce == self._nonce:
                if trial is None:  # ignore repeated HERE replies from the same server
                    self._on_here(body, source, now)
            elif trial is None or nonce != trial.nonce:
                raise MalformedBytes("not for this seeker")
            elif kind == ANSWER and trial.key is None:
                self._on_answer(trial, body, source, now)
            elif kind == TICKET and trial.key is not None:
                self.ticket, self.server = open_untrusted(trial.key, nonce, body), source
            else:
                raise MalformedBytes("out of turn")
        except MalformedBytes as error:
            self.counters[f"code: {error}"] += 1

    def _on_here(self, cookie: bytes, source: Address, now: float) -> None:
        if len(self._trials) >= TRIALS_MAX:
            raise MalformedBytes("too many givers")
        side, nonce = SPAKE2_A(self._code, entropy_f=self._entropy, **IDS), self._entropy(NONCE_SIZE)
        request = datagram(OPEN, nonce, cookie + side.start()[1:])
        self._trials[source] = _Trial(nonce, side, request, now + RETRANSMIT_INTERVAL_S)
        self._transmit(request, source)

    def _on_answer(self, trial: _Trial, element: bytes, source: Address, now: float) -> None:
        trial.key = finish_untrusted(trial.side, b"B", element)
        trial.request = datagram(CONFIRM, trial.nonce, confirmation(trial.key, trial.nonce))
        trial.retransmit_at = now + RETRANSMIT_INTERVAL_S
        self._transmit(trial.request, source)
