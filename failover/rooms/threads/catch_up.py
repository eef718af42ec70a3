"""Lets a room's thread run during `poll`, if it cannot keep up between two polls.

Pyxel and pygame's `Clock.tick_busy_loop` wait for the next frame in C code that holds the GIL, which Python cannot
interrupt. The room's thread gives up the GIL at each system call, and then loses a whole frame each time.

Pausing only while the thread is behind would make such a game stutter, since it would fall behind after every
pause. So `poll` pauses in a series of frames, and then tries without. The series grows each time that the thread
promptly falls behind again. A single hiccup thus costs a single pause.
"""

import math
import time
from collections.abc import Callable

import trio

from failover.rooms.threads.rules_thread import delegated_time

BEHIND_S = 0.025
"""The thread is behind once it has had work to do for this long without a rest."""
BUSY_SHARE = 0.3
BUSY_BEHIND_S = 0.25
"""A thread that has run for that share of the time is not starved, and may just have a lot to do in each tick."""
REST_MIN_S = 0.002
"""A shorter wait is no rest, because even a host that is behind sleeps for at least 1 ms between two ticks."""
SAMPLE_S = 0.002
"""Reading the processor time is a system call, so a burst of short steps shares one reading."""
STEP_S = 0.001
"""A pause ends once the thread has rested for this long, in which the storage thread can run too."""
PAUSE_MAX_S = 0.012
RELAPSE_POLLS = 12
"""The next series is longer if the thread is behind again within this many polls."""
SERIES_GROWTH = 8
SERIES_MAX = 256


class CatchUp(trio.abc.Instrument):
    """The room's thread calls the instrument's hooks, and the program's calls `pause`. A race costs one pause."""

    def __init__(
        self,
        clock: Callable[[], float] = time.perf_counter,
        sleep: Callable[[float], None] = time.sleep,
        thread_time: Callable[[], float] = time.thread_time,
    ) -> None:
        self._clock = clock
        self._sleep = sleep
        self._due_at = math.inf
        """When the thread's latest rest ended, or will end."""
        self._thread_time = thread_time
        self._sample = 0.0
        self._sampled_at = -math.inf
        self._thread_time_at_rest = 0.0
        self._worked_s = 0.0
        """The thread's processor time since that rest."""
        self._wakeups = 0
        self._polled_at = clock()
        self._series = 0
        self._pauses_left = 0
        self._polls_since_pause = RELAPSE_POLLS

    def before_io_wait(self, timeout: float) -> None:
        """Record the start of a rest."""
        now = self._clock()
        if now >= self._sampled_at + SAMPLE_S:
            self._sampled_at = now
            self._sample = self._thread_time() + delegated_time()
        if timeout >= REST_MIN_S:
            self._due_at = now + timeout
            self._thread_time_at_rest = self._sample
        self._worked_s = self._sample - self._thread_time_at_rest

    def after_io_wait(self, timeout: float) -> None:
        """Record that the thread has work to do."""
        self._due_at = min(self._due_at, self._clock())
        self._wakeups += 1

    def after_run(self) -> None:
        """Record that the thread has ended."""
        self._due_at = math.inf
        self._pauses_left = 0

    def pause(self) -> bool:
        """Sleep if the room's thread needs that, and return whether it did."""
        now = self._clock()
        if self._pauses_left <= 0 and self._is_behind(now):
            self._start_series()
        is_needed = self._pauses_left > 0
        if is_needed:
            self._pauses_left -= 1
            self._polls_since_pause = 0
            # However often the program polls, and whatever slows the room, the program keeps half of its time.
            self._sleep_until_idle(now + min(PAUSE_MAX_S, now - self._polled_at))
        else:
            self._polls_since_pause += 1
        self._polled_at = self._clock()
        return is_needed

    def _is_behind(self, now: float) -> bool:
        awake_s = now - self._due_at
        return awake_s >= (BUSY_BEHIND_S if self._worked_s > BUSY_SHARE * awake_s else BEHIND_S)

    def _start_series(self) -> None:
        if self._polls_since_pause < RELAPSE_POLLS:
            self._series = min(SERIES_GROWTH * self._series, SERIES_MAX)
        else:
            self._series = 1
        self._pauses_left = self._series

    def _sleep_until_idle(self, deadline: float) -> None:
        while (left_s := deadline - self._clock()) > 0:
            was_resting = self._due_at > self._clock()
            wakeups = self._wakeups
            self._sleep(min(STEP_S, left_s))
            if was_resting and self._wakeups == wakeups:
                return
