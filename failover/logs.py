"""Marks the log records that a player or a game's author can act on without knowing the low-level API.

Inside a room, only these records stay warnings. The others are logged at INFO, because the room reports what they
mean through its own events.
"""

import logging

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
