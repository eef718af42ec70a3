"""Measures the memory and the forwarding latency of a real `failover relay` process (Linux).

One process registers all members over loopback, and then sends their keepalives and the datagrams of a number of
fully relayed games. The datagrams go out in one batch per millisecond. Every fifth batch ends with a datagram
that is timed from its sender to its recipient. The latency therefore includes the wait behind a whole batch, and
both loopback hops.
"""

import os
import select
import socket
import struct
import time
from collections import Counter
from contextlib import ExitStack
from functools import partial
from itertools import cycle
from statistics import median

import psutil

from failover.net.addresses import Address, short_id
from failover.net.crypto.noise import public_key
from failover.net.relay.client import KEEPALIVE_S, RelayClient
from failover.net.relay.names import RelayName
from failover.net.relay.protocol import NO_TARGET, REGISTER, TYPES, Operation
from tests.support.waiting import DEADLINE_S
from tests.system.network.support.relayed_cluster import RelayProcess
from tests.tools.benchmarks.bench import Bench
from tests.tools.benchmarks.measures import percentile
from tests.tools.benchmarks.report import Row, at_most

DATAGRAMS_PER_GAME_S, PAYLOAD = 85, bytes(70)
"""The traffic of one fully relayed four-player game, rounded up from `tests.tools.relay_timing`."""
GAMES, RUNS = (50, 100, 150, 200, 250, 300), 5
LATENCY_GOAL_MS = 5.0
MEMBERS_PER_SOCKET = 40
FLOOD_PER_S = 10_000
BATCH_S, TIMED_EVERY = 0.001, 5


class _Member:
    """A registered client. Many members share one socket, as they would share the address of a large NAT."""

    def __init__(self, sock: socket.socket, relay: Address) -> None:
        key = os.urandom(32)
        self.socket, self.mailbox, self._relay = sock, short_id(public_key(key)), relay
        self.client = RelayClient(RelayName(relay), key, sock.sendto, os.urandom, Counter())
        self.client.set_addresses((relay,), time.monotonic())
        while not self.client.is_registered:
            self.receive(DEADLINE_S)

    def seal(self, operation: int, target: bytes, payload: bytes) -> tuple[socket.socket, bytes]:
        return self.socket, self.client._session.seal(operation, target, payload)

    def receive(self, timeout_s: float) -> None:
        if select.select([self.socket], [], [], timeout_s)[0]:
            self.client.datagram_received(self.socket.recv(2048), self._relay, time.monotonic())
        elif timeout_s == DEADLINE_S:
            raise TimeoutError(self.client.problem)


