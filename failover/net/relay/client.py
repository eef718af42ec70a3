"""Keeps one registration with a relay server alive, and sends and receives datagrams through it."""

import hmac
import math
from collections import Counter
from collections.abc import Callable, Mapping

from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey

from failover.errors import MalformedBytes
from failover.ids import mutable
from failover.net import addresses
from failover.net.addresses import Address
from failover.net.relay import protocol
from failover.net.relay.names import RelayName
from failover.net.relay.protocol import NO_TARGET, SLOT_SIZE, TARGET_SIZE, Operation, Refusal, Session, mac

RETRY_MIN_S, RETRY_MAX_S = 0.25, 1.0
OUTAGE_S, OUTAGE_RETRY_S = 60.0, 2.5
"""After `OUTAGE_S` seconds without a registration, the client retries only every `OUTAGE_RETRY_S` seconds."""
REFUSED_RETRY_S = 10.0
REGISTER_SENDS_MAX = 3
"""How often one REGISTER is sent before the client starts over with a HELLO."""
KEEPALIVE_S = 10.0
"""The interval between keepalives. A NAT may drop a mapping after 30 s without traffic."""
PROBE_S, IN_USE_S = 1.0, 2.0
"""For `IN_USE_S` seconds after forwarded traffic, the client pings the relay after `PROBE_S` idle seconds."""
UNANSWERED_MAX = 3
TAKEN_RETRY_S = 5.0
_REFUSALS: dict[int, tuple[str, str]] = {
    Refusal.ACCESS_KEY: (
        "access key",
        "did not accept the access key; name the relay as KEY@HOST, with its operator's key",
    ),
    Refusal.FULL: ("full", "is full; try again later, or use another relay"),
    Refusal.NETWORK_QUOTA: (
        "network quota",
        "has too many players from this network; try again later, or use another relay",
    ),
}
"""The `cause` of each refusal, and the end of the sentence for `problem`."""
_OTHER_REFUSAL = ("refused", "refused this computer; ask its operator")


@mutable
class _Registration:
    nonce: bytes
    began_at: float
    retry_at: float
    retry_s: float = RETRY_MIN_S
    hellos: int = 0
    request: bytes = b""
    """The REGISTER datagram, or empty until a CHALLENGE has arrived.

    The same datagram is retransmitted, because each new one would replace the session of the previous one.
    """
    request_sends: int = 0
    secret: bytes = b""


def _ignore(*_: object) -> None:
    pass


