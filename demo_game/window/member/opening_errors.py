"""Translates errors from creating, joining or resuming a game into messages for players."""

from __future__ import annotations

import failover
from demo_game.play.join_errors import explain_unreachable
from demo_game.play.network_text import IN_SETTINGS
from demo_game.window.member.requests import one_line


def opening_error(error: Exception) -> str:
    """Return one or two sentences that tell the player what went wrong and what to do."""
    match error:
        case failover.StorageMissing():
            return "There is no saved game to resume."
        case failover.StorageInUse():
            return "This game is already open in another window."
        case failover.Unreachable():
            return explain_unreachable(str(error), IN_SETTINGS) or one_line(error)
        case _:
            return one_line(error)
