"""Builds home networks behind NATs from network namespaces, to test hole punching, relays and address changes.

    def test_something(open_homes, tmp_path):
        homes = open_homes(Router.CONE, Router.CONE, Router.NONE)        # one member in each home
        homes = open_homes(Home(Router.CONE, members=2), Router.RANDOM)  # two members behind the first NAT
        homes = open_homes(Home(Router.CONE, carrier=Router.CONE))       # double NAT
        a, b, c = homes.members                                          # in the order of the homes
        a.prefix        # the command prefix for a's namespace: `ip netns exec ...`
        a.address       # a's own IPv4 address; `a.address6` is reachable only within a's home
        a.home.public   # the address that other homes see: the NAT's, or without a NAT the first member's
        homes.udp_socket(a, port=7777)                                   # a plain socket in a's namespace
        Cluster(3, tmp_path, worker=WORKER, folder_=str(tmp_path), places=homes.places())

    homes.drop_mappings(a.home)              # flush the NAT's mappings, as a router restart does
    homes.set_mapping_lifetimes(a.home, unanswered_s=5, answered_s=10)
    homes.change_address(a)                  # move to a new network, such as a phone's hotspot
    homes.move(a, b.home)                    # move to another home's network
    homes.cut(a); homes.mend(a)              # disconnect a member from its router, and reconnect it
    homes.cut(a.home); homes.mend(a.home)    # disconnect a router from the internet, and reconnect it

As on real networks, private addresses collide: every home behind a NAT uses 192.168.1.0/24 and gives its first
member 192.168.1.10. Public addresses have the form 11.22.HOME.x and never leave the namespaces. The ranges
reserved for documentation would not work here, because Python classifies them as private.

    links = homes.emulate(Route(delay_s=0.020, loss=0.02), up=Line(rate=10e6))  # the defaults for all homes
    links.set_route(a.home, b.home, Route(loss=1.0))  # only the direction from a's home to b's
    links.report()                                    # packet counters and the emulator's lag

The routers are nftables rules, and test_homes.py verifies them with plain sockets:

- `CONE` is Linux's masquerade, a port-restricted cone NAT like that of most homes. It keeps the source port if
  that port is free, so all peers see a member at the same public port. It admits datagrams only from addresses and
  ports that the member has sent to.
- `RANDOM` is `masquerade fully-random`, a symmetric NAT that uses a different public port for each destination.
  Hole punching fails between two of these.
- `TRACKING` is `CONE` without a firewall for the router itself, so the kernel tracks an unsolicited datagram as a
  connection. For 30 s after it, the member's datagrams to that sender leave from a different port.
- `NONE` has no NAT, and its members have public addresses.
"""

import itertools
import socket
from collections.abc import Iterator
from dataclasses import asdict, dataclass, field
from enum import Enum, auto
from typing import Any

from tests.support.waiting import DEADLINE_S, wait_for
from tests.system.network.programs.emulator import DEVICE
from tests.system.network.support import namespaces
from tests.system.network.support.links import Line, Route
from tests.system.network.support.namespaces import Namespaces, inside, ip, run, set_kernel_values
from tests.system.support.children import Child

LAN = "192.168.1"
CARRIER = "100.64.0"
FIRST_HOST = 10
"""The last octet of the address of a home's first member."""


class Router(Enum):
    """The kind of NAT in front of a home. The module docstring describes each kind."""

    CONE = auto()
    RANDOM = auto()
    TRACKING = auto()
    NONE = auto()


