"""A game with a loop, for the tests of ticks and of the clock."""

from dataclasses import dataclass, field

from failover.rooms import Game, move, tick, timer


@dataclass
class Track:
    ticks: int = 0
    time: float = 0.0
    held: dict[int, int] = field(default_factory=dict)
    alarms: list[float] = field(default_factory=list)


class Runner(Game[Track]):
    id = "org.example.runner"
    min_players = 1
    live_type = int

    def setup(self, ctx):
        return Track()

    @tick(60)
    def update(self, track, ctx, dt):
        assert ctx.time >= track.time - 1e-9
        track.ticks += 1
        track.time = ctx.time
        track.held = dict(ctx.live)

    @move
    def count(self, track, ctx):
        return track.ticks

    @move
    def pause(self, track, ctx):
        ctx.stop_clock()

    @move
    def unpause(self, track, ctx):
        ctx.start_clock()

    @move
    def finish(self, track, ctx):
        ctx.end()

    @move
    def set_alarm(self, track, ctx, seconds: float):
        ctx.start_timer(self.ring, seconds)

    @timer
    def ring(self, track, ctx):
        track.alarms.append(ctx.time)


class Idle(Runner):
    """The same game without a loop."""

    update = None
