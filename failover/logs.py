"""Marks the log records that a player or a game's author can act on without knowing the low-level API.

Inside a room, only these records stay warnings. The others are logged at INFO, because the room reports what they
mean through its own events.
"""

from __future__ import annotations

import logging

_MARK = "is_for_players"


def player_logger() -> logging.LoggerAdapter[logging.Logger]:
    """Return an adapter for the `failover` logger that marks each record."""
    return logging.LoggerAdapter(logging.getLogger("failover"), {_MARK: True})


def is_for_players(record: logging.LogRecord) -> bool:
    """Return whether a record was logged through `player_logger`."""
    return hasattr(record, _MARK)
