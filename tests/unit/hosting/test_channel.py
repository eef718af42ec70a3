"""A tunnel's channel delivers each frame once and in order, and keeps a slow link's queue short."""

import heapq
import itertools
import math
import random
import statistics
from collections.abc import Callable
from dataclasses import dataclass, field

import pytest
from hypothesis import given
from hypothesis import strategies as st

from failover import Timing
from failover.hosting.carrier import packets
from failover.hosting.carrier.channel import FULL_SIZE, Channel
from failover.hosting.carrier.outbox import DATAGRAMS_SIZE_MAX, Outbox, Reassembly
from failover.hosting.carrier.packets import Frame, Kind
from failover.hosting.loopback import READ_SIZE
from failover.net.transfers.congestion import WINDOW_MIN, Drains
from failover.node.member_internals import STREAM_BODY_MAX, STREAM_OVERHEAD
from tests.support.video import download_queue_s, video_queue_s


@dataclass
class Wire:
    """One direction of a network. Several ends can share it, as they share an upload."""

    rng: random.Random
    delay_s: float = 0.005
    jitter_s: float = 0.0
    loss: float = 0.0
    duplication: float = 0.0
    bytes_per_s: float = math.inf
    foreign_s: Callable[[float], float] = lambda now: 0.0
    """The length of the queue that other traffic keeps, at a given time."""
    busy_until: float = 0.0
    sent_bytes: int = 0
    drains: Drains = field(default_factory=Drains)
    """The ends that send on one wire are on one computer."""

    def arrivals(self, size, now):
        self.sent_bytes += size + STREAM_OVERHEAD
        self.busy_until = max(self.busy_until, now) + (size + STREAM_OVERHEAD) / self.bytes_per_s
        copies = (self.rng.random() >= self.loss) + (self.rng.random() < self.duplication)
        arrives_at = self.busy_until + self.foreign_s(now) + self.delay_s
        return [arrives_at + self.jitter_s * self.rng.random() for _ in range(copies)]


class End:
    def __init__(self, wire, bytes_per_s):
        self.wire = wire
        self.outbox = Outbox()
        self.channel = Channel(1, self.outbox, bytes_per_s, 0.0, wire.drains)
        self.reads = {}
        self.datagrams = []
        self.on_read = lambda data: None
        self._parts = {}
        self._reassembly = Reassembly()

    def deliver(self, frame):
        if frame.kind is Kind.DATAGRAM:
            if (datagram := self._reassembly.add_untrusted(frame.data)) is not None:
                self.datagrams.append(datagram)
            return
        self._parts.setdefault(frame.connection, []).append(frame.data)
        if frame.kind is Kind.DATA:
            data = b"".join(self._parts.pop(frame.connection))
            self.reads.setdefault(frame.connection, []).append(data)
            self.on_read(data)


class Network:
    def __init__(self):
        self.now = 0.0
        self._peers = {}
        self._pending = []
        self._order = itertools.count()

    def connect(self, out, back, bytes_per_s=4e6):
        first, second = End(out, bytes_per_s), End(back, bytes_per_s)
        self._peers |= {first: second, second: first}
        return first, second

    def run(self, seconds, until=lambda: False):
        end_at = self.now + seconds
        for end in self._peers:
            self._flush(end)
        while self.now < end_at and not until():
            due = min(self._peers, key=lambda end: end.channel.deadline)
            if self._pending and self._pending[0][0] <= min(due.channel.deadline, end_at):
                self.now, _, due, body = heapq.heappop(self._pending)
                for frame in due.channel.receive_untrusted(packets.parse_untrusted(body), self.now):
                    due.deliver(frame)
            else:
                self.now = min(due.channel.deadline, end_at)
            self._flush(due)

    def _flush(self, end):
        for segment in end.channel.take_segments(self.now):
            body = packets.encode(segment)
            assert len(body) <= STREAM_BODY_MAX
            for time in end.wire.arrivals(len(body), self.now):
                heapq.heappush(self._pending, (time, next(self._order), self._peers[end], body))
        assert end.channel.deadline > self.now, "the channel's timer would spin"


SIZES = st.sampled_from([1, 100, packets.DATA_SIZE_MAX, packets.DATA_SIZE_MAX + 1, 5_000, READ_SIZE])
STEPS = st.tuples(st.booleans(), st.sampled_from([1, 2, "datagram"]), SIZES, st.sampled_from([0, 0.001, 0.05]))


