"""The datagrams between a relay server and its clients, and the keys that protect them.

A client registers in two round trips:

    client                            relay
       | --- HELLO -------------------> |
       | <-- CHALLENGE cookie, key ---- |   the relay keeps no state yet
       | --- REGISTER cookie, proofs -> |   the cookie proves the client's address
       | <-- WELCOME index, address --- |   or REFUSED

The client's *mailbox*, to which other clients address datagrams, is the start of its public key. For a member,
that key is its ID. REGISTER proves possession of the private key, so no other client can take over the mailbox.

All further datagrams are SEALED: they are encrypted with keys that only this client and the relay have, and
numbered against replay. Each carries one `Operation`. The relay replies with RESET to a SEALED datagram whose
session it does not know, for example after a restart, and the client then registers again.

Until an address is proved, no reply is larger than its request, so the relay cannot amplify a flood.
"""

from enum import IntEnum
from hashlib import blake2s
from struct import Struct

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey, X25519PublicKey
from cryptography.hazmat.primitives.ciphers.aead import ChaCha20Poly1305

from failover.errors import MalformedBytes
from failover.net.addresses import SHORT_ID_SIZE
from failover.net.crypto.replay_window import ReplayWindow
from failover.net.datagram import DATAGRAM_SIZE_MAX, HEADER_SIZE, TAG_SIZE, VERSION

HELLO, CHALLENGE, REGISTER, WELCOME, REFUSED, SEALED, RESET = TYPES = range(0x10, 0x17)
NONCE_SIZE, INDEX_SIZE, SALT_SIZE, MAC_SIZE = 8, 4, 16, 16
SLOT_SIZE, TOKEN_SIZE = 4, 16
TARGET_SIZE = SHORT_ID_SIZE
_LAYOUTS = {
    HELLO: Struct("8s84s"),  # nonce, padding
    CHALLENGE: Struct("8s24s32s"),  # nonce, cookie, the relay's public key
    REGISTER: Struct("8s24s32s16s16s"),  # nonce, cookie, the client's public key, access proof, key proof
    WELCOME: Struct("8s4s16s19s16s"),  # nonce, session index, salt, the client's address, MAC
    REFUSED: Struct("8s1s19s"),  # nonce, reason, padding
    RESET: Struct("4s24s"),  # session index, padding
}
"""The fields after the four header bytes, for each type of datagram that has a fixed size."""
SEALED_HEAD = bytes([SEALED, VERSION, 0, 0])
SEALED_SIZE_MIN = HEADER_SIZE + 1 + TARGET_SIZE + TAG_SIZE
SEALED_SIZE_MAX = SEALED_SIZE_MIN + DATAGRAM_SIZE_MAX
NO_TARGET = bytes(TARGET_SIZE)
_NONCE_START = bytes(4)
_LAST_COUNTERS = 2**63
LAST_COPIES = 4


class Refusal(IntEnum):
    """The reason in a REFUSED datagram."""

    ACCESS_KEY = 1
    FULL = 2
    NETWORK_QUOTA = 3


class Operation(IntEnum):
    """The first byte inside a SEALED datagram. A target of 12 bytes and a payload follow it.

    A *slot* is the public part of an internet code. For the operations on slots, the target is the slot followed
    by eight bytes that identify the other client without revealing its address or its mailbox.
    """

    PING = 1
    """A keepalive. The relay echoes it."""
    BYE = 2
    """Ends the session."""
    FORWARD = 3
    """A member's datagram. The target is the recipient's mailbox, which the relay replaces with the sender's."""
    ABSENT = 4
    """The relay's reply to FORWARD if no client has that mailbox."""
    CLAIM = 5
    """Offers to serve a slot. The payload is a token that all members of the game derive alike.

    The relay echoes it with one byte: 1 if the claim holds, or 0 if another game has the slot.
    """
    RELEASE = 6
    """Withdraws a claim."""
    ASK = 7
    """A joiner's datagram in a short code exchange."""
    ANSWER = 8
    """A member's datagram in a short code exchange. An empty payload means that the code was wrong."""
    NO_SLOT = 9
    """The relay's reply to ASK if no game has the slot. The payload is one byte: 1 if the relay has just started,
    so that the game may still return, or else 0.
    """


def pack(kind: int, *fields: bytes) -> bytes:
    """Build a datagram of fixed size. Short fields are padded with zeros."""
    return bytes([kind, VERSION, 0, 0]) + _LAYOUTS[kind].pack(*fields)


