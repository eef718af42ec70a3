"""The main loop: steps the engine from trio, and runs the calls that the engine queues for the application.

A member has three layers. The Raft core is a state machine without I/O. The `Engine` owns the core and the network
behind one lock, and never calls the application. The main loop decides when the engine runs, and passes its output
to the `Dispatcher`:

    datagrams, timers --> Engine.step --> datagrams to peers, writes to the disk writer
                            ^     |
                   commands |     | Engine.calls
                            |     v
                   components <-- Dispatcher --> state machine

Two trio tasks share one synchronous iteration. `read` wakes when the socket is readable, and `keep_time` wakes at
the engine's deadline or after `wake`. An iteration has four parts:

1. Step the engine. Under its lock, it reads a batch of datagrams, feeds the core, runs the timers, sends messages
   and starts disk writes.
2. Run the queued calls in order, without the lock. They apply committed entries, handle non-Raft messages, and
   start or stop the server function.
3. If those calls gave the core new commands, execute their effects and repeat from part 2, up to `PASSES_MAX`
   times.
4. Send the queued unreliable messages, and set the timer for the next deadline.

Nothing is awaited during an iteration, so other trio tasks never see it half done, and everything that is proposed
or received between two iterations is handled as one batch. Iterations do not nest: a command that is issued during
an iteration only sets a flag for part 3. Outside an iteration, `wake` schedules one, while `flush` executes the
effects immediately. A proposal is flushed if it is the only uncommitted entry, which gives an idle cluster low
latency and a busy cluster large batches.

Two threads assist the loop. The disk writer makes writes durable, and the engine holds back the messages that
depend on a write until `on_stored` reports it. The heartbeat thread performs part 1 while the application blocks
the trio thread, and the resulting calls wait in the queue until the main loop runs again.
"""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from typing import NoReturn, TypeVar

import trio

from failover.ids import LogIndex, MemberId
from failover.net.peers import Peers
from failover.net.sockets import Transport
from failover.node.runtime.engine import Engine
from failover.node.runtime.surroundings import Clock
from failover.raft.core import Core

_T = TypeVar("_T")

PASSES_MAX = 4
"""The engine's calls may give it new work. After this many passes, other tasks get to run first."""
UNRELIABLE_WAITING_MAX = 256
TIMER_SLACK_S = 0.004
"""The timer is moved later only if it is this much too early. Moving it for every message would cost more than the
occasional empty iteration."""


