"""An encrypted channel: the keys and counters that result from a handshake.

A channel encrypts (seals) and decrypts (opens) DATA datagrams, and treats their frames as opaque bytes. The
layout, by byte offset, is:

    0: type 4, version, 0, 0 · 4: receiver index u32 · 8: counter u64 · 16: ciphertext and tag

The first 16 bytes are the associated data. The nonce is four zero bytes followed by the counter.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import ChaCha20Poly1305

from failover.errors import MalformedBytes
from failover.ids import NO_GENERATION, Generation
from failover.net.addresses import AnyAddress
from failover.net.crypto.replay_window import ReplayWindow
from failover.net.datagram import RELAYING_SIZE_MAX, TYPE_DATA, VERSION

if TYPE_CHECKING:
    from failover.net.crypto.handshake import InitiationPayload

COUNTER_MAX = 2**60
"""The most datagrams that may be encrypted with one key.

A rekey starts much earlier, after 2**40 datagrams at the latest (WireGuard paper, section 6.1).
"""
REKEY_AFTER_DATAGRAMS = 2**40

_NONCE_START = bytes(4)


class Channel:
    """An encrypted session with a peer: the keys from one handshake, and when they expire."""

    __slots__ = (
        "_head",
        "_open",
        "_replay",
        "_seal",
        "address",
        "bytes_opened",
        "bytes_sealed",
        "claims",
        "confirmed",
        "counter",
        "created",
        "datagrams_opened",
        "generation",
        "initiated",
        "local_index",
        "peer_incarnation",
        "retire_at",
    )

    def __init__(
        self,
        *,
        send_key: bytes,
        receive_key: bytes,
        local_index: int,
        remote_index: int,
        initiated: bool,
        confirmed: bool,
        created: float,
        peer_incarnation: int,
        address: AnyAddress,
        claims: InitiationPayload | None = None,
        generation: Generation = NO_GENERATION,
    ) -> None:
        self._seal = ChaCha20Poly1305(send_key).encrypt
        self._open = ChaCha20Poly1305(receive_key).decrypt
        self._replay = ReplayWindow()
        self._head = bytes([TYPE_DATA, VERSION, 0, 0]) + remote_index.to_bytes(4, "little")
        self.counter = 0
        """The counter of the next outgoing datagram. It is the nonce, so it must never repeat under one key."""
        self.bytes_sealed = self.bytes_opened = self.datagrams_opened = 0
        """Traffic totals. The byte counts cover frames only; `peer.traffic` adds the headers and tags."""
        self.local_index = local_index
        self.initiated = initiated
        """Whether this side started the handshake that created the channel."""
        self.confirmed = confirmed
        """Whether the peer has proved that it holds the channel's keys. Nothing may be sent before then."""
        self.created = created
        self.retire_at = float("inf")
        """When the channel stops accepting datagrams. It is infinity until a newer channel replaces it."""
        self.peer_incarnation = peer_incarnation
        self.generation = generation
        """The peer's generation (its branch of the cluster's history) at the time of the handshake."""
        self.address = address
        """The source address of the peer's handshake datagram."""
        self.claims = claims
        """What the peer stated about itself when it started the handshake.

        It is trusted only once `confirmed` is true.
        """

    def seal(self, frames: bytes) -> bytes:
        """Encrypt `frames` into a DATA datagram.

        `frames` must be at most `FRAMES_SIZE_MAX` bytes, or 48 bytes more if it is a RELAY frame.
        """
        counter = self.counter
        assert self.confirmed and counter < COUNTER_MAX and len(frames) <= RELAYING_SIZE_MAX - 32
        self.counter = counter + 1
        self.bytes_sealed += len(frames)
        packed = counter.to_bytes(8, "little")
        header = self._head + packed
        return header + self._seal(_NONCE_START + packed, frames, header)

    def open_untrusted(self, datagram: bytes) -> bytes:
        """Decrypt a DATA datagram and return its frames. The caller has checked its type, size and receiver index.

        Raises MalformedBytes, leaving the channel unchanged, if the datagram is forged, replayed or too old.
        """
        packed = datagram[8:16]
        counter = int.from_bytes(packed, "little")
        if not self._replay.is_fresh(counter):
            raise MalformedBytes("data: replayed or too old")
        try:
            frames = self._open(_NONCE_START + packed, datagram[16:], datagram[:16])
        except InvalidTag:
            raise MalformedBytes("data: not authentic") from None
        self._replay.mark(counter)
        self.datagrams_opened += 1
        self.bytes_opened += len(frames)
        return frames

    def delivery_counts(self) -> tuple[int, int]:
        """Return (received, sent) counts for the peer's last thousand or so datagrams, to estimate loss."""
        return self._replay.delivery_counts()
