"""Congestion control over a bottleneck link, in virtual time, with the real `Sender` and `Receiver`.

The tests cover utilization, queueing delay, fairness, and the response to loss, jitter and bandwidth changes.
"""

from collections.abc import Callable
from dataclasses import dataclass, field

import pytest

from failover.net.transfers.congestion import WINDOW_MAX, WINDOW_MIN, CongestionController, Drains
from tests.support.tiers import long
from tests.support.video import download_queue_s
from tests.unit.net.support.memory_network import Network, announcement, append, meet, pair

MBIT = 125_000


class Zeros:
    """A large snapshot that takes no memory."""

    def __init__(self, size):
        self.size = size
        self.digest = bytes(32)

    def read(self, offset, size):
        return bytes(size)


class Tray:
    """A sink that only counts."""

    is_busy = False

    def __init__(self):
        self.size = 0

    def write(self, offset, data):
        self.size += len(data)

    def finish(self, digest): ...

    def outcome(self):
        return self.size

    def abort(self): ...


@dataclass
class Line:
    """A sender with an uplink of `mbit` Mbit/s, and `others` receivers to which it can send snapshots."""

    mbit: float
    round_trip_s: float
    loss: float = 0.0
    jitter_s: float = 0.0
    buffer_s: float = 0.2
    others: int = 1
    queues: list[float] = field(default_factory=list)

    def __post_init__(self):
        self.network = Network(
            7,
            delay_s=self.round_trip_s / 2,
            jitter_s=self.jitter_s,
            bytes_per_s=self.mbit * MBIT,
            buffer_s=self.buffer_s,
        )
        self.trays = [Tray() for _ in range(self.others)]
        self.alice = self.network.player(1)
        self.receivers = [
            self.network.player(2 + n, open_sink=lambda member, header, size, tray=tray: tray)
            for n, tray in enumerate(self.trays)
        ]
        meet(self.alice, *self.receivers)
        for each in self.receivers:
            self.alice.peers.connect(each.member, self.network.now)
        self.network.run(1)
        self.network.loss = self.loss

    def send(self, size, to=0):
        member = self.receivers[to].member
        self.alice.peers.send_snapshot(member, announcement(self.alice, size), Zeros(size), self.network.now)

    def run(self, seconds):
        """Run for `seconds` or until a snapshot completes, and return the link utilization as a fraction."""
        before, began = sum(tray.size for tray in self.trays), self.network.now
        while self.network.now < began + seconds and not self.alice.peers.snapshots_done:
            self.network.run(0.01)
            self.queues.append(self.network.queue_s(self.alice.address))
        used = sum(tray.size for tray in self.trays) - before
        return used / (self.network.now - began) / (self.mbit * MBIT)

    def queue_s(self, part):
        """Return the `part` quantile of the queueing delay that a small game message would see."""
        return sorted(self.queues)[int(len(self.queues) * part)]

    @property
    def sent_again(self):
        return self.alice.peers.counters["transfer: chunks sent again"]


@pytest.mark.slow
@pytest.mark.parametrize("loss", [0.0, 0.02, *long(0.01)])
@pytest.mark.parametrize("buffer_s", [0.02, 0.1, 0.2])
def test_a_transfer_fills_a_home_uplink_and_adds_little_queueing_delay(loss, buffer_s):
    line = Line(10, 0.040, loss, buffer_s=buffer_s)
    line.send(4_000_000)
    assert line.run(20) > 0.84  # headers limit the utilization to 0.94
    assert line.alice.peers.snapshots_done
    assert line.queue_s(0.5) < 0.020 and line.queue_s(1 - 1e-9) < 0.050


@pytest.mark.long
def test_fifty_megabytes_cross_a_home_uplink_with_one_percent_loss():
    line = Line(10, 0.040, 0.01)
    line.send(50_000_000)
    assert line.run(60) > 0.9
    assert line.alice.peers.snapshots_done
    assert line.queue_s(0.99) < 0.040