class RelayClient:
    """The client side of the relay protocol, without I/O. It is idle until `set_addresses` is called.

    Args:
        name: The relay.
        private_key: The X25519 key whose public key identifies this client's mailbox.
        transmit: Sends a datagram.
        entropy: Returns the given number of random bytes.
        counters: Counts dropped datagrams, by reason.
    """

    def __init__(
        self,
        name: RelayName,
        private_key: bytes,
        transmit: Callable[[bytes, Address], None],
        entropy: Callable[[int], bytes],
        counters: Counter[str],
    ) -> None:
        self.name = name
        self._private_key = X25519PrivateKey.from_private_bytes(private_key)
        self._transmit, self._entropy, self._counters = transmit, entropy, counters
        self._addresses: tuple[Address, ...] = ()
        self._server = Address("", 0)
        """The one of `_addresses` that has responded."""
        self._session: Session | None = None
        self._registration: _Registration | None = None
        self._sent_at = self._received_at = self._used_at = self._pinged_at = -math.inf
        self._unanswered = 0
        self._tokens: dict[bytes, bytes] = {}
        self._claim_at = math.inf
        self.claims: dict[bytes, bool] = {}
        """For each slot that the relay has responded about, whether this client's claim holds."""
        self.refusal = ""
        """Why the relay refused the latest registration, as the end of a sentence, or ""."""
        self._refusal_cause = ""
        self.public_address: Address | None = None
        """This client's address as the relay last saw it."""
        self.round_trip_s: float | None = None
        self.on_registered: Callable[[float], None] = _ignore
        self.on_forwarded: Callable[[bytes, bytes, float], None] = _ignore
        """Called with a datagram, its sender's mailbox and the time."""
        self.on_absent: Callable[[bytes, float], None] = _ignore
        """Called with a mailbox that the relay does not know, and the time."""
        self.on_exchange: Callable[[int, bytes, bytes], None] = _ignore
        """Called with the operation, the target and the payload of each ASK, ANSWER and NO_SLOT."""

    @property
    def is_registered(self) -> bool:
        """Whether the relay knows this client and is responding."""
        return self._session is not None

    @property
    def cause(self) -> str:
        """The kind of `problem`. `RelayStatus.cause` lists the values."""
        if self._session is not None:
            return ""
        if self.refusal:
            return self._refusal_cause
        return "unresponsive" if self._addresses else "unresolved"

    @property
    def problem(self) -> str:
        """Why this client is not registered and what to do about it, in one line, or "" if it is registered."""
        if self._session is not None:
            return ""
        if self.refusal:
            return f"the relay {self.name} {self.refusal}"
        if not self._addresses:
            return f"cannot resolve the relay {self.name}; check its spelling and your internet connection"
        return (
            f"the relay {self.name} does not respond; check its name and port, that it is running, and that "
            "this network allows UDP"
        )

    def set_addresses(self, found: tuple[Address, ...], now: float) -> None:
        """Set the relay's IP addresses. If they have changed and there is no session, try them at once."""
        if set(found) != set(self._addresses):
            self._addresses = found
            if self._session is None:
                self._start_registration(now)

    def close(self, now: float) -> None:
        """End the session, so that the relay frees it and its slots at once."""
        self.send(Operation.BYE, NO_TARGET, b"", now)
        self._session = self._registration = None

    # Sending.

    def send(self, operation: int, target: bytes, payload: bytes, now: float) -> bool:
        """Send one operation, best effort. Return False if this client is not registered."""
        if self._session is None:
            return False
        self._sent_at = now
        self._transmit(self._session.seal(operation, target, payload), self._server)
        return True

    def forward(self, datagram: bytes, mailbox: bytes, now: float) -> None:
        """Send a datagram to another client."""
        self._used_at = now
        if not self.send(Operation.FORWARD, mailbox, datagram, now):
            self._counters["server: not registered"] += 1

    def probe(self, now: float) -> float:
        """Ping the relay as often as if it were in use, and return the seconds since its last datagram."""
        self._used_at = now
        return now - self._received_at

    def prepare_last(self, datagram: bytes, mailbox: bytes) -> tuple[list[bytes], Address] | None:
        """Return what to send, and where, to forward a datagram after this process has ended."""
        return None if self._session is None else (self._session.seal_last(mailbox, datagram), self._server)

    def set_claims(self, tokens: Mapping[bytes, bytes], now: float) -> None:
        """Set the slots to serve, each with its token. The claims are renewed after every new registration."""
        for slot in self._tokens.keys() - tokens.keys():
            self.claims.pop(slot, None)
            self.send(Operation.RELEASE, slot.ljust(TARGET_SIZE, b"\0"), b"", now)
        has_new = not tokens.keys() <= self._tokens.keys()
        self._tokens = dict(tokens)
        if has_new:
            self._send_claims(now)

    def _send_claims(self, now: float) -> None:
        pending = [slot for slot in self._tokens if not self.claims.get(slot)]
        for slot in pending:
            self.send(Operation.CLAIM, slot.ljust(TARGET_SIZE, b"\0"), self._tokens[slot], now)
        are_taken = all(slot in self.claims for slot in pending)
        self._claim_at = now + (TAKEN_RETRY_S if are_taken else RETRY_MAX_S / 2) if pending else math.inf

    # Timers.

    @property
    def deadline(self) -> float:
        """When `tick` must next be called."""
        if self._session is None:
            return self._registration.retry_at if self._registration is not None else math.inf
        return min(self._ping_at(), self._claim_at)

    def _ping_at(self) -> float:
        if self._unanswered:
            return self._pinged_at + PROBE_S
        # Both directions count: a NAT and the relay need outgoing datagrams, and only incoming ones show that
        # the relay is running.
        quiet_since = min(self._sent_at, self._received_at)
        return quiet_since + (PROBE_S if quiet_since < self._used_at + IN_USE_S else KEEPALIVE_S)

    def tick(self, now: float) -> None:
        """Send the retransmissions and keepalives that are due."""
        if self._session is None:
            if self._registration is not None and now >= self._registration.retry_at:
                self._retry_registration(self._registration, now)
            return
        if now >= self._claim_at:
            self._send_claims(now)
        if now >= self._ping_at():
            if self._unanswered >= UNANSWERED_MAX:
                self._start_registration(now)
            else:
                self._unanswered, self._pinged_at = self._unanswered + 1, now
                self.send(Operation.PING, NO_TARGET, b"", now)

    # Registration.

    def _start_registration(self, now: float) -> None:
        self._session = None
        self.claims.clear()
        self._registration = _Registration(self._entropy(protocol.NONCE_SIZE), now, now)
        self._retry_registration(self._registration, now)

    def _retry_registration(self, registration: _Registration, now: float) -> None:
        if registration.request and registration.request_sends < REGISTER_SENDS_MAX:
            registration.request_sends += 1
            self._pinged_at = now
            self._transmit(registration.request, self._server)
        else:
            # IPv4 gets a head start. A computer knows its own IPv6 address, but needs the relay to learn the
            # IPv4 address of its NAT.
            preferred = [each for each in self._addresses if ":" not in each.ip and not registration.hellos]
            registration.request, registration.hellos = b"", registration.hellos + 1
            for address in preferred or self._addresses:
                self._transmit(protocol.pack(protocol.HELLO, registration.nonce, b""), address)
        delay_s = registration.retry_s if now - registration.began_at < OUTAGE_S else OUTAGE_RETRY_S
        registration.retry_at = now + delay_s * (1 + self._entropy(1)[0] / 1024)
        registration.retry_s = min(2 * registration.retry_s, RETRY_MAX_S)

    def _on_challenge(self, registration: _Registration, fields: tuple[bytes, ...], now: float) -> None:
        nonce, cookie, relay_key = fields
        public = self._private_key.public_key().public_bytes_raw()
        transcript = nonce + cookie + public
        secret = protocol.shared_secret_untrusted(self._private_key, relay_key, transcript)
        proofs = mac(self.name.access_key, b"access", transcript), mac(secret, b"register", b"")
        registration.request = protocol.pack(protocol.REGISTER, nonce, cookie, public, *proofs)
        registration.secret, registration.request_sends = secret, 0
        self._retry_registration(registration, now)

    def _on_welcome(self, registration: _Registration, fields: tuple[bytes, ...], now: float) -> None:
        _, index, salt, observed, proof = fields
        if not hmac.compare_digest(proof, mac(registration.secret, b"welcome", index + salt + observed)):
            raise MalformedBytes("not authentic")
        self.public_address = addresses.unpack_untrusted(observed, 0)[0]
        self._session, self._registration = Session(registration.secret, index, salt, is_client=True), None
        self._sent_at = self._received_at = now
        self._unanswered, self.refusal, self.round_trip_s = 0, "", now - self._pinged_at
        self._send_claims(now)
        self.on_registered(now)

    # Receiving.

    def datagram_received(self, data: bytes, source: Address, now: float) -> None:
        """Handle an untrusted datagram. An invalid one is counted and gets no reply."""
        try:
            if source != self._server and source not in self._addresses:
                raise MalformedBytes("unexpected")
            if self._session is not None and protocol.is_sealed(data):
                self._on_operation(*self._session.open_untrusted(data), now)
            else:
                self._on_unsealed(data, source, now)
        except MalformedBytes as error:
            self._counters[f"server: {error}"] += 1

    def _on_unsealed(self, data: bytes, source: Address, now: float) -> None:
        kind, fields = protocol.split_untrusted(data)
        registration = self._registration
        if kind == protocol.RESET and self._session is not None and fields[0] == self._session.index:
            self._start_registration(now)
        elif registration is None or fields[0] != registration.nonce:
            raise MalformedBytes("unexpected")
        elif kind == protocol.CHALLENGE and not registration.request:
            self._server = source
            self._on_challenge(registration, fields, now)
        elif kind == protocol.WELCOME and registration.request:
            self._on_welcome(registration, fields, now)
        elif kind == protocol.REFUSED and registration.request:
            self._refusal_cause, self.refusal = _REFUSALS.get(fields[1][0], _OTHER_REFUSAL)
            registration.request, registration.retry_at = b"", now + REFUSED_RETRY_S
        else:
            raise MalformedBytes("unexpected")

    def _on_operation(self, operation: int, target: bytes, payload: bytes, now: float) -> None:
        if operation == Operation.PING and self._unanswered == 1:
            self.round_trip_s = now - self._pinged_at
        self._received_at, self._unanswered = now, 0
        slot = target[:SLOT_SIZE]
        match operation:
            case Operation.FORWARD:
                self._used_at = now
                self.on_forwarded(payload, target, now)
            case Operation.ABSENT:
                self.on_absent(target, now)
            case Operation.CLAIM | Operation.ASK if slot not in self._tokens:  # the relay has missed a RELEASE
                self.send(Operation.RELEASE, target, b"", now)
            case Operation.CLAIM:
                self.claims[slot] = payload == b"\1"
            case Operation.ASK | Operation.ANSWER | Operation.NO_SLOT:
                self.on_exchange(operation, target, payload)
