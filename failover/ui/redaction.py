"""Removes from a report whatever could let its reader into a game, or locate the player."""

import os
import re
from ipaddress import IPv4Address
from pathlib import Path

_TICKET = re.compile(r"failover1-?[\w-]{8,}", re.IGNORECASE)
_PART = r"""[\\/]+[^\s\\/'"]+(?:(?: [^\s\\/'",;:]+){1,3}(?=[\\/]))?"""
"""One part of a path. A folder's name can have several words."""
_PATH = re.compile(rf"(?<![\w/])(?:[A-Za-z]:|~|\\)?(?:{_PART}){{2,}}")
_IPV4 = re.compile(r"\d{1,3}(?:\.\d{1,3}){3}")
_IPV6 = re.compile(r"(?:[0-9a-f]{1,4}:){7}[0-9a-f]{1,4}|(?:[0-9a-f]{1,4}:)*:?:(?<=::)[0-9a-f:]*", re.IGNORECASE)
_HOST_NAME = re.compile(r"(?:[\w-]+\.)+[A-Za-z][\w-]*\.?(?=:\d)")
"""The library prints a DNS name with its port. The name may be a player's dynamic DNS name."""
_CODE = re.compile(r"\b[0-9A-Za-z]{4}(?:-[0-9A-Za-z]{4}){1,2}\b")
_KEY = re.compile(r"[0-9a-fA-F]{32,}|\S+(?=@)")
"""A key in hex, or a relay's access key."""


def redacted(text: str) -> str:
    """Return one line without codes, tickets, keys, public addresses and paths. Private addresses stay."""
    text = re.sub(r"[\x00-\x1f\x7f-\x9f\ud800-\udfff\u2028\u2029]+", " ", text)
    text = _TICKET.sub("[ticket]", text)
    text = _PATH.sub("[path]", _without_home(text))
    text = _KEY.sub("[key]", text)
    text = _IPV4.sub(_unless_private, text.replace("::ffff:", ""))
    text = _IPV6.sub("[address]", text)
    text = _HOST_NAME.sub("[address]", text)
    return _CODE.sub("[code]", text)


def _without_home(text: str) -> str:
    """The name of the home folder may have spaces, at which `_PATH` would stop."""
    parts = Path(os.path.expanduser("~")).parts[1:]  # `Path.home` raises if there is none
    if not parts:
        return text
    pattern = "".join(r"[\\/]+" + re.escape(each) for each in parts)
    return re.sub(pattern, "/home/player", text, flags=re.IGNORECASE)


def _unless_private(found: re.Match[str]) -> str:
    try:
        is_private = not IPv4Address(found[0]).is_global
    except ValueError:
        is_private = False
    return found[0] if is_private else "[address]"
