"""Parses relay names, which have the form `[KEY@]HOST[:PORT]`."""

import ipaddress
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import field
from hashlib import blake2s

from failover.errors import BadAddress
from failover.ids import immutable
from failover.net import host_names
from failover.net.addresses import Address
from failover.net.host_names import HostName

DEFAULT_PORT = 7790
RELAY_VARIABLE = "FAILOVER_RELAY"
RELAYS_MAX = 64
ACCESS_KEY_SIZE = 16
NO_ACCESS_KEY = bytes(ACCESS_KEY_SIZE)
_QUOTES = "\"'`\u2018\u2019\u201c\u201d\ufeff\u200b"


@immutable
class RelayName:
    """The address of a relay and the key that it requires. `str()` omits the key, so it is safe to log."""

    host: Address | HostName
    access_key: bytes = field(default=NO_ACCESS_KEY, repr=False)
    """The result of `access_key_of`."""

    def __str__(self) -> str:
        return str(self.host)


def access_key_of(text: str) -> bytes:
    """Hash an access key as an operator typed it. An empty string gives `NO_ACCESS_KEY`."""
    raw = text.encode(errors="replace")
    return blake2s(b"failover relay access" + raw, digest_size=ACCESS_KEY_SIZE).digest() if raw else NO_ACCESS_KEY


def parse(text: str) -> RelayName:
    """Parse one relay name. Raises BadAddress, with a message that omits the access key, if it is invalid."""
    key, _, location = text.strip().strip(_QUOTES).rpartition("@")
    if "/" in location:
        raise BadAddress(
            f"invalid relay {location[:60]!r}: expected a host name or an IP address, such as "
            f"relay.example.org or 203.0.113.5:{DEFAULT_PORT}, not a URL"
        )
    with suppress(ValueError):
        location = f"[{ipaddress.IPv6Address(location)}]"
    has_port = ":" in location.rpartition("]")[2]
    try:
        host = host_names.parse(location if has_port else f"{location}:{DEFAULT_PORT}")
    except BadAddress as error:
        raise BadAddress(f"cannot use the relay: {error}") from None
    if host.port == 0:
        raise BadAddress(f"invalid relay {location[:60]!r}: the port must be a number from 1 to 65535")
    return RelayName(host, access_key_of(key))


def parse_list(given: str | Sequence[str]) -> tuple[RelayName, ...]:
    """Parse relay names, given as a sequence or separated by commas, semicolons or whitespace.

    Raises BadAddress if a name is invalid or there are more than `RELAYS_MAX`.
    """
    texts = [given] if isinstance(given, str) else given
    if not isinstance(texts, Sequence) or not all(isinstance(text, str) for text in texts):
        raise BadAddress(f"relay must be a string or a list of strings, got {type(given).__name__}")
    words = " ".join(texts).replace(",", " ").replace(";", " ").split()
    if len(words) > RELAYS_MAX:
        raise BadAddress(f"too many relays: at most {RELAYS_MAX} may be named, got {len(words)}")
    return tuple(dict.fromkeys(parse(word) for word in words if word.strip(_QUOTES)))


def check_relay(relay: str | Sequence[str]) -> None:
    """Raise `BadAddress` unless `relay` is a valid value for `open_member(relay=...)`. Nothing is sent.

    Use this to validate a settings field. The error message is one line, and omits the access key.
    """
    parse_list(relay)


def from_environment(environ: Mapping[str, str]) -> tuple[RelayName, ...]:
    """Return the relays in the FAILOVER_RELAY variable. Raises BadAddress if it is invalid."""
    try:
        return parse_list(environ.get(RELAY_VARIABLE, ""))
    except BadAddress as error:
        raise BadAddress(f"{RELAY_VARIABLE}: {error}") from None


def ranked(relays: Sequence[RelayName], key: bytes) -> list[RelayName]:
    """Order relays by rendezvous hashing, so that all computers prefer the same relay for the same `key`.

    Adding or removing a relay does not change the order of the others.
    """
    return sorted(relays, key=lambda relay: blake2s(key + str(relay).encode()).digest())
