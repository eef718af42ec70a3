"""Builds a LAN from network namespaces, in which members can be disconnected or partitioned in one direction.

    lan = Lan(5)
    lan.open()
    lan.cut(0)                    # unplug member 0 from the switch; undo with lan.mend(0)
    lan.drop_incoming(0, {1, 2})  # drop packets from 1 and 2 to member 0; undo with lan.drop_incoming(0, ())

The LAN carries only IPv4, and is lossless until `degrade`. For delay and jitter, use `homes` and `emulator`.
"""

from collections.abc import Collection

from tests.system.network.support.namespaces import Namespaces, inside, ip, realtime_prefix, run, set_kernel_values

ROUTER = "10.77.0.254"
HALVES = ("10.77.0.0/25", "10.77.0.128/25")
"""The two halves of the subnet. Routes for them are more specific than the subnet's route, so they override it."""


class Lan:
    """Network namespaces on a common bridge, each with one interface: 10.77.0.1, 10.77.0.2 and so on."""

    def __init__(self, size: int) -> None:
        self._made = Namespaces()
        self._switch = ""
        """The bridge's own namespace, which keeps this computer's network unaffected."""
        self.namespaces: list[str] = []
        self.addresses = [f"10.77.0.{number}" for number in range(1, size + 1)]
        self._unused = iter(range(size + 1, 254))

    def open(self) -> None:
        """Create the namespaces and connect them to the bridge."""
        self._switch = self._made.add("switch")
        ip(self._switch, "link add br0 type bridge", "link set br0 up")
        for number, address in enumerate(self.addresses):
            namespace = self._made.add(f"member{number + 1}")
            self.namespaces.append(namespace)
            ip(
                self._switch,
                f"link add port{number} type veth peer name eth0 netns {namespace}",
                f"link set port{number} master br0 up",
            )
            ip(namespace, f"addr add {address}/24 dev eth0", "link set eth0 up")

    def close(self) -> None:
        """Remove the namespaces."""
        self._made.close()

    def inside(self, number: int) -> list[str]:
        """Return the prefix that runs a command in a member's namespace, at real-time priority if permitted."""
        return [*inside(self.namespaces[number]), *realtime_prefix()]

    def cut(self, number: int) -> None:
        """Unplug a member from the switch. The member sees its interface go down, as with a real cable."""
        ip(self._switch, f"link set port{number} down")

    def mend(self, number: int) -> None:
        """Undo `cut`."""
        ip(self._switch, f"link set port{number} up")

    def degrade(self, number: int, *, kbit_per_s: int, loss_percent: int) -> None:
        """Limit a member's bandwidth in both directions, and drop some of the packets that it receives."""
        shaper = f"root tbf rate {kbit_per_s}kbit burst 8kb latency 100ms".split()
        run("tc", "-n", self.namespaces[number], "qdisc", "replace", "dev", "eth0", *shaper)
        run("tc", "-n", self._switch, "qdisc", "replace", "dev", f"port{number}", *shaper)
        self._filter_input(number, "lossy", f'iifname "eth0" numgen random mod 100 < {loss_percent} drop')

    def limit_upload(self, number: int, *, kbit_per_s: int, queue_ms: int) -> None:
        """Limit the bandwidth from a member, with a router's queue of this length."""
        shaper = f"root tbf rate {kbit_per_s}kbit burst 2kb latency {queue_ms}ms".split()
        run("tc", "-n", self.namespaces[number], "qdisc", "replace", "dev", "eth0", *shaper)

    def limit_download(self, number: int, *, kbit_per_s: int, queue_ms: int) -> None:
        """Limit the bandwidth to a member, with a router's queue of this length."""
        shaper = f"root tbf rate {kbit_per_s}kbit burst 16kb latency {queue_ms}ms".split()
        run("tc", "-n", self._switch, "qdisc", "replace", "dev", f"port{number}", *shaper)

    def route(self, number: int, to: int) -> None:
        """Route a member's packets for another through the switch, instead of bridging them.

        Linux shows a bridged TCP sender its packets in the switch's queue, which no server on the internet sees.
        """
        ip(self._switch, f"addr replace {ROUTER}/24 dev br0")
        redirects = {f"net.ipv4.conf.{each}.send_redirects": 0 for each in ("all", "br0")}
        set_kernel_values(self._switch, {"net.ipv4.ip_forward": 1, **redirects})
        ip(self.namespaces[number], f"route add {self.addresses[to]} via {ROUTER}", "link set eth0 gso_max_segs 1")

    def change_address(self, number: int) -> None:
        """Give a member an address that has not been used, as a DHCP server may after a reconnection."""
        self.addresses[number] = f"10.77.0.{next(self._unused)}"
        ip(self.namespaces[number], "addr flush dev eth0", f"addr add {self.addresses[number]}/24 dev eth0")

    def drop_outgoing(self, number: int) -> None:
        """Drop all packets that a member sends, by means of blackhole routes. The member still receives
        packets.
        """
        ip(self.namespaces[number], *(f"route add blackhole {half}" for half in HALVES))

    def restore_outgoing(self, number: int) -> None:
        """Let the member send packets again."""
        ip(self.namespaces[number], *(f"route del blackhole {half}" for half in HALVES))

    def drop_incoming(self, number: int, to: Collection[int]) -> None:
        """Silently drop the packets that a member receives from the members in `to`. This replaces any earlier
        set.
        """
        rules = "".join(f"ip saddr {self.addresses[other]} drop\n" for other in sorted(to))
        self._filter_input(number, "deaf", rules)

    def set_firewall(self, number: int, *, admits_udp: bool) -> None:
        """Drop every packet that is not a reply, as a laptop does on a public network, optionally except UDP."""
        rules = ["iifname lo accept", "ct state established,related accept"]
        if admits_udp:
            rules.append("meta l4proto udp accept")
        self._filter_input(number, "firewall", "\n".join([*rules, "drop"]))

    def _filter_input(self, number: int, table: str, rules: str) -> None:
        run(*inside(self.namespaces[number]), "nft", "-f", "-", text=_FILTER.format(table=table, rules=rules))


_FILTER = """
table ip {table}
delete table ip {table}
table ip {table} {{
    chain input {{
        type filter hook input priority filter
        {rules}
    }}
}}
"""
"""Replaces the nftables rules in one transaction, so that no intermediate rule set is ever active."""
