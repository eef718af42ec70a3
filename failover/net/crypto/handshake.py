"""The handshake, and the encoding of its datagrams.

docs/reference/wire-format.md has the byte layouts. The design follows WireGuard. A member's ID is its static
X25519 public key, so the initiator knows the responder's key in advance. The Noise IKpsk2 key exchange (`noise`)
therefore takes one round trip:

    initiator                            responder
        | --- INITIATION --------------------> |   checks mac1
        | <-- COOKIE ------------------------- |   only under load
        | --- INITIATION with mac2 ----------> |   only after a COOKIE
        | <-- RESPONSE ----------------------- |   the channel is provisional
        | --- DATA (a PING) -----------------> |   the channel is confirmed

Each step guards against a different threat:

1. `mac1` filters out outsiders. Its key is derived from the receiver's static key and from the *entry key*, a
   secret that only members and ticket holders know. A datagram with an invalid `mac1` gets no reply. Rejecting it
   is cheap, because its body is hashed only once, even if several versions of the entry key are tried.
2. `mac2` proves that the source address is not spoofed. Its key is a cookie that the responder sent to that
   address (`cookies`). Without a cookie, `mac2` is all zeros. A responder under load requires a valid `mac2` and
   applies rate limits (`handshake_limits`) before it starts a key exchange.
3. Noise authenticates both static keys and mixes in a pre-shared key (PSK). Members use the cluster's PSK, and a
   joiner uses its invite's secret. The Noise prologue binds the handshake to the cluster ID.
4. The payload contains two counters: the incarnation counts process starts, and the attempt counts initiations.
   They let the responder reject replays without a clock (`handshake_replay`). The incarnation also reveals a
   storage file that was copied or rolled back (`copy_detection`).
5. The PSK is mixed in only at the RESPONSE, so an INITIATION does not prove that its sender knows the PSK. The
   first valid DATA datagram is that proof. Until it arrives, the responder sends nothing on the new channel and
   does not trust the payload.

INITIATION and RESPONSE are both padded to 1,152 bytes, so a completed handshake proves that the path carries
full-size datagrams. No reply is larger than its request, so the handshake cannot be used for amplification
attacks.

The state machines of the two sides are in `peer.initiator` (retries and backoff) and `peer.responder` (checks).
"""

from __future__ import annotations

import hmac
from hashlib import blake2s
from struct import Struct

from failover.errors import MalformedBytes
from failover.ids import NO_GENERATION, ClusterId, Generation, immutable
from failover.net import addresses
from failover.net.addresses import Address
from failover.net.crypto import cookies
from failover.net.crypto.copy_detection import NO_INCARNATION, SEAL_SIZE, SealedIncarnation
from failover.net.datagram import DATAGRAM_SIZE_MAX, VERSION

TYPE_INITIATION, TYPE_RESPONSE = 1, 2
HANDSHAKE_SIZE = DATAGRAM_SIZE_MAX
MAC1_OFFSET, MAC2_OFFSET = 1120, 1136
INITIATION_PAYLOAD_SIZE = 1016
RESPONSE_PAYLOAD_SIZE = 1060
INVITE_ID_SIZE = 16
NAME_SIZE_MAX = 64
NO_INVITE = bytes(INVITE_ID_SIZE)
NO_MAC2 = bytes(16)

_INITIATION = Struct(f"<QQ{SEAL_SIZE}sIBBI16s16sB")
_RESPONSE = Struct(f"<QQ{SEAL_SIZE}sQ{SEAL_SIZE}sB16s")