@given(
    steps=st.lists(STEPS, max_size=25),
    loss=st.sampled_from([0, 0.02, 0.3]),
    duplication=st.sampled_from([0, 0.5]),
    jitter_s=st.sampled_from([0, 0.005, 0.3]),
    outage_s=st.sampled_from([0, 3]),
    seed=st.integers(0, 2**32),
)
def test_reads_arrive_whole_once_and_in_order_and_datagrams_at_most_once(
    steps, loss, duplication, jitter_s, outage_s, seed
):
    rng = random.Random(seed)
    wires = [Wire(rng, loss=loss, duplication=duplication, jitter_s=jitter_s) for _ in range(2)]
    network = Network()
    ends = network.connect(*wires)
    reads = [{}, {}]
    datagrams = [[], []]
    for number, (sender, connection, size, pause_s) in enumerate(steps):
        data = (bytes([number]) + rng.randbytes(size))[:size]
        if connection == "datagram":
            datagrams[not sender].append(data)
            ends[sender].outbox.add_datagram(7, data, network.now)
        else:
            reads[not sender].setdefault(connection, []).append(data)
            ends[sender].outbox.add(Frame(Kind.DATA, connection, data))
        network.run(pause_s)
    wires[0].loss = 1
    network.run(outage_s)
    wires[0].loss = loss
    network.run(3_600, until=lambda: [each.reads for each in ends] == reads)
    network.run(5)

    assert [each.reads for each in ends] == reads
    for end, sent in zip(ends, datagrams, strict=True):
        assert len(set(end.datagrams)) == len(end.datagrams)
        assert set(end.datagrams) <= set(sent)


def round_trips(network, client, server, size, count):
    """Return the durations of requests that are sent at 60 Hz."""
    server.on_read = lambda data: server.outbox.add(Frame(Kind.DATA, 1, bytes(size)))
    durations = []
    for number in range(1, count + 1):
        began = network.now
        client.outbox.add(Frame(Kind.DATA, 1, b"request"))
        network.run(10, until=lambda number=number: len(client.reads.get(1, ())) == number)
        durations.append(network.now - began)
        network.run(began + 1 / 60 - network.now)
    return sorted(durations)


@pytest.mark.slow
@pytest.mark.parametrize("size", [100, 5_000])
def test_a_lost_packet_delays_a_response_by_less_than_100_ms(size):
    network = Network()
    rng = random.Random(1)
    ends = network.connect(Wire(rng, 0.002, loss=0.02), Wire(rng, 0.002, loss=0.02))
    durations = round_trips(network, *ends, size, 1_000)
    assert durations[500] < 0.005
    assert 0.005 < durations[990] < 0.1


def test_a_game_that_answers_each_message_sends_no_other_packets():
    network = Network()
    wire = Wire(random.Random(1), 0.001)
    round_trips(network, *network.connect(wire, wire), 100, 100)
    assert wire.sent_bytes < 1.02 * 100 * (2 * (STREAM_OVERHEAD + packets.HEADERS_SIZE) + 107)


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["stream", "datagrams"])
@pytest.mark.parametrize(("kbit_per_s", "players"), [(256, 1), (1_000, 6), (10_000, 3)])
def test_a_flood_fills_a_slow_upload_but_not_its_queue(kind, kbit_per_s, players):
    network = Network()
    rng = random.Random(2)
    upload = Wire(rng, 0.01, bytes_per_s=125 * kbit_per_s)
    pairs = [network.connect(upload, Wire(rng, 0.01)) for _ in range(players)]
    queues_s = []
    while network.now < 30:
        for host, _ in pairs:
            for _ in range(15):
                if kind == "datagrams":
                    host.outbox.add_datagram(1, bytes(1_000), network.now)
            if kind == "stream" and not host.outbox:
                host.outbox.add(Frame(Kind.DATA, 1, bytes(30_000)))
        network.run(0.02)
        queues_s.append(upload.busy_until - network.now)

    received = [sum(map(len, guest.datagrams or guest.reads[1])) for _, guest in pairs]
    assert sum(received) > 0.7 * 30 * upload.bytes_per_s
    assert min(received) > 0.4 * statistics.mean(received)
    assert statistics.median(queues_s) < 0.35
    assert max(queues_s) < Timing().promise_max_s / 2


def push_states(network, pairs, size, seconds):
    """Send 30 states a second through each tunnel, and return the latencies of those that arrive."""
    latencies = []
    for _, guest in pairs:
        guest.on_read = lambda data: latencies.append(network.now - int.from_bytes(data) / 1e6)
    for _ in range(30 * seconds):
        for host, _ in pairs:
            host.outbox.add(Frame(Kind.DATA, 1, int(network.now * 1e6).to_bytes(size)))
        network.run(1 / 30)
    return latencies


def flood(network, pairs, upload, seconds):
    """Keep each tunnel full, and return samples of the queue that this causes."""
    queues_s = []
    for _ in range(50 * seconds):
        for host, _ in pairs:
            if not host.outbox:
                host.outbox.add(Frame(Kind.DATA, 1, bytes(READ_SIZE)))
        network.run(0.02)
        queues_s.append(upload.busy_until - network.now)
    return queues_s


