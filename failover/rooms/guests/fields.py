"""Reads the fields of a guest's request. Each function raises HttpError for a value that it cannot use."""

import hashlib
import re
import unicodedata
from typing import Any

from failover.encoding.displayed_text import displayed_name, displayed_title
from failover.http.messages import HttpError
from failover.rooms.codes import cleaned_name
from failover.rooms.guests.json_values import SAFE_INTEGER

NAME_MAX = 64
"""The size limit for a name, in bytes of UTF-8. Members have the same limit."""
_REGIONAL_FLAG = re.compile(r"(\U0001f3f4[\U000e0061-\U000e007a]{5}\U000e007f)")
"""A flag such as Scotland's consists of tag characters, which `displayed_name` would replace."""


def typed[T](body: dict[str, Any], name: str, kind: type[T], default: T | None = None) -> T:
    """Return a string, a bool or an object. Without a default, the field is required."""
    if type(value := body.get(name, default)) is not kind:
        words = {str: "a string", bool: "true or false", dict: "an object"}
        raise HttpError(400, f"`{name}` must be {words[kind]}.")
    return value


def optional_count(body: dict[str, Any], name: str) -> int | None:
    """Return a whole number, or None if the field is missing or null."""
    if (value := body.get(name)) is not None and (type(value) is not int or not 0 <= value <= SAFE_INTEGER):
        raise HttpError(400, f"`{name}` must be a whole number, 0 or more.")
    return value


def hex_bytes(body: dict[str, Any], name: str) -> bytes:
    """Return the bytes of an id or a preset."""
    try:
        return bytes.fromhex(typed(body, name, str))
    except ValueError:
        raise HttpError(400, f"`{name}` must be a value from the room's state, unchanged.") from None


def token_hash(body: dict[str, Any]) -> bytes:
    """Return the hash of `token`, which is all that the room stores of it."""
    if not re.fullmatch(r"[0-9A-Za-z_-]{32,64}", token := typed(body, "token", str)):
        raise HttpError(400, "`token` must be 32 to 64 random letters, digits, hyphens or underscores.")
    return hashlib.blake2b(token.encode(), digest_size=16).digest()


def player_name(body: dict[str, Any]) -> str:
    """Return `name` as one line that is safe to display."""
    text = typed(body, "name", str)[:1024].encode(errors="replace").decode()
    parts = _REGIONAL_FLAG.split(unicodedata.normalize("NFC", cleaned_name(text)))
    parts[::2] = map(displayed_name, parts[::2])
    name = "".join(parts)
    if not displayed_title(name):
        raise HttpError(400, "Enter a name.")
    if len(name.encode()) > NAME_MAX:
        fitting = name.encode()[:NAME_MAX].decode(errors="ignore")
        raise HttpError(400, f"That name is too long. Shorten it from {len(name)} to {len(fitting)} characters.")
    return name


def basis(body: dict[str, Any]) -> tuple[bytes, int] | None:
    """Return the generation and the revision of the state that the guest has seen, if the request names one."""
    if body.get("basis") is None:
        return None
    parts = re.fullmatch(r"((?:[0-9a-f]{32})?)-([0-9]{1,18})", typed(body, "basis", str))
    if parts is None:
        raise HttpError(400, "`basis` must be a value from a poll, unchanged.")
    return bytes.fromhex(parts[1]), int(parts[2])
