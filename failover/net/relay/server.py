"""The relay server: registers clients, and forwards datagrams and short code exchanges between them.

All state is soft. After a restart, the clients register and claim their slots again.
"""

import hmac
from collections import Counter
from collections.abc import Callable

from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey

from failover.errors import MalformedBytes
from failover.ids import MemberId, mutable
from failover.net import addresses
from failover.net.addresses import Address, short_id
from failover.net.rate_limit import TokenBucket
from failover.net.relay import protocol, quotas
from failover.net.relay.names import NO_ACCESS_KEY
from failover.net.relay.protocol import (
    INDEX_SIZE,
    NO_TARGET,
    SEALED_HEAD,
    SEALED_SIZE_MAX,
    SEALED_SIZE_MIN,
    SLOT_SIZE,
    Operation,
    Refusal,
    Session,
    mac,
)
from failover.net.relay.quotas import ClientQuota, Limits, NetworkQuota, TrafficQuota
from failover.net.relay.slots import Slots

COOKIE_S = 10.0
IDLE_S = 45.0
"""A client is dropped after this many seconds without a datagram. Clients send a keepalive every 10 s."""
SWEEP_INTERVAL_S = 5.0
STARTING_S = 15.0
"""For this many seconds after the relay starts, the clients of its previous run may still return."""
_STAMP_SIZE = 8
_FORWARD = int(Operation.FORWARD)


@mutable
class _Client:
    session: Session
    address: Address
    mailbox: bytes
    cookie: bytes
    """The cookie that the client registered with. It starts with a timestamp, so newer cookies sort later."""
    welcome: bytes
    """The WELCOME datagram, which is sent again if the client repeats its REGISTER."""
    network: NetworkQuota
    quota: ClientQuota
    seen_at: float
    asked_slot: bytes = b""
    """The slot that the client last asked for. Only that slot's members can send it an answer."""

    @property
    def handle(self) -> bytes:
        """Identifies the client to the other side of a short code exchange."""
        return self.network.tag + self.session.index


