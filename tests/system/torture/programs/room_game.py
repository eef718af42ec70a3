"""Plays the mine in a room, with a streamed loop, a static map, a timer, events and phones."""

import time
from collections import deque

from failover import FailoverError
from failover.rooms import EventsMissed, Game, GameEvent, InvalidMove, StateChanged, move, static, tick, timer
from failover.ui import Launcher
from tests.system.torture.programs import mine

BELL_S = 1.0
PENDING_MAX = 8
REFUSES_EVERY = 11
SLOW_LINK_NOTICE_S = 10.0


class Mine(Game[mine.World]):
    id = "org.example.mine"
    state_types = (mine, static(mine.World, "map"))
    min_players = 1
    join_in_progress = True
    continue_after_s = 5
    guests = True

    def setup(self, ctx):
        ctx.start_timer(self.ring, BELL_S, 0)
        return mine.World()

    def view(self, world, player):
        return world.summary() if player.is_guest else world

    @tick(mine.TICK_RATE, stream=True)
    def update(self, world, ctx, dt):
        world.step(boost=sum(ctx.live.values()))
        laps, remainder = divmod(world.ticks, mine.TICKS_PER_LAP)
        if not remainder:
            announce(world, ctx, f"lap.{laps - 1}")

    @timer
    def ring(self, world, ctx, number: int):
        announce(world, ctx, f"bell.{number}")
        ctx.start_timer(self.ring, BELL_S, number + 1)

    @move
    def dig(self, world, ctx, entry: str, is_valid: bool = True) -> int:
        position = announce(world, ctx, entry)
        if not is_valid:
            raise InvalidMove("The rock is too hard.")
        return position


def announce(world, ctx, entry):
    position = world.add(entry)
    ctx.emit([position, entry])
    return position


class RoomGame:
    launcher = Launcher(Mine)

    def __init__(self, room, record):
        self.handle = room
        self._record = record
        self._pending = deque()
        self._notice = ""
        self._notice_until = 0.0

    @property
    def world(self):
        return self.handle.view

    @property
    def can_move(self):
        return self.world is not None and len(self._pending) < PENDING_MAX

    def move(self, entry, number):
        reply = self.handle.send(Mine.dig, entry, is_valid=number % REFUSES_EVERY != 0)
        self._pending.append((entry, reply))

    def dump(self):
        if world := self.world:
            self._record("world", **world.dump())

    def step(self):
        self.handle.publish(int(time.monotonic()) % 3)
        for event in self.handle.poll():
            self._on_event(event)
        while self._pending and self._pending[0][1].done():
            self._on_reply(*self._pending.popleft())

    def screen(self):
        return {
            "view": self.world and self.world.summary(),
            "pending": self._pending[0][0] if self._pending else None,
            "notice": self._notice if time.monotonic() < self._notice_until else "",
            "url": self.handle.url,
        }

    def _on_event(self, event):
        match event:
            case GameEvent(value=[position, entry]):
                self._record("event", entry=entry, position=position)
            case EventsMissed(is_link_slow=True):
                self._notice = str(event)
                self._notice_until = time.monotonic() + SLOW_LINK_NOTICE_S
            case StateChanged():
                pass
            case _:
                self._record(type(event).__name__, text=str(event))

    def _on_reply(self, entry, reply):
        try:
            self._record("confirmed", entry=entry, position=reply.result())
        except InvalidMove as error:
            self._record("rejected", entry=entry, text=str(error))
        except FailoverError as error:
            self._record("unknown", entry=entry, text=repr(error))
