"""An encrypted channel: the keys and counters that result from a handshake.

A channel encrypts (seals) and decrypts (opens) DATA datagrams. It does not parse the frames inside them. A DATA
datagram has this layout:

    bytes 0-3     the type (4), the version and two zero bytes
    bytes 4-7     the receiver index (u32), which identifies the channel
    bytes 8-15    the counter (u64)
    bytes 16-     the ciphertext and the authentication tag

The first 16 bytes are the AEAD associated data. The nonce is four zero bytes followed by the counter.
"""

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
"""The maximum number of datagrams that may be encrypted with one key (WireGuard paper, section 6.1).

In practice this limit is not reached, because a new handshake starts after at most 2**40 datagrams.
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
        "version",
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
        version: int = VERSION,
    ) -> None:
        self._seal = ChaCha20Poly1305(send_key).encrypt
        self._open = ChaCha20Poly1305(receive_key).decrypt
        self._replay = ReplayWindow()
        self._head = bytes([TYPE_DATA, VERSION, 0, 0]) + remote_index.to_bytes(4, "little")
        self.counter = 0
        """The counter of the next outgoing datagram. It is the nonce, so it must never repeat under one key."""
        self.bytes_sealed = self.bytes_opened = self.datagrams_opened = 0
        """The number of bytes encrypted, the number of bytes decrypted, and the number of datagrams decrypted.

        The byte counts include only the plaintext. The `peer.traffic` module accounts for headers and
        authentication tags.
        """
        self.version = version
        """The protocol version that the handshake has chosen."""
        self.local_index = local_index
        self.initiated = initiated
        """Whether this side started the handshake that created the channel."""
        self.confirmed = confirmed
        """Whether the peer has proved that it holds the channel's keys.

        The channel must not be used for sending while this is false.
        """
        self.created = created
        self.retire_at = float("inf")
        """The time at which this channel stops accepting datagrams.

        The value is infinity until a newer channel replaces this one.
        """
        self.peer_incarnation = peer_incarnation
        self.generation = generation
        """The ID of the branch of the cluster's history that the peer was on during the handshake."""
        self.address = address
        """The source address of the peer's handshake datagram."""
        self.claims = claims
        """The payload of the peer's handshake initiation, or None if this side started the handshake.

        The payload could be forged, so it must not be trusted until `confirmed` is true.
        """

    def seal(self, frames: bytes) -> bytes:
        """Encrypt `frames` into a DATA datagram.

        `frames` must be at most `FRAMES_SIZE_MAX` bytes long. A RELAY frame is allowed to be 48 bytes longer,
        because it contains another complete datagram.
        """
        counter = self.counter
        assert self.confirmed and counter < COUNTER_MAX and len(frames) <= RELAYING_SIZE_MAX - 32
        self.counter = counter + 1
        self.bytes_sealed += len(frames)
        packed = counter.to_bytes(8, "little")
        header = self._head + packed
        return header + self._seal(_NONCE_START + packed, frames, header)

    def open_untrusted(self, datagram: bytes) -> bytes:
        """Decrypt a DATA datagram and return its frames.

        The caller must already have checked the datagram's type and size, and that it is addressed to this
        channel.

        Raises MalformedBytes if the datagram is forged, replayed or too old. The channel is then unchanged.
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
        """Return how many of the peer's recent datagrams arrived, and how many the peer sent.

        The counts cover about the last 1,000 datagrams, and are used to estimate packet loss.
        """
        return self._replay.delivery_counts()

    def restart_counts(self) -> None:
        self._replay.restart_counts()
