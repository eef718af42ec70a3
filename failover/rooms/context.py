"""The implementation of `GameContext`, which collects the side effects of one call to the game's code."""

from __future__ import annotations

import math
from collections.abc import Callable
from dataclasses import replace
from typing import Any

from failover import UsageError
from failover.rooms.conversion import Converter, encode
from failover.rooms.game import Player, RoomRandom
from failover.rooms.schema import STATE_MAX, Schema
from failover.rooms.state import RoomState, Timer

TIMERS_MAX = 256
RESULT = Converter(Any, "the result of the match")


class CallContext:
    """A `GameContext` whose changes accumulate in `room`. They are discarded if the call fails."""

    def __init__(self, schema: Schema, room: RoomState, random: RoomRandom, player: Player | None) -> None:
        self._schema, self._player = schema, player
        self.room = room
        self.players, self.random, self.time = room.players, random, room.time

    @property
    def player(self) -> Player:
        """See `GameContext.player`."""
        if self._player is None:
            raise UsageError("ctx.player exists only in moves and on_... hooks; use ctx.players[seat] here")
        return self._player

    def start_timer(self, method: Callable[..., None], seconds: float, /, *args: object, **kwargs: object) -> None:
        """See `GameContext.start_timer`."""
        if not isinstance(seconds, int | float) or not 0 <= seconds < math.inf:
            raise UsageError(f"a timer's duration must be a number of seconds, 0 or more, got {seconds!r}")
        name, arguments, others = self._identify(method, args, kwargs)
        if len(others) >= TIMERS_MAX:
            raise UsageError(f"at most {TIMERS_MAX} timers can run at once")
        timers = sorted((*others, Timer(name, arguments, self.time + seconds)), key=lambda each: each.deadline)
        if self.room.phase == "playing":
            self.room = replace(self.room, timers=tuple(timers))

    def cancel_timer(self, method: Callable[..., None], /, *args: object, **kwargs: object) -> None:
        """See `GameContext.cancel_timer`."""
        self.room = replace(self.room, timers=self._identify(method, args, kwargs)[2])

    def end(self, result: object = None) -> None:
        """See `GameContext.end`."""
        plain = RESULT.dump(result)
        if (size := len(encode(plain))) > STATE_MAX:
            raise UsageError(
                f"the result of the match is too large: {size:,} bytes, and the limit is {STATE_MAX:,}"
            )
        self.room = replace(self.room, phase="over", result=plain, timers=())

    def _identify(
        self, method: object, args: tuple[object, ...], kwargs: dict[str, object]
    ) -> tuple[str, bytes, tuple[Timer, ...]]:
        """Return a timer's name and encoded arguments, and all the other running timers."""
        timer = self._schema.find("timer", method)
        key = timer.name, timer.encode_arguments(args, kwargs)
        return *key, tuple(each for each in self.room.timers if (each.name, each.arguments) != key)