class _Load:
    def __init__(self, stack: ExitStack, relay: RelayProcess, count: int) -> None:
        self._relay, self._process = Address("127.0.0.1", relay.port), psutil.Process(relay.process.pid)
        self._open = partial(_open_socket, stack)
        self._sender, self._recipient = (_Member(self._open(number), self._relay) for number in (1, 2))
        self._stranger = self._open(3)
        self.members: list[_Member] = []
        for number in range(count):
            is_new = number % MEMBERS_PER_SOCKET == 0
            sock = self._open(4 + number // MEMBERS_PER_SOCKET) if is_new else self.members[-1].socket
            self.members.append(_Member(sock, self._relay))
        for number, member in enumerate(self.members):  # each game of four has an open code
            member.client.set_claims({(number // 4).to_bytes(4, "big"): bytes(16)}, 0.0)
            time.sleep(0.0001)  # claims are not retransmitted here, so do not overflow the relay's socket
        self._idle = cycle([*self.members, self._recipient])

    @property
    def memory_mb(self) -> float:
        return self._process.memory_info().rss / 1e6

    def _prepare(self, games: int, seconds: float, flood_per_s: int) -> list[list[tuple[socket.socket, bytes]]]:
        """Encrypt all batches in advance, so that this process takes little CPU time from the relay."""
        playing = self.members[: 4 * games]
        pairs = cycle(zip(playing, playing[1:] + playing[:1], strict=True))
        junk = [bytes([kind, 1, 0, 0]) + os.urandom(96 if kind == REGISTER else 92) for kind in TYPES]
        streams = [
            (games * DATAGRAMS_PER_GAME_S, (a.seal(Operation.FORWARD, b.mailbox, PAYLOAD) for a, b in pairs)),
            (len(self.members) / KEEPALIVE_S, (each.seal(Operation.PING, NO_TARGET, b"") for each in self._idle)),
            (flood_per_s, ((self._stranger, each) for each in cycle(junk))),
        ]
        return [
            [
                next(stream)
                for rate, stream in streams
                for _ in range(int((batch + 1) * BATCH_S * rate) - int(batch * BATCH_S * rate))
            ]
            for batch in range(int(seconds / BATCH_S))
        ]

    def run(self, games: int, seconds: float, flood_per_s: int = 0) -> tuple[list[float], float, float]:
        """Return the timed datagrams' latencies in ms, the fraction that was lost, and the relay's CPU share."""
        batches = self._prepare(games, seconds, flood_per_s)
        latencies: list[float] = []
        self._recipient.client.on_forwarded = lambda data, _, now: latencies.append(
            (now - struct.unpack("d", data)[0]) * 1_000
        )
        cpu_before, began = sum(self._process.cpu_times()[:2]), time.monotonic()
        for batch, datagrams in enumerate(batches):
            for sock, datagram in datagrams:
                sock.sendto(datagram, self._relay)
            if batch % TIMED_EVERY == 0:
                self._sender.client.forward(struct.pack("d", time.monotonic()), self._recipient.mailbox, 0.0)
            self._recipient.receive(0.0)
            while (wait_s := began + (batch + 1) * BATCH_S - time.monotonic()) > 0:
                self._recipient.receive(wait_s)
        cpu_share = (sum(self._process.cpu_times()[:2]) - cpu_before) / (time.monotonic() - began)
        until = time.monotonic() + 1.0
        timed = len(range(0, len(batches), TIMED_EVERY))
        while len(latencies) < timed and time.monotonic() < until:
            self._recipient.receive(0.05)
        return latencies, 1 - len(latencies) / timed, cpu_share


def _open_socket(stack: ExitStack, number: int) -> socket.socket:
    """Open a socket on a loopback address of its own, which the relay counts as a separate network."""
    sock = stack.enter_context(socket.socket(socket.AF_INET, socket.SOCK_DGRAM))
    sock.bind((f"127.1.{number // 250}.{number % 250 + 1}", 0))
    return sock


def capacity(bench: Bench) -> list[Row]:
    """Measure the latency with more and more games, and then during a flood. Each result is a median of runs."""
    count, seconds = bench.sizes.relay_members, bench.sizes.paced_s / RUNS
    goal = at_most(LATENCY_GOAL_MS)
    with ExitStack() as stack:
        relay = stack.enter_context(RelayProcess((), "--port", "0"))
        cores = os.sched_getaffinity(0)
        stack.callback(os.sched_setaffinity, 0, cores)
        os.sched_setaffinity(relay.process.pid, {max(cores)})
        os.sched_setaffinity(0, cores - {max(cores)} or cores)
        bench.say(f"relay: registering {count} members")
        load = _Load(stack, relay, count)
        rows = []
        for games, flood_per_s in [
            *((games, 0) for games in GAMES if 4 * games <= count),
            (GAMES[0], FLOOD_PER_S),
        ]:
            runs = [load.run(games, seconds, flood_per_s) for _ in range(RUNS)]
            name = f"relay, {games} games{f' and {flood_per_s} junk datagrams/s' if flood_per_s else ''}"
            medians, p99s = ([percentile(each[0], part) for each in runs] for part in (0.5, 0.99))
            rows += [
                Row(name=f"{name}: median latency", value=median(medians), unit="ms"),
                Row(
                    name=f"{name}: p99 latency", value=median(p99s), unit="ms", goal=goal if games <= 200 else None
                ),
                Row(name=f"{name}: p99 latency, worst run", value=max(p99s), unit="ms"),
                Row(name=f"{name}: loss", value=100 * median(each[1] for each in runs), unit="%"),
                Row(name=f"{name}: CPU", value=100 * median(each[2] for each in runs), unit="% of a core"),
            ]
        return [
            Row(name=f"relay: memory, {count} members", value=load.memory_mb, unit="MB", goal=at_most(200)),
            *rows,
        ]