@dataclass(eq=False)
class Home:
    """A home network: a router and the members behind it."""

    router: Router
    members: int = 1
    """The initial number of members."""
    carrier: Router | None = None
    """A second NAT between the home's router and the internet (carrier-grade or double NAT), if any."""
    number: int = 0
    namespace: str = ""
    """The namespace of the router, or of the switch that replaces it in a home without a NAT."""
    _hosts: Iterator[int] = field(default_factory=lambda: itertools.count(FIRST_HOST), repr=False)

    @property
    def network(self) -> str:
        """The first three octets of the members' addresses."""
        return f"11.22.{self.number}" if self.router is Router.NONE else LAN

    @property
    def is_symmetric(self) -> bool:
        """Whether a NAT gives the members a different public port for each destination."""
        return Router.RANDOM in (self.router, self.carrier)

    @property
    def gateway(self) -> str:
        """The members' default gateway."""
        return f"11.22.{self.number}.254" if self.router is Router.NONE else f"{LAN}.1"

    @property
    def public(self) -> str:
        """The NAT's public address, or the first member's address in a home without a NAT."""
        return f"11.22.{self.number}.{FIRST_HOST if self.router is Router.NONE else 1}"


@dataclass(eq=False)
class Place:
    """A member's computer: a network namespace with one interface."""

    namespace: str
    home: Home
    interface: str = ""
    address: str = ""
    address6: str = ""

    @property
    def prefix(self) -> list[str]:
        """The prefix that runs a command in this namespace."""
        return inside(self.namespace)


