"""Noise_IKpsk2_25519_ChaChaPoly_BLAKE2s, the key exchange that WireGuard uses.

In the notation of the Noise specification, the handshake pattern is:

    <- s
    ...
    -> e, es, s, ss          (the initiation)
    <- e, ee, se, psk        (the response)

The caller supplies the prologue, the payloads and the ephemeral keys, so this module is deterministic.

An invalid message leaves the handshake state unchanged. If a forged response arrives first, the genuine response
is therefore still accepted. Without this property, a single spoofed datagram could abort a handshake
(CVE-2021-4239).
"""

import hmac
from hashlib import blake2s

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey, X25519PublicKey
from cryptography.hazmat.primitives.ciphers.aead import ChaCha20Poly1305

from failover.errors import MalformedBytes
from failover.ids import immutable

PROTOCOL_NAME = b"Noise_IKpsk2_25519_ChaChaPoly_BLAKE2s"
KEY_SIZE = 32
TAG_SIZE = 16


def public_key(private_key: bytes) -> bytes:
    """Return the raw 32-byte X25519 public key for a raw 32-byte private key."""
    return X25519PrivateKey.from_private_bytes(private_key).public_key().public_bytes_raw()


def is_canonical(public: bytes) -> bool:
    """Return whether `public` is the canonical encoding of its curve point.

    X25519 ignores a key's highest bit and reduces the remaining bits modulo 2**255 - 19. Several byte strings
    therefore encode the same key. A member's ID is its encoded key, so accepting all of them would let one member
    have several IDs. Nebula had such a vulnerability (GHSA-69x3-g4r3-p962).
    """
    return int.from_bytes(public, "little") < 2**255 - 19


def _exchange(private_key: bytes, public: bytes) -> bytes:
    """Compute an X25519 shared secret. Low-order points (an all-zero result) are rejected, as in RFC 7748, 6.1."""
    try:
        return X25519PrivateKey.from_private_bytes(private_key).exchange(X25519PublicKey.from_public_bytes(public))
    except ValueError:
        raise MalformedBytes("the public key is unsafe because it is a low-order point") from None


def is_usable(public: bytes) -> bool:
    """Return whether a public key can be used in a handshake: it must be canonical and not of low order."""
    try:
        _exchange(bytes(KEY_SIZE), public)
    except MalformedBytes:
        return False
    return is_canonical(public)


def _hkdf(chaining_key: bytes, material: bytes, count: int) -> list[bytes]:
    """Derive `count` 32-byte keys with HKDF (Noise specification, section 4.3)."""
    secret = hmac.digest(chaining_key, material, "blake2s")
    keys: list[bytes] = []
    for number in range(1, count + 1):
        keys.append(hmac.digest(secret, (keys[-1] if keys else b"") + bytes([number]), "blake2s"))
    return keys


@immutable
class Symmetric:
    """An immutable SymmetricState (Noise specification, section 5.2). Each operation returns the next state."""

    chaining_key: bytes
    hash: bytes
    key: bytes = b""
    """The current cipher key.

    A fixed nonce of 0 is safe, because `mix_key` replaces the key before a second message is encrypted.
    """

    @classmethod
    def start(cls, prologue: bytes, responder_static: bytes) -> Symmetric:
        """Return the state at the start of a handshake.

        Its hash covers the protocol name, the prologue and the responder's static public key.
        """
        name = PROTOCOL_NAME if len(PROTOCOL_NAME) <= 32 else blake2s(PROTOCOL_NAME).digest()
        name = name.ljust(32, b"\0")
        return cls(name, name).mix_hash(prologue).mix_hash(responder_static)

    def mix_hash(self, data: bytes) -> Symmetric:
        """Mix `data` into the handshake hash (MixHash)."""
        return Symmetric(self.chaining_key, blake2s(self.hash + data).digest(), self.key)

    def mix_key(self, material: bytes) -> Symmetric:
        """Mix key material into the chaining key, and derive a new cipher key (MixKey)."""
        chaining_key, key = _hkdf(self.chaining_key, material, 2)
        return Symmetric(chaining_key, self.hash, key)

    def mix_ephemeral(self, public: bytes) -> Symmetric:
        """Mix an ephemeral public key into both the handshake hash and the chaining key (the Noise `e` token).

        Ordinary Noise handshakes update only the hash. Handshakes with a pre-shared key must update the chaining
        key as well (section 9.2 of the specification).
        """
        return self.mix_hash(public).mix_key(public)

    def mix_psk(self, psk: bytes) -> Symmetric:
        """Mix in the pre-shared key: the Noise `psk` token (MixKeyAndHash, section 9.1 of the specification)."""
        chaining_key, middle, key = _hkdf(self.chaining_key, psk, 3)
        return Symmetric(chaining_key, blake2s(self.hash + middle).digest(), key)

    def seal(self, plaintext: bytes) -> tuple[Symmetric, bytes]:
        """Encrypt `plaintext` and mix the ciphertext into the handshake hash (EncryptAndHash)."""
        sealed = ChaCha20Poly1305(self.key).encrypt(bytes(12), plaintext, self.hash)
        return self.mix_hash(sealed), sealed

    def open_untrusted(self, sealed: bytes) -> tuple[Symmetric, bytes]:
        """Decrypt and hash a ciphertext (DecryptAndHash). Raises MalformedBytes if authentication fails."""
        try:
            plaintext = ChaCha20Poly1305(self.key).decrypt(bytes(12), sealed, self.hash)
        except InvalidTag:
            raise MalformedBytes("handshake tag") from None
        return self.mix_hash(sealed), plaintext

    def split(self) -> TransportKeys:
        """Finish the handshake by deriving one key per direction (Split, section 5.2)."""
        first, second = _hkdf(self.chaining_key, b"", 2)
        return TransportKeys(first, second, self.hash)


