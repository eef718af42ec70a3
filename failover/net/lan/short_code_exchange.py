"""Exchanges a short code for a ticket with SPAKE2, a password-authenticated key exchange (PAKE).

The *server* is the member that serves the code, and the *client* is the joiner that typed it:

    client                       server
       | --- SEEK ----------------> |   broadcast to the LAN
       | <-- HERE cookie ---------- |   from each server that offers a code; the server keeps no state yet
       | --- OPEN cookie, X* -----> |   unicast, with a new nonce that other servers do not know
       | <-- ANSWER Y* ------------ |   X* and Y* are the SPAKE2 messages, which yield a shared key
       | --- CONFIRM mac ---------> |   proves that the client has the code
       | <-- TICKET or WRONG ------ |   the ticket is encrypted with the shared key

With a PAKE, an eavesdropper cannot test guesses of the code offline. An active attacker can test only one guess
per exchange, and both sides limit the number of exchanges:

- The server checks 64 wrong codes without delay, and after that one every 5 seconds.
- A client starts at most 32 exchanges, because each exchange lets a fake server test one guess.

No reply is larger than its request, so a server cannot be used to amplify a flood. The sockets reach only the LAN
(see `lan_sockets`).

A code can also be *listed*, which makes it public on the LAN. A client finds listed codes by broadcasting LIST.
Each server with a listed code replies with LISTED, which contains the code and a title. Other servers ignore LIST.
The end of the query's nonce selects one application (see `list_nonce`). A server that has the requested
application id replies with MATCHED instead of LISTED.

Neither side does any I/O: both send through a `transmit` callback. docs/internals/short-codes.md explains the
design.
"""

from collections.abc import Callable
from hashlib import blake2s
from typing import TYPE_CHECKING

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import ChaCha20Poly1305

from failover.errors import BadTicket, MalformedBytes
from failover.net.addresses import Address
from failover.net.lan import short_code_text

if TYPE_CHECKING:
    from spake2 import SPAKE2_A, SPAKE2_B

MAGIC = b"foc\x01"
"""The prefix of every datagram. Its last byte is the protocol version."""
SEEK, HERE, OPEN, ANSWER, CONFIRM, TICKET, LIST, LISTED, MATCHED, WRONG = range(1, 11)
SIZES = {
    SEEK: 64,
    HERE: 40,
    OPEN: 128,
    ANSWER: 56,
    CONFIRM: 1152,
    TICKET: 1152,
    LIST: 136,
    LISTED: 136,
    MATCHED: 136,
    WRONG: 24,
}
"""The exact size of each kind of datagram, in bytes.

No reply is larger than its request, so an attacker cannot use a server to amplify a flood.
"""
NONCE_SIZE, COOKIE_SIZE, ELEMENT_SIZE, MAC_SIZE, TAG_SIZE = 16, 16, 32, 32, 16
_HEADER = 8
_BODY = _HEADER + NONCE_SIZE
TICKET_TEXT_MAX = SIZES[TICKET] - _BODY - TAG_SIZE - 2
TITLE_SIZE_MAX = 96
"""The size limit of a listed game's title, in bytes of UTF-8."""
_CODE_SIZE = 9
"""The length of a short code in canonical form, including the dash."""
_CONTENT = {
    SEEK: 0,
    HERE: COOKIE_SIZE,
    OPEN: COOKIE_SIZE + ELEMENT_SIZE,
    ANSWER: ELEMENT_SIZE,
    CONFIRM: MAC_SIZE,
    WRONG: 0,
    LIST: 0,
    LISTED: _CODE_SIZE + 1 + TITLE_SIZE_MAX,
    MATCHED: _CODE_SIZE + 1 + TITLE_SIZE_MAX,
}
"""The size of the body for each kind of datagram, in bytes.

The body is the part between the nonce and the zero padding. TICKET has no entry, because it has no padding.
"""
_FILTER_MARK = b"game"
_RANDOM_SIZE = 8
"""The number of random bytes at the start of a LIST query's nonce."""
INFINITE = float("inf")

Transmit = Callable[[bytes, Address], None]
Entropy = Callable[[int], bytes]
IDS = {"idA": b"failover code seeker", "idB": b"failover code giver"}


def datagram(kind: int, nonce: bytes, body: bytes) -> bytes:
    """Build a datagram of the given kind, zero-padded to its fixed size."""
    assert len(body) == _CONTENT.get(kind, len(body))
    return (MAGIC + bytes([kind, 0, 0, 0]) + nonce + body).ljust(SIZES[kind], b"\0")


