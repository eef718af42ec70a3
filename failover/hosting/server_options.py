"""Converts the creator's `server_options`, which the game saves, and every server script reads."""

from typing import Any

from failover import UsageError
from failover.worlds.annotated.conversion import Converter, Mismatch, decode_untrusted, encode

SIZE_MAX = 10_000
"""The options are part of the room, which the host encodes again for each save."""
_OPTIONS = Converter(dict[str, Any], "server_options")


def encode_options(options: object) -> bytes:
    """Return the options as the game saves them, or raise UsageError."""
    try:
        data = encode(_OPTIONS.dump({} if options is None else options, size_max=SIZE_MAX))
    except Mismatch as error:
        raise UsageError(f'server_options must be plain data, as in {{"size": 10}}: {error}') from None
    if len(data) > SIZE_MAX:
        raise UsageError(f"server_options can take up to {SIZE_MAX:,} bytes, got {len(data):,}")
    return data


def decode_options(data: bytes) -> dict[str, Any]:
    """Reverse `encode_options`."""
    options: dict[str, Any] = _OPTIONS.load(decode_untrusted(data))
    return options
