"""A simulated UDP network with latency, packet loss, duplication and reordering.

Each direction between two computers is a separate link. Datagrams that are already in flight arrive even if their
link is cut.
"""

from collections import Counter, deque
from dataclasses import dataclass
from functools import partial
from random import Random

import trio

from failover.net.addresses import Address
from failover.net.datagram import RELAYING_SIZE_MAX
from failover.net.diagnostics.faulty_link import AccessLink, Direction
from failover.net.link_profiles import find_profile
from failover.testing.checkers import Violation
from failover.testing.simulation.virtual_time import Action, VirtualTime

RECEIVE_BUFFER = 2_000
"""Maximum number of unread datagrams per socket. Further datagrams are dropped, as on a real socket."""
PORT = 50_000


@dataclass(frozen=True, slots=True, kw_only=True)
class Link:
    """The latency, packet loss, duplication and reordering of a simulated network link."""

    delay_s: tuple[float, float] = (0.0001, 0.001)
    """Minimum and maximum one-way latency of a datagram, in seconds."""
    reordering: float = 0.0
    """The probability that a datagram is delayed by up to `reordering_s` more, so that others overtake it."""
    reordering_s: float = 0.2
    """Maximum extra delay of a reordered datagram, in seconds."""
    loss: float = 0.0
    """The probability that a datagram is lost."""
    duplication: float = 0.0
    """The probability that a datagram is delivered twice."""
    profile: str = ""
    """The name of a type of network to imitate, such as "office" or "hotspot", or "" for none.

    `failover.FaultSettings.profile` lists the names. With a profile, each computer's connection to the network can
    stall, independently of the other computers' connections.
    """

    def __post_init__(self) -> None:
        if self.profile != "":
            find_profile(self.profile)


class Network:
    """Delivers datagrams between simulated computers, which are identified by number."""

    def __init__(self, time: VirtualTime, rng: Random, link: Link, happened: Counter[str], seed: str) -> None:
        self.link = link
        """The default latency, loss and duplication of a link. `self.slow` can override them per link."""
        self.slow: dict[tuple[int, int], Link] = {}
        """Overrides of the link properties, keyed by (source, destination) computer."""
        self.cut: set[tuple[int, int]] = set()
        """The (source, destination) links that drop all datagrams."""
        self.offline: set[int] = set()
        """The computers whose Wi-Fi is off. Unlike a cut link, this also takes their address away."""
        self.carried = 0
        self._time = time
        self._rng = rng
        self._happened = happened
        self._sockets: dict[Address, Socket] = {}
        self._next_ip = 0
        self._seed = seed
        self._access_links: dict[tuple[int, str], AccessLink] = {}

    def new_address(self) -> Address:
        """Return an address that has not been used before."""
        self._next_ip += 1
        return Address(f"10.0.{self._next_ip >> 8}.{self._next_ip & 255}", PORT)

    def open(self, computer: int, address: Address) -> Socket:
        """Create a socket for `computer`, bound to `address`."""
        socket = self._sockets[address] = Socket(self, computer, address)
        return socket

    def move(self, socket: Socket, address: Address) -> None:
        """Change a socket's public address without notifying its process, as NAT rebinding does.

        Datagrams sent to the old address are dropped.
        """
        self.close(socket)
        socket.public_address = address
        self._sockets[address] = socket

    def close(self, socket: Socket) -> None:
        """Unbind the socket, so that datagrams sent to its address are dropped."""
        if self._sockets.get(socket.public_address) is socket:
            del self._sockets[socket.public_address]

    def carry(self, data: bytes, sender: Socket, target: Address) -> None:
        """Send a datagram across the network, where it may be delayed, duplicated or lost."""
        if len(data) > RELAYING_SIZE_MAX:
            raise Violation(f"a datagram of {len(data)} bytes exceeds the limit of {RELAYING_SIZE_MAX}")
        receiver = self._sockets.get(target)
        if receiver is None:
            return
        route = (sender.computer, receiver.computer)
        if route in self.cut or not self.offline.isdisjoint(route):
            return
        link = self.slow.get(route, self.link) if self.slow else self.link
        random = self._rng.random
        copies = 1
        if link.duplication and random() < link.duplication:
            self._happened["doubled"] += 1
            copies = 2
        for _ in range(copies):
            if link.loss and random() < link.loss:
                self._happened["lost"] += 1
                continue
            low, high = link.delay_s
            delay = low + (high - low) * random()
            if link.reordering and random() < link.reordering:
                self._happened["late"] += 1
                delay += link.reordering_s * random()
            self.carried += 1
            deliver: Action = partial(self._arrive, data, sender.public_address, target)
            if link.profile:
                # An access link is one computer's connection to the network. It can stall, and it then releases
                # its queued datagrams in order. To preserve that order, apply the random delay first, and only
                # then pass the datagram through the two access links.
                deliver = partial(self._cross, receiver.computer, link.profile, "received", deliver)
                deliver = partial(self._cross, sender.computer, link.profile, "sent", deliver)
            self._time.after(delay, deliver)

    def _cross(self, computer: int, profile: str, direction: Direction, then: Action) -> None:
        """Pass a datagram through a computer's access link, its own connection to the network.

        Calls `then` after the link's delay, unless the link drops the datagram.
        """
        key = (computer, profile)
        if key not in self._access_links:
            self._access_links[key] = AccessLink(find_profile(profile), f"{self._seed} {computer}", 0.0)
        exits_at = self._access_links[key].cross(direction, self._time.now)
        if exits_at is None:
            self._happened["lost"] += 1
        else:
            self._time.at(exits_at, then)

    def _arrive(self, data: bytes, source: Address, target: Address) -> None:
        receiver = self._sockets.get(target)
        if receiver is not None and not receiver.arrive(data, source):
            self._happened["receive buffer full"] += 1