@pytest.mark.slow
@pytest.mark.parametrize(
    ("mbit", "round_trip_s", "least"), [(1, 0.04, 0.9), (10, 0.3, 0.8), (50, 0.003, 0.9), (100, 0.0001, 0.9)]
)
def test_utilization_is_high_across_bandwidths_and_round_trip_times(mbit, round_trip_s, least):
    line = Line(mbit, round_trip_s, 0.01)
    line.send(200_000_000)
    line.run(30 * round_trip_s + 0.2)  # slow start
    assert line.run(1 + 15 * round_trip_s) > least


@pytest.mark.slow
@pytest.mark.parametrize("jitter_s", [0.01, 0.02])
def test_jitter_and_reordering_are_not_mistaken_for_loss_or_congestion(jitter_s):
    line = Line(10, 0.040, jitter_s=jitter_s)
    line.send(4_000_000)
    assert line.run(20) > 0.8
    assert line.sent_again < 50  # of 3,676
    assert line.queue_s(0.99) < 0.050


@pytest.mark.slow
def test_two_transfers_share_a_link_and_neither_starves():
    line = Line(10, 0.040, others=2)
    line.send(100_000_000)
    line.run(3)
    line.send(100_000_000, to=1)
    line.run(3)
    before = [tray.size for tray in line.trays]
    line.run(15)
    shares = [(tray.size - start) / (15 * 10 * MBIT) for tray, start in zip(line.trays, before, strict=True)]
    assert sum(shares) > 0.88 and min(shares) > 0.2


@pytest.mark.slow
def test_the_sender_adapts_when_a_link_slows_tenfold_and_recovers():
    line = Line(10, 0.040, 0.01)
    line.send(100_000_000)
    line.run(3)
    line.network.bytes_per_s = 1 * MBIT
    line.run(2)  # let the chunks in flight drain
    line.queues.clear()
    slow = line.run(2)
    assert slow * 10 > 0.8 and line.queue_s(0.99) < 0.060  # a single chunk takes 9 ms at this rate
    line.network.bytes_per_s = 10 * MBIT
    line.run(1)
    assert line.run(2) > 0.88


@pytest.mark.slow
def test_throughput_recovers_after_a_second_of_forty_percent_loss():
    line = Line(10, 0.040)
    line.send(100_000_000)
    line.run(1.5)
    line.network.loss = 0.4
    line.run(1)
    # Heavy loss shrinks the window.
    assert line.alice.peers._members[line.receivers[0].member].sender.controller.window < 20
    line.network.loss = 0.0
    line.run(2)
    assert line.run(2) > 0.88


def start_download(line):
    """Let a download begin once the sender has measured the idle link."""
    line.send(50_000)
    line.run(1)
    line.alice.peers.snapshots_done.clear()
    began = line.network.now - 2.5  # the queue is full by then
    line.network.foreign_s = lambda now: download_queue_s(now - began) / 2  # it applies to both directions


@pytest.mark.slow
@pytest.mark.parametrize("round_trip_s", [0.002, 0.04])
def test_a_snapshot_does_not_starve_behind_a_download(round_trip_s):
    line = Line(20, round_trip_s)
    start_download(line)
    line.send(1_000_000)
    line.run(4)
    assert line.alice.peers.snapshots_done == [(line.receivers[0].member, True)]


@pytest.mark.slow
@pytest.mark.parametrize("round_trip_s", [0.002, 0.04])
def test_large_saves_keep_up_behind_a_download(round_trip_s):
    line = Line(20, round_trip_s)
    start_download(line)
    (bob,) = line.receivers
    for number in range(1, 11):
        line.alice.peers.send(bob.member, append(1, 300_000, start=number), line.network.now)
        line.network.run(1)
    assert len(bob.received()) == 10


