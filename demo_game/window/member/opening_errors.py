"""Translates the library's errors on opening a table into messages for players."""

from __future__ import annotations

import failover
from demo_game.window.member.requests import one_line

_NO_CODE = "nobody on this network has this short code open"


def opening_error(error: Exception) -> str:
    """Return one or two sentences that tell the player what went wrong and what to do."""
    match error:
        case failover.StorageMissing():
            return "There was no game to go on with."
        case failover.StorageInUse():
            return "This game is open in another window of this computer."
        case failover.Unreachable() if str(error).startswith(_NO_CODE):
            return (
                "Nobody on this network has this code open. Compare it letter by letter, or ask for the ticket: "
                "it works from everywhere."
            )
        case _:
            return one_line(error)
