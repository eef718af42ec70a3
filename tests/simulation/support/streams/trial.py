"""One seeded run of a streamed game: a run of `simulate`, in which every screen is checked in every frame."""

import random
from dataclasses import dataclass, fields, replace

from failover import Settings, Timing
from failover.testing.simulation.faults import FaultKind, Faults
from failover.testing.simulation.rooms.party import Scenario
from failover.testing.simulation.rooms.ports import gateway_address
from failover.testing.simulation.rooms.trial import RoomTrial, SplitTrial
from failover.testing.simulation.simulated_network import Link
from failover.testing.simulation.trial import TrialResult
from tests.simulation.support.streams.game import RARE_EVENTS_PER_S, RATE, new_game
from tests.simulation.support.streams.promises import Guest, Record, Window
from tests.simulation.support.streams.rollbacks import Migration

FAULT_PHASE_S = 4.0
FRAME_S = 0.5 / RATE
FORK_PROBABILITY = 0.2
FORK_LIMIT_S = 8.0
EVENTS_PER_S = {"rare events": RARE_EVENTS_PER_S, "an event in every tick": RATE}
USUAL_FAULTS = frozenset(
    FaultKind[name]
    for name in ("CRASH_HOST", "CLOSE_HOST", "PAUSE_HOST", "CUT_HOST", "HAND_OVER", "RESTART", "HEAL")
)
OCCASIONAL_FAULTS = tuple(
    FaultKind[name]
    for name in (
        "CRASH", "CRASH_IN_STEP", "CRASH_ALL", "CLOSE", "PAUSE", "PAUSE_IN_STEP", "BUSY_HOST", "SLEEP_HOST",
        "STALE_MESSAGES", "PARTITION", "ONE_WAY", "SLOW_LINK", "SLOW_DISK", "HANG_DISK", "FULL_DISK", "JOIN",
    )
)  # fmt: skip
"""Each of these is in a quarter of the runs."""
LINKS = (
    Link(delay_s=(0.0005, 0.005), loss=0.01, duplication=0.01, reordering=0.01, reordering_s=0.1),
    Link(delay_s=(0.02, 0.04), loss=0.02, duplication=0.02, reordering=0.02, reordering_s=1.0),
    Link(delay_s=(0.001, 0.02), loss=0.1, duplication=0.05, reordering=0.05, reordering_s=0.5),
)


@dataclass(frozen=True)
class StreamResult(TrialResult):
    migrations: tuple[Migration, ...]


def member_count(seed):
    return random.Random(f"stream members {seed}").choice((2, 2, 3, 3, 3, 3, 3, 3, 3, 4))


def draw_faults(seed):
    rng = random.Random(f"stream faults {seed}")
    return replace(
        Faults.draw(seed),
        kinds=USUAL_FAULTS | {kind for kind in OCCASIONAL_FAULTS if rng.random() < 0.25},
        every_s=rng.choice((0.25, 0.5)),
        link=rng.choice(LINKS),
        sqlite_fraction=0.0,
        computers_max=4,
    )


def new_trial(seed, *, faults=None, seconds=FAULT_PHASE_S, members=None, trace=None):
    has_forks = random.Random(f"stream forks {seed}").random() < FORK_PROBABILITY
    kind = ForkedStreamTrial if has_forks else StreamTrial
    return kind(seed, faults or draw_faults(seed), seconds, members or member_count(seed), trace)


