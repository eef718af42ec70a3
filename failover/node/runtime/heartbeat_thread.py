"""A thread that keeps sending and answering heartbeats while the application blocks the main loop.

The main loop shares its thread with the game. Without the heartbeat thread, a game that spends a second generating
a level would miss its heartbeats and lose the host role.
"""

import math
import sys
import sysconfig
import threading
import traceback
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path

import trio

from failover.logs import player_logger
from failover.messages import SlowCall
from failover.net.peers import Peers
from failover.node.runtime.main_loop import MainLoop
from failover.util.process_timing import hide_from_debuggers, switch_threads_quickly

log = player_logger()

POLLS_PER_HEARTBEAT = 5
"""How many times per heartbeat interval the heartbeat thread checks whether the main loop is blocked.

Polling delays heartbeats most when the host and a follower are both blocked. Even then, a heartbeat's round trip
grows by at most five polling intervals.
"""
POLL_INTERVAL_MAX_S = 0.025
PING_INTERVAL_S = 1.0
LONG_BLOCK_S = 3.5
"""A call of a room's rules reports itself somewhat earlier, which sets `Engine.alive_at`."""
REPORT_INTERVAL_S = 0.25
PACKAGE = str(Path(__file__).parents[2])


def poll_interval_s(heartbeat_s: float) -> float:
    """Return the interval at which the heartbeat thread checks the main loop, in seconds.

    The main loop counts as blocked if it has not run for one such interval.
    """
    return min(heartbeat_s / POLLS_PER_HEARTBEAT, POLL_INTERVAL_MAX_S)


class HeartbeatThread:
    """Sends and answers heartbeats while the main loop is blocked.

    Create this object in the main loop's thread. The heartbeat thread starts immediately.

    Args:
        loop: the main loop. Its transport and clock must be usable from any thread.
        interval_s: the polling interval, as returned by `poll_interval_s`.
        blocked_max_s: if the main loop is blocked for longer than this, the heartbeat thread stops handling
            heartbeats and logs a warning.
        on_error: called in the main loop's thread if the engine raises an exception in the heartbeat thread.
    """

    def __init__(
        self, loop: MainLoop, interval_s: float, blocked_max_s: float, on_error: Callable[[BaseException], None]
    ) -> None:
        self._loop, self._interval_s, self._blocked_max_s = loop, interval_s, blocked_max_s
        self._on_error = on_error
        self._token = trio.lowlevel.current_trio_token()
        self._loop_thread = threading.get_ident()
        self._pinged_at, self._is_ping_answered, self._has_warned = loop.clock(), True, False
        self._checked_at = loop.clock()
        self._blocked_s = 0.0
        """How long the latest ping has waited. It is counted in steps, which excludes a freeze."""
        self._has_reported = False
        self._running = threading.Lock()
        """Held until `stop`. A timed wait on a lock runs no Python code, unlike one on a `threading.Event`."""
        self._running.acquire()
        switch_threads_quickly()
        self._thread = threading.Thread(target=self._run, name="failover heartbeats", daemon=True)
        hide_from_debuggers(self._thread)
        self._thread.start()

    def stop(self) -> None:
        """Stop the thread and wait for it to exit. After that, it is safe to close the socket."""
        self._running.release()
        self._thread.join()

    def _run(self) -> None:
        try:
            has_stepped = False
            while not self._running.acquire(timeout=0.0 if has_stepped else self._interval_s):
                self._warn_if_hung()
                self._report_long_block()
                if has_stepped := self._loop.engine.step_if_blocked(self._interval_s, self._blocked_max_s):
                    self._call_in_loop(self._loop.wake)
        except Exception as error:
            self._call_in_loop(partial(self._on_error, error))

    def _call_in_loop(self, function: Callable[[], None]) -> None:
        with suppress(trio.RunFinishedError):
            self._token.run_sync_soon(function, idempotent=True)

    def _warn_if_hung(self) -> None:
        """Ping the main loop every second, and log a warning if it does not answer in time.

        The warning shows the line of source code that is blocking the loop.
        """
        waited_s = self._loop.clock() - self._pinged_at
        if self._is_ping_answered and waited_s >= PING_INTERVAL_S:
            self._pinged_at, self._is_ping_answered, self._has_warned = self._loop.clock(), False, False
            self._blocked_s = 0.0
            self._call_in_loop(self._answer_ping)
        elif not self._is_ping_answered and waited_s > self._blocked_max_s and not self._has_warned:
            if self._loop.clock() - self._loop.engine.alive_at <= self._blocked_max_s:
                return
            self._has_warned = True
            log.warning(
                "this member cannot host or respond, because its thread has been blocked for more than %g "
                "s; current location: %s",
                self._blocked_max_s,
                _current_line(self._loop_thread),
            )

    def _report_long_block(self) -> None:
        """Explain the pause to the players; see `Engine.on_blocked`."""
        engine = self._loop.engine
        on_blocked = engine.on_blocked
        now = self._loop.clock()
        if now - self._checked_at < REPORT_INTERVAL_S:
            return
        self._checked_at = now
        self._blocked_s = 0.0 if self._is_ping_answered else self._blocked_s + REPORT_INTERVAL_S
        if self._blocked_s < LONG_BLOCK_S:
            if self._has_reported:
                self._has_reported = False
                engine.with_peers(partial(self._send_to_all, SlowCall(0)))
        elif on_blocked is not None and now - engine.alive_at > PING_INTERVAL_S and not self._has_warned:
            if not self._has_reported:
                self._has_reported = True
                on_blocked()
            report = SlowCall(math.ceil(self._blocked_max_s), is_cancelable=False)
            engine.with_peers(partial(self._send_to_all, report))

    def _send_to_all(self, message: SlowCall, peers: Peers, now: float) -> None:
        for member in filter(peers.is_connected, sorted(self._loop.engine.view.members)):
            peers.send(member, message, now, is_one_way=True)

    def _answer_ping(self) -> None:
        self._is_ping_answered = True


def _current_line(thread: int) -> str:
    """Describe the line of source code that a thread is executing.

    The innermost stack frame in the application's own code is used, if there is such a frame.
    """
    lines = traceback.extract_stack(sys._current_frames().get(thread))
    if not lines:
        return "the thread has ended"
    libraries = (PACKAGE, sysconfig.get_path("stdlib"))
    own = [
        line for line in lines if not line.filename.startswith(libraries) and "site-packages" not in line.filename
    ]
    line = (own or lines)[-1]
    return f"{line.filename}, line {line.lineno}, in {line.name}: {line.line}"
