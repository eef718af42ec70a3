"""Ticks, `ctx.live` and the stopped clock, in a `LocalRoom`."""

import math
import random
from unittest import mock

import pytest

from failover import UsageError
from failover.rooms import LocalRoom, RulesFailed, move, tick, timer
from failover.rooms.player.publisher import Publisher
from failover.rooms.protocol.state import RoomState
from failover.rooms.rules.schema import schema_of
from tests.unit.rooms.support.loops import Idle, Runner


def test_each_step_of_one_period_runs_exactly_one_tick():
    room = LocalRoom(Runner, ["Ada"], start=False)
    room.advance(0.123)
    room.start()
    for count in range(1, 200):
        room.advance(1 / 60)
        assert room.state.ticks == count
    room.advance(2)
    assert room.state.ticks == 319


def test_several_loops_keep_their_own_rates():
    class Weather(Runner):
        @tick(0.5)
        def tick(self, track, ctx, seconds):
            track.alarms.append(seconds)

    room = LocalRoom(Weather, ["Ada"])
    room.advance(4)
    assert (room.state.ticks, room.state.alarms) == (240, [2, 2])


def test_the_loop_ends_with_the_match_and_a_rematch_starts_with_a_running_clock():
    room = LocalRoom(Runner, ["Ada"])
    room.advance(1)
    room.send(0, Runner.pause)
    room.send(0, Runner.finish)
    room.advance(10)
    assert room.state.ticks == 60
    room.start()
    room.advance(0.5)
    assert room.state.ticks == 30


def test_the_rules_see_the_live_values_of_connected_seats():
    room = LocalRoom(Runner, ["Ada", "Ben", "Cyn"])
    room.publish(0, 5)
    room.publish(2, 7)
    room.advance(0.1)
    assert room.state.held == {0: 5, 2: 7}
    room.disconnect(2)
    room.advance(0.1)
    assert room.state.held == {0: 5}


def test_ticks_and_timers_stop_and_continue_together():
    room = LocalRoom(Runner, ["Ada"])
    room.send(0, Runner.set_alarm, 1.5)
    room.advance(1)
    for _ in range(2):
        room.send(0, Runner.pause)
        room.advance(1234.567)
    assert (room.is_clock_stopped, room.state.ticks, room.time_left(Runner.ring)) == (True, 60, 0.5)
    room.send(0, Runner.unpause)
    room.advance(1)
    assert (room.state.ticks, room.state.alarms, room.state.time) == (120, [1.5], pytest.approx(2))


def test_many_timers_with_one_deadline_all_precede_the_next_move():
    class Swarm(Idle):
        def setup(self, ctx):
            for number in range(100):
                ctx.start_timer(self.hatch, 0, number)
            return super().setup(ctx)

        @timer
        def hatch(self, track, ctx, number: int):
            track.ticks += 1

    assert LocalRoom(Swarm, ["Ada"]).send(0, Swarm.count) == 100


def test_a_failed_timer_is_reported_to_every_player_without_its_details():
    class Broken(Idle):
        @timer
        def ring(self, track, ctx):
            raise KeyError("the ace of spades")

    room = LocalRoom(Broken, ["Ada", "Ben"])
    room.send(0, Broken.set_alarm, 1)
    with pytest.raises(KeyError):
        room.advance(2)
    for seat in (0, 1):
        events = room.poll(seat)
        assert events.count(RulesFailed("Broken.ring")) == 1
        assert "spades" not in "".join(map(str, events))


@pytest.mark.parametrize("rate", [0, -1, 241, math.nan, math.inf, "60", None, Runner.setup])
def test_an_invalid_rate_is_refused(rate):
    with pytest.raises(UsageError, match="per second"):
        tick(rate)


@pytest.mark.parametrize(
    ("method", "message"),
    [
        (lambda self, state, ctx: None, r"\(self, state, ctx, dt\)"),
        (move(lambda self, state, ctx, dt: None), "cannot also be a tick"),
    ],
)
def test_an_invalid_tick_method_is_refused(method, message):
    with pytest.raises(UsageError, match=message):
        LocalRoom(type("Wrong", (Runner,), {"update": tick(60)(method)}), ["Ada"])


def test_pacing_skips_fewer_states_on_a_link_with_jitter_and_ends_at_the_latest():
    rng = random.Random(1)
    arrivals = [(number / 60 + rng.uniform(0, 0.016), number) for number in range(1200)]
    frames = [(number / 60.5, None) for number in range(1, 1220)]
    clock = mock.Mock()
    publisher = Publisher(schema_of(Runner), mock.Mock(), clock)
    paced = set()
    unpaced = set()
    for now, number in sorted(arrivals + frames):
        clock.return_value = now
        if number is None:
            paced.add(publisher.paced().room.revision)
            unpaced.add(publisher.latest.room.revision)
        else:
            publisher.publish(RoomState(time=number / 60, revision=number, version=1), run=1)
    assert 1200 - len(paced) < (1200 - len(unpaced)) / 3
    assert max(paced) == 1199