class StreamTrial(RoomTrial):
    def __init__(self, seed, faults, seconds, members, trace=None, *, events=None, move_probability=None):
        rng = random.Random(f"stream {seed}")
        events = events or rng.choice(list(EVENTS_PER_S))
        self._move_probability = move_probability or rng.choice((0.05, 0.2, 0.6))
        self._is_quiet = False
        self._windows = {}
        self._game_class = new_game(self._add_step, lambda: self._is_quiet, events_per_s=EVENTS_PER_S[events])
        scenario = Scenario(
            self._game_class,
            play=self._play,
            lobby=None,
            members=members,
            guests=rng.choice((0, 0, 1, 2)),
            splits=isinstance(self, SplitTrial),
        )
        settings = Settings(timing=rng.choice((Timing(), Timing(snapshot_entries=20, kept_entries=5))))
        super().__init__(
            seed,
            scenario,
            check=None,
            settings=settings,
            witness=False,
            faults=faults,
            seconds=seconds,
            trace=trace,
        )
        self.record = Record(self, events)
        self.phones = [
            Guest(self.party, each, self.record, self._wants_to_move) for each in range(scenario.guests)
        ]

    def run(self):
        result = super().run()
        return StreamResult(
            *(getattr(result, each.name) for each in fields(result)), tuple(self.record.migrations)
        )

    def _add_step(self, *arguments):
        return self.record.add_step(*arguments)

    def _wants_to_move(self, rng):
        return not self._is_quiet and rng.random() < self._move_probability

    def _play(self, room, rng):
        if rng.random() < self._move_probability:
            room.publish(rng.randrange(3))
        if self._wants_to_move(rng):
            token = rng.randrange(10**12)
            self._window(room).replies[f"move {token}"] = room.send(self._game_class.act, token)

    def _window(self, room):
        if room not in self._windows:
            self._windows[room] = Window(self.record, room)
        return self._windows[room]

    def _open_processes(self):
        processes = [each.process for each in self.laptops if each.process is not None]
        return [each for each in processes if each.room is not None]

    def _draw(self):
        world = self.simulation
        for process in self._open_processes():
            if process.computer.is_running:
                world.run_checker(self._window(process.room).draw)
        world.check()
        world.time.after(FRAME_S, self._draw)

    def _gather(self):
        super()._gather()
        self._draw()
        self.simulation.run_until(lambda: self.party.matches > 0, 30, "no match started")

    def _choose(self):
        return list(self.laptops)

    def _play_if_no_match(self):
        """The room has recovered. Check that it still ticks, and then let the world go quiet."""
        steps = self.record.steps
        goal = len(steps) + 5
        self._wait_for(lambda: len(steps) >= goal, "the game did not continue")
        self._is_quiet = True

    def _agree(self, healthy):
        took_s = super()._agree(healthy)
        self._wait_for(self._has_converged, "the views did not converge")
        last_steps = [self.record.committed_on(each) for each in self._open_processes()]
        self.record.check_survivors(last_steps)
        return took_s

    def _has_converged(self):
        """Return whether every move has its reply, and every screen shows the committed state and its events."""
        last_steps = {}
        for process in self._open_processes():
            window = self._window(process.room)
            last = self.record.committed_on(process)
            if window.replies or not window.screen.has_reached(last):
                return False
            last_steps[gateway_address(process.computer.number)] = last
        for phone in self.phones:
            reachable = [last_steps[each] for each in phone.addresses if each in last_steps]
            if reachable and (phone.call or not any(map(phone.screen.has_reached, reachable))):
                return False
        return self.record.has_forks or len(set(last_steps.values())) == 1


class ForkedStreamTrial(StreamTrial, SplitTrial):
    """The host also loses its Wi-Fi, until a player has continued alone."""

    def _schedule_wifi(self, delay_s):
        self.simulation.time.after(
            self.simulation.rng.uniform(0.1, 0.5) * self._fault_phase_s, self._turn_wifi_off
        )

    def _turn_wifi_off(self):
        world = self.simulation
        host = world.observer.host()
        laptop = self.laptops[0] if host is None else host.computer
        world.trace(f"{laptop} turns its Wi-Fi off")
        world.network.offline.add(laptop.number)

    def _make_healthy(self):
        world = self.simulation
        deadline = world.time.now + FORK_LIMIT_S
        while not world.happened["GenerationBegan"] and world.time.now < deadline:
            paused = [each for each in self._open_processes() if each.room.is_paused]
            if paused:
                process = world.rng.choice(paused)
                process.call(process.room.continue_alone)
            world.run(1.0)
        return super()._make_healthy()
