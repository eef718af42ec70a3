"""Defines `Engine`, the only owner of a member's Raft core and network layer.

One private lock protects the engine. Slow operations and application code never run under that lock. Each call to
`step` reads the socket, runs the timers, feeds the Raft core, sends messages and starts disk writes. All remaining
work, such as applying entries, is put in the `calls` queue for the main loop to run afterward.

Normally the main loop calls `step`. While the application blocks the main loop's thread, the heartbeat thread runs
the steps instead, and the work in `calls` waits.

Code outside the engine reads the Raft status from `view`, which is an immutable object. To use the Raft core or
the network layer directly, pass a function to `with_core` or `with_peers`.

A thread can be paused between any two lines, so a clock reading is only a lower bound on the current time. An old
reading makes a lease end earlier and a wait last longer, which is safe. It also makes a promise end earlier, which
is not: a promise must count from a reading taken after its heartbeat was received. Messages therefore reach the
Raft core only through `_deliver`, which takes no time argument and reads the clock itself.
"""

import math
import threading
import zlib
from collections import deque
from collections.abc import Callable
from functools import partial
from typing import Any, Protocol

from failover.errors import MalformedBytes
from failover.ids import Generation, LogIndex, MemberId, Term
from failover.messages import CORE_KINDS, ONE_WAY_KINDS, WIRE, CompressedAppend, LogCheckpoints
from failover.net import compression, message_log
from failover.net.addresses import AnyAddress
from failover.net.crypto.handshake import TYPE_INITIATION
from failover.net.peers import Peers
from failover.net.sockets import Transport
from failover.net.transfers.protocol import BATCH_SIZE_MAX
from failover.node.runtime.checkpoints import Checkpoints
from failover.node.runtime.disk_writer import Done, Job, Writer
from failover.node.runtime.surroundings import Clock
from failover.raft.core import Core
from failover.raft.effects import Effects, Write
from failover.raft.messages import AppendEntries, InstallSnapshot, Message, PreVoteResponse
from failover.raft.status import CoreView

Messages = tuple[tuple[MemberId, Message], ...]

RECEIVE_BATCH_SIZE = 64
"""The maximum number of datagrams that one engine step reads, so that a flood cannot delay the timers."""
HANDSHAKES_MAX = 256
HANDSHAKES_S = 0.003
"""The time that one engine step may spend on incoming handshakes, in seconds.

Handshakes are expensive, so a step sends its heartbeats first. Handshakes wait in a queue until then, and are
dropped if the queue is full.
"""
TERMS_AHEAD_MAX = 2**32
"""A message is dropped if its Raft term exceeds this member's term by more than this value. No real member misses
that many elections, and accepting the largest possible term would prevent all later elections.
"""
AWAITING_WRITE_MAX = 4096
CALLS_MAX = 4096
"""The maximum number of calls that may be queued for the main loop. At this limit, incoming non-Raft messages are
dropped.
"""
DEPRIORITIZED_S = 0.5
"""How long a member has the lowest election priority after its main loop was last blocked, in seconds.

During this time, the member lets all other voters campaign first.
"""
_CORE_KINDS = frozenset(CORE_KINDS.values())
_INITIATION = bytes([TYPE_INITIATION])


class Listener(Protocol):
    """Receives the engine's output. The main loop calls these methods in order, without the engine's lock."""

    def on_view(self, view: CoreView, previous_contact: tuple[float, float]) -> None:
        """Handle a change of this member's Raft role, term, leader or membership.

        `previous_contact` holds two values from before the change: the time of the last contact with a leader, and
        the election timeout.
        """

    def on_effects(self, effects: Effects, received_snapshot: object) -> None:
        """Act on the Raft core's output, except for messages and writes, which the engine handles itself."""

    def on_message(self, sender: MemberId, message: object) -> None:
        """Handle a non-Raft message, or any message from a member that has left the cluster."""

    def on_joiner_message(self, sender: MemberId, message: object) -> None:
        """Handle a message from a joiner, or from a member on another branch of the cluster's history."""

    def on_member_restarted(self, member: MemberId) -> None:
        """Handle the first connection to a new process of `member`."""

    def after_iteration(self) -> None:
        """Resume any work that was waiting for the Raft core.

        The main loop calls this method after it has run a batch of the engine's queued calls.
        """


