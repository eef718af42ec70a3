"""Measures the memory and the forwarding latency of a real `failover relay` process (Linux).

One process registers all members over loopback, and then sends their keepalives and the datagrams of a number of
fully relayed games. The datagrams go out in one batch per millisecond. The last one of each batch is timed from
its sender to its recipient, so the latency includes the wait behind that batch and both loopback hops.
"""

from __future__ import annotations

import os
import select
import socket
import struct
import time
from collections import Counter
from contextlib import ExitStack, suppress
from functools import partial
from itertools import cycle

import psutil

from failover.net.addresses import Address, short_id
from failover.net.crypto.noise import public_key
from failover.net.relay.client import KEEPALIVE_S, RelayClient
from failover.net.relay.names import RelayName
from failover.net.relay.protocol import NO_TARGET, Operation
from tests.benchmarks.bench import Bench
from tests.benchmarks.measures import percentile
from tests.benchmarks.report import Row, at_most
from tests.lab.relayed import RelayProcess
from tests.waiting import DEADLINE_S

DATAGRAMS_PER_GAME_S, PAYLOAD = 85, bytes(70)
"""The traffic of one fully relayed four-player game, rounded up from `tests.lab.relay_timing`."""
GAMES, GAMES_STEP = 200, 100
LATENCY_GOAL_MS, LOSS_MAX = 5.0, 0.001
MEMBERS_PER_SOCKET = 40
FLOOD_PER_S = 20_000
BATCH_S = 0.001


class _Member:
    """A registered client. Many members share one socket, as they would share the address of a large NAT."""

    def __init__(self, sock: socket.socket, relay: Address) -> None:
        key = os.urandom(32)
        self.socket, self.mailbox, self._relay = sock, short_id(public_key(key)), relay
        self.client = RelayClient(RelayName(relay), key, sock.sendto, os.urandom, Counter())
        self.client.set_addresses((relay,), time.monotonic())
        while not self.client.is_registered:
            self.receive(DEADLINE_S)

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
            time.sleep(0.0001)
        self._idle = cycle([*self.members, self._recipient])

    @property
    def memory_mb(self) -> float:
        return self._process.memory_info().rss / 1e6

    def run(self, games: int, seconds: float, flood_per_s: int = 0) -> tuple[list[float], float, float]:
        """Return the timed datagrams' latencies in ms, the fraction that was lost, and the relay's CPU share."""
        playing = self.members[: 4 * games]
        pairs = cycle(zip(playing, playing[1:] + playing[:1], strict=True))
        junk = cycle([bytes([kind, 1, 0, 0]) + os.urandom(92 + 4 * (kind == 0x12)) for kind in range(0x10, 0x17)])

        def forward() -> None:
            sender, recipient = next(pairs)
            sender.client.forward(PAYLOAD, recipient.mailbox, 0.0)

        streams = [
            (games * DATAGRAMS_PER_GAME_S, forward),
            (
                len(self.members) / KEEPALIVE_S,
                lambda: next(self._idle).client.send(Operation.PING, NO_TARGET, b"", 0),
            ),
            (flood_per_s, lambda: self._stranger.sendto(next(junk), self._relay)),
        ]
        latencies: list[float] = []
        self._recipient.client.on_forwarded = lambda data, _, now: latencies.append(
            (now - struct.unpack("d", data)[0]) * 1_000
        )
        batches, cpu_before, began = int(seconds / BATCH_S), sum(self._process.cpu_times()[:2]), time.monotonic()
        for batch in range(batches):
            for rate, send in streams:
                for _ in range(int((batch + 1) * BATCH_S * rate) - int(batch * BATCH_S * rate)):
                    send()
            self._sender.client.forward(struct.pack("d", time.monotonic()), self._recipient.mailbox, 0.0)
            self._recipient.receive(0.0)
            while (wait_s := began + (batch + 1) * BATCH_S - time.monotonic()) > 0:
                self._recipient.receive(wait_s)
        cpu_share = (sum(self._process.cpu_times()[:2]) - cpu_before) / (time.monotonic() - began)
        until = time.monotonic() + 1.0
        while len(latencies) < batches and time.monotonic() < until:
            self._recipient.receive(0.05)
        return latencies, 1 - len(latencies) / batches, cpu_share


def _open_socket(stack: ExitStack, number: int) -> socket.socket:
    """Open a socket on a loopback address of its own, which the relay counts as a separate network."""
    sock = stack.enter_context(socket.socket(socket.AF_INET, socket.SOCK_DGRAM))
    sock.bind((f"127.1.{number // 250}.{number % 250 + 1}", 0))
    return sock


def capacity(bench: Bench) -> list[Row]:
    """Measure the relay with 200 games, with a flood on top, and with more games until it misses its goal."""
    count, seconds = bench.sizes.relay_members, bench.sizes.paced_s
    with ExitStack() as stack:
        relay = stack.enter_context(RelayProcess((), "--port", "0"))
        with suppress(AttributeError, OSError):
            os.sched_setaffinity(relay.process.pid, {max(os.sched_getaffinity(0))})
        bench.say(f"relay: registering {count} members")
        load = _Load(stack, relay, count)
        latencies, loss, cpu_share = load.run(GAMES, seconds)
        flooded, flooded_loss, _ = load.run(GAMES, seconds, FLOOD_PER_S)
        name, goal = f"relay, {GAMES} games", at_most(LATENCY_GOAL_MS)
        rows = [
            Row(name=f"relay: memory with {count} members", value=load.memory_mb, unit="MB", goal=at_most(200)),
            Row(name=f"{name}: latency, median", value=percentile(latencies, 0.5), unit="ms"),
            Row(name=f"{name}: latency, p99", value=percentile(latencies, 0.99), unit="ms", goal=goal),
            Row(name=f"{name}: loss", value=100 * loss, unit="%"),
            Row(name=f"{name}: CPU", value=100 * cpu_share, unit="% of a core"),
            Row(name=f"{name} and a flood: latency, p99", value=percentile(flooded, 0.99), unit="ms", goal=goal),
            Row(name=f"{name} and a flood: loss", value=100 * flooded_loss, unit="%"),
        ]
        games = 0 if percentile(latencies, 0.99) > LATENCY_GOAL_MS else GAMES
        while games and 4 * (games + GAMES_STEP) <= count:
            latencies, loss, cpu_share = load.run(games + GAMES_STEP, seconds)
            p99 = percentile(latencies, 0.99)
            bench.say(f"relay: {games + GAMES_STEP} games: p99 {p99:.1f} ms, {loss:.1%} lost, CPU {cpu_share:.0%}")
            if p99 > LATENCY_GOAL_MS or loss > LOSS_MAX:
                break
            games += GAMES_STEP
    return [*rows, Row(name="relay: fully relayed games within the latency goal", value=games, unit="games")]
