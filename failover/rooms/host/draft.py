"""The room while the host is running one command on it."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Any

from failover import MalformedBytes
from failover.logs import player_logger
from failover.rooms.game import NO_SEAT, InvalidMove, Player
from failover.rooms.protocol.answers import Outcome
from failover.rooms.protocol.state import RoomState
from failover.rooms.rules.calls import GameCaller, reason_of
from failover.rooms.rules.context import EMITS_MAX
from failover.rooms.rules.schema import PAYLOAD_MAX, Method, Schema
from failover.rooms.values.conversion import Mismatch, Plain

log = player_logger()

FIRINGS_MAX = 64
"""How many timers one command fires at most, so that a timer that restarts itself at once cannot loop forever."""


class Draft:
    """Holds the result of a command so far, and calls the game's code on it.

    Each step of a command assigns a new `RoomState` to `room`, or raises InvalidMove. The states are immutable, so
    undoing any number of steps only takes the earlier one.
    """

    def __init__(self, schema: Schema, caller: GameCaller, room: RoomState, time: float) -> None:
        self.schema = schema
        self.game = schema.game
        self.room = room
        self._caller = caller
        self._time = time

    def attempt(self, action: Callable[[], object]) -> Outcome:
        """Call `action`. If it is rejected, undo its changes."""
        unchanged = self.room
        try:
            return Outcome(value=action())
        except (InvalidMove, Mismatch, MalformedBytes) as rejection:
            self.room = unchanged
            return Outcome(error=reason_of(rejection))

    def player(self, player_id: bytes | None) -> Player:
        """Return the player, bot or spectator with this id, or raise InvalidMove."""
        player = self.room.find(player_id)
        if player is None:
            raise InvalidMove("You are not in this room.")
        return player

    def has_many_events(self) -> bool:
        """Return whether further moves and timers should wait for the next change, to keep this one small."""
        events = self.room.events
        return len(events) >= EMITS_MAX or sum(len(each.value) for each in events) >= PAYLOAD_MAX

    def call(self, name: str, player: Player | None = None) -> None:
        """Call `setup` or a hook that may refuse. Any failure is raised as InvalidMove."""
        self.room, _ = self._caller.call(self.room, self._time, name, player, {})

    def call_move(self, move: Method, player: Player, encoded_arguments: bytes) -> Plain | None:
        """Check a move's arguments, call it, and return its plain return value."""
        arguments = move.decode_arguments_untrusted(encoded_arguments)
        self.room, value = self._caller.call(self.room, self._time, move.name, player, arguments, move)
        return value

    def notify_game(self, hook: str, seat: int) -> None:
        """Call a hook about a seat in the running match. Its failure undoes only its own changes."""
        if self.room.phase == "playing" and seat != NO_SEAT:
            self._call_or_report(self._time, hook, self.room.players[seat], {})

    def fire_timers(self) -> None:
        """Fire the timers that are due. Each sees its own deadline as the time, so a late one does not drift."""
        for _ in range(FIRINGS_MAX):
            if not self.room.timers or self.has_many_events():
                return
            timer = self.room.timers[0]
            if timer.deadline > self._time:
                return
            self.room = replace(self.room, timers=self.room.timers[1:])
            arguments = self.schema.timer_arguments(timer)
            if arguments is None:
                log.warning(
                    "canceled the timer %s, because its method is gone or has other parameters", timer.name
                )
            else:
                self._call_or_report(timer.deadline, timer.name, None, arguments)

    def _call_or_report(self, time: float, name: str, player: Player | None, arguments: dict[str, Any]) -> None:
        try:
            self.room, _ = self._caller.call(self.room, time, name, player, arguments)
        except InvalidMove as rejection:
            self._caller.report_rejection(name, rejection)
