"""Creates, joins or resumes the room of a shared screen."""

from __future__ import annotations

import socket
import time
from contextlib import suppress

from demo_game.party.rules import SillyQuestions, View
from failover import StorageInUse
from failover.rooms import Room, create_room, join_room, resume_room, saved_rooms

SCREENS_MAX = 9
RECENT_S = 3600
"""An unfinished game is resumed if it was open this recently. After that, the party is probably over."""


def screen_name(number: int) -> str:
    """Return the name by which the others refer to one of this computer's screens."""
    return f"Screen {number} on {socket.gethostname().partition('.')[0][:12]}"


def new_game() -> Room[View]:
    """Create a room."""
    return create_room(SillyQuestions, name=screen_name(1), plays=False)


def join_game(code: str) -> Room[View]:
    """Join a room as another screen, or return to it. Each screen on one computer needs its own name."""
    for number in range(1, SCREENS_MAX):
        with suppress(StorageInUse):
            return join_room(SillyQuestions, code, name=screen_name(number), plays=False)
    return join_room(SillyQuestions, code, name=screen_name(SCREENS_MAX), plays=False)


def resume_game() -> Room[View] | None:
    """Reopen the latest recent game that is not open in another window, or return None if there is none."""
    for saved in saved_rooms(SillyQuestions):
        if time.time() - saved.saved_at < RECENT_S:
            with suppress(StorageInUse):
                return resume_room(SillyQuestions, saved)
    return None
