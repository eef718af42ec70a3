"""Computes the default fitness score, which rates how suitable this computer is as the host.

The score depends on the latency to the other members, the CPU load and the battery. The system is sampled from
another thread, because reading the battery can be slow.
"""

import math
from collections.abc import Awaitable, Callable, Collection
from dataclasses import dataclass
from typing import Any, NoReturn

import psutil
import trio

from failover.ids import immutable
from failover.logs import player_logger
from failover.raft.messages import HINT_MAX, UNKNOWN_HINT
from failover.util.trio_tools import ki_protected

log = player_logger()

SAMPLE_INTERVAL_S = 3.0
"""The interval between updates of the score that rates this computer as a host, in seconds."""
FIRST_SAMPLE_S = 0.5
"""The delay between the first two CPU samples, in seconds.

Computing the CPU load takes two samples, so a short delay makes the first fitness score available sooner.
"""
SMOOTHING = 0.3
"""The weight of the latest sample in the moving average of the CPU load."""
Fitness = Callable[[], int | None]
"""A custom function that rates how suitable this computer is as the host. It returns a score from 1 to 255, where
higher is better, 0 for unknown, or None to use the default score. It is called periodically and must not block.
"""


@immutable
class Computer:
    """One sample of the computer's CPU times and battery."""

    busy_s: float
    """The cumulative busy time of all CPUs, in seconds since an arbitrary origin."""
    total_s: float
    """The cumulative busy and idle time of all CPUs, in seconds since the same origin."""
    charge: float | None = None
    """The battery charge from 0 to 1, or None if the computer is not running on battery."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Measures:
    """The measurements from which this computer's suitability as a host (its fitness score) is computed."""

    round_trips_s: tuple[float, ...] = ()
    """The round-trip time to each connected member, in seconds."""
    load: float = 0.0
    """The CPU utilization, from 0 to 1."""
    charge: float | None = None


SampleSystem = Callable[[], Awaitable[Computer]]


def score(measures: Measures) -> int:
    """Return this computer's fitness to host: the maximum score minus three penalties.

    - Latency costs about 32 points each time it doubles beyond 10 ms.
    - A busy CPU costs up to 60 points.
    - Running on battery costs 30 to 120 points.

    Hosting itself raises the CPU load, so load alone must not cause a host migration. The largest load penalty is
    therefore smaller than the default `Timing.fitter_margin`, the score difference that triggers a migration.

    The latency is the median round-trip time to the other members. If there are two middle values, the lower value
    is used. In a cluster of three, one distant member therefore does not lower the scores of the two nearby
    members.
    """
    trips_s = sorted(measures.round_trips_s) or [0.0]
    # The low median, computed by hand since `statistics` is slow to import.
    trip_s = trips_s[(len(trips_s) - 1) // 2]
    penalty = 32.0 * math.log2(1.0 + trip_s / 0.010)
    penalty += 60.0 * min(1.0, max(0.0, measures.load))
    if measures.charge is not None:
        penalty += 30.0 + 90.0 * (1.0 - min(1.0, max(0.0, measures.charge) / 0.5))
    return max(1, round(HINT_MAX - penalty))


def load_between(before: Computer, after: Computer) -> float:
    """Return the CPU utilization between two samples, from 0 to 1."""
    passed = after.total_s - before.total_s
    return min(1.0, max(0.0, (after.busy_s - before.busy_s) / passed)) if passed > 0 else 0.0


def sample_system() -> Computer:
    """Sample the CPU times and the battery. Values that the system does not provide are zero or None."""
    try:
        times: Any = psutil.cpu_times()
    except OSError, psutil.Error:  # a sandbox may hide the CPU times
        return Computer(0.0, 0.0, _charge())
    idle = times.idle + getattr(times, "iowait", 0.0)
    # Linux counts the CPU time of virtual machines both in the `guest` fields and in `user` and `nice`, so
    # subtract it once.
    total = sum(times) - getattr(times, "guest", 0.0) - getattr(times, "guest_nice", 0.0)
    return Computer(total - idle, total, _charge())


def _charge() -> float | None:
    try:
        battery = psutil.sensors_battery()
    except AttributeError, NotImplementedError, OSError, RuntimeError, ValueError:
        return None  # some systems do not expose battery information
    if battery is None or battery.power_plugged is not False:
        return None
    return float(battery.percent) / 100.0


async def sample_in_thread() -> Computer:
    """Sample the CPU times and the battery in a worker thread, so that the main loop is not blocked."""
    return await trio.to_thread.run_sync(sample_system, abandon_on_cancel=True)


@ki_protected
class FitnessWatch:
    """Periodically rates how suitable this computer is as the host, and passes the score to the Raft core."""

    def __init__(
        self,
        *,
        custom: Fitness | None,
        sample: SampleSystem,
        round_trips_s: Callable[[], Collection[float]],
        set_score: Callable[[int], None],
    ) -> None:
        self._custom = custom
        self._sample = sample
        self._round_trips_s = round_trips_s
        self._set_score = set_score
        self._has_logged_error = False

    async def run(self) -> NoReturn:
        """Update the fitness score until cancelled, using the application's fitness function if there is one."""
        while (custom := self._call_custom()) is not None:  # do not sample the system until that is necessary
            self._set_score(custom)
            await trio.sleep(SAMPLE_INTERVAL_S)
        before, load = await self._sample(), None
        await trio.sleep(FIRST_SAMPLE_S)
        while True:
            computer = await self._sample()
            latest = load_between(before, computer)
            load = latest if load is None else load + SMOOTHING * (latest - load)
            before = computer
            custom = self._call_custom()
            self._set_score(score(self._measures(computer, load)) if custom is None else custom)
            await trio.sleep(SAMPLE_INTERVAL_S)

    def _measures(self, computer: Computer, load: float) -> Measures:
        return Measures(round_trips_s=tuple(self._round_trips_s()), load=load, charge=computer.charge)

    def _call_custom(self) -> int | None:
        """Call the application's fitness function, and return its score, or None to use the default score.

        If the function fails, the score is reported as unknown. Only the first failure is logged.
        """
        try:
            hint = self._custom() if self._custom is not None else None
        except Exception as error:  # keep running, because a missing score only affects the choice of host
            if not self._has_logged_error:
                log.error("the application's fitness function failed: %r", error, exc_info=error)
        else:
            if hint is None or _is_score(hint):
                return hint
            if not self._has_logged_error:
                log.warning(
                    "fitness() returned %.40r, which is ignored; return an integer from 1 (worst) to 255 (best), "
                    "such as 1 + round(254 * fraction)",
                    hint,
                )
        self._has_logged_error = True
        return UNKNOWN_HINT


def _is_score(value: object) -> bool:
    """A bool is encoded as a type of its own, so the host would reject every message that carried one."""
    return isinstance(value, int) and not isinstance(value, bool) and UNKNOWN_HINT <= value <= HINT_MAX