class RelayServer:
    """A relay without I/O. Its methods never raise because of network input, and its memory is bounded.

    Args:
        entropy: Returns the given number of random bytes.
        now: The current time, on the clock that the methods' `now` arguments use.
        access_key: The key that clients must know, from `names.access_key_of`.
        limits: The quotas.
    """

    def __init__(
        self,
        *,
        entropy: Callable[[int], bytes],
        now: float,
        access_key: bytes = NO_ACCESS_KEY,
        limits: Limits | None = None,
    ) -> None:
        self._entropy, self._access_key = entropy, access_key
        self._limits = limits or Limits()
        self._started_at = now
        self._private_key = X25519PrivateKey.from_private_bytes(entropy(32))
        self._public_key = self._private_key.public_key().public_bytes_raw()
        self._secret = entropy(32)
        self._clients: dict[bytes, _Client] = {}
        """The clients by session index."""
        self._mailboxes: dict[bytes, _Client] = {}
        self._networks: dict[bytes, NetworkQuota] = {}
        self._slots = Slots()
        self._traffic = TrafficQuota(self._limits, now)
        self._registration_limit = TokenBucket(quotas.REGISTRATIONS_PER_S, quotas.REGISTRATIONS_BURST, now)
        self.outbox: list[tuple[bytes, Address]] = []
        """The datagrams to send, with their destinations. The caller sends them and clears the list."""
        self.deadline = now + SWEEP_INTERVAL_S
        """When `tick` must next be called."""
        self.dropped: Counter[str] = Counter()
        """The number of dropped datagrams, by reason."""
        self.registrations = self.forwarded_datagrams = self.forwarded_bytes = 0

    @property
    def client_count(self) -> int:
        """The number of registered clients."""
        return len(self._clients)

    @property
    def slot_count(self) -> int:
        """The number of open codes."""
        return len(self._slots)

    def datagram_received(self, data: bytes, source: Address, now: float) -> None:
        """Handle an untrusted datagram. An invalid one is counted in `dropped`.

        Forwarding is written out in this method, because function calls are a large part of its cost.
        """
        client = self._clients.get(data[4:8]) if data[:4] == SEALED_HEAD else None
        try:
            if client is None or client.address != source or not SEALED_SIZE_MIN <= len(data) <= SEALED_SIZE_MAX:
                reason = self._on_sessionless(data, source, now)
            else:
                operation, target, payload = client.session.open_untrusted(data)
                client.seen_at = now
                reason = self._traffic.charge(client.quota, client.network, len(data), now)
                if reason is None and operation == _FORWARD and (recipient := self._mailboxes.get(target)):
                    self.outbox.append(
                        (recipient.session.seal(_FORWARD, client.mailbox, payload), recipient.address)
                    )
                    self.forwarded_datagrams += 1
                    self.forwarded_bytes += len(data)
                    return
                reason = reason or self._on_operation(client, operation, target, payload, now)
        except MalformedBytes as error:
            reason = str(error)
        if reason is not None:
            self.dropped[reason] += 1

    def tick(self, now: float) -> None:
        """Drop the clients that have stopped sending, if the periodic sweep is due."""
        if now < self.deadline:
            return
        self.deadline, oldest = now + SWEEP_INTERVAL_S, now - IDLE_S
        for client in [each for each in self._clients.values() if each.seen_at < oldest]:
            self._remove(client)
        for key in [key for key, each in self._networks.items() if not each.clients and each.is_unused(now)]:
            del self._networks[key]

    # Registration. Like the other handlers, these methods return the reason for dropping the datagram, or None.

    def _on_sessionless(self, data: bytes, source: Address, now: float) -> str | None:
        if protocol.is_sealed(data):
            # A client at a new address must prove that address, too. Otherwise, it could direct its game's traffic
            # at a victim.
            self.outbox.append((protocol.pack(protocol.RESET, data[4:8], b""), source))
            return "unknown session"
        kind, fields = protocol.split_untrusted(data)
        if kind == protocol.REGISTER:
            return self._on_register(*fields, source=source, now=now)
        if kind != protocol.HELLO:
            return "malformed"
        cookie = self._cookie(int((now - self._started_at) * 1e6).to_bytes(_STAMP_SIZE, "big"), source)
        self.outbox.append((protocol.pack(protocol.CHALLENGE, fields[0], cookie, self._public_key), source))
        return None

    def _cookie(self, stamp: bytes, source: Address) -> bytes:
        return stamp + mac(self._secret, b"cookie", stamp + str(source).encode())

    def _on_register(self, *fields: bytes, source: Address, now: float) -> str | None:
        nonce, cookie, public, access_proof, key_proof = fields
        stamp, transcript = cookie[:_STAMP_SIZE], nonce + cookie + public
        is_fresh = now - self._started_at - int.from_bytes(stamp, "big") / 1e6 < COOKIE_S
        if not (is_fresh and hmac.compare_digest(cookie, self._cookie(stamp, source))):
            return "wrong cookie"
        previous = self._mailboxes.get(short_id(MemberId(public)))
        if previous is not None and cookie == previous.cookie:
            self.outbox.append((previous.welcome, source))
            return None
        if previous is not None and stamp < previous.cookie[:_STAMP_SIZE]:
            return "replayed"
        has_access = hmac.compare_digest(access_proof, mac(self._access_key, b"access", transcript))
        if self._access_key != NO_ACCESS_KEY and not has_access:
            return self._refuse(Refusal.ACCESS_KEY, nonce, source)
        network = self._network_of(source, now)
        if network is None or (previous is None and len(self._clients) >= self._limits.clients):
            return self._refuse(Refusal.FULL, nonce, source)
        is_replacement = previous is not None and previous.network is network
        if network.clients >= self._limits.clients_per_network and not is_replacement:
            return self._refuse(Refusal.NETWORK_QUOTA, nonce, source)
        if not (network.registrations.take(now) and self._registration_limit.take(now)):
            return "too many registrations"
        secret = protocol.shared_secret_untrusted(self._private_key, public, transcript)
        if not hmac.compare_digest(key_proof, mac(secret, b"register", b"")):
            return "not authentic"
        if previous is not None:
            self._remove(previous)
        session, welcome = self._new_session(secret, nonce, source)
        mailbox, quota = short_id(MemberId(public)), ClientQuota(self._limits, now)
        client = _Client(session, source, mailbox, cookie, welcome, network, quota, now)
        self._clients[session.index] = self._mailboxes[mailbox] = client
        network.clients += 1
        self.registrations += 1
        self.outbox.append((welcome, source))
        return None

    def _new_session(self, secret: bytes, nonce: bytes, source: Address) -> tuple[Session, bytes]:
        """Create a session, and return it with its WELCOME datagram."""
        index, salt = self._entropy(INDEX_SIZE), self._entropy(protocol.SALT_SIZE)
        while index in self._clients:
            index = self._entropy(INDEX_SIZE)
        observed = addresses.pack(source).ljust(addresses.PACKED_SIZE_MAX, b"\0")
        proof = mac(secret, b"welcome", index + salt + observed)
        welcome = protocol.pack(protocol.WELCOME, nonce, index, salt, observed, proof)
        return Session(secret, index, salt, is_client=False), welcome

    def _network_of(self, source: Address, now: float) -> NetworkQuota | None:
        """Return the quota record of the source's network, or None if there is no room for another record."""
        key = quotas.network_of(source)
        if key not in self._networks and len(self._networks) < 2 * self._limits.clients:
            self._networks[key] = NetworkQuota(self._limits, mac(self._secret, b"network", key)[:4], now)
        return self._networks.get(key)

    def _refuse(self, refusal: Refusal, nonce: bytes, source: Address) -> str:
        self.outbox.append((protocol.pack(protocol.REFUSED, nonce, bytes([refusal]), b""), source))
        return f"refused: {refusal.name.lower().replace('_', ' ')}"

    def _remove(self, client: _Client) -> None:
        del self._clients[client.session.index], self._mailboxes[client.mailbox]
        client.network.clients -= 1
        self._slots.release_all(client.session.index)

    # Registered clients.

    def _on_operation(
        self, client: _Client, operation: int, target: bytes, payload: bytes, now: float
    ) -> str | None:
        number, other = target[:SLOT_SIZE], target[SLOT_SIZE:]
        match operation:
            case Operation.FORWARD:
                self._send(client, Operation.ABSENT, target)
                return "unknown mailbox"
            case Operation.PING:
                self._send(client, Operation.PING, NO_TARGET)
            case Operation.BYE:
                self._remove(client)
            case Operation.CLAIM if len(payload) == protocol.TOKEN_SIZE:
                holds = self._slots.claim(client.session.index, number, payload, now)
                self._send(client, Operation.CLAIM, target, bytes([holds]))
            case Operation.RELEASE:
                self._slots.release(client.session.index, number)
            case Operation.ASK if payload:
                return self._on_ask(client, number, other, payload, now)
            case Operation.ANSWER:
                return self._on_answer(client, number, other, payload)
            case _:
                return "malformed"
        return None

    def _on_ask(self, joiner: _Client, number: bytes, other: bytes, payload: bytes, now: float) -> str | None:
        """Pass a joiner's datagram to one of the members that serve a slot.

        `other` is the handle of a member that has answered before, or else the joiner's attempt number. The first
        attempt goes to the member that was active last, and further attempts go to the others in turn. A member
        that has crashed therefore delays a joiner by only one attempt.
        """
        slot = self._slots.get(number)
        # Require the cost of a miss in either case. Otherwise, a scan could continue at the lower cost of a hit.
        if not joiner.network.asks.has(now, quotas.MISS_COST):
            return "too many code requests"
        joiner.network.asks.take(now, quotas.MISS_COST if slot is None else 1.0)
        if slot is None:
            is_starting = now - self._started_at < STARTING_S
            self._send(joiner, Operation.NO_SLOT, number + other, bytes([is_starting]))
            return "unknown slot"
        if not slot.asks.take(now):
            return "too many code requests"
        members = sorted((self._clients[index] for index in slot.claimants), key=lambda each: -each.seen_at)
        in_turn = members[int.from_bytes(other, "little") % len(members)]
        member = next((each for each in members if each.handle == other), in_turn)
        joiner.asked_slot = number
        self._send(member, Operation.ASK, number + joiner.handle, payload)
        return None

    def _on_answer(self, member: _Client, number: bytes, other: bytes, payload: bytes) -> str | None:
        slot, joiner = self._slots.get(number), self._clients.get(other[-INDEX_SIZE:])
        if slot is None or member.session.index not in slot.claimants:
            return "unsolicited answer"
        if joiner is None or joiner.asked_slot != number:
            return "unsolicited answer"
        self._send(joiner, Operation.ANSWER, number + member.handle, payload)
        return None

    def _send(self, client: _Client, operation: int, target: bytes, payload: bytes = b"") -> None:
        self.outbox.append((client.session.seal(operation, target, payload), client.address))
