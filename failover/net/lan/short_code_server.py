"""The server side of the short code protocol.

The server answers discovery queries, checks each client's code, and sends the ticket if the code is right. It does
no I/O itself.

A code can be *listed*, so that the game appears in lists of open games. The server then reveals the code and the
game's title to any client that asks.
"""

import hmac
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from hashlib import blake2s

from spake2 import SPAKE2_B

from failover.errors import MalformedBytes
from failover.net.addresses import Address, pack
from failover.net.lan.short_code_exchange import (
    ANSWER,
    CONFIRM,
    COOKIE_SIZE,
    HERE,
    IDS,
    INFINITE,
    LIST,
    OPEN,
    SEEK,
    TICKET,
    WRONG,
    Entropy,
    Transmit,
    confirmation,
    datagram,
    finish_untrusted,
    listing,
    listing_kind,
    seal,
    split_untrusted,
)
from failover.net.rate_limit import TokenBucket

GUESS_BURST, GUESS_INTERVAL_S = 64, 5.0
"""The server checks this many wrong codes without delay, and regains one check per interval.

In ten minutes, an attacker can therefore try only 184 of the 2^40 possible codes. The burst is for honest joiners,
each of which tries its code on every game on the LAN.
"""
EXCHANGES_MAX, EXCHANGES_PER_SOURCE_MAX = 64, 16
"""The limits on unfinished exchanges. A joiner abandons its other exchanges as soon as one game accepts it."""
EXCHANGE_S = 20.0
"""How long the server keeps the state of a key exchange with a client, in seconds."""
SOURCES_MAX = 64
HERE_RATE, HERE_BURST = 200.0, 200.0
LISTED_RATE, LISTED_BURST = 50.0, 50.0
"""The rate limit on replies to LIST queries, which ask for the open games.

Game menus send LIST queries repeatedly. These queries have their own limit, so that they cannot crowd out the
queries of a player who is joining with a code.
"""
OPEN_RATE, OPEN_BURST = 4.0, 32.0
"""The rate limit on new key exchanges. Each costs the server about 3 ms of elliptic-curve arithmetic."""
COOKIE_S = 10.0


@dataclass(slots=True)
class _Exchange:
    """The server's state for the exchange with one client."""

    source: Address
    side: SPAKE2_B
    opened_with: bytes
    answer: bytes
    began: float
    confirmation: bytes | None = None
    """The MAC with which the client proves that it knows the code, or None until the MAC has arrived.

    The MAC is stored because the server cannot always verify it at once. The server pauses all verification
    after too many wrong codes.
    """
    result: bytes | None = None
    """The TICKET or WRONG datagram for this client, or None until the client's code has been checked.

    The server sends the datagram again whenever the client repeats its CONFIRM.
    """