class MainLoop:
    """Drives one member: steps its engine and runs the resulting calls. Use it only from the trio thread."""

    def __init__(self, me: MemberId, engine: Engine, transport: Transport, clock: Clock) -> None:
        self._me = me
        self.engine = engine
        self._transport = transport
        self.clock = clock
        self._timer = trio.CancelScope()
        self._timer_at = math.inf
        self._is_woken = self._is_iterating = self._has_commands = False
        self._unreliable: deque[tuple[tuple[MemberId, ...], bytes]] = deque(maxlen=UNRELIABLE_WAITING_MAX)
        """Unreliable messages that wait for the core's messages to leave first."""

    # --- tasks ---

    async def read(self) -> NoReturn:
        """Run an iteration whenever datagrams have arrived."""
        while True:
            await self._transport.wait_readable()
            self.iterate()

    async def keep_time(self) -> NoReturn:
        """Run an iteration at each of the engine's deadlines, and after `wake`."""
        while True:
            with trio.CancelScope() as self._timer:
                self._timer.deadline = trio.current_time() + max(0.0, self._timer_at - self.clock())
                if self._is_woken:
                    self._timer.cancel()
                await trio.sleep_forever()
            self._is_woken, self._timer_at = False, math.inf
            self._iterate(self._flush_and_step)

    def iterate(self) -> None:
        """Run one iteration now: step the engine, then run the calls that it has queued."""
        self._iterate(self.engine.step)

    def interleave(self, chunks: Iterable[bytes]) -> Iterator[bytes]:
        """Yield each chunk after one iteration, so that heartbeats continue during a restore."""
        for chunk in chunks:
            self.iterate()
            yield chunk

    def wake(self) -> None:
        """Have the engine execute the effects of a command soon, together with any that follow."""
        self._has_commands = True
        if not self._is_woken and not self._is_iterating:
            self._is_woken = True
            self._timer.cancel()

    def flush(self) -> None:
        """Have the engine execute the effects of a command now, or at the end of the current iteration."""
        self._has_commands = True
        if not self._is_iterating:
            self._iterate(self._flush_commands)

    # --- commands ---

    def command(self, function: Callable[[Core, float], _T]) -> _T:
        """Call `Engine.with_core`, and have the effects executed soon."""
        result = self.engine.with_core(function)
        self.wake()
        return result

    def with_peers(self, function: Callable[[Peers, float], _T]) -> _T:
        """Call `Engine.with_peers`, and set the timer for anything that it started."""
        result = self.engine.with_peers(function)
        self._set_timer()
        return result

    def propose(
        self, command: bytes, now: float, appended: Callable[[LogIndex], None] | None = None
    ) -> LogIndex | None:
        """Call `Core.propose`. `appended` gets the index first, as the entry may be applied immediately."""
        index, is_alone = self.engine.propose(command, now)
        if index is not None and appended is not None:
            appended(index)
        if is_alone:
            self.flush()  # there is no batch to wait for
        elif not self._has_commands:
            self.wake()
        return index

    def send(self, to: MemberId, message: object) -> None:
        """Send a message that is not the core's. A message to this member itself is handled immediately."""
        if to == self._me:
            self.engine.listener.on_message(to, message)
        else:
            self.with_peers(lambda peers, now: peers.send(to, message, now))

    def send_unreliable(self, to: tuple[MemberId, ...], frame: bytes) -> None:
        """Send an UNRELIABLE frame, but only after the messages that the core is about to send."""
        if len(self._unreliable) == UNRELIABLE_WAITING_MAX:
            self.engine.counters["lane: not sent in time"] += 1
        self._unreliable.append((to, frame))
        if self._is_iterating or self._is_woken or self.clock() >= self._timer_at:
            self.wake()
        else:
            self.with_peers(self._send_unreliable)

    def on_applied(self, index: LogIndex) -> None:
        """Report that the entries up to `index` are applied."""
        self._has_commands |= self.engine.on_applied(index)

    def on_stored(self, number: int) -> None:
        """Report that the writes up to `number` are durable. This is the writer's callback."""
        if self.engine.on_stored(number):
            self._iterate(lambda: None)

    # --- one iteration ---

    def _iterate(self, step: Callable[[], None]) -> None:
        engine, calls = self.engine, self.engine.calls
        if engine.is_stopped or self._is_iterating:
            return
        self._is_iterating = True
        try:
            step()
            for _ in range(PASSES_MAX):
                # Calls that the heartbeat thread adds meanwhile wait for the next step. Otherwise a slow
                # application could stay in this loop until it is considered hung.
                for _ in range(len(calls)):
                    if calls and not engine.is_stopped:
                        calls.popleft()()
                engine.listener.after_iteration()
                if not self._has_commands:
                    break
                self._flush_commands()
        finally:
            self._is_iterating = False
        if engine.is_stopped:
            return
        if calls:
            self.wake()
        if self._unreliable:
            engine.with_peers(self._send_unreliable)
        if engine.deadline > self._timer_at + TIMER_SLACK_S:
            self._timer_at = math.inf
        self._set_timer()

    def _flush_commands(self) -> None:
        self._has_commands = False
        self.engine.flush()

    def _flush_and_step(self) -> None:
        if self._has_commands:
            self._flush_commands()
        self.engine.step()

    def _send_unreliable(self, peers: Peers, now: float) -> None:
        while self._unreliable:
            peers.send_unreliable(*self._unreliable.popleft(), now)

    def _set_timer(self) -> None:
        deadline = self.engine.deadline
        if deadline < self._timer_at:
            self._timer_at = deadline
            self._timer.deadline = trio.current_time() + max(0.0, deadline - self.clock())
