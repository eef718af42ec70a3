"""Handshake cookies, with which an initiator proves that its source address is not spoofed.

The design is from section 5.3 of the WireGuard paper. A key exchange is expensive, so a responder under load first
replies to an initiation with a 64-byte COOKIE datagram. The cookie is a 16-byte MAC of the source address, and
only the responder can compute it. The initiator then retransmits its initiation and adds `mac2`, a MAC that uses
the cookie as its key. An attacker that spoofs its address never receives the cookie. An attacker that uses its
real address can be rate limited.

A COOKIE datagram has this layout:

    bytes 0-3      the type (3), the version and two zero bytes
    bytes 4-7      the receiver index (u32)
    bytes 8-31     the nonce
    bytes 32-63    the encrypted cookie

The cookie is encrypted with XChaCha20-Poly1305 (draft-irtf-cfrg-xchacha-03), because ChaCha20's 12-byte nonce is
too short to be chosen at random. The associated data is the initiation's `mac1`, so a COOKIE is valid only as a
reply to that initiation.
"""

import hmac
from hashlib import blake2s
from struct import Struct

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms
from cryptography.hazmat.primitives.ciphers.aead import ChaCha20Poly1305

from failover.errors import MalformedBytes
from failover.net.addresses import AnyAddress
from failover.net.datagram import VERSION

TYPE_COOKIE = 3
COOKIE_DATAGRAM_SIZE = 64
COOKIE_SIZE = 16
MAKER_SEED_SIZE = 48
"""The number of random bytes that `CookieMaker.renew` needs."""
COOKIE_LIFE_S = 120.0
"""How often the cookie secret is rotated, and how long a received cookie stays usable, in seconds.

The value is from section 6.1 of the WireGuard paper.
"""
KEPT_MAX = 16
"""The maximum number of cookies that are stored for one peer. Each address of the peer has its own cookie."""

_HEAD = bytes([TYPE_COOKIE, VERSION, 0, 0])
_WORDS = Struct("<16I")
_KEY = Struct("<8I")
_SIGMA = Struct("<4I").unpack(b"expand 32-byte k")
"""The ChaCha20 constants, which are words 0 to 3 of its initial state."""


def hchacha20(key: bytes, nonce: bytes) -> bytes:
    """Derive a 32-byte subkey from a 32-byte key and a 16-byte nonce (XChaCha draft, section 2.2).

    This function computes HChaCha20 by means of ordinary ChaCha20. Both algorithms run the same 20 rounds on the
    same initial state of 16 words. They differ only in their output:

    - HChaCha20 outputs words 0 to 3 and 12 to 15 of the final state.
    - ChaCha20 outputs the sum of the final state and the initial state.

    Subtracting the initial state from the ChaCha20 output therefore recovers the final state. In the initial
    state, words 0 to 3 are the ChaCha20 constants, and words 12 to 15 are the nonce.
    """
    stream = Cipher(algorithms.ChaCha20(key, nonce), mode=None).encryptor().update(bytes(64))
    words = _WORDS.unpack(stream)
    began = (*_SIGMA, *_WORDS.unpack_from(bytes(48) + nonce)[12:])
    ended = (*words[:4], *words[12:])
    return _KEY.pack(*((end - begin) & 0xFFFFFFFF for end, begin in zip(ended, began, strict=True)))


def xchacha20poly1305(key: bytes, nonce: bytes) -> tuple[ChaCha20Poly1305, bytes]:
    """Set up XChaCha20-Poly1305 for a 32-byte key and a 24-byte nonce (XChaCha draft, section 2.3).

    Return the equivalent ChaCha20-Poly1305 cipher and the 12-byte nonce to use with it.
    """
    return ChaCha20Poly1305(hchacha20(key, nonce[:16])), bytes(4) + nonce[16:]


def cookie_key(responder_static: bytes, entry_key: bytes) -> bytes:
    """Derive the key that encrypts the cookies that a responder sends during a handshake.

    `responder_static` is the responder's public key. `entry_key` is a secret that only members and ticket holders
    know, so outsiders cannot derive the same key.
    """
    return blake2s(b"failover cookie" + responder_static + entry_key).digest()