@immutable
class TransportKeys:
    """The result of a handshake: one key per direction, and the handshake hash."""

    initiator_sends: bytes
    responder_sends: bytes
    handshake_hash: bytes

    def __repr__(self) -> str:
        return "TransportKeys(...)"


class Initiator:
    """The initiator's state during a Noise handshake.

    The state is immutable. After a forged response, `read_response_untrusted` can be called again with the genuine
    one.
    """

    __slots__ = ("_ephemeral", "_state", "_static", "message")

    def __init__(
        self, *, static: bytes, ephemeral: bytes, responder_static: bytes, prologue: bytes, payload: bytes
    ) -> None:
        self._static = static
        self._ephemeral = ephemeral
        ephemeral_public = public_key(ephemeral)
        state = Symmetric.start(prologue, responder_static).mix_ephemeral(ephemeral_public)
        state = state.mix_key(_exchange(ephemeral, responder_static))
        state, sealed_static = state.seal(public_key(static))
        state = state.mix_key(_exchange(static, responder_static))
        self._state, sealed_payload = state.seal(payload)
        self.message = ephemeral_public + sealed_static + sealed_payload
        """The first Noise message.

        It consists of the ephemeral key (32 bytes), the encrypted static key (48 bytes) and the encrypted payload.
        """

    def read_response_untrusted(self, message: bytes, psk: bytes) -> tuple[bytes, TransportKeys]:
        """Decrypt the second Noise message, and return its payload and the transport keys.

        Raises MalformedBytes if the message is invalid.
        """
        if len(message) < KEY_SIZE + TAG_SIZE:
            raise MalformedBytes("the handshake response is too short")
        ephemeral = message[:KEY_SIZE]
        state = self._state.mix_ephemeral(ephemeral)
        state = state.mix_key(_exchange(self._ephemeral, ephemeral))
        state = state.mix_key(_exchange(self._static, ephemeral)).mix_psk(psk)
        state, payload = state.open_untrusted(message[KEY_SIZE:])
        return payload, state.split()


class Responder:
    """The responder's handshake state, created from the first Noise message.

    The constructor raises MalformedBytes if that message is not authentic.
    """

    __slots__ = ("_ephemeral_initiator", "_state", "initiator_static", "payload")

    def __init__(self, *, static: bytes, prologue: bytes, message: bytes) -> None:
        if len(message) < KEY_SIZE + KEY_SIZE + TAG_SIZE + TAG_SIZE:
            raise MalformedBytes("the handshake initiation is too short")
        ephemeral, sealed_static = message[:32], message[32:80]
        state = Symmetric.start(prologue, public_key(static)).mix_ephemeral(ephemeral)
        state = state.mix_key(_exchange(static, ephemeral))
        state, self.initiator_static = state.open_untrusted(sealed_static)
        state = state.mix_key(_exchange(static, self.initiator_static))
        self._state, self.payload = state.open_untrusted(message[80:])
        self._ephemeral_initiator = ephemeral

    def respond(self, *, ephemeral: bytes, psk: bytes, payload: bytes) -> tuple[bytes, TransportKeys]:
        """Return the second Noise message and the transport keys."""
        ephemeral_public = public_key(ephemeral)
        state = self._state.mix_ephemeral(ephemeral_public)
        state = state.mix_key(_exchange(ephemeral, self._ephemeral_initiator))
        state = state.mix_key(_exchange(ephemeral, self.initiator_static)).mix_psk(psk)
        state, sealed = state.seal(payload)
        return ephemeral_public + sealed, state.split()