@pytest.mark.slow
@pytest.mark.parametrize("foreign_s", [video_queue_s, download_queue_s])
@pytest.mark.parametrize("delay_s", [0.001, 0.02])
@pytest.mark.parametrize(("players", "size"), [(1, 2_000), (1, 10_000), (3, 2_000)])
def test_a_foreign_queue_delays_a_game_only_by_its_own_length(foreign_s, delay_s, players, size):
    network = Network()
    rng = random.Random(5)
    upload = Wire(rng, delay_s, bytes_per_s=2_500_000)
    pairs = [network.connect(upload, Wire(rng, delay_s)) for _ in range(players)]
    push_states(network, pairs, size, 2)
    upload.foreign_s = foreign_s
    push_states(network, pairs, size, 4)
    assert max(push_states(network, pairs, size, 24)) < delay_s + 0.15 + 0.02


@pytest.mark.slow
@pytest.mark.parametrize("players", [1, 4, 10])
def test_a_flood_fills_a_link_behind_a_foreign_queue_and_backs_off_from_its_own(players):
    network = Network()
    rng = random.Random(6)
    upload = Wire(rng, 0.01, bytes_per_s=625_000)
    pairs = [network.connect(upload, Wire(rng, 0.01)) for _ in range(players)]
    flood(network, pairs, upload, 2)
    upload.foreign_s = lambda now: 0.3
    flood(network, pairs, upload, 6)
    sent_before = upload.sent_bytes
    flood(network, pairs, upload, 3)
    assert upload.sent_bytes - sent_before > 0.6 * 3 * upload.bytes_per_s

    upload.foreign_s = lambda now: 0.0
    flood(network, pairs, upload, 12)
    assert statistics.median(flood(network, pairs, upload, 10)) < 0.1


@pytest.mark.slow
def test_floods_to_many_players_do_not_take_each_others_queue_for_a_foreign_one():
    """One tunnel's share of this queue is too small to show in a drain of its own."""
    network = Network()
    rng = random.Random(7)
    upload = Wire(rng, 0.01, bytes_per_s=625_000)
    pairs = [network.connect(upload, Wire(rng, 0.01)) for _ in range(16)]
    flood(network, pairs, upload, 5)
    smallest_windows_s = len(pairs) * WINDOW_MIN * FULL_SIZE / upload.bytes_per_s
    assert max(flood(network, pairs, upload, 25)) < 1.5 * smallest_windows_s


@pytest.mark.slow
@pytest.mark.parametrize(("size", "latency_max_s"), [(500, 0.3), (700, 1.0)])
def test_a_sudden_queue_does_not_cause_lasting_retransmissions(size, latency_max_s):
    """A download to a joiner raises the round trip far above the timeout that the idle link has taught."""
    network = Network()
    rng = random.Random(8)
    upload = Wire(rng, 0.001, bytes_per_s=125_000)
    *pairs, joiner = (network.connect(upload, Wire(rng, 0.001)) for _ in range(5))
    push_states(network, pairs, size, 2)
    for _ in range(16):
        joiner[0].outbox.add(Frame(Kind.DATA, 1, bytes(READ_SIZE)))
    assert max(push_states(network, pairs, size, 15)) < latency_max_s


@pytest.mark.slow
def test_the_drain_after_a_stall_does_not_last_as_long_as_the_stall():
    network = Network()
    rng = random.Random(9)
    upload = Wire(rng, 0.02, bytes_per_s=2_500_000)
    pairs = [network.connect(upload, Wire(rng, 0.02))]
    upload.foreign_s = lambda now: max(1.5 - now % 12, 0.0) if now > 12 else 0.0
    assert max(push_states(network, pairs, 5_000, 44)) < 1.5 + 0.1


def test_an_outage_is_dated_from_the_first_transmission():
    network = Network()
    wire = Wire(random.Random(0), loss=1.0)
    sender, _ = network.connect(wire, Wire(random.Random(0)))
    for _ in range(2):
        sender.outbox.add(Frame(Kind.DATA, 1, b"move"))
        network.run(1)
    assert sender.channel.unacknowledged_since == 0.0
    wire.loss = 0.0
    network.run(5)
    assert sender.channel.unacknowledged_since == math.inf


def test_the_rate_is_bounded_on_a_fast_link():
    network = Network()
    wire = Wire(random.Random(3), 0.001)
    host, _ = network.connect(wire, Wire(random.Random(4), 0.001), bytes_per_s=200_000)
    for _ in range(10):
        host.outbox.add(Frame(Kind.DATA, 1, bytes(READ_SIZE)))
    network.run(2)
    assert 380_000 < wire.sent_bytes < 420_000


def test_a_download_does_not_delay_another_connection():
    outbox = Outbox()
    outbox.add(Frame(Kind.DATA, 1, bytes(READ_SIZE)))
    outbox.add(Frame(Kind.DATA, 2, b"move"))
    assert Frame(Kind.DATA, 2, b"move") in (outbox.take(0), outbox.take(0))


def test_waiting_datagrams_are_bounded_and_expire():
    outbox = Outbox()
    for _ in range(10_000):
        outbox.add_datagram(1, bytes(500), 0.0)
    frames = [outbox.take(0.0) for _ in range(100)]
    assert all(frames)
    assert sum(len(each.data) for each in outbox._datagrams) < DATAGRAMS_SIZE_MAX
    assert outbox.take(1.0) is None
