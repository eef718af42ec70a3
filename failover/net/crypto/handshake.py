"""The handshake, and the encoding of its datagrams.

The design follows WireGuard, and uses the Noise IKpsk2 key exchange (see noise.py). A member's ID is its static
X25519 public key, so the initiator knows the responder's key in advance. The key exchange therefore takes one
round trip:

    initiator                            responder
        | --- INITIATION --------------------> |   checks mac1
        | <-- COOKIE ------------------------- |   only under load
        | --- INITIATION with mac2 ----------> |   only after a COOKIE
        | <-- RESPONSE ----------------------- |   the channel is provisional
        | --- DATA (a PING) -----------------> |   the channel is confirmed

An INITIATION ends with two MACs, `mac1` and `mac2`. The handshake has five defenses:

1. `mac1` filters out outsiders. Computing it requires the receiver's static public key and the *entry key*. The
   entry key is a secret that only members and ticket holders know. A datagram with an invalid `mac1` gets no
   reply. The check is cheap, because the receiver hashes the datagram only once, even if it tries several versions
   of the entry key.
2. `mac2` proves that the source address is not spoofed. Computing it requires a cookie, which the responder sends
   to that address (see cookies.py). An initiator that has no cookie sets `mac2` to all zeros. Before starting a
   key exchange, a responder under load requires a valid `mac2` and applies rate limits (see handshake_limits.py).
3. Noise authenticates both static keys and mixes in a pre-shared key (PSK). Members use the cluster's PSK, and a
   joiner uses its invite's secret. The Noise prologue binds the handshake to the cluster ID.
4. The payload contains two counters. The *incarnation* increases each time the sender's process starts, and the
   *attempt* increases with each INITIATION. The responder uses them to reject replays without a clock (see
   handshake_replay.py). The incarnation also reveals a storage file that was copied or rolled back (see
   copy_detection.py).
5. The new channel is provisional until the first valid DATA datagram arrives. While it is provisional, the
   responder sends nothing on it and does not trust the INITIATION's payload. The reason is that Noise first uses
   the PSK in the RESPONSE. Only the DATA datagram proves that the initiator knows the PSK.

INITIATION and RESPONSE are both padded to 1,152 bytes, so a completed handshake proves that the path carries
full-size datagrams. No reply is larger than its request, so the handshake cannot be used for amplification
attacks.

`peer.initiator` implements the initiator's retries and backoff, and `peer.responder` implements the responder's
checks. The byte layouts are in docs/internals/wire-format.md.
"""

import hmac
from hashlib import blake2s
from struct import Struct

from failover.errors import MalformedBytes
from failover.ids import NO_GENERATION, ClusterId, Generation, immutable
from failover.net import addresses
from failover.net.addresses import Address
from failover.net.crypto import cookies
from failover.net.crypto.copy_detection import NO_INCARNATION, SEAL_SIZE, SealedIncarnation
from failover.net.datagram import DATAGRAM_SIZE_MAX, VERSION, VERSION_2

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
    """The number of the previous run of the initiator's process, according to its storage file.

    `incarnation` is the number of the current run. If the responder has seen a run with a number between the two,
    the initiator's storage file has no record of that run. The file must then be a copy or a restored backup.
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
    """The 16-byte ID of the invite with which the initiator wants to join the cluster.

    The ID is all zeros if the initiator is already a member. Otherwise, the handshake uses the invite's secret as
    its pre-shared key.
    """
    name: str
    """The initiator's display name, at most 64 bytes of UTF-8."""
    addresses: tuple[Address, ...] = ()
    """Candidate addresses at which the initiator claims to be reachable. They are unverified."""
    seal: bytes = NO_INCARNATION.seal
    """Unforgeable proof that the initiator's process has run with the number in `incarnation`.

    The proof is a random nonce, plus a MAC of the nonce and the number. Only the initiator can verify the MAC, so
    the responder just stores the proof. If the initiator is later started from an old copy of its storage file,
    the responder sends the proof back. The initiator then knows that its file is out of date, because the file has
    no record of that run. See copy_detection.py.
    """
    generation: Generation = NO_GENERATION
    """The ID of the branch of the cluster's history that the initiator is on.

    Members on different branches can complete a handshake. However, the only messages that they may exchange are
    the ones in JOIN frames, which are used for joining and for comparing histories.
    """

    @property
    def chosen_version(self) -> int:
        """The highest protocol version that both sides support, if they have one in common."""
        return min(self.version_max, VERSION_2)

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
        """A value that identifies the initiator's current process, and changes with every restart."""
        return SealedIncarnation(self.incarnation, self.seal)


@immutable
class ResponsePayload:
    """The responder's description of itself, encrypted inside a RESPONSE."""

    incarnation: int
    previous_incarnation: int
    """The number of the previous run of the responder's process, according to its storage file.

    `incarnation` is the number of the current run. If the initiator has seen a run with a number between the two,
    the responder's storage file has no record of that run. The file must then be a copy or a restored backup.
    """
    version: int
    """The protocol version that the responder chose from the range that the initiator supports."""
    observed: Address | None
    """The address that the INITIATION came from, or None if it was relayed.

    This tells an initiator behind a NAT its public address.
    """
    seal: bytes = NO_INCARNATION.seal
    """Unforgeable proof that the responder's process has run with the number in `incarnation`.

    The proof is a random nonce, plus a MAC of the nonce and the number. Only the responder can verify the MAC, so
    the initiator just stores the proof. If the responder is later started from an old copy of its storage file and
    initiates a handshake, its peer sends the proof back in `met`. The restarted member then knows that its file is
    out of date, because the file has no record of that run. See copy_detection.py.
    """
    met: SealedIncarnation = NO_INCARNATION
    """Evidence that the initiator's storage is a copy or a backup. Normally empty (`NO_INCARNATION`).

    The evidence identifies another process that has connected to the responder with the initiator's identity. The
    initiator's storage has no record of that process, so the process must have used another copy of the storage.

    If this field is set, the responder has rejected the handshake, and no channel is created.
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
        """A value that identifies the responder's current process, and changes with every restart."""
        return SealedIncarnation(self.incarnation, self.seal)


def prologue(cluster: ClusterId) -> bytes:
    """Return the Noise prologue, which binds a handshake to one cluster."""
    return b"failover net 1" + cluster


def mac1_key(receiver_static: bytes, entry_key: bytes) -> bytes:
    """Derive the key for mac1, the MAC that lets a receiver drop handshake datagrams from outsiders.

    `receiver_static` is the receiver's public key. `entry_key` is a secret that only members and ticket holders
    know.
    """
    return blake2s(b"failover mac1" + receiver_static + entry_key).digest()


def body_digest(datagram: bytes) -> bytes:
    """Hash the part of a handshake datagram that precedes its two MACs, mac1 and mac2.

    Both MACs are computed over this short digest rather than over the datagram. The receiver might have to try up
    to four keys for mac1, because the cluster replaces its keys over time. With the digest, the receiver hashes
    the full datagram only once, rather than once per key.
    """
    return blake2s(datagram[:MAC1_OFFSET]).digest()


def mac1(key: bytes, digest: bytes) -> bytes:
    """Compute mac1, the first 16-byte MAC of a handshake datagram.

    `digest` is the result of `body_digest`. Outsiders do not know `key`, so mac1 lets the receiver discard their
    datagrams cheaply.
    """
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

    `key` is the key for mac1, the datagram's first MAC. Derive `key` with `mac1_key`, passing the initiator's
    public key and the same `entry_key` (a shared secret) that the INITIATION used.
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
