"""The client side of the short code protocol, with which a joining player obtains a ticket.

The client discovers the servers on the LAN, and tries the player's code once on each server. It does no I/O
itself.
"""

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
    WRONG,
    Entropy,
    Transmit,
    confirmation,
    datagram,
    finish_untrusted,
    open_untrusted,
    split_untrusted,
)

SEARCH_S = 2.7
"""How long the client searches if no server has answered, or if all servers have rejected the code, in seconds.

Even then, the right server may be missing only because of packet loss, or because it has just crashed. This time
is long enough for another member to take the code over (see `node.discovery.shared_codes`).
"""
SEARCH_TIMEOUT_S = 12.0
"""How long the client tries while an exchange is unfinished, in seconds.

After too many wrong codes, a server checks only one code every 5 seconds. This timeout is long enough to wait
through two of those pauses.
"""
QUERY_INTERVAL_S = 0.25
"""The interval between discovery queries. It is short because broadcasts are often lost, especially on Wi-Fi."""
RETRANSMIT_INTERVAL_S = 0.3
TRIALS_MAX = 32
DUPLICATE_DELAY_S = 1.0
"""How long the client skips a server that has the same port as one on loopback, in seconds.

A game on this computer answers on every interface, and each exchange costs about 10 ms of CPU time on each side.
The other address is still tried later, because it could belong to another computer.
"""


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
    """When to send `request` again, or `INFINITE` once the server has rejected the code."""
    key: bytes | None = None


class CodeClient:
    """Exchanges a short code for a ticket. `ticket` is set once a server with the same code has sent it.

    Args:
        code: The short code in canonical form.
        entropy: Returns the given number of random bytes.
        transmit: Sends a datagram.
        call: Broadcasts a datagram to the LAN.
        now: The start time of the search.
        search_s: How long to search while no exchange is unfinished.
        nonce: The nonce of the discovery queries. By default, it is random.
    """

    def __init__(
        self,
        *,
        code: str,
        entropy: Entropy,
        transmit: Transmit,
        call: Callable[[bytes], None],
        now: float,
        search_s: float = SEARCH_S,
        nonce: bytes | None = None,
    ) -> None:
        self.counters: Counter[str] = Counter()
        self.ticket: str | None = None
        self.server: Address | None = None
        """The address that `ticket` came from."""
        self._code = code.encode()
        self._entropy = entropy
        self._transmit = transmit
        self._broadcast = call
        self._began = self._query_at = now
        self._search_s = search_s
        self._nonce = nonce or entropy(NONCE_SIZE)
        self._trials: dict[Address, _Trial] = {}

    def __repr__(self) -> str:
        return f"CodeClient(has_ticket={self.ticket is not None})"

    @property
    def server_count(self) -> int:
        """The number of servers that have replied that they currently offer a short code."""
        return len(self._trials)

    @property
    def is_undecided(self) -> bool:
        """Whether a server has responded, but has not rejected the code."""
        return any(trial.retransmit_at < INFINITE for trial in self._trials.values())

    @property
    def over_at(self) -> float:
        """When the search times out. The time changes as exchanges begin and end."""
        return self._began + (SEARCH_TIMEOUT_S if self.is_undecided else self._search_s)

    @property
    def deadline(self) -> float:
        """The time at which `tick` must next be called."""
        again = min((trial.retransmit_at for trial in self._trials.values()), default=INFINITE)
        return min(again, self._query_at, self.over_at)

    def tick(self, now: float) -> None:
        """Send the discovery query and retransmit unanswered requests, if they are due."""
        if now >= self._query_at:
            self._query_at = now + QUERY_INTERVAL_S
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
                is_duplicate = Address("127.0.0.1", source.port) in self._trials
                if trial is None and not (is_duplicate and now < self._began + DUPLICATE_DELAY_S):
                    self._on_here(body, source, now)
            elif trial is None or nonce != trial.nonce:
                raise MalformedBytes("not for this seeker")
            elif kind == ANSWER and trial.key is None:
                self._on_answer(trial, body, source, now)
            elif kind == TICKET and trial.key is not None:
                self.ticket, self.server = open_untrusted(trial.key, nonce, body), source
            elif kind == WRONG and trial.key is not None:
                # A rejection cannot be authenticated, because the two sides share no key. A forged one ends only
                # this exchange's retransmissions, and the ticket is still accepted if it arrives.
                trial.retransmit_at = INFINITE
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