@immutable
class InitiationPayload:
    """The initiator's description of itself, encrypted inside an INITIATION."""

    incarnation: int
    """A number that increases each time the initiator's process starts.

    The initiator saves the number to its storage before it sends any datagram.
    """
    previous_incarnation: int
    """The value of `incarnation` in the initiator's previous run, according to the initiator's storage.

    If the responder has seen a number between this one and `incarnation`, that storage has missed a run. It must
    then be a copy or a restored backup.
    """
    attempt: int
    """A counter that increases with every INITIATION that this process sends, so that replays can be rejected."""
    version_min: int
    version_max: int
    secrets_version: int
    """The version of the cluster's shared secrets from which the pre-shared key is taken.

    This field is ignored if `invite_id` is set.
    """
    invite_id: bytes
    """The 16-byte ID of the invite that a joiner is using, or all zeros if the initiator is a member.

    For a joiner, the invite's secret is the handshake's pre-shared key.
    """
    name: str
    """The initiator's display name, at most 64 bytes of UTF-8."""
    addresses: tuple[Address, ...] = ()
    """Candidate addresses at which the initiator claims to be reachable. They are unverified."""
    seal: bytes = NO_INCARNATION.seal
    """A nonce and a MAC that prove that the initiator issued the number `incarnation`.

    The responder cannot verify this value. It only stores the value, and sends it back as evidence if the
    initiator later runs from a copy of its storage. See `copy_detection`.
    """
    generation: Generation = NO_GENERATION
    """The ID of the branch of the cluster's history that the initiator is on.

    Members on different branches can complete a handshake. However, the only messages that they may exchange are
    the ones in JOIN frames, which are used for joining and for comparing histories.
    """

    def pack(self) -> bytes:
        """Encode the payload, zero-padded to 1,016 bytes."""
        name = self.name.encode()
        head = _INITIATION.pack(
            self.incarnation,
            self.previous_incarnation,
            self.seal,
            self.attempt,
            self.version_min,
            self.version_max,
            self.secrets_version,
            self.generation,
            self.invite_id,
            len(name),
        )
        packed = head + name + addresses.pack_list(self.addresses)
        return packed.ljust(INITIATION_PAYLOAD_SIZE, b"\0")

    @classmethod
    def unpack_untrusted(cls, data: bytes) -> InitiationPayload:
        """Decode a payload. Raises MalformedBytes unless `data` is exactly what `pack` would produce."""
        if len(data) != INITIATION_PAYLOAD_SIZE:
            raise MalformedBytes(f"an initiation payload must be {INITIATION_PAYLOAD_SIZE} bytes, got {len(data)}")
        head = _INITIATION.unpack_from(data)
        incarnation, previous, seal, attempt, low, high, version, generation, invite_id, name_size = head
        offset = _INITIATION.size + name_size
        try:
            name = data[_INITIATION.size : offset].decode()
        except UnicodeDecodeError:
            raise MalformedBytes("name") from None
        if name_size > NAME_SIZE_MAX:
            raise MalformedBytes("name")
        candidates, offset = addresses.unpack_list_untrusted(data, offset)
        if data.count(0, offset) != len(data) - offset:
            raise MalformedBytes("initiation padding")
        return cls(
            incarnation, previous, attempt, low, high, version, invite_id, name, candidates, seal, generation
        )

    @property
    def run(self) -> SealedIncarnation:
        """The `incarnation` and `seal` fields as one value, which identifies this run of the initiator."""
        return SealedIncarnation(self.incarnation, self.seal)


@immutable
class ResponsePayload:
    """The responder's description of itself, encrypted inside a RESPONSE."""

    incarnation: int
    previous_incarnation: int
    """The value of `incarnation` in the responder's previous run, according to the responder's storage.

    If the initiator has seen a number between this one and `incarnation`, that storage has missed a run. It must
    then be a copy or a restored backup.
    """
    version: int
    """The protocol version that the responder chose from the range that the initiator supports."""
    observed: Address | None
    """The address that the INITIATION came from, or None if it was relayed.

    This tells an initiator behind a NAT its public address.
    """
    seal: bytes = NO_INCARNATION.seal
    """A nonce and a MAC that prove that the responder issued the number `incarnation`.

    The initiator cannot verify this value. It only stores the value, and sends it back as evidence if the
    responder later runs from a copy of its storage. See `copy_detection`.
    """
    met: SealedIncarnation = NO_INCARNATION
    """Evidence that the initiator's storage is a copy or a backup, or `NO_INCARNATION` if there is none.

    The evidence is a run of the initiator's process that the responder has seen, and that the initiator's storage
    has no record of. A RESPONSE that carries such evidence rejects the handshake, and no channel is created.
    """

    generation: Generation = NO_GENERATION
    """The responder's generation, which identifies its branch of the cluster's history."""

    def pack(self) -> bytes:
        """Encode the payload, zero-padded to 1,060 bytes."""
        met = self.met
        packed = _RESPONSE.pack(
            self.incarnation,
            self.previous_incarnation,
            self.seal,
            met.incarnation,
            met.seal,
            self.version,
            self.generation,
        )
        packed += addresses.pack(self.observed)
        return packed.ljust(RESPONSE_PAYLOAD_SIZE, b"\0")

    @classmethod
    def unpack_untrusted(cls, data: bytes) -> ResponsePayload:
        """Decode a payload. Raises MalformedBytes unless `data` is exactly what `pack` would produce."""
        if len(data) != RESPONSE_PAYLOAD_SIZE:
            raise MalformedBytes(f"a response payload must be {RESPONSE_PAYLOAD_SIZE} bytes, got {len(data)}")
        incarnation, previous, seal, met, met_seal, version, generation = _RESPONSE.unpack_from(data)
        observed, offset = addresses.unpack_untrusted(data, _RESPONSE.size)
        if data.count(0, offset) != len(data) - offset:
            raise MalformedBytes("response padding")
        return cls(incarnation, previous, version, observed, seal, SealedIncarnation(met, met_seal), generation)

    @property
    def run(self) -> SealedIncarnation:
        """The `incarnation` and `seal` fields as one value, which identifies this run of the responder."""
        return SealedIncarnation(self.incarnation, self.seal)


