"""The room while the host is running one command on it."""

import math
import operator
from collections.abc import Callable
from contextlib import nullcontext
from dataclasses import dataclass, replace
from typing import Any

from failover import MalformedBytes
from failover.logs import player_logger
from failover.rooms.game import NO_SEAT, InvalidMove, Player
from failover.rooms.protocol.answers import Outcome
from failover.rooms.protocol.state import FAILURE, Emitted, RoomState, Timer
from failover.rooms.rules.calls import GameCaller, Runner, Timing, reason_of
from failover.rooms.rules.context import EMITS_MAX
from failover.rooms.rules.schema import PAYLOAD_MAX, Method, Schema
from failover.worlds.annotated.conversion import Mismatch, Plain

log = player_logger()

FIRINGS_MAX = 64
"""After this many timers, a command fires none that they have started, so that it cannot loop forever."""
CATCH_UP_S = 0.01
"""How long one command keeps firing timers that were started by its own timers, and are already overdue."""
CHAIN_S = 0.1
"""The same limit for timers of 0 seconds. It is longer, because a game expects those to precede the next move."""
LAG_MAX_S = 0.5
"""Timers that have fallen this far behind stop trying to catch up."""


@dataclass(frozen=True)
class Pace:
    """The time limits of one command. The defaults describe an infinitely fast host."""

    elapsed_s: Callable[[], float] = lambda: 0.0
    """Returns for how long the command has been running."""
    batch_s: float = math.inf
    """A batch of moves ends early after this long."""
    on_behind: Callable[[str, float], None] = lambda name, seconds: None
    """Receives the name of a tick or a timer of which some calls were skipped, and the time that they cover."""
    timing: Timing = nullcontext
    runner: Runner = operator.call


class Draft:
    """Holds the result of a command so far, and calls the game's code on it.

    Each step of a command assigns a new `RoomState` to `room`, or raises InvalidMove. The states are immutable, so
    undoing any number of steps only takes the earlier one.
    """

    def __init__(self, schema: Schema, caller: GameCaller, room: RoomState, time: float, pace: Pace) -> None:
        self.schema = schema
        self.game = schema.game
        self.room = room
        self._caller = caller
        self.pace = pace
        self.time = time
        """The reading of the game's clock at which the command runs."""

    def attempt(self, action: Callable[[], object]) -> Outcome:
        """Call `action`. If it raises a rejection, undo its changes. It returns a value or a whole `Outcome`."""
        unchanged = self.room
        try:
            result = action()
        except (InvalidMove, Mismatch, MalformedBytes) as rejection:
            self.room = unchanged
            return Outcome(error=reason_of(rejection))
        if isinstance(result, Outcome):
            return result
        return Outcome(value=result)

    def player(self, player_id: bytes | None) -> Player:
        """Return the player, bot or spectator with this id, or raise InvalidMove."""
        player = self.room.find(player_id)
        if player is None:
            raise InvalidMove(f"You are not in this {self.schema.noun}.")
        return player

    def has_many_events(self) -> bool:
        """Return whether further moves and timers should wait for the next change, to keep this one small."""
        events = self.room.events
        return len(events) >= EMITS_MAX or sum(len(each.value) for each in events) >= PAYLOAD_MAX

    def call(self, name: str, player: Player | None = None) -> None:
        """Call `setup` or a hook that may refuse. Any failure is raised as InvalidMove."""
        self.room, _ = self._caller.call(self.room, self.time, name, player, {})

    def call_move(self, move: Method, player: Player, encoded_arguments: bytes) -> Plain | None:
        """Check a move's arguments, call it, and return its plain return value."""
        arguments = move.decode_arguments_untrusted(encoded_arguments)
        self.room, value = self._caller.call(self.room, self.time, move.name, player, arguments, move)
        return value

    def notify_game(self, hook: str, seat: int) -> None:
        """Call a hook about a seat in the running match. Its failure undoes only its own changes."""
        if self.room.phase == "playing" and seat != NO_SEAT:
            self._call_or_report(self.time, hook, self.room.players[seat], {})

    def call_tick(self, name: str, dt: float) -> bool:
        """Call a `@tick` method, and return whether it succeeded."""
        before = self.room
        has_succeeded = self._call_or_report(self.time, name, None, {}, dt)
        if self.room == before:
            self.room = before
        return has_succeeded

    @property
    def has_read_time(self) -> bool:
        """See `GameCaller.has_read_time`."""
        return self._caller.has_read_time

    @property
    def has_timed_out(self) -> bool:
        """Whether the latest call of the game's code has exceeded the time limit."""
        return self._caller.has_timed_out

    def announce_failure(self, name: str) -> None:
        """Send `RulesFailed` to everyone."""
        self.announce(FAILURE, self.schema.qualified(name))

    def announce(self, kind: tuple[bytes, ...], text: str) -> None:
        """Send one of the library's own events to everyone. `kind` takes the place of its recipients."""
        room = self.room
        event = Emitted(room.event_count + 1, room.stage, kind, text.encode())
        self.room = replace(room, events=(*room.events, event), event_count=event.number)

    def fire_timers(self) -> None:
        """Fire the timers that are due. Each sees its own deadline as the time, so a late one does not drift."""
        waiting = self.room.timers
        fired: list[Timer] = []
        while self.room.timers and not self.room.clock.is_stopped:
            timer = self.room.timers[0]
            if timer.deadline > self.time or self.has_many_events():
                return
            if not any(timer is each for each in waiting):
                if len(fired) >= FIRINGS_MAX:
                    return
                limit_s = CHAIN_S if timer.deadline == fired[-1].deadline else CATCH_UP_S
                if self.pace.elapsed_s() > limit_s:
                    self._yield_to_command(timer)
                    return
            fired.append(timer)
            self._fire(timer)
        if self.room.clock.stopped_at is not None:  # a timer may have stopped it at its own deadline
            self.time = self.room.clock.stopped_at

    def _fire(self, timer: Timer) -> None:
        self.room = replace(self.room, timers=self.room.timers[1:])
        arguments = self.schema.timer_arguments(timer)
        if arguments is None:
            log.warning("canceled the timer %s, because its method is gone or has other parameters", timer.name)
        elif not self._call_or_report(timer.deadline, timer.name, None, arguments):
            self.announce_failure(timer.name)

    def _yield_to_command(self, overdue: Timer) -> None:
        """Let the command run before an overdue timer, in such a way that `ctx.time` never decreases."""
        if self.time - overdue.deadline <= LAG_MAX_S:
            self.time = overdue.deadline
            return
        timers = [replace(each, deadline=max(each.deadline, self.time)) for each in self.room.timers]
        self.room = replace(self.room, timers=tuple(timers))
        self.pace.on_behind(overdue.name, self.time - overdue.deadline)

    def _call_or_report(
        self, time: float, name: str, player: Player | None, arguments: dict[str, Any], *positional: object
    ) -> bool:
        try:
            self.room, _ = self._caller.call(self.room, time, name, player, arguments, positional=positional)
        except InvalidMove as rejection:
            self._caller.report_rejection(name, rejection)
            return False
        return True
