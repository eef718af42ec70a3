"""Translates errors from creating, joining or resuming a game into messages for players."""

from __future__ import annotations

import failover
from demo_game.window.member.requests import one_line

_NO_CODE = "no game on this network has this short code"
"""The start of the library's error message for an unknown short code.

`opening_error` recognizes the error by this text. Update the constant if the library's wording changes.
"""


def opening_error(error: Exception) -> str:
    """Return one or two sentences that tell the player what went wrong and what to do."""
    match error:
        case failover.StorageMissing():
            return "There is no saved game to resume."
        case failover.StorageInUse():
            return "This game is already open in another window."
        case failover.Unreachable() if str(error).startswith(_NO_CODE):
            return (
                "No game on this network matches that code. Check the code, or ask for a ticket, which "
                "also works from other networks."
            )
        case _:
            return one_line(error)