class CodeServer:
    """Gives the ticket to clients that know one short code. Discard the server once `is_over` returns True.

    Args:
        code: The short code in canonical form.
        ticket: The ticket to send to clients that know the code.
        uses: How many clients may receive the ticket.
        valid_until: When the code expires, on the same clock as `now`.
        entropy: Returns the given number of random bytes.
        transmit: Sends a datagram.
        title: The sanitized title to list with the code, at most 96 bytes of UTF-8, or "" for an unlisted code.
        application_id: The application under which the code is listed, or "" if the application has no id.
        is_on_lan: Whether to allow `GUESS_BURST`. Through a relay, joiners reach only the game that they ask for.
        on_wrong_code: Called with the address of each client whose code was wrong.
    """

    def __init__(
        self,
        *,
        code: str,
        ticket: str,
        uses: int,
        valid_until: float,
        entropy: Entropy,
        transmit: Transmit,
        title: str = "",
        application_id: str = "",
        is_on_lan: bool = True,
        on_wrong_code: Callable[[Address], None] = lambda source: None,
    ) -> None:
        self.counters: Counter[str] = Counter()
        """The number of dropped datagrams, by reason."""
        self.uses = uses
        """How many more clients may receive the ticket."""
        self.valid_until = valid_until
        self.title = title
        """The title shown in lists of open games, or "" if the code is unlisted. It may be changed at any time."""
        self.ticket = ticket
        """The ticket for the next client. It may be replaced at any time, for example if an address changes."""
        self._code = code.encode()
        self._application_id = application_id
        self._entropy = entropy
        self._transmit = transmit
        self._on_wrong_code = on_wrong_code
        self._cookie_key = entropy(32)
        self._exchanges: dict[bytes, _Exchange] = {}
        self._failures: Counter[str] = Counter()
        """For each source IP address, how many of its exchanges ended in a wrong guess or were abandoned."""
        self._seek_limit: TokenBucket | None = None
        self._open_limit: TokenBucket | None = None
        self._list_limit: TokenBucket | None = None
        self._burst_s = (GUESS_BURST - 1) * GUESS_INTERVAL_S if is_on_lan else 0.0
        self.verify_at = -INFINITE
        """The earliest time for the next check. Each wrong code moves it by `GUESS_INTERVAL_S`.

        Copy it to a server that replaces this one, which would otherwise allow another `GUESS_BURST`.
        """

    def __repr__(self) -> str:
        return f"CodeServer(uses={self.uses})"

    # Receiving.

    def datagram_received(self, data: bytes, source: Address, now: float) -> None:
        """Handle an untrusted datagram. An invalid one is counted and gets no reply."""
        self._forget_old(now)
        try:
            kind, nonce, body = split_untrusted(data)
        except MalformedBytes as error:
            self._drop(str(error))
            return
        if kind == SEEK:
            self._seek(nonce, source, now)
        elif kind == OPEN:
            self._open(nonce, body, source, now)
        elif kind == CONFIRM:
            self._confirm(nonce, body, source, now)
        elif kind == LIST:
            self._list(nonce, source, now)
        else:
            self._drop("not for a giver")

    def _seek(self, nonce: bytes, source: Address, now: float) -> None:
        self._seek_limit = self._seek_limit or TokenBucket(HERE_RATE, HERE_BURST, now)
        if not self._is_open(now):
            self._drop("code is used up")
        elif not self._seek_limit.take(now):
            self._drop("seek: too many")
        else:
            self._transmit(datagram(HERE, nonce, self._cookie(source, now)), source)

    def _list(self, nonce: bytes, source: Address, now: float) -> None:
        self._list_limit = self._list_limit or TokenBucket(LISTED_RATE, LISTED_BURST, now)
        kind = listing_kind(nonce, self._application_id)
        if not self.title:
            self._drop("list: not listed")
        elif kind is None:
            self._drop("list: other application")
        elif not self._is_open(now):
            self._drop("code is used up")
        elif not self._list_limit.take(now):
            self._drop("list: too many")
        else:
            self._transmit(datagram(kind, nonce, listing(self._code.decode(), self.title)), source)

    def _open(self, nonce: bytes, body: bytes, source: Address, now: float) -> None:
        cookie, element = body[:COOKIE_SIZE], body[COOKIE_SIZE:]
        fits = [hmac.compare_digest(cookie, self._cookie(source, now - ago)) for ago in (0.0, COOKIE_S)]
        exchange = self._exchanges.get(nonce)
        if not any(fits):
            self._drop("open: wrong cookie")
        elif exchange is not None:
            if exchange.source == source and exchange.opened_with == element:
                self._transmit(exchange.answer, source)
            else:
                self._drop("open: nonce is taken")
        elif not self._is_open(now):
            self._drop("code is used up")
        elif self._has_room(source, now):
            side = SPAKE2_B(self._code, entropy_f=self._entropy, **IDS)
            answer = datagram(ANSWER, nonce, side.start()[1:])
            self._exchanges[nonce] = _Exchange(source, side, element, answer, now)
            self._transmit(answer, source)

    def _has_room(self, source: Address, now: float) -> bool:
        in_progress = [each.source.ip for each in self._exchanges.values() if each.result is None]
        self._open_limit = self._open_limit or TokenBucket(OPEN_RATE, OPEN_BURST, now)
        if len(in_progress) >= EXCHANGES_MAX or in_progress.count(source.ip) >= EXCHANGES_PER_SOURCE_MAX:
            self._drop("open: too many exchanges")
            return False
        if not self._open_limit.take(now):
            self._drop("open: too many")
            return False
        return True

    def _confirm(self, nonce: bytes, mac: bytes, source: Address, now: float) -> None:
        exchange = self._exchanges.get(nonce)
        if exchange is None or exchange.source != source:
            self._drop("confirm: unknown exchange")
        elif exchange.result is not None:
            self._transmit(exchange.result, source)
        elif exchange.confirmation is not None:
            self._drop("confirm: waits already")
        else:
            exchange.confirmation = mac
            self.tick(now)

    # Verifying codes.

    def tick(self, now: float) -> None:
        """Check the codes of the waiting clients, unless the server is pausing after too many wrong guesses."""
        self._forget_old(now)
        if now < self.verify_at or not self._is_open(now):
            return
        # Check the clients whose IP addresses have the fewest failed attempts first. An attacker who keeps
        # guessing then cannot lock out an honest client.
        waiting = [
            (self._failures[each.source.ip], each.began, nonce)
            for nonce, each in self._exchanges.items()
            if each.confirmation is not None and each.result is None
        ]
        for _, _, nonce in sorted(waiting):
            if not self._verify(nonce):
                self.verify_at = max(self.verify_at, now - self._burst_s) + GUESS_INTERVAL_S
            if now < self.verify_at or not self.uses:
                return

    def _verify(self, nonce: bytes) -> bool:
        """Verify a client's proof that it knows the code, and return whether the proof is valid.

        The client is sent either the ticket or a rejection.
        """
        exchange = self._exchanges[nonce]
        assert exchange.confirmation is not None
        try:
            key = finish_untrusted(exchange.side, b"A", exchange.opened_with)
            is_right = hmac.compare_digest(confirmation(key, nonce), exchange.confirmation)
        except MalformedBytes:
            is_right = False
        if not is_right:
            exchange.result = datagram(WRONG, nonce, b"")
            self._transmit(exchange.result, exchange.source)
            self._fail(exchange)
            self._drop("confirm: wrong code")
            self._on_wrong_code(exchange.source)
            return False
        self.uses -= 1
        exchange.result = datagram(TICKET, nonce, seal(key, nonce, self.ticket))
        self._transmit(exchange.result, exchange.source)
        return True

    def _fail(self, exchange: _Exchange) -> None:
        self._failures[exchange.source.ip] += 1
        if len(self._failures) > SOURCES_MAX:
            del self._failures[min(self._failures, key=lambda ip: self._failures[ip])]

    @property
    def deadline(self) -> float:
        """The time at which `tick` must next be called."""
        waits = any(each.confirmation is not None and each.result is None for each in self._exchanges.values())
        return min(self.verify_at if waits and self.uses else INFINITE, self.over_at)

    @property
    def over_at(self) -> float:
        """The time at which the server can be discarded.

        Two conditions must hold by then. First, the code has expired or has no uses left. Second, every finished
        exchange has expired, so the server no longer has to retransmit a lost result.
        """
        finished = (each.began + EXCHANGE_S for each in self._exchanges.values() if each.result is not None)
        last = max(finished, default=-INFINITE)
        return max(last, self.valid_until if self.uses else -INFINITE)

    def is_over(self, now: float) -> bool:
        """Return whether the server can be discarded.

        That is the case once the code is no longer valid and no client can still ask for a lost ticket to be
        resent.
        """
        return now >= self.over_at

    def _is_open(self, now: float) -> bool:
        return self.uses > 0 and now < self.valid_until

    def _forget_old(self, now: float) -> None:
        for nonce, exchange in list(self._exchanges.items()):
            if now >= exchange.began + EXCHANGE_S:
                del self._exchanges[nonce]
                if exchange.result is None:
                    self._fail(exchange)

    def _cookie(self, source: Address, now: float) -> bytes:
        """Compute the cookie with which a client proves that it receives datagrams sent to `source`."""
        slot = int(now // COOKIE_S).to_bytes(8, "little", signed=True)
        return blake2s(slot + pack(source), key=self._cookie_key, digest_size=COOKIE_SIZE).digest()

    def _drop(self, reason: str) -> None:
        self.counters[f"code: {reason}"] += 1