class Homes:
    """A set of homes connected by an internet namespace. Use it in a `with` block or through `open_homes`."""

    def __init__(self, *homes: Home | Router) -> None:
        self.homes = [home if isinstance(home, Home) else Home(home) for home in homes]
        self.members: list[Place] = []
        self.internet = ""
        """The namespace that routes between the homes."""
        self._emulation: Emulation | None = None
        self._namespaces = Namespaces()
        self._interfaces = itertools.count(1)
        self._numbers = itertools.count(1)

    def __enter__(self) -> Homes:
        namespaces.check_machine("nft", "conntrack")
        namespaces.remove_orphans()
        try:
            self.internet = self._namespaces.add("internet")
            set_kernel_values(self.internet, _FORWARDING)
            for home in self.homes:
                self._build(home)
                for _ in range(home.members):
                    place = Place(self._namespaces.add(f"member{len(self.members) + 1}"), home)
                    self._plug_in(place, home)
                    self.members.append(place)
            for each in (*self.homes, *self.members):
                _wait_until_plugged_in(each)
        except BaseException:
            self.close()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Stop the emulator and remove all namespaces. Stop the processes in them first, or they lose their
        network.
        """
        if self._emulation is not None:
            self._emulation.close()
        self._namespaces.close()

    def places(self, bind: str = "::") -> Iterator[dict[str, Any]]:
        """Return the `places` argument for `Cluster`. By default the members bind to all addresses, as games do.

        The members run at real-time priority if permitted, so that other load on this computer does not distort
        the measurements.
        """
        first = namespaces.realtime_prefix()
        return iter([{"prefix": [*place.prefix, *first], "bind": bind} for place in self.members])

    def udp_socket(
        self, place: Place, port: int = 0, *, address: str = "0.0.0.0", timeout_s: float = 0.3
    ) -> socket.socket:
        """Open a plain UDP socket in a member's namespace."""
        return namespaces.udp_socket(place.namespace, address, port, timeout_s)

    def forward_port(self, place: Place, port: int) -> None:
        """Forward a UDP port of the member's router to the member."""
        rules = _FORWARDED_PORT.format(port=port, address=place.address)
        run(*inside(place.home.namespace), "nft", "-f", "-", text=rules)

    # Network events during a game.

    def drop_mappings(self, home: Home) -> None:
        """Flush all of the NAT's mappings, as a router restart does."""
        assert home.router is not Router.NONE, "this home has no NAT"
        run(*inside(home.namespace), "conntrack", "-F")

    def mappings(self, home: Home) -> list[str]:
        """Return the NAT's UDP mappings as lines of `conntrack -L` output."""
        return run(*inside(home.namespace), "conntrack", "-L", "-p", "udp").splitlines()

    def set_mapping_lifetimes(self, home: Home, *, unanswered_s: int = 30, answered_s: int = 120) -> None:
        """Set the idle timeouts of the NAT's mappings, in whole seconds."""
        values = {"udp_timeout": unanswered_s, "udp_timeout_stream": answered_s}
        set_kernel_values(
            home.namespace, {f"net.netfilter.nf_conntrack_{name}": value for name, value in values.items()}
        )

    def cut(self, what: Place | Home) -> None:
        """Disconnect a member from its router, or a router from the internet."""
        namespace, link = self._cable(what)
        ip(namespace, f"{link} down")

    def mend(self, what: Place | Home) -> None:
        """Undo `cut`, and wait until the link carries traffic again. The kernel may take up to a second."""
        namespace, link = self._cable(what)
        ip(namespace, f"{link} up")
        _wait_until_plugged_in(what)

    def move(self, place: Place, home: Home) -> None:
        """Move a member's computer to another home while its processes keep running.

        The old interface and its addresses disappear immediately, as when Wi-Fi is switched off.
        """
        old = place.interface
        self._plug_in(place, home, f"link delete {old}")

    def change_address(self, place: Place, router: Router | None = None) -> None:
        """Move a member's computer to a new home of its own, by default with the same kind of router."""
        home = Home(place.home.router if router is None else router, members=0)
        self.homes.append(home)
        self._build(home)
        self.move(place, home)

    # Link emulation.

    def emulate(self, way: Route, *, up: Line | None = None, down: Line | None = None, seed: int = 0) -> Emulation:
        """Route all traffic between homes through the link emulator. Call this only once.

        Args:
            way: The route between every pair of homes, in each direction. A round trip takes twice its delay.
            up: The uplink of each home, or None for no limit.
            down: The downlink of each home, or None for no limit.
            seed: The seed for the emulator's random numbers.
        """
        assert self._emulation is None, "the emulator is already running"
        emulation = self._emulation = Emulation(inside(self.internet), seed)
        ip(
            self.internet,
            f"link set {DEVICE} up mtu 1500 txqueuelen 10000",
            f"route add default dev {DEVICE} table 77",
        )
        emulation.set_route(None, None, way)
        emulation.set_line("up", None, up or Line())
        emulation.set_line("down", None, down or Line())
        # Route packets from the homes to the emulator, and packets from the emulator to their destination.
        ip(self.internet, f"rule add iif {DEVICE} lookup main priority 10", "rule add lookup 77 priority 11")
        return emulation

    # Network construction.

    def _build(self, home: Home) -> None:
        """Create a home's router or switch, its LAN bridge and its link to the internet."""
        home.number = next(self._numbers)
        home.namespace = self._namespaces.add(f"home{home.number}")
        outermost = home.namespace if home.carrier is None else self._namespaces.add(f"carrier{home.number}")
        address, gateway = home.public, f"11.22.{home.number}.254"
        ip(outermost, f"link add wan type veth peer name home{home.number} netns {self.internet}")
        ip(self.internet, f"addr add {gateway}/24 dev home{home.number}", f"link set home{home.number} up")
        if home.carrier is not None:
            ip(
                outermost,
                f"link add lan type veth peer name wan netns {home.namespace}",
                f"addr add {CARRIER}.1/24 dev lan",
                "link set lan up",
            )
            _start_nat(outermost, home.carrier, address, gateway)
            address, gateway = f"{CARRIER}.2", f"{CARRIER}.1"
        ip(home.namespace, "link add lan type bridge", "link set lan up")
        if home.router is Router.NONE:
            ip(home.namespace, "link set wan up", "link set wan master lan")
            return
        ip(home.namespace, f"addr add {LAN}.1/24 dev lan", f"addr add fd77::{home.number}:1/64 dev lan nodad")
        _start_nat(home.namespace, home.router, address, gateway)

    def _plug_in(self, place: Place, home: Home, leaving: str | None = None) -> None:
        """Give `place` a new interface in `home`. Once it is up, run the `ip` command `leaving` to remove the old
        one.
        """
        host = next(home._hosts)
        place.home, place.interface = home, f"eth{next(self._interfaces)}"
        place.address, place.address6 = f"{home.network}.{host}", f"fd77::{home.number}:{host}"
        port = f"to-{place.interface}"
        ip(
            home.namespace,
            f"link add {port} type veth peer name {place.interface} netns {place.namespace}",
            f"link set {port} master lan up",
        )
        ip(place.namespace, f"link set {place.interface} up")
        if leaving is not None:
            _wait_until_plugged_in(place)
        ip(
            place.namespace,
            *([leaving] if leaving else []),
            f"addr add {place.address}/24 dev {place.interface}",
            f"addr add {place.address6}/64 dev {place.interface} nodad",
            f"route add default via {home.gateway}",
        )

    def _cable(self, what: Place | Home) -> tuple[str, str]:
        if isinstance(what, Home):
            return self.internet, f"link set home{what.number}"
        return what.home.namespace, f"link set to-{what.interface}"