class Socket:
    """A simulated UDP socket that implements `failover.Transport`."""

    def __init__(self, network: Network, computer: int, address: Address) -> None:
        self.computer = computer
        self.address = address
        """The local address, as seen by the process that owns the socket."""
        self.public_address = address
        """The public address that peers see. It differs from `address` after NAT rebinding."""
        self.is_deaf = False
        """True while the computer is asleep. All incoming datagrams are dropped during that time."""
        self.before_send: Action | None = None
        """A hook that runs before each datagram is sent."""
        self.around_receive: Action = lambda: None
        """A hook that runs before and after each attempt to read a datagram."""
        self.arrived: Action = lambda: None
        """A hook that runs after a datagram has been queued for reading."""
        self._network = network
        self._queue: deque[tuple[bytes, Address]] = deque()
        self._reader: trio.lowlevel.Task | None = None

    def arrive(self, data: bytes, source: Address) -> bool:
        """Queue an incoming datagram. Return False if the receive buffer is full."""
        if self.is_deaf:
            return True
        if len(self._queue) >= RECEIVE_BUFFER:
            return False
        self._queue.append((data, source))
        self.arrived()
        return True

    def wake_reader(self) -> None:
        """Wake the task that is waiting for datagrams. Must be called inside the process's trio run."""
        if self._reader is not None and self._queue:
            reader, self._reader = self._reader, None
            trio.lowlevel.reschedule(reader)

    # --- `Transport` ---

    def send(self, data: bytes, address: Address) -> None:
        if self.before_send is not None:
            self.before_send()
        self._network.carry(data, self, address)

    def receive_nowait(self) -> tuple[bytes, Address] | None:
        self.around_receive()
        datagram = self._queue.popleft() if self._queue else None
        self.around_receive()
        return datagram

    async def wait_readable(self) -> None:
        if self._queue:
            await trio.lowlevel.checkpoint()
            return
        assert self._reader is None
        self._reader = trio.lowlevel.current_task()

        def abort(_: object) -> trio.lowlevel.Abort:
            self._reader = None
            return trio.lowlevel.Abort.SUCCEEDED

        await trio.lowlevel.wait_task_rescheduled(abort)

    def close(self) -> None:
        self._network.close(self)

    @property
    def local_addresses(self) -> tuple[Address, ...]:
        if self.computer in self._network.offline:
            return (Address("127.0.0.1", self.address.port),)
        return (self.address,)