def split_untrusted(data: bytes) -> tuple[int, tuple[bytes, ...]]:
    """Return the type and the fields of a datagram that is not SEALED. Raises MalformedBytes if it is invalid."""
    layout = _LAYOUTS.get(data[0]) if data else None
    if layout is None or len(data) != 4 + layout.size or data[1:4] != SEALED_HEAD[1:]:
        raise MalformedBytes("malformed")
    return data[0], layout.unpack_from(data, 4)


def is_sealed(data: bytes) -> bool:
    """Return whether a datagram has the header and a valid size of a SEALED datagram."""
    return data[:4] == SEALED_HEAD and SEALED_SIZE_MIN <= len(data) <= SEALED_SIZE_MAX


def mac(key: bytes, label: bytes, message: bytes) -> bytes:
    """Return a 16-byte MAC. `label` names its purpose, in at most eight bytes."""
    return blake2s(message, key=key, person=label, digest_size=MAC_SIZE).digest()


def shared_secret_untrusted(private_key: X25519PrivateKey, public: bytes, transcript: bytes) -> bytes:
    """Derive the secret of one registration. `transcript` is the nonce, the cookie and the client's public key.

    A member's key is also its Noise key. The label keeps this secret independent of every Noise secret, even if a
    malicious relay presents another member's public key as its own.

    Raises MalformedBytes if `public` is a low-order point.
    """
    try:
        exchanged = private_key.exchange(X25519PublicKey.from_public_bytes(public))
    except ValueError:
        raise MalformedBytes("unusable public key") from None
    return blake2s(b"failover relay session" + transcript, key=exchanged).digest()


class Session:
    """One side's keys and counters for SEALED datagrams.

    The relay chooses a new `salt` for each session, so that a replayed REGISTER never leads to the same keys.
    """

    __slots__ = ("_counter", "_head", "_last", "_open", "_replay", "_seal", "index")

    def __init__(self, secret: bytes, index: bytes, salt: bytes, *, is_client: bool) -> None:
        up, down = (blake2s(salt, key=secret, person=label).digest() for label in (b"up", b"down"))
        self.index = index
        self._seal = ChaCha20Poly1305(up if is_client else down).encrypt
        self._open = ChaCha20Poly1305(down if is_client else up).decrypt
        self._head = SEALED_HEAD + index
        self._counter = 0
        self._replay = ReplayWindow()
        self._last: dict[tuple[bytes, bytes], list[bytes]] = {}
        """The results of `seal_last`, by target and payload."""

    def seal(self, operation: int, target: bytes, payload: bytes) -> bytes:
        """Encrypt one operation into a SEALED datagram."""
        counter = self._counter.to_bytes(8, "little")
        self._counter += 1
        header = self._head + counter
        return header + self._seal(_NONCE_START + counter, b"%c%b%b" % (operation, target, payload), header)

    def seal_last(self, target: bytes, payload: bytes) -> list[bytes]:
        """Encrypt a FORWARD that stays valid however many datagrams follow, and ends the session when it is sent.

        The result has `LAST_COPIES` copies, because the relay would drop a retransmission as a replay. Their
        counters are far beyond the ordinary ones, which the relay then rejects as too old.
        """
        if (target, payload) not in self._last:
            ordinary, self._counter = self._counter, _LAST_COUNTERS + LAST_COPIES * len(self._last)
            self._last[target, payload] = [
                self.seal(Operation.FORWARD, target, payload) for _ in range(LAST_COPIES)
            ]
            self._counter = ordinary
        return self._last[target, payload]

    def open_untrusted(self, data: bytes) -> tuple[int, bytes, bytes]:
        """Return the operation, the target and the payload of a datagram for which `is_sealed` is true.

        Raises MalformedBytes if the datagram is forged or replayed. The session is then unchanged.
        """
        packed = data[8:HEADER_SIZE]
        counter = int.from_bytes(packed, "little")
        if not self._replay.is_fresh(counter):
            raise MalformedBytes("replayed")
        try:
            plain = self._open(_NONCE_START + packed, data[HEADER_SIZE:], data[:HEADER_SIZE])
        except InvalidTag:
            raise MalformedBytes("not authentic") from None
        self._replay.mark(counter)
        return plain[0], plain[1 : 1 + TARGET_SIZE], plain[1 + TARGET_SIZE :]