def _start_nat(namespace: str, router: Router, address: str, gateway: str) -> None:
    """Configure a router's `wan` interface, and translate the traffic that leaves through it."""
    ip(namespace, "link set wan up", f"addr add {address}/24 dev wan", f"route add default via {gateway}")
    set_kernel_values(namespace, _FORWARDING)
    rules = _RULES.format(
        masquerade="masquerade fully-random" if router is Router.RANDOM else "masquerade",
        unsolicited="accept" if router is Router.TRACKING else "drop",
    )
    run(*inside(namespace), "nft", "-f", "-", text=rules)


def _wait_until_plugged_in(what: Place | Home) -> None:
    """Wait until the kernel has enabled the bridge port, which happens asynchronously."""
    home, port = (what, "wan") if isinstance(what, Home) else (what.home, f"to-{what.interface}")
    if isinstance(what, Home) and home.router is not Router.NONE:
        return  # a router's WAN interface is not a bridge port
    show = ("bridge", "-n", home.namespace, "link", "show", "dev", port)
    wait_for(lambda: "state disabled" not in run(*show), f"bridge port {port} of home {home.number}")


class Emulation:
    """Controls the link emulator process."""

    def __init__(self, prefix: list[str], seed: int) -> None:
        self._child = Child(
            "tests.system.network.programs.emulator", {"name": "the emulator", "seed": seed}, prefix
        )
        self._child.wait(0, DEADLINE_S)

    def set_route(self, sender: Home | None, receiver: Home | None, way: Route) -> None:
        """Set the route from `sender` to `receiver`. If they are None, set the default route between homes."""
        numbers = {"sender": sender.number, "receiver": receiver.number} if sender and receiver else {}
        self._child.ask("set", what="way", values=asdict(way), **numbers)

    def set_line(self, direction: str, home: Home | None, line: Line) -> None:
        """Set a home's "up" or "down" access line. If `home` is None, set the default for all homes."""
        self._child.ask("set", what=direction, values=asdict(line), sender=home.number if home else None)

    def report(self) -> dict[str, Any]:
        """Return the packet counters, and the emulator's lag in microseconds (p50, p99 and maximum)."""
        return self._child.ask("report")

    def close(self) -> None:
        """Kill the emulator process."""
        self._child.kill()


_FORWARDING: dict[str, object] = {
    "net.ipv4.ip_forward": 1,
    "net.ipv4.conf.all.rp_filter": 0,  # packets from the emulator would fail the reverse path check
    "net.ipv4.conf.default.rp_filter": 0,
}
_FORWARDED_PORT = """
add chain ip router forwarded {{ type nat hook prerouting priority dstnat; }}
add rule ip router forwarded iifname wan udp dport {port} dnat to {address}
insert rule ip router forward ct status dnat accept
"""
_RULES = """
table ip router {{
    chain nat {{
        type nat hook postrouting priority srcnat
        oifname wan {masquerade}
    }}
    chain forward {{
        type filter hook forward priority filter
        iifname wan ct state != {{ established, related }} drop
    }}
    chain input {{
        type filter hook input priority filter
        iifname wan ct state != {{ established, related }} {unsolicited}
    }}
}}
"""
