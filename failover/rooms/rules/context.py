"""The implementation of `GameContext`, which collects the side effects of one call to the game's code."""

import math
import zlib
from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace
from functools import cached_property
from typing import Any

from failover import UsageError
from failover.rooms.game import NO_SEAT, Player, RoomRandom
from failover.rooms.protocol.state import Emitted, RoomState, Timer
from failover.rooms.rules.schema import PAYLOAD_MAX, Schema
from failover.worlds import STATE_MAX
from failover.worlds.annotated.conversion import Converter, encode

TIMERS_MAX = 256
EMITS_MAX = 256
"""How many events one call of a method may emit. Together, they are limited to `PAYLOAD_MAX` bytes."""
RESULT = Converter(Any, "the result of the match")


class CallContext:
    """A `GameContext` whose changes take effect only through `finish`."""

    def __init__(
        self,
        schema: Schema,
        room: RoomState,
        time: float,
        random: RoomRandom,
        player: Player | None,
        live: Mapping[bytes, bytes],
    ) -> None:
        self._encoded_live = live
        self._schema = schema
        self._player = player
        self._stage = room.stage
        self._is_in_match = room.phase == "playing"
        self._events: list[Emitted] = []
        self._room = room
        self.players = room.current_players(schema.game)
        self.random = random
        self._time = time
        self.match = room.match

    def finish(self) -> RoomState:
        """Return the room with the call's side effects. Raises Mismatch if the lobby cannot be stored."""
        room = self._schema.store_lobby(self._room, self.lobby) if "lobby" in vars(self) else self._room
        if not self._events:
            return room
        return replace(room, events=(*room.events, *self._events), event_count=self._events[-1].number)

    @cached_property
    def lobby(self) -> Any:
        """See `GameContext.lobby`. Most calls do not use it, and then do not pay for it."""
        return self._schema.load_lobby(self._room)

    @cached_property
    def time(self) -> float:
        return self._time

    @property
    def has_read_time(self) -> bool:
        """Whether the call has depended on the clock."""
        return "time" in vars(self)

    @cached_property
    def live(self) -> Mapping[int, Any]:
        return self._schema.decode_live(self.players, self._encoded_live)

    def inputs(self) -> tuple[int, ...]:
        """Return `RoomState.inputs` after this call. A seat whose value has disappeared keeps its checksum."""
        checksums = list(self._room.inputs)
        if "live" in vars(self):
            for player in self.players:
                if player.is_connected and (data := self._encoded_live.get(player.id)):
                    checksums += [0] * (player.seat + 1 - len(checksums))
                    checksums[player.seat] = zlib.crc32(data)
        return tuple(checksums)

    @property
    def is_clock_stopped(self) -> bool:
        return self._room.clock.is_stopped

    def is_away(self, player: Player, /) -> bool:
        return self._room.is_away(player)

    def stop_clock(self) -> None:
        self._require_match("stop_clock")
        if self._room.is_legacy:  # the move was rejected when it was made
            raise UsageError("ctx.stop_clock had no effect in a room that failover 0.2.0 created")
        if self._room.phase == "playing":
            self._room = replace(self._room, clock=self._room.clock.stopped(self.time))

    def start_clock(self) -> None:
        self._room = replace(self._room, clock=self._room.clock.started())

    @property
    def player(self) -> Player:
        if self._player is None:
            raise UsageError("ctx.player exists only in moves and on_... hooks; use ctx.players[seat] here")
        return self._player

    def start_timer(self, method: Callable[..., None], seconds: float, /, *args: object, **kwargs: object) -> None:
        self._require_match("start_timer")
        if not isinstance(seconds, int | float) or not 0 <= seconds < math.inf:
            raise UsageError(f"a timer's duration must be a number of seconds, 0 or more, got {seconds!r}")
        name, arguments, others = self._identify(method, args, kwargs)
        if len(others) >= TIMERS_MAX:
            raise UsageError(f"at most {TIMERS_MAX} timers can run at once")
        deadline = float(self.time + seconds)  # a subclass of float, such as NumPy's, cannot be stored
        timers = sorted((*others, Timer(name, arguments, deadline)), key=lambda each: each.deadline)
        if self._room.phase == "playing":
            self._room = replace(self._room, timers=tuple(timers))

    def cancel_timer(self, method: Callable[..., None], /, *args: object, **kwargs: object) -> None:
        self._room = replace(self._room, timers=self._identify(method, args, kwargs)[2])

    def time_left(self, method: Callable[..., None], /, *args: object, **kwargs: object) -> float | None:
        name, arguments, _ = self._identify(method, args, kwargs)
        return self._room.time_left(name, arguments, self.time)

    def emit(self, value: object, to: int | Player | Iterable[int | Player] | None = None) -> None:
        data = self._schema.event.encode(value)
        size = len(data) + sum(len(each.value) for each in self._events)
        if len(self._events) >= EMITS_MAX or size > PAYLOAD_MAX:
            raise UsageError(f"one call can emit at most {EMITS_MAX} events, with {PAYLOAD_MAX:,} bytes in all")
        recipients = None
        if to is not None:
            recipients = tuple(
                dict.fromkeys(
                    map(self._id_of, to if isinstance(to, Iterable) and not isinstance(to, str | bytes) else [to])
                )
            )
        self._events.append(Emitted(self._room.event_count + len(self._events) + 1, self._stage, recipients, data))

    def reset_ready(self) -> None:
        groups = self._room.players, self._room.spectators
        self._room = self._room.seated(*([replace(each, is_ready=False) for each in group] for group in groups))

    def end(self, result: object = None) -> None:
        self._require_match("end")
        plain = RESULT.dump(result, size_max=None if self._room.is_legacy else STATE_MAX)
        if (size := len(encode(plain))) > STATE_MAX:
            raise UsageError(
                f"the result of the match is too large: {size:,} bytes, and the limit is {STATE_MAX:,}"
            )
        self._room = replace(self._room, phase="over", result=plain, timers=())
        self.start_clock()

    def _require_match(self, name: str) -> None:
        if not self._is_in_match:
            raise UsageError(f"ctx.{name} works only during a match")

    def _id_of(self, recipient: object) -> bytes:
        if isinstance(recipient, Player) and type(recipient.id) is bytes:
            return recipient.id
        if recipient == NO_SEAT:
            raise UsageError("a spectator has no seat; pass the Player instead, as in to=ctx.player")
        if type(recipient) is not int or not 0 <= recipient < len(self.players):
            raise UsageError(
                f"`to` must be a Player or a seat from 0 to {len(self.players) - 1}, got {recipient!r:.60}"
            )
        return self.players[recipient].id

    def _identify(
        self, method: object, args: tuple[object, ...], kwargs: dict[str, object]
    ) -> tuple[str, bytes, tuple[Timer, ...]]:
        """Return a timer's name and encoded arguments, and all the other running timers."""
        timer = self._schema.find("timer", method)
        key = timer.name, timer.encode_arguments(args, kwargs)
        return *key, tuple(each for each in self._room.timers if (each.name, each.arguments) != key)