def split_untrusted(data: bytes) -> tuple[int, bytes, bytes]:
    """Return a datagram's kind, nonce and body. Raises MalformedBytes if its header, size or padding is wrong."""
    kind = data[4] if len(data) >= _BODY else 0
    if data[:4] != MAGIC or data[5:_HEADER] != bytes(3) or SIZES.get(kind) != len(data):
        raise MalformedBytes("not of this protocol")
    end = _BODY + _CONTENT.get(kind, len(data))
    if data.count(0, end) != len(data[end:]):
        raise MalformedBytes("padding")
    return kind, data[_HEADER:_BODY], data[_BODY:end]


def list_nonce(entropy: Entropy, application_id: str) -> bytes:
    """Create the nonce of a LIST query for the games with this application id, or without an id if it is ""."""
    return entropy(_RANDOM_SIZE) + _filter(application_id)


def listing_kind(nonce: bytes, application_id: str) -> int | None:
    """Return the kind of reply that a server with this application id sends to a LIST query, or None for none."""
    if nonce[_RANDOM_SIZE:] != _filter(application_id):
        return None
    return MATCHED if application_id else LISTED


def _filter(application_id: str) -> bytes:
    name = b"failover application" + application_id.encode(errors="replace")
    return _FILTER_MARK + blake2s(name, digest_size=NONCE_SIZE - _RANDOM_SIZE - len(_FILTER_MARK)).digest()


def listing(code: str, title: str) -> bytes:
    """Encode the body of a LISTED datagram, which advertises an open game.

    The body consists of the short code in canonical form, the title's size and the zero-padded title.
    """
    raw = title.encode()
    assert len(code) == _CODE_SIZE and len(raw) <= TITLE_SIZE_MAX
    return code.encode() + bytes([len(raw)]) + raw.ljust(TITLE_SIZE_MAX, b"\0")


def split_listing_untrusted(body: bytes) -> tuple[str, str]:
    """Return the short code and the unsanitized game title from the body of a LISTED datagram.

    Raises MalformedBytes if the body is invalid.
    """
    size, rest = body[_CODE_SIZE], body[_CODE_SIZE + 1 :]
    try:
        code, title = body[:_CODE_SIZE].decode("ascii"), rest[:size].decode()
        is_code = short_code_text.parse(code) == code
    except UnicodeDecodeError, BadTicket:
        raise MalformedBytes("listed: not readable") from None
    if not is_code or size > TITLE_SIZE_MAX or any(rest[size:]):
        raise MalformedBytes("listed: not readable")
    return code, title


def confirmation(key: bytes, nonce: bytes) -> bytes:
    """Compute the MAC with which the client proves that it derived the same key as the server.

    The server needs no MAC for its own proof. It encrypts the ticket with the derived key, and only a holder of
    that key can produce a valid ciphertext.
    """
    return blake2s(b"failover code confirm" + nonce, key=key).digest()


def seal(key: bytes, nonce: bytes, text: str) -> bytes:
    """Pad a ticket to a fixed size and encrypt it.

    Each derived key encrypts only one ticket, so it is safe to give the cipher an all-zero nonce.
    """
    raw = text.encode()
    assert len(raw) <= TICKET_TEXT_MAX
    plain = (len(raw).to_bytes(2, "little") + raw).ljust(TICKET_TEXT_MAX + 2, b"\0")
    return ChaCha20Poly1305(_ticket_key(key, nonce)).encrypt(bytes(12), plain, nonce)


def open_untrusted(key: bytes, nonce: bytes, sealed: bytes) -> str:
    """Decrypt a ticket. Raises MalformedBytes if authentication fails."""
    try:
        plain = ChaCha20Poly1305(_ticket_key(key, nonce)).decrypt(bytes(12), sealed, nonce)
        size = int.from_bytes(plain[:2], "little")
        return plain[2 : 2 + size].decode()
    except InvalidTag, UnicodeDecodeError:
        raise MalformedBytes("not authentic") from None


def _ticket_key(key: bytes, nonce: bytes) -> bytes:
    return blake2s(b"failover code ticket" + nonce, key=key).digest()


def finish_untrusted(side: SPAKE2_A | SPAKE2_B, letter: bytes, element: bytes) -> bytes:
    """Finish the SPAKE2 exchange, and return the derived key.

    Both sides derive the same key only if they used the same code.

    Raises MalformedBytes if `element`, the other side's SPAKE2 message, is invalid or is a copy of this side's own
    message.
    """
    from spake2 import SPAKEError  # noqa: PLC0415
    from spake2.ed25519_basic import NotOnCurve  # noqa: PLC0415

    try:
        key: bytes = side.finish(letter + element)
    except SPAKEError, NotOnCurve, ValueError, AssertionError:
        raise MalformedBytes("no element, or our own") from None
    return key
