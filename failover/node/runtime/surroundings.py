"""The injectable environment of a member: its clocks, random numbers, disk writer and discovery services.

The defaults use the real system. A simulation replaces them to make a member deterministic, which works because no
other code in the library reads a clock or generates random numbers on its own.
"""

import os
import random
import socket
import sys
import time
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Protocol

import trio

from failover.net.lan.lan_sockets import LanSockets, UdpLanSockets
from failover.net.lan.mdns import Mdns
from failover.node.runtime.disk_writer import OpenWriter, writer_for
from failover.node.runtime.fitness import SampleSystem, sample_in_thread
from failover.state.log_records import FEATURE_LEVEL

Entropy = Callable[[int], bytes]
"""A function that returns the requested number of cryptographically secure random bytes."""


Resolve = Callable[[str], Awaitable[Sequence[str]]]
"""A function that resolves a DNS name to IP addresses, and raises OSError if the lookup fails."""


async def resolve_by_system(host: str) -> Sequence[str]:
    """Resolve a DNS name with the system resolver, without blocking the main loop."""
    found = await trio.socket.getaddrinfo(host, None, type=socket.SOCK_DGRAM)
    return [str(sockaddr[0]) for *_, sockaddr in found]


OpenMdns = Callable[[str, Entropy], Mdns]
"""A function that starts mDNS, given a local address to bind (or "0.0.0.0" for all interfaces) and a source of
random bytes.
"""


class OpenLanSockets(Protocol):
    """A factory for the sockets with which a joining member looks up a short code on the LAN."""

    def __call__(self, bind: str, *, hears_calls: bool) -> LanSockets:
        """Open the sockets on the local address `bind`, or on all interfaces if `bind` is "0.0.0.0".

        If `hears_calls` is true, the sockets also receive the discovery queries that joining members send. A
        member that offers a short code needs those queries.
        """


Clock = Callable[[], float]
"""A function that returns monotonic time, in seconds from an arbitrary origin. The clock must keep counting while
the computer is suspended, because a host's lease and the voters' timeouts have to expire while a laptop sleeps.
"""

if sys.platform == "linux":
    # On Linux, `time.monotonic` reads CLOCK_MONOTONIC, which stops during suspend. CLOCK_BOOTTIME keeps counting.
    def system_clock() -> float:
        """Return the seconds since boot, including time spent suspended."""
        return time.clock_gettime(time.CLOCK_BOOTTIME)

elif sys.platform == "darwin":
    # On macOS, `time.monotonic` uses mach_absolute_time, which stops during sleep. CLOCK_MONOTONIC_RAW uses
    # mach_continuous_time, which keeps counting.
    def system_clock() -> float:
        """Return the seconds since boot, including time spent asleep."""
        return time.clock_gettime(time.CLOCK_MONOTONIC_RAW)

elif sys.platform == "win32":
    # `time.perf_counter` uses QueryPerformanceCounter, which keeps counting during sleep and hibernation
    # (Microsoft: "Acquiring high-resolution time stamps").
    def system_clock() -> float:
        """Return the seconds since boot, including time spent asleep."""
        return time.perf_counter()

else:

    def system_clock() -> float:
        """Return monotonic time in seconds. On this platform, the clock might stop during suspend."""
        return time.monotonic()


@dataclass(frozen=True, slots=True, kw_only=True)
class Surroundings:
    """The environment that a member runs in: its clocks, random numbers, disk writer and discovery services.

    Tests and simulations replace the defaults by passing an instance to `open_member(surroundings=...)`.
    """

    clock: Clock = system_clock
    """The member's monotonic clock, in seconds. It must keep counting while the computer is suspended."""
    unix_time: Callable[[], float] = time.time
    """The wall clock, in seconds since 1970. It is used for times that are compared across restarts or between
    computers.
    """
    rng: Callable[[], float] = random.random
    """The RNG for randomized timeouts. It returns a float in [0, 1)."""
    entropy: Entropy = os.urandom
    """The source of secure random bytes for keys and ids."""
    open_writer: OpenWriter = writer_for
    """The factory for the disk writer. The result must implement `failover.node.runtime.disk_writer.Writer`."""
    sample_system: SampleSystem = sample_in_thread
    """A function that samples the CPU times and the battery charge, for the default fitness score."""
    resolve: Resolve = resolve_by_system
    """Resolves a DNS name to IP addresses."""
    open_mdns: OpenMdns | None = None
    """A function that starts mDNS. Members use mDNS to find each other after their addresses change.

    The default, None, selects the zeroconf package if the member has a UDP transport.
    """
    open_lan_sockets: OpenLanSockets = UdpLanSockets
    """Opens the LAN sockets over which a short code is exchanged for a ticket."""
    on_start: Callable[[Any], None] | None = None
    """A test hook that is called with the member's internal components before the first main loop iteration."""
    environ: Mapping[str, str] = field(default_factory=lambda: os.environ)
    """The environment variables."""
    level: int = FEATURE_LEVEL
    """The highest feature level (version of the library's protocol) that the member supports. Set a lower value to
    simulate an older version of the library.
    """
    freeze_gc: bool = True
    """Whether to exclude long-lived objects from garbage collection with `gc.freeze` while the member is open."""
