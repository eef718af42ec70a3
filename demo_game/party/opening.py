"""Creates, joins or resumes the room of a shared screen."""

import socket
import time
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from demo_game.party.rules import SillyQuestions
from demo_game.party.state import Options
from demo_game.party.view import View
from failover import StorageInUse
from failover.rooms import Room, create_room, join_room, resume_room, saved_rooms

SCREENS_MAX = 9
RECENT_S = 3600
"""An unfinished game is resumed if it was open this recently. After that, the party is probably over."""

PartyRoom = Room[View, Options]


@dataclass(frozen=True)
class Setup:
    """What the command line has chosen. None leaves the library's default, or the room's earlier choice."""

    url: str | None = None
    proxies: tuple[str, ...] = ()
    port: int | None = None
    timer_factor: int | None = None
    prompts: list[str] | None = None

    @property
    def room_options(self) -> dict[str, Any]:
        """The keyword arguments for the functions that open a room."""
        options = {"guest_url": self.url, "guest_proxy": list(self.proxies) or None, "guest_port": self.port}
        return {name: value for name, value in options.items() if value is not None}

    def apply(self, room: PartyRoom) -> None:
        """Send the choices that belong to the game, rather than to this computer."""
        if self.timer_factor is not None:
            room.send(SillyQuestions.set_timers, self.timer_factor)
        if self.prompts is not None:
            room.send(SillyQuestions.set_prompts, self.prompts)


def screen_name(number: int) -> str:
    """Return the name by which the others refer to one of this computer's screens."""
    return f"Screen {number} on {socket.gethostname().partition('.')[0][:12]}"


def new_game(setup: Setup) -> PartyRoom:
    """Create a room."""
    return create_room(SillyQuestions, name=screen_name(1), plays=False, **setup.room_options)


def join_game(code: str, setup: Setup) -> PartyRoom:
    """Join a room as another screen, or return to it. Each screen on one computer needs its own name."""
    for number in range(1, SCREENS_MAX):
        with suppress(StorageInUse):
            return join_room(SillyQuestions, code, name=screen_name(number), plays=False, **setup.room_options)
    return join_room(SillyQuestions, code, name=screen_name(SCREENS_MAX), plays=False, **setup.room_options)


def resume_game(setup: Setup) -> PartyRoom | None:
    """Reopen the latest recent game that is not open in another window, or return None if there is none."""
    for saved in saved_rooms(SillyQuestions):
        if time.time() - saved.saved_at < RECENT_S:
            with suppress(StorageInUse):
                return resume_room(SillyQuestions, saved, **setup.room_options)
    return None
