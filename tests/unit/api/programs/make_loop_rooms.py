"""Writes sample saved rooms with ordinary objects, a game loop and a stopped clock, for the tests in `data/`.

Run `python -m tests.unit.api.programs.make_loop_rooms FOLDER` at the commit of each release. The game must not
change.
"""

import os
import sys
import tempfile
from pathlib import Path

import failover
from failover.rooms import Game, create_room, move, tick
from tests.support.waiting import wait_for
from tests.unit.api.programs.make_guest_rooms import copy_saved_room, write_both

LAP_TICKS = 80


class Runner:
    def __init__(self, track):
        self.track = track
        self.position = 0


class Sprinter(Runner):
    pass


class Track:
    def __init__(self):
        self.runners = [Runner(self), Sprinter(self)]
        self.leader = self.runners[1]


class Laps(Game[Track]):
    id = "org.example.laps"
    min_players = 1
    state_types = (Runner, Sprinter)

    def setup(self, ctx):
        return Track()

    @tick(60)
    def update(self, track, ctx, dt):
        track.leader.position += 1
        if track.leader.position % LAP_TICKS == 0:
            ctx.stop_clock()

    @move
    def next_lap(self, track, ctx):
        ctx.start_clock()


def write(folder: Path, timing: failover.Timing) -> None:
    """Save Ada's match after its first lap."""
    os.environ["FAILOVER_ROOMS"] = tempfile.mkdtemp()
    with create_room(Laps, name="Ada", bind="127.0.0.1", settings=failover.Settings(timing=timing)) as room:
        room.start()
        wait_for(lambda: room.poll() and room.is_clock_stopped)
    copy_saved_room(Laps, folder)


if __name__ == "__main__":
    write_both(Path(sys.argv[1]), write)
