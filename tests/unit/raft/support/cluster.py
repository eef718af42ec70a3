"""A deterministic cluster of `Bench` objects, in which a message takes one millisecond unless its link is cut.

Use it for scenarios that need several real cores and must behave the same way every time: there is no randomness,
packet loss or clock drift. Randomized fault injection is in `failover.testing`.
"""

import heapq
import math
from collections.abc import Callable, Iterable
from typing import NamedTuple

from failover.ids import MemberId
from failover.raft.membership import Membership
from failover.raft.messages import Entry, InstallSnapshot, Message
from failover.raft.status import Role
from tests.unit.raft.support.harness import Bench, log_of

DELAY_S = 0.001
STEPS_MAX = 100_000


class SentMessage(NamedTuple):
    """A record of one sent message."""

    at: float
    sender: MemberId
    to: MemberId
    message: Message


class Cluster:
    """A set of benches, indexed by member ID, and the messages in flight between them."""

    def __init__(self, *benches: Bench) -> None:
        self.benches = {bench.core.me: bench for bench in benches}
        for bench in benches:
            bench.handles_snapshots = True
        self.now = max((bench.now for bench in benches), default=0.0)
        self.cut: set[tuple[MemberId, MemberId]] = set()
        """The (sender, recipient) links that drop all messages."""
        self.delay_s = DELAY_S
        self.down: set[MemberId] = set()
        self.said: list[SentMessage] = []
        """Every message sent so far, whether or not it was delivered."""
        self._under_way: list[tuple[float, int, MemberId, MemberId, Message]] = []
        self._sent = 0

    def __getitem__(self, name: MemberId) -> Bench:
        return self.benches[name]

    # --- faults ---

    def isolate(self, *names: MemberId) -> None:
        """Partition the given members from the rest. They can still reach each other."""
        for one in names:
            for other in self.benches.keys() - set(names):
                self.cut |= {(one, other), (other, one)}

    def crash(self, name: MemberId) -> None:
        """Crash a member, and drop the messages in flight to it."""
        self.down.add(name)
        self._under_way = [item for item in self._under_way if item[3] != name]
        heapq.heapify(self._under_way)

    def restart(self, name: MemberId) -> Bench:
        """Start a member again from its disk."""
        bench = self.benches[name].oversleep(self.now).start()
        self.down.discard(name)
        for other in self.benches.values():
            other.core.on_member_restarted(name)  # in production, the network layer detects the restart
        return bench

    # --- time ---

    def run(self, seconds: float) -> Cluster:
        """Advance virtual time by `seconds`."""
        self._run(self.now + seconds, lambda: False)
        return self

    def until(self, condition: Callable[[], object], within_s: float = 5.0) -> Cluster:
        """Advance time until `condition` holds. Fails the test if that takes longer than `within_s`."""
        assert self._run(self.now + within_s, condition), f"the condition did not hold within {within_s} s"
        return self

    def _run(self, end: float, condition: Callable[[], object]) -> bool:
        for _ in range(STEPS_MAX):
            self._collect()
            if condition():
                return True
            arrives = self._under_way[0][0] if self._under_way else math.inf
            due = min([arrives, *(bench.effects.deadline for bench in self._up())])
            if due > end:
                self._pass_to(end)
                return False
            self._pass_to(max(self.now, due))
            while self._under_way and self._under_way[0][0] <= self.now:
                _, _, sender, to, message = heapq.heappop(self._under_way)
                if to not in self.down:
                    self.benches[to].receive(sender, message)
        raise AssertionError(f"busy loop: the cluster is still running after {STEPS_MAX} steps")

    def _pass_to(self, now: float) -> None:
        self.now = now
        for bench in self.benches.values():
            if bench.core.me in self.down:
                bench.oversleep(now)
            else:
                bench.at(now)

    def _collect(self) -> None:
        for name, bench in self.benches.items():
            sent, bench.sent = bench.sent, []
            if name in self.down:
                continue
            for to, message in sent:
                self._sent += 1
                self.said.append(SentMessage(self.now, name, to, message))
                if (name, to) not in self.cut and to in self.benches and to not in self.down:
                    heapq.heappush(self._under_way, (self.now + self.delay_s, self._sent, name, to, message))
                elif isinstance(message, InstallSnapshot):
                    bench.transfer_ended(to, arrived=False)

    def _up(self) -> Iterable[Bench]:
        return (bench for name, bench in self.benches.items() if name not in self.down)

    # --- observation ---

    @property
    def leaders(self) -> list[Bench]:
        """The running members that believe they are the leader."""
        return [bench for bench in self._up() if bench.core.role is Role.LEADER]

    @property
    def host(self) -> Bench | None:
        """The member that is currently hosting, if any. Fails the test if there is more than one."""
        hosts = [bench for bench in self._up() if bench.core.host_term is not None]
        assert len(hosts) <= 1
        return hosts[0] if hosts else None

    def with_host(self, within_s: float = 5.0) -> Bench:
        """Advance time until there is a host, and return it."""
        host = self.until(lambda: self.host, within_s).host
        assert host is not None
        return host

    def entries(self, name: MemberId) -> list[Entry]:
        """Return the entries in a member's log."""
        log = self.benches[name].core.log
        return list(log.between(log.base_index, log.last_index))


def cluster_of(*names: MemberId, logs: dict[MemberId, list[Entry]] | None = None, **options: object) -> Cluster:
    """Create a cluster of the given voters. A member without a log in `logs` starts with only the bootstrap
    entry.
    """
    membership = Membership(frozenset(names))
    given = logs or {}
    founding = log_of(1, membership=membership)
    return Cluster(*(Bench(name, log=given.get(name, founding), **options) for name in names))  # type: ignore[arg-type]