class CookieSealer:
    """Encrypts cookies with XChaCha20-Poly1305.

    Each nonce is a random 16-byte prefix followed by an 8-byte counter, so no nonce repeats.

    Most of the cipher's cost lies in deriving a subkey from the nonce's prefix (HChaCha20). This class keeps the
    prefix fixed and derives the subkey only once. Replying to a flood of handshakes is therefore cheap.
    """

    __slots__ = ("_cipher", "_counter", "_nonce_start")

    def __init__(self, key: bytes, nonce_start: bytes) -> None:
        self._nonce_start = nonce_start
        self._cipher = ChaCha20Poly1305(hchacha20(key, nonce_start))
        self._counter = 0

    def datagram(self, *, receiver_index: int, cookie: bytes, mac1: bytes) -> bytes:
        """Build the COOKIE datagram to send in reply to a handshake initiation.

        Both `receiver_index` and `mac1` are copied from the initiation. `receiver_index` is the ID that the
        initiator chose for the handshake, and `mac1` is the first of the initiation's two MACs.
        """
        nonce_end = self._counter.to_bytes(8, "little")
        self._counter += 1
        sealed = self._cipher.encrypt(bytes(4) + nonce_end, cookie, mac1)
        return _HEAD + receiver_index.to_bytes(4, "little") + self._nonce_start + nonce_end + sealed


def open_cookie_untrusted(key: bytes, datagram: bytes, mac1: bytes) -> bytes:
    """Decrypt a COOKIE datagram and return the cookie.

    The caller must already have checked the datagram's type and size. A COOKIE is a reply to a handshake
    initiation, and `mac1` is the first of that initiation's two MACs.

    Raises MalformedBytes if authentication fails.
    """
    cipher, short_nonce = xchacha20poly1305(key, datagram[8:32])
    try:
        return cipher.decrypt(short_nonce, datagram[32:], mac1)
    except InvalidTag:
        raise MalformedBytes("cookie tag") from None


class CookieMaker:
    """Issues the responder's cookies from a single rotating secret, without keeping any per-source state."""

    __slots__ = ("_made_at", "_nonce_start", "_sealers", "_secret")

    def __init__(self) -> None:
        self._secret = self._nonce_start = b""
        self._made_at = 0.0
        self._sealers: dict[bytes, CookieSealer] = {}
        """The `CookieSealer` for each cookie encryption key used since the secret was last rotated."""

    def renew(self, now: float, fresh: bytes) -> None:
        """Rotate the secret and the nonce prefix, taking both from the 48 random bytes in `fresh`."""
        self._secret, self._nonce_start, self._made_at = fresh[:32], fresh[32:], now
        self._sealers.clear()

    def sealer(self, key: bytes) -> CookieSealer:
        """Return the `CookieSealer` that encrypts cookies with `key`, creating it on first use."""
        found = self._sealers.get(key)
        if found is None:
            found = self._sealers[key] = CookieSealer(key, self._nonce_start)
        return found

    def is_stale(self, now: float) -> bool:
        """Return whether the secret is missing or due for rotation."""
        return not self._secret or not 0 <= now - self._made_at < COOKIE_LIFE_S

    def cookie(self, source: AnyAddress) -> bytes:
        """Return the cookie for `source`, which is valid until the secret is rotated."""
        encoded = repr(source).encode()
        return blake2s(encoded, key=self._secret, digest_size=COOKIE_SIZE).digest()


def mac2(cookie: bytes, digest: bytes, mac1: bytes) -> bytes:
    """Compute mac2, the second 16-byte MAC of a handshake datagram.

    A valid mac2 proves that the sender has received the cookie. `mac1` is the datagram's first MAC, and `digest`
    is the hash of everything that precedes `mac1`.
    """
    return blake2s(digest + mac1, key=cookie, digest_size=16).digest()


def is_valid_mac2(cookie: bytes, digest: bytes, mac1: bytes, received: bytes) -> bool:
    """Return whether `received` is the correct cookie MAC (mac2) for a datagram, comparing in constant time."""
    return hmac.compare_digest(mac2(cookie, digest, mac1), received)


class ReceivedCookies:
    """The cookies that an initiator has received from one peer, by address, with their expiry times."""

    __slots__ = ("_kept",)

    def __init__(self) -> None:
        self._kept: dict[AnyAddress, tuple[bytes, float]] = {}

    def keep(self, cookie: bytes, source: AnyAddress, now: float) -> None:
        """Store a cookie from `source`, so that later handshake attempts to that address can include it."""
        self._kept = {address: kept for address, kept in self._kept.items() if now < kept[1]}
        self._kept.pop(source, None)
        if len(self._kept) >= KEPT_MAX:
            del self._kept[next(iter(self._kept))]
        self._kept[source] = (cookie, now + COOKIE_LIFE_S)

    def for_target(self, target: AnyAddress, now: float) -> bytes | None:
        """Return the unexpired cookie for `target`, or None."""
        cookie, until = self._kept.get(target, (None, 0.0))
        return cookie if now < until else None
