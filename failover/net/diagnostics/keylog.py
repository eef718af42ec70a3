"""The format of the key log, a file that holds the keys for decrypting captured traffic.

The format is modeled on SSLKEYLOGFILE. There is one line for each direction of each encrypted channel:

    DATA_KEY <receiver index> <key>

The receiver index is the channel ID in the header of a DATA datagram, with its bytes in the same order. Both
values are hexadecimal. Lines that start with # are comments.

A key log and a packet capture together reveal all traffic, so the key log is disabled by default.
"""

from collections.abc import Iterable

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import ChaCha20Poly1305

from failover.errors import MalformedBytes
from failover.net.datagram import HEADER_SIZE, TAG_SIZE, TYPE_DATA

WORD = "DATA_KEY"
KEYS_MAX = 1 << 16
"""The maximum number of keys in a `KeyRing`.

A connection gets new keys every two minutes, so this limit is enough for months of play.
"""
KEYS_PER_INDEX_MAX = 8
LINE_SIZE_MAX = 256


def line(index: int, key: bytes) -> str:
    """Format the key log line for `key`, which decrypts the datagrams whose receiver index is `index`."""
    return f"{WORD} {index.to_bytes(4, 'little').hex()} {key.hex()}\n"


class KeyRing:
    """Holds the keys for decrypting captured datagrams.

    Keys are looked up by the receiver index, a channel ID in each datagram's header. If several keys have the same
    index, the newest is tried first.
    """

    __slots__ = ("_ciphers", "count")

    def __init__(self) -> None:
        self._ciphers: dict[bytes, list[ChaCha20Poly1305]] = {}
        self.count = 0

    def add(self, index: bytes, key: bytes) -> None:
        """Add a key, evicting the oldest keys if the ring is full."""
        listed = self._ciphers.setdefault(index, [])
        listed.insert(0, ChaCha20Poly1305(key))
        self.count += 1
        if len(listed) > KEYS_PER_INDEX_MAX:
            listed.pop()
            self.count -= 1
        while self.count > KEYS_MAX:
            self.count -= len(self._ciphers.pop(next(iter(self._ciphers))))

    def knows(self, index: bytes) -> bool:
        """Return whether there is a key for the channel with the receiver index (channel ID) `index`."""
        return index in self._ciphers

    def read_untrusted(self, lines: Iterable[str]) -> None:
        """Add the keys from a key log. Raises MalformedBytes, with the line number, if a line is invalid."""
        for number, text in enumerate(lines, 1):
            word, _, rest = text.strip().partition(" ")
            if word != WORD:
                if word and not word.startswith("#"):
                    raise MalformedBytes(f"line {number} of the key log is neither a {WORD} entry nor a comment")
                continue
            try:
                index, key = (bytes.fromhex(part) for part in rest.split())
            except ValueError:
                raise MalformedBytes(f"line {number} of the key log is truncated or corrupt") from None
            if (len(index), len(key)) != (4, 32):
                raise MalformedBytes(f"line {number} of the key log is truncated or corrupt")
            self.add(index, key)

    def open_untrusted(self, datagram: bytes) -> bytes | None:
        """Decrypt a DATA datagram and return its frames. Return None if no stored key can decrypt it."""
        if len(datagram) < HEADER_SIZE + TAG_SIZE or datagram[0] != TYPE_DATA:
            return None
        header = datagram[:HEADER_SIZE]
        for cipher in self._ciphers.get(header[4:8], ()):
            try:
                return cipher.decrypt(bytes(4) + header[8:], datagram[HEADER_SIZE:], header)
            except InvalidTag:
                continue
        return None
