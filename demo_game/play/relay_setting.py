"""Validates the relay that a player has entered, and hides its access key for display."""

import re

HIDDEN = "•"
_SEPARATOR = re.compile(r"[\s,;]+")
"""Separates the relays in a list."""


def with_key(relay: str, key: str) -> str:
    """Return the relay as `KEY@HOST`. In a list of relays, the key applies to each one that lacks its own."""
    return " ".join(
        f"{key}@{each}" if key and "@" not in each else each for each in _SEPARATOR.split(relay) if each
    )


def relay_error(relay: str, key: str = "") -> str:
    """Return a one-line error if `relay` is invalid, or "" if it is valid or empty. The error omits the key."""
    if not relay:
        return ""
    if _SEPARATOR.search(key):  # the library would take a part of the key for a host name
        return "an access key cannot contain spaces, commas or semicolons"
    import failover  # noqa: PLC0415 - takes 0.5 s; must not delay the first frame

    try:
        failover.check_relay(with_key(relay, key))
    except failover.BadAddress as error:
        return str(error)
    return ""


def hide_key(relay: str) -> str:
    """Replace the KEY in `KEY@HOST` with as many dots, so that a cursor position stays valid."""
    key, at, host = relay.rpartition("@")
    return HIDDEN * len(key) + at + host
