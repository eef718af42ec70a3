"""Marks the log records that a player or a game's author can act on without knowing the low-level API.

Inside a room, only these records stay warnings. The others are logged at INFO, because the room reports what they
mean through its own events.

This module also keeps the recent messages about the network and the cluster, for a player's report to the author.
"""

import logging
import time
from collections import deque
from typing import Any

RECENT_MAX = 200

recent_lines: deque[str] = deque(maxlen=RECENT_MAX)
"""What `remembering` loggers have logged. Any thread may append to a deque, or copy it."""

_MARK = "is_for_players"
_NOTICE_MARK = "has_notice"


def player_logger(*, has_notice: bool = False) -> logging.LoggerAdapter[logging.Logger]:
    """Return an adapter for the `failover` logger that marks each record.

    Args:
        has_notice: Whether an overlay reports the same problems in a player's words, where they matter.
    """
    return logging.LoggerAdapter(logging.getLogger("failover"), {_MARK: True, _NOTICE_MARK: has_notice})


def lacks_notice(record: logging.LogRecord) -> bool:
    """Return whether a record is worth printing beside an overlay."""
    return not getattr(record, _NOTICE_MARK, False)


def is_for_players(record: logging.LogRecord) -> bool:
    """Return whether a record was logged through `player_logger`."""
    return hasattr(record, _MARK)


def remembering(logger: logging.Logger | logging.LoggerAdapter[logging.Logger]) -> logging.LoggerAdapter[Any]:
    """Return an adapter that also adds each message from INFO up to `recent_lines`, whatever the logger's level.

    A player can send those lines to the game's author, so the messages must not quote a game's server.
    """
    return _Remembering(logger)


class _Remembering(logging.LoggerAdapter[Any]):
    def log(self, level: int, msg: object, *args: object, stacklevel: int = 1, **options: Any) -> None:
        if level >= logging.INFO:
            text = str(msg) % args if args else msg
            recent_lines.append(f"{time.strftime('%Y-%m-%d %H:%M:%S')} {logging.getLevelName(level)} {text}")
        super().log(level, msg, *args, stacklevel=stacklevel + 1, **options)
