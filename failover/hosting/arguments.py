"""Checks the author's values that a game saves beside its world: `server_options`, and the text of `end`."""

from typing import Any

from failover import UsageError
from failover.encoding.displayed_text import displayed_sentence, displayed_title
from failover.worlds.annotated.conversion import Converter, Mismatch, decode_untrusted, encode

DEFAULT_ENDING = "The game has ended."
ENDING_SIZE_MAX = 1000
OPTIONS_SIZE_MAX = 10_000
"""The options are part of the room, which the host encodes again for each save."""
_OPTIONS = Converter(dict[str, Any], "server_options")


def checked_ending(text: object) -> str:
    """Return the text of `end` as the players see it, or raise UsageError."""
    if not isinstance(text, str) or len(text) > ENDING_SIZE_MAX:
        raise UsageError(f"text must be a string of up to {ENDING_SIZE_MAX:,} characters, got {text!r:.80}")
    return displayed_sentence(text) if displayed_title(text) else DEFAULT_ENDING


def encode_options(options: object) -> bytes:
    """Return the options as the game saves them, or raise UsageError."""
    try:
        data = encode(_OPTIONS.dump({} if options is None else options, size_max=OPTIONS_SIZE_MAX))
    except Mismatch as error:
        raise UsageError(f'server_options must be plain data, as in {{"size": 10}}: {error}') from None
    if len(data) > OPTIONS_SIZE_MAX:
        raise UsageError(f"server_options can take up to {OPTIONS_SIZE_MAX:,} bytes, got {len(data):,}")
    return data


def decode_options(data: bytes) -> dict[str, Any]:
    """Reverse `encode_options`."""
    options: dict[str, Any] = _OPTIONS.load(decode_untrusted(data))
    return options
