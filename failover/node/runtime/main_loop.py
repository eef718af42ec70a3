"""The main loop, which runs the `Engine` under trio and passes its output to the rest of the member.

A member has three layers. The Raft core is a state machine without I/O. The `Engine` owns the core and the
network, and protects both with one lock. The engine never calls the application, but puts such calls in a queue.
The main loop decides when the engine runs, and passes the queued calls to the `Dispatcher`:

    datagrams, timers --> Engine.step --> datagrams to peers, writes to the disk writer
                            ^     |
                   commands |     | Engine.calls
                            |     v
                   components <-- Dispatcher --> state machine

Two trio tasks can start an iteration of the loop. The `read` task does so when the socket is readable. The
`keep_time` task does so when the engine's next timer is due, or after a call to `wake`. An iteration has four
parts:

1. Step the engine. While holding its lock, the engine passes a batch of datagrams to the core and runs the timers.
   The engine then sends messages and starts disk writes.
2. Run the queued calls in order, without the lock. These calls apply committed entries, handle non-Raft messages,
   and start or stop the server function.
3. If those calls gave the core new commands, execute the core's output and repeat from part 2, up to `PASSES_MAX`
   times.
4. Send the queued unreliable messages, and set the timer for the next deadline.

An iteration never awaits, so other trio tasks never see it half done. Everything that is proposed or received
between two iterations is handled as one batch.

Iterations do not nest. If the core gets a command during an iteration, the core's output waits for part 3. Between
iterations, there are two ways to execute the core's output: `wake` schedules an iteration, and `flush` executes
the output immediately. `propose` uses `flush` only if all earlier entries are committed. An idle cluster therefore
has low latency, and a busy cluster forms large batches.

Two threads assist the loop:

- The disk writer makes writes durable, and calls `on_stored` after each write. The engine holds back messages
  that depend on a write until that write is durable.
- The heartbeat thread performs part 1 while the application blocks the trio thread. The calls that the engine
  queues during that time wait until the main loop runs again.
"""

import math
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from typing import NoReturn

import trio

from failover.ids import LogIndex, MemberId
from failover.messages import ONE_WAY_KINDS
from failover.net.peers import Peers
from failover.net.sockets import Transport
from failover.node.runtime.engine import Engine
from failover.node.runtime.surroundings import Clock
from failover.raft.core import Core

PASSES_MAX = 4
"""The maximum number of times that one iteration runs the engine's queued calls. Running those calls can queue
further calls, so this limit ensures that other tasks get to run.
"""
UNRELIABLE_WAITING_MAX = 256
TIMER_SLACK_S = 0.004
"""How many seconds too early the loop's timer may fire.

When the engine's deadline moves later by no more than this, the timer is left unchanged. Rescheduling the timer
for every message would cost more than an occasional iteration with nothing to do.
"""


class MainLoop:
    """Drives one member by stepping its `Engine` and running the calls that the engine queues.

    Use this class only from the trio thread.
    """

    def __init__(self, me: MemberId, engine: Engine, transport: Transport, clock: Clock) -> None:
        self._me = me
        self.engine = engine
        self._transport = transport
        self.clock = clock
        self._timer = trio.CancelScope()
        self._timer_at = math.inf
        self._is_woken = self._is_iterating = self._has_commands = False
        self._unreliable: deque[tuple[tuple[MemberId, ...], bytes]] = deque(maxlen=UNRELIABLE_WAITING_MAX)
        """Outgoing unreliable messages, which are held back until the pending Raft messages have been sent."""

    # --- tasks ---

    async def read(self) -> None:
        """Run a main loop iteration whenever datagrams have arrived."""
        while not self.engine.is_stopped:  # a stopped engine leaves the socket readable
            await self._transport.wait_readable()
            self.iterate()

    async def keep_time(self) -> NoReturn:
        """Run a main loop iteration whenever the engine's next timer is due, and after each call to `wake`."""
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
        """Yield the chunks of a snapshot, and run one main loop iteration before each chunk.

        This keeps heartbeats flowing while the state machine is being restored from the snapshot.
        """
        for chunk in chunks:
            self.iterate()
            yield chunk

    def wake(self) -> None:
        """Schedule an iteration that executes the Raft core's pending output.

        Any further calls to the core before that iteration are handled in the same batch.
        """
        self._has_commands = True
        if not self._is_woken and not self._is_iterating:
            self._is_woken = True
            self._timer.cancel()

    def flush(self) -> None:
        """Execute the Raft core's pending output now, or at the end of the current iteration if one is running."""
        self._has_commands = True
        if not self._is_iterating:
            self._iterate(self._flush_commands)

    # --- calls into the engine ---

    def command[T](self, function: Callable[[Core, float], T]) -> T:
        """Call `function(core, now)` under the engine's lock, and schedule the resulting output for execution."""
        result = self.engine.with_core(function)
        self.wake()
        return result

    def with_peers[T](self, function: Callable[[Peers, float], T]) -> T:
        """Call `function(peers, now)` under the engine's lock, then reschedule the loop's timer if needed."""
        result = self.engine.with_peers(function)
        self._set_timer()
        return result

    def propose(
        self, command: bytes, now: float, appended: Callable[[LogIndex], None] | None = None
    ) -> LogIndex | None:
        """Propose a command, and return its log index, or None if the Raft core refused it.

        The new entry may be applied before this method returns. A caller that needs the index first can pass the
        `appended` callback, which receives the index before the entry is applied.
        """
        index, is_alone = self.engine.propose(command, now)
        if index is not None and appended is not None:
            appended(index)
        if is_alone:
            # Send the entry at once. No other entries are in flight, so waiting for a batch would only add
            # latency.
            self.flush()
        elif not self._has_commands:
            self.wake()
        return index

    def send(self, to: MemberId, message: object) -> None:
        """Send a non-Raft message. If this member is the recipient, the message is handled immediately."""
        if to == self._me:
            self.engine.listener.on_message(to, message)
        else:
            self.with_peers(lambda peers, now: peers.send(to, message, now, type(message) in ONE_WAY_KINDS))

    def send_unreliable(self, to: tuple[MemberId, ...], frame: bytes) -> None:
        """Send an unreliable message frame, but only after any pending Raft messages have been sent."""
        if len(self._unreliable) == UNRELIABLE_WAITING_MAX:
            self.engine.counters["lane: not sent in time"] += 1
        self._unreliable.append((to, frame))
        if self._is_iterating or self._is_woken or self.clock() >= self._timer_at:
            self.wake()
        else:
            self.with_peers(self._send_unreliable)

    def on_applied(self, index: LogIndex, took_s: float) -> None:
        """Report to the Raft core that the log is applied up to `index`, and how long this batch took."""
        self._has_commands |= self.engine.on_applied(index, took_s)

    def on_stored(self, number: int) -> None:
        """Report that the writes up to sequence number `number` are durable. The disk writer calls this."""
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
                # Run only the calls that are already queued, and leave new calls from the heartbeat thread for
                # later. Otherwise a slow application might never empty the queue, and the member would appear to
                # hang.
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