@pytest.mark.slow
def test_snapshots_to_many_peers_back_off_from_the_queue_that_they_share():
    line = Line(5, 0.020, buffer_s=1.0, others=16)
    for number in range(line.others):
        line.send(100_000_000, to=number)
    line.run(5)
    line.queues.clear()
    assert line.run(20) > 0.85
    assert line.queue_s(0.99) < 0.17  # their smallest windows together take 0.12 s


def test_a_transfer_is_paced_and_sends_no_large_bursts():
    """A burst of 64 datagrams would overflow the small buffer of a consumer router."""
    line = Line(10, 0.040)
    line.send(2_000_000)
    network, moments = line.network, []
    for _ in range(3000):
        before = len(network.log)
        network.run(0.001)
        moments.append(sum(source == line.alice.address for _, source, _ in network.log[before:]))
    assert max(moments) <= 10


# The congestion controller in isolation.


def round_trips(
    controller: CongestionController, seconds: Callable[[int], float], rounds: int, now: float = 0.0
) -> float:
    """Simulate `rounds` round trips with every chunk acknowledged, and return the end time."""
    for number in range(rounds):
        took, count = seconds(number), int(controller.window)
        now += took
        for _ in range(count):
            controller.on_ack(1, took, count, now)
        now += 1e-6
    return now


def test_the_window_grows_only_while_it_is_fully_used():
    controller = CongestionController(Drains())
    for number in range(1000):
        controller.on_ack(1, 0.04, 1, number * 0.04)
    assert controller.window == 8
    round_trips(controller, lambda _: 0.04, 20, 41.0)
    assert controller.window > 100


@pytest.mark.slow
def test_the_window_is_bounded():
    controller = CongestionController(Drains())
    now = round_trips(controller, lambda _: 0.01, 50)
    assert controller.window == WINDOW_MAX
    round_trips(controller, lambda n: 0.02 * 1.05**n, 50, now)
    assert WINDOW_MIN <= controller.window < 20


def test_heavy_loss_shrinks_the_window_to_the_amount_delivered():
    controller = CongestionController(Drains())
    now = round_trips(controller, lambda _: 0.04, 12)
    before = controller.window
    controller.on_loss(int(before / 2))
    for _ in range(int(before / 2)):
        controller.on_ack(1, 0.04, int(before), now + 0.05)
    controller.on_ack(1, 0.04, int(before), now + 0.1)
    assert not controller.in_slow_start and before * 0.3 < controller.window < before * 0.7


def test_a_path_change_resets_the_round_trip_estimates():
    controller = CongestionController(Drains())
    round_trips(controller, lambda _: 0.001, 5)
    controller.on_path_change()
    assert controller.base_s == float("inf") and controller.round_trip.smoothed_s is None


def test_pacing_spreads_the_window_over_the_round_trip():
    controller = CongestionController(Drains())
    round_trips(controller, lambda _: 0.1, 5)
    now, left = 10.0, 0
    while now < 10.1:
        count = controller.pacing_credit(now)
        assert count <= 8
        controller.on_sent(count)
        left += count
        now = max(controller.next_at(now), now + 1e-4)
    assert controller.window < left < 2 * controller.window + 8


@pytest.mark.slow
@pytest.mark.parametrize(("mbit", "round_trip_s", "buffer_s"), [(100, 0.001, 0.001), (300, 0.001, 0.0003)])
def test_delayed_acks_do_not_throttle_a_short_path_with_a_small_buffer(mbit, round_trip_s, buffer_s):
    """The window is small on such a path, so a receiver that acknowledged only every 32nd chunk would always wait
    for its timer.
    """
    network = Network(3, bytes_per_s=mbit * MBIT, delay_s=round_trip_s / 2, buffer_s=buffer_s)
    alice, bob = pair(network, open_sink=lambda member, header, size: Tray())
    size = 8_000_000
    alice.peers.send_snapshot(bob.member, announcement(alice, size), Zeros(size), network.now)
    began = network.now
    while not alice.peers.snapshots_done:
        network.run(0.05)
    assert size / (network.now - began) > 0.45 * min(mbit, 200) * MBIT
