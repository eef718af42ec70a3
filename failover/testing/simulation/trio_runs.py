"""Runs several trio event loops ("runs") in one thread, and lets the simulation step each one.

Each simulated process is a separate trio run. The runs use trio's guest mode, in which another event loop drives
trio. Here, that other loop is the simulation.

trio's public API allows only one run per thread, so this module uses trio's private API. It is the only module
that does so. The following internals are used (checked with trio 0.27 to 0.35):

- `GLOBAL_RUN_CONTEXT` holds the thread's current run. It is set before each step and restored afterward.
- The async generator hooks, which trio installs once per run, are set and restored in the same way.
- `_ALLOW_DETERMINISTIC_SCHEDULING` and `_r` make the order of runnable tasks depend only on a seed. The Hypothesis
  library uses the same two variables.

The runs start no threads and never sleep in real time. Whenever trio asks its clock how long to sleep, the clock
returns zero and records that the run is idle until its next deadline.
"""

import signal
import sys
import threading
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from random import Random
from types import FrameType
from typing import Any

import trio
from trio._core import _run as trio_run

STEPS_MAX = 100_000
"""Maximum number of scheduler ticks at one instant of virtual time. More than this indicates a busy loop."""


class UnsupportedTrio(RuntimeError):
    """Raised if the installed trio version lacks the internals that the simulation needs."""


class Stuck(RuntimeError):
    """Raised if a simulated trio event loop cannot make progress.

    Either a task is in a busy loop, or a task that is shielded from cancellation keeps the event loop from
    exiting.
    """


def check_trio() -> None:
    """Raise `UnsupportedTrio` if the installed trio version lacks any of the required internals."""
    needed = ("GLOBAL_RUN_CONTEXT", "_ALLOW_DETERMINISTIC_SCHEDULING", "_r")
    missing = [name for name in needed if not hasattr(trio_run, name)]
    if missing:
        raise UnsupportedTrio(
            f"trio {trio.__version__} lacks {', '.join(missing)}; install a trio version that the simulator "
            "supports (0.27 to 0.35)"
        )


@contextmanager
def deterministic_runs(rng: Random) -> Iterator[Callable[[], bool]]:
    """Prepare this thread for simulated trio runs, whose tasks are scheduled in an order set by `rng`.

    The context manager yields a function that returns True once Ctrl+C has been pressed.
    """
    check_trio()
    context = trio_run.GLOBAL_RUN_CONTEXT.__dict__
    outer, interrupted = dict(context), [False]

    def interrupt(number: int, frame: FrameType | None) -> None:
        if interrupted[0]:  # a second Ctrl+C means that the simulation is stuck in a loop
            raise KeyboardInterrupt
        interrupted[0] = True

    before = (trio_run._ALLOW_DETERMINISTIC_SCHEDULING, trio_run._r)
    is_main = threading.current_thread() is threading.main_thread()
    handler = signal.getsignal(signal.SIGINT) if is_main else None
    context.clear()  # if the caller is itself running under trio, hide its event loop from the simulation
    _set_scheduling(True, rng)
    if is_main:
        signal.signal(signal.SIGINT, interrupt)
    try:
        yield lambda: interrupted[0]
    finally:
        if is_main:
            signal.signal(signal.SIGINT, handler)
        _set_scheduling(*before)
        context.clear()
        context.update(outer)


def _set_scheduling(is_deterministic: bool, rng: Random) -> None:
    trio_run._ALLOW_DETERMINISTIC_SCHEDULING = is_deterministic  # type: ignore[misc]
    trio_run._r = rng


class _GuestClock(trio.abc.Clock):
    """A trio clock that reads the process's simulated time and records the next deadline instead of sleeping."""

    def __init__(self, now: Callable[[], float]) -> None:
        self._now = now
        self.is_idle = False
        self.deadline = 0.0

    def start_clock(self) -> None:
        pass

    def current_time(self) -> float:
        return self._now()

    def deadline_to_sleep_time(self, deadline: float) -> float:
        self.is_idle = True
        self.deadline = deadline
        return 0.0