def prologue(cluster: ClusterId) -> bytes:
    """Return the Noise prologue, which binds a handshake to one cluster."""
    return b"failover net 1" + cluster


def mac1_key(receiver_static: bytes, entry_key: bytes) -> bytes:
    """Derive the key for mac1, the first MAC on handshake datagrams that are sent to `receiver_static`.

    `receiver_static` is the receiver's public key, and `entry_key` is a secret that only members and ticket
    holders know.
    """
    return blake2s(b"failover mac1" + receiver_static + entry_key).digest()


def body_digest(datagram: bytes) -> bytes:
    """Hash the part of a handshake datagram that precedes its two MACs, mac1 and mac2.

    Both MACs are computed over this short digest rather than over the datagram. A receiver may have to try four
    different MAC keys, but still hashes the full datagram only once.
    """
    return blake2s(datagram[:MAC1_OFFSET]).digest()


def mac1(key: bytes, digest: bytes) -> bytes:
    """Compute mac1, the 16-byte MAC that filters out handshakes from outsiders, from a `body_digest`."""
    return blake2s(digest, key=key, digest_size=16).digest()


def has_valid_mac1(key: bytes, datagram: bytes) -> bool:
    """Return whether a handshake datagram's first MAC (mac1) is valid, comparing in constant time."""
    return hmac.compare_digest(mac1(key, body_digest(datagram)), datagram[MAC1_OFFSET:MAC2_OFFSET])


def with_cookie(datagram: bytes, cookie: bytes) -> bytes:
    """Return a copy of a handshake datagram whose second MAC (mac2) is computed from `cookie`."""
    found = datagram[MAC1_OFFSET:MAC2_OFFSET]
    return datagram[:MAC2_OFFSET] + cookies.mac2(cookie, body_digest(datagram), found)


def initiation(*, sender_index: int, noise_message: bytes, key: bytes) -> bytes:
    """Build an INITIATION datagram. `key` is the result of `mac1_key` for the receiver."""
    body = bytes([TYPE_INITIATION, VERSION, 0, 0]) + sender_index.to_bytes(4, "little") + noise_message
    assert len(body) == MAC1_OFFSET
    return body + mac1(key, body_digest(body)) + NO_MAC2


def response(*, sender_index: int, receiver_index: int, noise_message: bytes, key: bytes) -> bytes:
    """Build a RESPONSE datagram.

    `key` is the result of `mac1_key` for the initiator, using the same `entry_key` as the INITIATION did.
    """
    indices = sender_index.to_bytes(4, "little") + receiver_index.to_bytes(4, "little")
    body = bytes([TYPE_RESPONSE, VERSION, 0, 0]) + indices + noise_message
    assert len(body) == MAC1_OFFSET
    return body + mac1(key, body_digest(body)) + NO_MAC2


def split_initiation(datagram: bytes) -> tuple[int, bytes]:
    """Return the sender index and the Noise message of an INITIATION whose size has been checked."""
    return int.from_bytes(datagram[4:8], "little"), datagram[8:MAC1_OFFSET]


def split_response(datagram: bytes) -> tuple[int, int, bytes]:
    """Return the sender index, receiver index and Noise message of a RESPONSE whose size has been checked."""
    sender, receiver = int.from_bytes(datagram[4:8], "little"), int.from_bytes(datagram[8:12], "little")
    return sender, receiver, datagram[12:MAC1_OFFSET]