class Engine:
    """Drives the Raft core and the network layer. All methods are thread-safe."""

    def __init__(self, core: Core, peers: Peers, transport: Transport, clock: Clock) -> None:
        self._lock = threading.RLock()
        self._core, self._peers, self._transport, self._clock = core, peers, transport, clock
        self.checkpoints = Checkpoints()
        self.writer: Writer
        self.listener: Listener
        """The receiver of the engine's output.

        The listener and the disk writer both need a reference to the engine, so they are created after it. Assign
        `listener` and `writer` before the first call to `step`.
        """
        self.calls: deque[Callable[[], None]] = deque()
        """The queue of calls for the main loop to run. Other threads may append to it, but only the main loop
        takes calls from it.
        """
        self.view = core.view()
        self.lease: tuple[Term | None, float] = (None, -math.inf)
        """The Raft term in which this member is the host, and the time at which its lease expires. The term is
        None if this member is not the host.
        """
        self.deadline = -math.inf
        """The time at which the engine must next be stepped, unless a datagram arrives earlier."""
        self.counters = peers.counters
        self.departed: frozenset[MemberId] = frozenset()
        """Former members that can still connect to this member. Their messages never reach the Raft core."""
        self.is_stopped = False
        self._core_deadline = -math.inf
        self._leader_contact = (clock(), 0.0)
        self._handshakes: deque[tuple[bytes, AnyAddress]] = deque()
        self._written = self._stored = 0
        self._is_writing = False
        self._awaiting_write: deque[tuple[int, Messages]] = deque(maxlen=AWAITING_WRITE_MAX)
        """Outgoing messages that must not be sent until a disk write has finished.

        Each item holds the sequence number of a write and the messages that wait for that write. If the disk hangs
        and this queue fills up, the oldest messages are dropped.
        """
        self._stepped_at = clock()
        self._busy_since: float | None = None
        self.alive_at = -math.inf
        self.on_blocked: Callable[[], None] | None = None
        """If this is set, the heartbeat thread calls it when a block gets long, and tells the other members."""
        """When the blocked main loop's thread last showed that it is not hung. Only that thread writes this."""

    # --- access for other code ---

    def with_core[T](self, function: Callable[[Core, float], T]) -> T:
        """Call `function(core, now)` under the lock. The function must not block or call the application."""
        with self._lock:
            now = self._clock()
            result = function(self._core, now)
            self._publish(now)
            return result

    def with_peers[T](self, function: Callable[[Peers, float], T]) -> T:
        """Call `function(peers, now)` under the lock. The function must not block or call the application."""
        with self._lock:
            result = function(self._peers, self._clock())
            self.deadline = min(self.deadline, self._peers.deadline)
            return result

    def is_connected(self, member: MemberId) -> bool:
        """Return whether there is an established channel to the member."""
        return self.with_peers(lambda peers, _: peers.is_connected(member))

    def last_heard(self, member: MemberId) -> float | None:
        """Return when the last valid datagram from the member arrived, or None if none has."""
        return self.with_peers(lambda peers, _: peers.last_received_at(member))

    @property
    def generation(self) -> Generation:
        """The generation (branch of the cluster's history) whose members the network layer accepts."""
        return self.with_peers(lambda peers, _: peers.generation)

    def run_on_disk(self, job: Job, done: Done) -> None:
        """Run a job on the disk writer, and then call `done` under the engine's lock.

        Use this method instead of `Writer.run` if `done` touches objects that the network layer also uses.
        """
        self.writer.run(job, lambda result: self.with_peers(lambda *_: done(result)))

    def defer(self, counter: str, function: Callable[..., None], *arguments: object) -> None:
        """Queue a call for the main loop. If the queue is full, drop the call and increment `counter`."""
        if len(self.calls) < CALLS_MAX:
            self.calls.append(partial(function, *arguments))
        else:
            self.counters[counter] += 1

    def propose(self, command: bytes, now: float) -> tuple[LogIndex | None, bool]:
        """Propose a command to the Raft core.

        Returns the new entry's index (None if the core refused), and whether that entry is the only uncommitted
        one.
        """
        with self._lock:
            entry = self._core.propose(command, now)
            if entry is None:
                self._publish(now)  # the lease may just have expired, so update the status that other threads read
                return None, False
            return entry.index, entry.index == self._core.commit_index + 1

    def on_applied(self, index: LogIndex, took_s: float) -> bool:
        """Notify the Raft core that the log is applied up to `index`. Return whether the core has new output."""
        with self._lock:
            return self._core.on_applied(index, self._clock(), took_s)

    def on_stored(self, number: int) -> bool:
        """Record that all writes up to sequence number `number` are durable.

        Returns whether the main loop has work to do as a result.
        """
        with self._lock:
            # A synchronous writer calls this method while `_write` is still running. In that case only record the
            # number, because `_write` releases the waiting messages itself.
            if self._is_writing:
                self._stored = number
            elif number > self._stored and not self.is_stopped:
                self._stored, now = number, self._clock()
                if self._release_stored(now):
                    self._flush(now)
                self.deadline = min(self._core_deadline, self._peers.deadline)
                return True
            return False

    def discard_messages(self) -> None:
        """Drop all messages that are waiting for the disk or the main loop.

        Call this when the member starts a new generation (branch of the cluster's history). Messages from the old
        generation must not be handled in the new one.
        """
        with self._lock:
            self._awaiting_write.clear()
            self.checkpoints.on_generation_begun()
            for call in list(self.calls):
                if isinstance(call, partial) and call.func == self.listener.on_message:
                    self.calls.remove(call)

    def stop(self) -> None:
        """Stop the engine, so that it no longer sends, stores or applies anything."""
        with self._lock:
            self.is_stopped, self.deadline = True, math.inf

    # --- stepping ---

    def step(self) -> None:
        """Step the engine from the main loop: read the socket, run the timers and send messages.

        A call also shows that the application is no longer blocking the main loop.
        """
        with self._lock:
            now = self._stepped_at = self._clock()
            if self._busy_since is not None:
                self._busy_since = None
                self._core.set_application_busy(False, now)
            self._receive()
            self._step(now)

    def step_if_blocked(self, blocked_s: float, blocked_max_s: float) -> bool:
        """Run one engine step in place of the blocked main loop. The heartbeat thread calls this method.

        The step runs only if there is work to do and the main loop has been blocked for at least `blocked_s`
        seconds. After `blocked_max_s` seconds, the application is assumed to be hung, and no more steps run. The
        heartbeats then stop, so the other members can replace this member as host.

        Returns whether a step ran.
        """
        if self._clock() - self._stepped_at < blocked_s:
            return False
        with self._lock:
            now = self._clock()
            busy_since = now if self._busy_since is None else self._busy_since
            is_hung = now - max(busy_since, self.alive_at) > blocked_max_s
            if self.is_stopped or now - self._stepped_at < blocked_s or is_hung:
                return False
            # Poll the writer directly, because its callback cannot run while the main loop is blocked.
            stored = self.writer.stored_number
            if not self._receive() and now < self.deadline and stored <= self._stored:
                return False
            self._busy_since = busy_since
            self._core.set_application_busy(True, now)
            # Finding the main loop blocked once does not show that the application is slow. Lower this member's
            # election priority only if the loop was also blocked at the previous step.
            if now > busy_since and self._core.leader != self._core.me:
                self._core.deprioritize(now + DEPRIORITIZED_S)
            self.on_stored(stored)
            self._step(now)
            return True

    def flush(self) -> None:
        """Execute the Raft core's pending output, without reading the socket or running timers."""
        with self._lock:
            if not self.is_stopped:
                self._flush(self._clock())

    def _receive(self) -> int:
        """Pass a batch of datagrams to the network layer, and return their number."""
        receive, handle = self._transport.receive_nowait, self._peers.datagram_received
        for count in range(RECEIVE_BATCH_SIZE):
            datagram = receive()
            if datagram is None:
                return count
            if datagram[0][:1] != _INITIATION:
                handle(datagram[0], datagram[1], self._clock())
            elif len(self._handshakes) < HANDSHAKES_MAX:
                self._handshakes.append(datagram)
            else:
                self.counters["initiation: too many wait"] += 1
        return RECEIVE_BATCH_SIZE

    def _step(self, began_at: float) -> None:
        """Deliver received messages to the Raft core, run its timers, and execute its output.

        `began_at` is a clock reading from before the socket was read, and the timers run only if one was due by
        then. After a pause, heartbeats may be waiting in the socket, and they must be seen before any timer.
        """
        peers = self._peers
        if self.is_stopped:
            return
        if began_at >= peers.deadline:
            peers.tick(self._clock())
        is_due = began_at >= self._core_deadline
        if peers.has_pending_input or peers.restarted or is_due:
            now = self._deliver()
            if is_due:
                self._core.tick(now, peers.held_labels())
            self._flush(now)
        # The Raft core has nothing to do in this step. Any datagrams that arrived were only unreliable messages or
        # acknowledgments of chunks, which do not concern the core.
        else:
            self.deadline = min(self._core_deadline, peers.deadline)
        if self._handshakes:
            until = self._clock() + HANDSHAKES_S
            while self._handshakes and (now := self._clock()) < until:
                peers.datagram_received(*self._handshakes.popleft(), now)
            self.deadline = (
                now if self._handshakes or peers.has_pending_input else min(self.deadline, peers.deadline)
            )

    def _deliver(self) -> float:
        """Pass the received messages to the Raft core. Return the time, as read after all of them had arrived."""
        core, peers, now = self._core, self._peers, self._clock()
        message: Any
        for member in peers.restarted:
            self.checkpoints.conflicts.discard(member)
            self._send_checkpoints(member, now)
        for sender, message in peers.inbox:
            if type(message) is CompressedAppend and sender not in self.departed:
                self._deliver_compressed(sender, message, now)
            elif type(message) is LogCheckpoints and sender not in self.departed:
                self.checkpoints.on_received(sender, message.checkpoints, core, now)
            elif type(message) not in _CORE_KINDS or sender in self.departed:
                self.defer("message: inbox full", self.listener.on_message, sender, message)
            elif type(message) is InstallSnapshot:
                self.counters["message: snapshot announced without its bytes"] += 1
            elif type(message) is PreVoteResponse and message.request_term > core.term + 1:  # see `log_probes`
                self.defer("message: inbox full", self.listener.on_message, sender, message)
            elif message.term > core.term + TERMS_AHEAD_MAX:
                self.counters["message: term far ahead"] += 1
            elif self.checkpoints.admits(sender, message, core):
                core.receive(sender, message, now)
        peers.inbox.clear()
        if peers.has_pending_input or peers.restarted:
            self._deliver_rare_inputs(now)
        return now

    def _deliver_compressed(self, sender: MemberId, compressed: CompressedAppend, now: float) -> None:
        """Expand an append only now, so that the inbox never holds more than the network has carried."""
        try:
            encoded = b"".join(compression.expand_untrusted([compressed.data], compressed.size))
            message = WIRE.decode_untrusted(encoded)
        except MalformedBytes:
            message = None
        if type(message) is not AppendEntries:
            self.counters["message: malformed"] += 1
        elif message.term > self._core.term + TERMS_AHEAD_MAX:
            self.counters["message: term far ahead"] += 1
        elif self.checkpoints.admits(sender, message, self._core):
            self._core.receive(sender, message, now)

    def _send_checkpoints(self, member: MemberId, now: float) -> None:
        if self._peers.supports_version_2(member) and (own := self.checkpoints.update(self._core, now)):
            self._peers.send(member, LogCheckpoints(own), now, is_one_way=True)

    def _deliver_rare_inputs(self, now: float) -> None:
        core, peers = self._core, self._peers
        message: Any
        for sender, message in _drain(peers.join_inbox):
            self.defer("message: inbox full", self.listener.on_joiner_message, sender, message)
        for sender, message, received in _drain(peers.snapshot_inbox):
            is_plausible = isinstance(message, InstallSnapshot) and message.term <= core.term + TERMS_AHEAD_MAX
            if is_plausible and sender not in self.departed and self.checkpoints.admits(sender, message, core):
                core.receive(sender, message, now)
                self._flush(now, received)
        for member, arrived in _drain(peers.snapshots_done):
            core.on_snapshot_sent(member, now, arrived=arrived)
        for member in _drain(peers.restarted):
            core.on_member_restarted(member, peers.incarnation_of(member))
            self.defer("message: inbox full", self.listener.on_member_restarted, member)
        # Handle reports of a crash last. A report is verified against a hash, which may have just arrived in a
        # Raft message, and is outdated if the member has just reconnected from a new process.
        for secret in _drain(peers.exit_notices):
            if not core.receive_exit_notice(secret, now):
                self.counters["exit: not from the current host"] += 1

    def _flush(self, now: float, received_snapshot: object = None) -> None:
        deadline = self._core.idle_deadline(now)
        if deadline is not None:
            self._publish(now)
        while deadline is None:
            effects = self._core.take_effects(now)
            if effects.stop_host is not None:
                # Revoke the lease first, so that other threads stop acting as host before any message is sent.
                self.lease = (None, -math.inf)
            if effects.take_snapshot:  # the log is about to be compacted
                self.checkpoints.update(self._core, now)
            for member in effects.send_snapshot:
                self._cancel_appends(member, now)
                self._send_checkpoints(member, now)
            self._send(effects.messages_now, now)
            has_more = self._write(effects.write, effects.messages_after_store, now)
            self._publish(now)
            if effects.concerns_application:
                self.calls.append(partial(self.listener.on_effects, effects, received_snapshot))
            deadline = None if has_more else effects.deadline
        self._core_deadline = deadline
        self.deadline = min(deadline, self._peers.deadline)

    def _cancel_appends(self, member: MemberId, now: float) -> None:
        """Clear the way for a snapshot. A witness is the only member that needs the entries as well."""
        membership = self._core.log.membership
        if membership is not None and member not in membership.witnesses:
            self._peers.cancel_labeled(member, now)

    def _publish(self, now: float) -> None:
        core = self._core
        self.lease = (core.host_term, core.lease_until)
        view = core.view()
        if view != self.view:
            self.view = view
            self.calls.append(partial(self.listener.on_view, view, self._leader_contact))
        if view.leader is not None:
            self._leader_contact = core.leader_contact(now)

    def _write(self, write: Write | None, messages_after: Messages, now: float) -> bool:
        """Start a disk write, and hold back `messages_after` until the write is durable.

        Returns True if the write completed immediately and gave the Raft core new output to execute.
        """
        stored_before = self._stored
        if write is not None:
            self._written, self._is_writing = write.number, True
            try:
                self.writer.write(write)
            finally:
                self._is_writing = False
        if messages_after and self._stored >= self._written and not self._awaiting_write:
            self._send(messages_after, now)
        elif messages_after:
            if len(self._awaiting_write) == AWAITING_WRITE_MAX:
                self.counters["send: waited too long for the disk"] += len(self._awaiting_write[0][1])
            self._awaiting_write.append((self._written, messages_after))
        return self._stored > stored_before and self._release_stored(now)

    def _release_stored(self, now: float) -> bool:
        while self._awaiting_write and self._awaiting_write[0][0] <= self._stored:
            self._send(self._awaiting_write.popleft()[1], now)
        return self._core.on_stored(self._stored, now)

    def _send(self, messages: Messages, now: float) -> None:
        previous, encoded = None, b""
        for to, message in messages:
            message_log.sent(to, message)
            if message is not previous:  # a message for several followers is encoded once
                previous, encoded = message, WIRE.encode(message)
            if type(message) is AppendEntries:
                body = _compress(encoded) if self._should_compress(to, message) else encoded
                self._peers.send_encoded(to, body, now, label=(message.term, message.last_index))
            else:
                self._peers.send_encoded(to, encoded, now, type(message) in ONE_WAY_KINDS)

    def _should_compress(self, to: MemberId, append: AppendEntries) -> bool:
        """Return whether an append is a learner's backlog. Compressing any other one could delay a commit."""
        if append.prev_log_index >= append.commit_index:
            return False
        membership = self._core.log.membership
        return membership is not None and to in membership.learners and self._peers.supports_version_2(to)


def _compress(encoded: bytes) -> bytes:
    """Return an encoded `AppendEntries` as an encoded `CompressedAppend`, or unchanged if that saves nothing."""
    size = len(encoded)
    if size > BATCH_SIZE_MAX or not compression.is_compressible(lambda at, count: encoded[at : at + count], size):
        return encoded
    compressed = CompressedAppend(size, zlib.compress(encoded, compression.level_for(size)))
    return min(encoded, WIRE.encode(compressed), key=len)


def _drain[T](items: list[T]) -> list[T]:
    taken = items.copy()
    items.clear()
    return taken
