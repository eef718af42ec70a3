"""Tests a computer's fitness to host: the score, the measurements behind it, and a game's own override."""

import types

import psutil
import pytest
import trio

import failover
from failover.node.runtime import fitness
from failover.node.runtime.fitness import (
    Computer,
    FitnessWatch,
    Measures,
    load_between,
    sample_system,
    score,
)

# --- the score ---


@pytest.mark.parametrize(
    ("measures", "hint"),
    [
        (Measures(), 255),
        (Measures(round_trips_s=(0.0003,)), 254),
        (Measures(round_trips_s=(0.010,)), 223),
        (Measures(round_trips_s=(0.030,)), 191),
        (Measures(round_trips_s=(0.150,)), 127),
        (Measures(round_trips_s=(60.0,)), 1),
        (Measures(round_trips_s=(0.010, 9.0)), 223),
        (Measures(load=0.5), 225),
        (Measures(load=1.0), 195),
        (Measures(charge=1.0), 225),
        (Measures(charge=0.5), 225),
        (Measures(charge=0.25), 180),
        (Measures(charge=0.0), 135),
        (Measures(round_trips_s=(1.0,), load=1.0, charge=0.0), 1),
    ],
)
def test_the_score_combines_latency_load_and_battery_charge(measures, hint):
    assert score(measures) == hint


def test_cpu_load_alone_never_causes_a_hand_over():
    assert score(Measures()) - score(Measures(load=1.0)) < failover.Timing().fitter_margin


def test_one_slow_peer_does_not_lower_the_score():
    assert score(Measures(round_trips_s=(0.01, 0.01, 5.0))) == score(Measures(round_trips_s=(0.01, 0.01, 0.01)))


@pytest.mark.parametrize(
    ("before", "after", "load"),
    [
        (Computer(10.0, 100.0), Computer(11.0, 102.0), 0.5),
        (Computer(10.0, 100.0), Computer(10.0, 102.0), 0.0),
        (Computer(10.0, 100.0), Computer(10.0, 100.0), 0.0),
        (Computer(10.0, 100.0), Computer(9.0, 101.0), 0.0),
        (Computer(10.0, 100.0), Computer(20.0, 101.0), 1.0),
    ],
)
def test_load_is_the_busy_fraction_between_two_samples(before, after, load):
    assert load_between(before, after) == load


# --- sampling the system ---


def test_the_real_system_can_be_sampled():
    seen = sample_system()
    assert 0 <= seen.busy_s <= seen.total_s


@pytest.mark.parametrize(
    ("battery", "charge"),
    [
        (lambda: None, None),
        (lambda: types.SimpleNamespace(percent=80, power_plugged=True), None),
        (lambda: types.SimpleNamespace(percent=80, power_plugged=None), None),
        (lambda: types.SimpleNamespace(percent=80, power_plugged=False), 0.8),
    ],
)
def test_a_battery_counts_only_while_the_computer_runs_on_it(monkeypatch, battery, charge):
    monkeypatch.setattr(psutil, "sensors_battery", battery, raising=False)
    assert sample_system().charge == charge


@pytest.mark.parametrize("error", [NotImplementedError, FileNotFoundError, PermissionError, ValueError])
def test_an_unreadable_battery_counts_as_no_battery(monkeypatch, error):
    def refuse():
        raise error

    monkeypatch.setattr(psutil, "sensors_battery", refuse, raising=False)
    assert sample_system().charge is None
    monkeypatch.delattr(psutil, "sensors_battery")
    assert sample_system().charge is None


@pytest.mark.parametrize(
    "fields",
    [
        {"user": 6.0, "system": 2.0, "idle": 92.0},  # macOS has `nice`, too
        {"user": 6.0, "system": 2.0, "idle": 90.0, "interrupt": 1.0, "dpc": 1.0},  # Windows
        {"user": 6.0, "nice": 1.0, "system": 1.0, "idle": 85.0, "iowait": 7.0, "guest": 5.0, "guest_nice": 1.0},
    ],
)
def test_cpu_times_of_every_platform_are_parsed(monkeypatch, fields):
    times = types.SimpleNamespace(**fields)

    class Times(tuple):
        __slots__ = ()

        def __getattr__(self, name):
            return getattr(times, name)

    monkeypatch.setattr(psutil, "cpu_times", lambda: Times(fields.values()))
    seen = sample_system()
    assert seen.total_s == 100.0
    assert 8.0 <= seen.busy_s <= 10.0


def test_unreadable_cpu_times_count_as_no_load(monkeypatch):
    def refuse():
        raise psutil.AccessDenied

    monkeypatch.setattr(psutil, "cpu_times", refuse)
    assert load_between(sample_system(), sample_system()) == 0.0


@pytest.mark.trio
async def test_sampling_the_system_does_not_block_the_event_loop(monkeypatch):
    entered, leave = trio.Event(), trio.Event()
    token = trio.lowlevel.current_trio_token()

    def slow():
        trio.from_thread.run_sync(entered.set, trio_token=token)
        trio.from_thread.run(leave.wait, trio_token=token)
        return Computer(1.0, 2.0)

    monkeypatch.setattr(fitness, "sample_system", slow)
    seen = []

    async def look():
        seen.append(await fitness.sample_in_thread())

    async with trio.open_nursery() as nursery:
        nursery.start_soon(look)
        await entered.wait()
        assert not seen
        leave.set()
    assert seen == [Computer(1.0, 2.0)]


# --- periodic scoring ---


def watch(hints, *, own=None, looks=(), round_trips=()):
    remaining = list(looks)

    async def look():
        await trio.lowlevel.checkpoint()
        return remaining.pop(0) if len(remaining) > 1 else remaining[0]

    return FitnessWatch(custom=own, sample=look, round_trips_s=lambda: round_trips, set_score=hints.append)


@pytest.mark.virtual_time
async def test_load_is_smoothed_so_a_short_burst_barely_lowers_the_score():
    hints = []
    looks = [Computer(0, 0), Computer(0, 3), Computer(3, 6), Computer(3, 9), Computer(3, 12)]
    with trio.move_on_after(10.0):
        await watch(hints, looks=looks).run()
    assert hints[0] == 255
    assert 230 < hints[1] < hints[2] < 255


@pytest.mark.virtual_time
async def test_a_custom_fitness_is_used_unchanged_and_invalid_values_count_as_zero(caplog):
    hints = []
    said = iter([200, 1, 0, 255, 256, -1, 2.5, "fit", b"7", 7])

    def own():
        try:
            return next(said)
        except StopIteration:
            raise ZeroDivisionError from None

    with trio.move_on_after(3.0 * 11.5):
        await watch(hints, own=own).run()
    assert hints == [200, 1, 0, 255, 0, 0, 0, 0, 0, 7, 0, 0]
    assert len(caplog.records) == 1, "an invalid fitness must be logged only once"


@pytest.mark.virtual_time
async def test_a_custom_fitness_of_none_selects_the_measured_score(caplog):
    measured, hints, scores = [], [], [1, None, 1]
    looks = [Computer(0, 0), Computer(0, 3)]
    with trio.move_on_after(10):
        await watch(measured, looks=looks).run()
    with trio.move_on_after(30):
        await watch(hints, own=lambda: scores.pop(0) if scores else None, looks=looks).run()
    assert hints[:3] == [1, 1, measured[0]]
    assert not caplog.records
