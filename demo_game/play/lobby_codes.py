"""Ends a lobby's short codes when the game starts."""

from __future__ import annotations

import failover
from demo_game.table.table import Phase


class LobbyCodes:
    """Remembers the short codes that were open in the lobby.

    A code outlives the member that opened it, and only that member or the host can close it. Every member
    therefore keeps track, in case it is the host when the game starts. A code that is opened during a game is left
    alone.
    """

    def __init__(self) -> None:
        self.codes: set[str] = set()

    def is_outdated(self, invitation: failover.Invitation | None, phase: Phase) -> bool:
        """Record the cluster's current code, and return True if the caller should close it."""
        if invitation is not None and phase is not Phase.PLAY:
            self.codes.add(invitation.code)
        return invitation is not None and phase is Phase.PLAY and invitation.code in self.codes
