"""When `poll` pauses for the room's thread, and for how long, on a simulated clock."""

from unittest import mock

import pytest

from failover.rooms.player.publisher import Publisher
from failover.rooms.protocol.state import RoomState
from failover.rooms.rules.schema import schema_of
from failover.rooms.threads.catch_up import PAUSE_MAX_S, SERIES_MAX, CatchUp
from tests.unit.rooms.support.loops import Runner

FRAME_S = 1 / 60


class Program:
    """A frame loop, beside a room's thread that runs only while the loop sleeps."""

    def __init__(self):
        self.now = 0.0
        self.work_s = 0.0
        self.catch_up = CatchUp(lambda: self.now, self.sleep, thread_time=lambda: 0.0)

    def sleep(self, seconds):
        self.now += seconds
        self.work_s = max(0.0, self.work_s - seconds)
        if not self.work_s:
            self.catch_up.before_io_wait(0.1)

    def frames(self, count, *, holds_gil, work_s=0.003, frame_s=FRAME_S):
        """Return how long each frame's poll has paused."""
        pauses = []
        for _ in range(count):
            self.work_s += work_s
            self.catch_up.after_io_wait(0.1)
            if holds_gil:
                self.now += frame_s
            else:
                self.sleep(frame_s)
            began = self.now
            self.catch_up.pause()
            pauses.append(self.now - began)
        return pauses


@pytest.mark.parametrize("frame_s", [0.004, FRAME_S])
def test_a_healthy_game_never_pauses(frame_s):
    assert not any(Program().frames(600, holds_gil=False, frame_s=frame_s))


def test_a_busy_room_that_keeps_up_causes_no_pause():
    now = 0.0
    catch_up = CatchUp(lambda: now, pytest.fail, thread_time=lambda: 0.7 * now)
    for frame in range(100):
        catch_up.after_io_wait(0)
        now += FRAME_S
        catch_up.before_io_wait(0.003 if frame % 8 == 0 else 0)
        assert not catch_up.pause()


def test_each_hiccup_costs_one_pause():
    program = Program()
    for _ in range(5):
        assert all(program.frames(1, holds_gil=True, frame_s=0.2))
        assert not any(program.frames(30, holds_gil=False))


def test_a_game_that_holds_the_gil_pauses_in_nearly_every_frame_until_the_work_is_done():
    pauses = Program().frames(600, holds_gil=True)
    assert sum(0.003 < each < 0.006 for each in pauses) > 0.95 * len(pauses)


def test_the_pauses_end_once_the_game_releases_the_gil():
    program = Program()
    program.frames(600, holds_gil=True)
    assert not any(program.frames(600, holds_gil=False)[SERIES_MAX:])


@pytest.mark.parametrize("frame_s", [0.0005, FRAME_S, 1.0])
def test_a_room_that_never_catches_up_leaves_the_game_half_of_its_time(frame_s):
    pauses = Program().frames(100, holds_gil=False, work_s=10, frame_s=frame_s)
    assert max(pauses) == pytest.approx(min(frame_s, PAUSE_MAX_S))


def test_a_closed_room_causes_no_pause():
    program = Program()
    program.frames(100, holds_gil=True)
    program.catch_up.after_run()
    program.now += 1
    assert not program.catch_up.pause()


def test_two_states_from_one_pause_are_shown_in_two_frames_unless_they_are_old():
    clock = mock.Mock(return_value=0.0)
    publisher = Publisher(schema_of(Runner), mock.Mock(), clock)
    shown, first, second = (RoomState(revision=number, version=1) for number in (1, 2, 3))
    for state in (shown, first, second):
        publisher.publish(state, run=1)
    assert publisher.spread(1).room is first
    assert publisher.spread(2).room is second
    clock.return_value = 1.0
    assert publisher.spread(1).room is second
