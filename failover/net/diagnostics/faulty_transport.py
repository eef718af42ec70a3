"""A `Transport` wrapper that injects the faults modeled by `faulty_link`.

The wrapper needs no background task to release delayed datagrams. Its `wait_readable` method does that work,
because the member's main loop calls this method whenever it is idle. While the application blocks that loop, the
heartbeat thread's calls to `receive_nowait` release them.
"""

import math
import threading
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace

import trio

from failover.net.addresses import Address
from failover.net.diagnostics.faulty_link import AccessLink, Direction, FaultyLink
from failover.net.link_profiles import Episodes, LinkProfile, find_profile
from failover.net.settings import FaultSettings
from failover.net.sockets import CountsLosses, Transport

DRAIN_MAX = 64
"""Maximum number of datagrams read from the wrapped transport at a time.

The limit ensures that a flood cannot delay outgoing datagrams.
"""


def _profile_of(faults: FaultSettings) -> LinkProfile:
    """Return the `LinkProfile` (a model of a network link) that the fault settings ask for.

    The starting point is the built-in profile named in `faults.profile`, or a perfect link if no name is given. If
    `faults.stall_s` is set, the link additionally stalls at recurring intervals, for that many seconds each time.
    """
    profile = find_profile(faults.profile) if faults.profile else LinkProfile()
    if not faults.stall_s:
        return profile
    own = Episodes(every_s=faults.stall_every_s, length_s=(faults.stall_s, faults.stall_s))
    return replace(profile, stalls=(*profile.stalls, own))


class FaultyTransport:
    """Wraps a `Transport`, and injects faults into both outgoing and incoming traffic.

    `clock` is a function that returns the current time in seconds. This class must be created under trio, which
    it uses to wait for delayed datagrams. Any thread may call `send` and `receive_nowait`.
    """

    def __init__(self, transport: Transport, faults: FaultSettings, clock: Callable[[], float]) -> None:
        self._transport = transport
        self._clock = clock
        self._sent = FaultyLink(faults.sent, f"sent {faults.seed}")
        self._received = FaultyLink(faults.received, f"received {faults.seed}")
        self._access = AccessLink(_profile_of(faults), str(faults.seed), clock())
        self._waits = trio.CancelScope()
        self._wakes_at = math.inf
        """The deadline of `_waits`, on `clock`. Comparing with it is much cheaper than setting it."""
        self._lock, self._trio_thread = threading.Lock(), threading.get_ident()

    def send(self, data: bytes, address: Address) -> None:
        """Send a datagram through the faulty link, which may delay, duplicate or drop it."""
        with self._lock:
            now = self._clock()
            self._put("sent", data, address, now)
            self._send_due(now)
            self._wake_when_due(now)

    def receive_nowait(self) -> tuple[bytes, Address] | None:
        """Return the next datagram whose injected delay has passed, or None."""
        with self._lock:
            now = self._clock()
            self._send_due(now)
            self._drain_transport(now)
            datagram = self._received.take(now)
            self._wake_when_due(now)
            return datagram

    async def wait_readable(self) -> None:
        """Wait until a datagram can be received, and meanwhile send delayed datagrams as they become due."""
        has_waited = False
        while True:
            with self._lock:
                now = self._clock()
                self._send_due(now)
                self._drain_transport(now)
                if self._received.deadline <= now:
                    break
                self._waits = trio.CancelScope()
                self._wakes_at = math.inf
                self._wake_when_due(now)
            with self._waits:
                await self._transport.wait_readable()
            has_waited = True
        if not has_waited:
            await trio.lowlevel.checkpoint()

    def close(self) -> None:
        """Send all delayed datagrams, and then close the wrapped transport.

        On a real network, those datagrams would already be in flight, so closing must not lose them.
        """
        while (waiting := self._sent.take(float("inf"))) is not None:
            self._transport.send(*waiting)
        self._transport.close()

    @property
    def local_addresses(self) -> Sequence[Address]:
        return self._transport.local_addresses

    @property
    def counters(self) -> Mapping[str, int]:
        """How many datagrams were dropped, by reason. Includes both injected and real losses."""
        real = self._transport.counters if isinstance(self._transport, CountsLosses) else {}
        counted = Counter(real)
        for link in (self._sent, self._received):
            counted["faults: lost on demand"] += link.lost
            counted["faults: line is full"] += link.overflowed
        return +counted

    def _put(self, direction: Direction, data: bytes, address: Address, now: float) -> None:
        link = self._sent if direction == "sent" else self._received
        released_at = self._access.cross(direction, now)
        if released_at is None:
            link.lost += 1
        else:
            link.put(data, address, released_at)

    def _send_due(self, now: float) -> None:
        while (due := self._sent.take(now)) is not None:
            self._transport.send(*due)

    def _drain_transport(self, now: float) -> None:
        for _ in range(DRAIN_MAX):
            received = self._transport.receive_nowait()
            if received is None:
                return
            self._put("received", *received, now)

    def _wake_when_due(self, now: float) -> None:
        """End the current wait when the next datagram is due. Only trio's thread may change a cancel scope."""
        due_at = min(self._sent.deadline, self._received.deadline)
        if due_at < self._wakes_at and threading.get_ident() == self._trio_thread:
            self._wakes_at = due_at
            delay_s = max(0.0, due_at - now)
            self._waits.deadline = trio.current_time() + delay_s