class _Inside:
    """A context manager in which trio calls act on the event loop of one simulated process."""

    __slots__ = ("_before", "_hooks", "_runner")

    def __init__(self, runner: Any, hooks: Any) -> None:
        self._runner, self._hooks = runner, hooks

    def __enter__(self) -> None:
        self._before = tuple(sys.get_asyncgen_hooks())
        trio_run.GLOBAL_RUN_CONTEXT.runner = self._runner
        sys.set_asyncgen_hooks(*self._hooks)

    def __exit__(self, *_: object) -> None:
        sys.set_asyncgen_hooks(*self._before)
        trio_run.GLOBAL_RUN_CONTEXT.__dict__.clear()


@contextmanager
def outside_runs() -> Iterator[None]:
    """Hide the current run and task during the `with` block, so that it can step other runs."""
    context = trio_run.GLOBAL_RUN_CONTEXT.__dict__
    current = dict(context)
    context.clear()
    try:
        yield
    finally:
        context.update(current)


class SteppedRun:
    """A trio run that makes progress only during calls to `step`.

    Args:
        main: The run's main task.
        now: Returns the current time for the run's clock.
    """

    def __init__(self, main: Callable[[], Awaitable[object]], now: Callable[[], float]) -> None:
        self._clock = _GuestClock(now)
        self._tick: Callable[[], object] | None = None
        self.outcome: Any = None
        """The outcome of the main task, or None until the run has finished."""
        hooks = sys.get_asyncgen_hooks()
        trio.lowlevel.start_guest_run(
            main,
            run_sync_soon_threadsafe=self._take_tick,
            done_callback=self._ended,
            host_uses_signal_set_wakeup_fd=True,
            clock=self._clock,
        )
        self._runner = trio_run.GLOBAL_RUN_CONTEXT.runner
        # Convert the hooks to a plain tuple to avoid a memory leak. `get_asyncgen_hooks` returns a struct
        # sequence, and CPython 3.11 cannot collect a reference cycle that contains a struct sequence.
        self._hooks = tuple(sys.get_asyncgen_hooks())
        trio_run.GLOBAL_RUN_CONTEXT.__dict__.clear()
        sys.set_asyncgen_hooks(*hooks)

    @property
    def deadline(self) -> float:
        """The time of the run's next timer, on the run's own clock."""
        return self._clock.deadline

    @property
    def is_over(self) -> bool:
        """True once the main task and all other tasks have finished."""
        return self.outcome is not None

    @property
    def is_current(self) -> bool:
        """True if the caller is running inside this event loop."""
        return trio_run.GLOBAL_RUN_CONTEXT.__dict__.get("runner") is self._runner

    def inside(self) -> _Inside:
        """Return a context manager that makes this object's event loop the current trio event loop.

        Inside the `with` block, you can call trio functions, for example to wake a task. Call `step` after the
        block.
        """
        return _Inside(self._runner, self._hooks)

    def step(self) -> None:
        """Run all tasks that are ready at the current instant."""
        if self.outcome is not None:
            return
        with self.inside():
            for _ in range(STEPS_MAX):
                self._clock.is_idle = False
                assert self._tick is not None
                self._tick()
                # Even if all tasks are waiting, trio's internal queue can still hold callbacks. This is also true
                # during shutdown. So keep stepping until all tasks are waiting and that queue is empty.
                if self.outcome is not None or (self._clock.is_idle and not self._runner.entry_queue.size()):
                    return
        raise Stuck(f"a task is in a busy loop: {STEPS_MAX} steps without virtual time advancing")

    def unwind(self, jump: Callable[[float], None]) -> None:
        """Run the event loop until all its tasks have finished, without waiting for timers.

        Whenever the loop is idle, `jump` is called with the time of the next timer. `jump` must advance the loop's
        clock to that time.

        Raises:
            Stuck: The tasks never finish.
        """
        for _ in range(STEPS_MAX):
            self.step()
            if self.outcome is not None:
                return
            if self.deadline == float("inf"):
                break
            jump(self.deadline)
        raise Stuck("a crashed process did not exit: one of its tasks is shielded from cancellation")

    def _take_tick(self, tick: Callable[[], object]) -> None:
        self._tick = tick

    def _ended(self, result: Any) -> None:
        self.outcome = result
