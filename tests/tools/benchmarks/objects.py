"""Compares the host's CPU time per move with and without `state_types`, on the same dataclasses.

A move runs the referee, encodes the room and computes the delta. There is no network and no disk. The two games
alternate in one process, so that both see the same background noise.
"""

import statistics
import time
import timeit

from failover.rooms.game import RoomRandom
from failover.rooms.protocol.changes import encode_change, encode_room
from failover.rooms.protocol.commands import Move
from failover.rooms.protocol.play import record_of
from failover.worlds.annotated.conversion import encode
from tests.tools.benchmarks.bench import Bench
from tests.tools.benchmarks.report import Row, at_most
from tests.tools.benchmarks.rooms import Strategy, Unit
from tests.unit.rooms.support.driver import Driver

RATIO_GOALS = {2_000: at_most(1.0), 100_000: at_most(1.5), 1_000_000: None}


class Ordinary(Strategy):
    state_types = (Unit,)


class _Host:
    def __init__(self, game: type, size: int) -> None:
        self._driver = Driver(type(game.__name__, (game,), {}))  # a class of its own has its own caches
        assert self._driver.move("fill", shape="dataclasses", size=size) is None
        self._arguments = encode({})
        self._room = self._driver.room
        self._encoded = self._driver.machine.view().encoded
        self.sent = 0

    def time_moves(self, count: int) -> float:
        """Return the mean milliseconds for a move."""
        referee = self._driver.referee
        command = Move(1, "step", self._arguments)
        began = time.process_time()
        for _ in range(count):
            room, answer = referee.run(self._room, command, b"Ada", 0.0, RoomRandom())
            encoded = encode_room(room)
            record = record_of(command, answer)
            change = encode_change(self._room.revision, self._encoded, encoded, answer.encode(), record)
            referee.prepare(room)
            assert answer.outcome.error is None
            self._room = room
            self._encoded = encoded
            self.sent = max(self.sent, sum(map(len, change)))
        return (time.process_time() - began) / count * 1000

    def time_view(self) -> float:
        return statistics.median(timeit.repeat(lambda: self._driver.state, "gc.enable()", number=1)) * 1000


def objects(bench: Bench) -> list[Row]:
    """Measure a move that changes one attribute, in states of three sizes."""
    bench.say("objects: state_types against annotations")
    pairs = {size: [_Host(Strategy, size), _Host(Ordinary, size)] for size in RATIO_GOALS}
    samples = {size: [] for size in pairs}
    for _ in range(bench.sizes.object_rounds):
        for size, hosts in pairs.items():
            samples[size].append([host.time_moves(max(3, 400_000 // size)) for host in hosts])
    rows = []
    costs = {}
    for size, goal in RATIO_GOALS.items():
        hosts = pairs[size]
        annotated, costs[size] = map(statistics.median, zip(*samples[size], strict=True))
        label = f"objects, {size // 1000} kB"
        rows += [
            Row(name=f"{label}: move with annotations", value=annotated, unit="ms"),
            Row(name=f"{label}: move with state_types", value=costs[size], unit="ms"),
            Row(name=f"{label}: ratio", value=costs[size] / annotated, unit="x", goal=goal),
            Row(name=f"{label}: loading a view", value=hosts[1].time_view(), unit="ms"),
            Row(name=f"{label}: log entry", value=hosts[1].sent, unit="bytes", goal=at_most(199)),
        ]
    growth = costs[1_000_000] / costs[100_000]
    return [*rows, Row(name="objects: ten times the state", value=growth, unit="x", goal=at_most(12))]
