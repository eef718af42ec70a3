"""The shared screen's keys and notices, and the calls that they cause. It needs no display."""

import math
from collections.abc import Callable

from demo_game.party.opening import PartyRoom
from demo_game.party.rules import TIMER_FACTOR_MAX, SillyQuestions
from failover import Choice
from failover.rooms import (
    Paused,
    PhaseChanged,
    Player,
    PlayerChanged,
    Reply,
    RoomClosed,
    RoomEvent,
    SeatRequested,
    Split,
    StateChanged,
)

NOTICE_S = 6.0
PRESENCE_S = 7.0
"""After a resume, every phone counts as connected for five seconds, so nothing is known about them until then."""
TIMER_FACTORS = 1, 2, 4, TIMER_FACTOR_MAX
BOT_NAMES = "Beep", "Boop", "Clank", "Dot", "Fizz", "Gizmo", "Nuts", "Pixel", "Rusty", "Sprocket", "Widget", "Zap"
CHOICE_KEYS = {"wait": "W", "alone": "C", "keep": "K", "rejoin": "J"}


class Controls:
    """The state of one screen that is not in its room.

    Args:
        create_room: Opens a room for a new game, if the current room cannot be used.
        clock: Returns the time in seconds.
    """

    def __init__(self, room: PartyRoom, create_room: Callable[[], PartyRoom], clock: Callable[[], float]) -> None:
        self.room = room
        self.selected: Player | None = None
        """The player whom Enter would remove."""
        self.is_muted = False
        self.wants_fullscreen = False
        self._create_room = create_room
        self._clock = clock
        self._notice = ""
        self._notice_until = 0.0
        self._confirm_until = -math.inf
        self._held_since: float | None = None
        """When this screen first saw the clock stopped, or None if it is running."""
        self._has_continued = False
        self._shown_request: SeatRequested | None = None

    # --- what the screen shows ---

    @property
    def notice(self) -> str:
        """The line above the keys."""
        if self._is_confirming:
            return "Press N again to end this game and start a new one."
        notice = self._notice if self._clock() < self._notice_until else ""
        prompt = self.room.prompt
        if prompt is None or not self.is_running or (notice and not prompt.is_urgent):
            return notice
        losses = [f"{CHOICE_KEYS[each.name]}: {each.loss}" for each in prompt.choices if each.loss]
        return " ".join([prompt.text, *losses])

    @property
    def is_running(self) -> bool:
        """Whether the room can accept moves."""
        return not (self.room.is_paused or self.room.is_closed or self.room.phase == "connecting")

    @property
    def seat_request(self) -> SeatRequested | None:
        """The request that Y and D answer. It changes only in `poll`, so it is the one on the screen."""
        return self._shown_request

    def roster(self) -> list[Player]:
        """Return everyone who holds a seat. During a match, they are ordered by score."""
        room = self.room
        if room.phase != "playing" or (view := room.view) is None:
            return [*room.lineup, *room.absent]
        seated = [each for each in room.players if not each.has_left]
        return sorted(seated, key=lambda each: -view.scores.get(each.id, 0))

    def keys(self) -> dict[str, str]:
        """Return the keys that work now, with their labels."""
        room = self.room
        prompt = room.prompt
        found = {key: choice.label for key, choice in self.choices().items()}
        if not room.is_paused:
            if self.seat_request is not None:
                return {"Y": "Give it the seat", "D": "Decline"}
            if self.selected is not None:
                return {"Enter": f"Remove {self.selected.name}", "R": "Next player", "Esc": "Cancel"}
            if room.is_owner and not room.is_closed and not (prompt and prompt.is_urgent):
                found |= self._owner_keys()
        return found | {"N": "New game", "M": "Unmute" if self.is_muted else "Mute", "F11": "Full screen"}

    def choices(self) -> dict[str, Choice[Reply[None]]]:
        """Return the choices of the room's prompt, by their keys."""
        if (prompt := self.room.prompt) is None:
            return {}
        # The keys are also buttons. In this order, a double click on a harmless one cannot hit one with a loss.
        return {CHOICE_KEYS[each.name]: each for each in reversed(prompt.choices)}

    def _owner_keys(self) -> dict[str, str]:
        room = self.room
        found = {}
        if room.phase != "playing":
            found["Enter"] = "Start" if room.lobby.dismissed_match == room.match else "Play again"
            found["B"] = "Add a bot"
        elif room.is_clock_stopped:
            found["Enter"] = "Continue now"
        if self.roster():
            found["R"] = "Remove"
        return found | {"T": f"Time \u00d7{room.lobby.timer_factor}"}

    # --- events ---

    def notify(self, text: str, seconds: float = NOTICE_S) -> None:
        """Show a notice in place of the current one."""
        self._notice = text
        self._notice_until = self._clock() + seconds

    def poll(self) -> None:
        """Poll the room, and react to what has happened."""
        for event in self.room.poll():
            self._on_event(event)
        if self.selected is not None and all(each.id != self.selected.id for each in self.roster()):
            self.selected = None
        requests = self.room.seat_requests
        self._shown_request = requests[0] if requests and self.is_running else None
        self._continue_if_phones_are_back()

    def _on_event(self, event: RoomEvent) -> None:
        match event:
            case StateChanged() | PhaseChanged() | SeatRequested():
                pass
            case PlayerChanged(change="disconnected" | "reconnected", seat=int()):
                pass  # phones lock all the time, and the list of players shows it
            case Paused() | Split() | RoomClosed():
                self.notify("", 0)  # the prompt replaces any earlier notice
            case _:
                self.notify(str(event))

    def _continue_if_phones_are_back(self) -> None:
        room = self.room
        if not (self.is_running and room.is_clock_stopped):
            self._held_since = None
            self._has_continued = False
            return
        if self._held_since is None:
            self._held_since = self._clock()
        if self._has_continued or self._clock() - self._held_since < PRESENCE_S:
            return
        people = [each for each in self.roster() if not each.is_bot]
        if any(each.is_connected for each in people) and not any(map(room.is_away, people)):
            self._has_continued = True
            room.send(SillyQuestions.continue_match)

    # --- keys ---

    @property
    def _is_confirming(self) -> bool:
        return self._clock() < self._confirm_until

    def press(self, name: str) -> None:
        """Handle a key, which is named as in `keys`."""
        if name in self.keys() and (choice := self.choices().get(name)):
            choice.choose()
        elif name in self.keys():
            self._run_key(name)
        elif name == "Esc":
            self._confirm_until = -math.inf
            self.wants_fullscreen = False

    def _run_key(self, name: str) -> None:
        room = self.room
        match name:
            case "Enter":
                self._press_enter()
            case "Y" if self.seat_request is not None:
                room.approve(self.seat_request)
            case "D" if self.seat_request is not None:
                room.decline(self.seat_request)
            case "B":
                taken = {each.name.casefold() for each in self.roster()}
                room.add_bot(next((bot for bot in BOT_NAMES if bot.casefold() not in taken), "Bot"))
            case "R":
                self._select_next()
            case "T":
                self._lengthen_timers()
            case "Esc":
                self.selected = None
            case "N":
                self._press_new_game()
            case "M":
                self.is_muted = not self.is_muted
            case "F11":
                self.wants_fullscreen = not self.wants_fullscreen

    def _press_enter(self) -> None:
        if self.selected is not None:
            self.room.kick(self.selected)
            self.selected = None
        elif self.room.phase == "playing":
            self.room.send(SillyQuestions.continue_match)
        else:
            self.room.start()

    def _select_next(self) -> None:
        players = self.roster()
        index = 0
        if self.selected is not None:
            index = [each.id for each in players].index(self.selected.id) + 1
        self.selected = players[index % len(players)]

    def _lengthen_timers(self) -> None:
        factor = next((each for each in TIMER_FACTORS if each > self.room.lobby.timer_factor), 1)
        self.room.send(SillyQuestions.set_timers, factor)
        if self.room.phase == "playing":
            self.notify("The new time limits apply from the next step.")

    def _press_new_game(self) -> None:
        if not self._is_confirming:
            self._confirm_until = self._clock() + NOTICE_S
            return
        self._confirm_until = -math.inf
        if self.is_running:
            self.room.send(SillyQuestions.new_game)
            self.notify("This is a new game. The phones are still connected.")
        else:
            self.room.leave()
            self.room = self._create_room()
            self.notify("This is a new game. Scan the code to join it.")
