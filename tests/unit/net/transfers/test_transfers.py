"""Batch and snapshot transfers: unreliable networks, resource limits, and latency for concurrent game traffic."""

from collections import Counter

import pytest

from failover.net import frames
from failover.net.transfers.congestion import WINDOW_MAX, Drains, RoundTripTime
from failover.net.transfers.protocol import (
    CONCURRENT_BATCHES_MAX,
    SNAPSHOT_SIZE_MAX,
    MemorySink,
    MemorySource,
    chunk_count,
    chunk_size_at,
)
from failover.net.transfers.sender import Sender
from tests.unit.net.support.memory_network import Network, announcement, append, notice, pair


def content(size):
    return bytes(range(251)) * (size // 251) + bytes(size % 251)


def snapshot(network, alice, bob, size, seconds):
    alice.peers.send_snapshot(bob.member, announcement(alice, size), MemorySource(content(size)), network.now)
    network.run(seconds)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(8))
def test_batches_survive_loss_duplication_and_reordering(seed):
    network = Network(seed, loss=0.1, duplicates=0.1, jitter_s=0.02)
    alice, bob = pair(network)
    sent = [append(20, 2000 + 100 * n, start=1 + 100 * n) for n in range(10)]
    for each in sent:
        alice.peers.send(bob.member, each, network.now)
    network.run(10)
    received = bob.received()
    assert sorted(received, key=sent.index) == sent  # each arrives once, in any order
    assert bob.peers._context.budget.used == 0


@pytest.mark.parametrize("size", [1, 1087, 1088, 1089, 1088 * 3, 2**20 - 100])
def test_a_batch_of_any_size_arrives(size):
    network = Network()
    alice, bob = pair(network)
    alice.peers.send(bob.member, append(2, size // 2), network.now)
    network.run(2)
    assert bob.received() == [append(2, size // 2)]


@pytest.mark.parametrize("size", [0, 1, 1055, 1056, 1057, 1088, 5000, 3_000_000])
def test_a_snapshot_of_any_size_arrives_whole(size):
    """Compare Raft, figure 13."""
    network = Network(1, loss=0.02, jitter_s=0.002)
    alice, bob = pair(network)
    snapshot(network, alice, bob, size, 20)
    assert alice.peers.snapshots_done == [(bob.member, True)]
    assert bob.peers.snapshot_inbox == [(alice.member, announcement(alice, size), content(size))]
    assert bob.peers._context.budget.used == 0


def test_a_superseded_snapshot_is_not_reported_as_failed():
    """The failure would be attributed to the new snapshot, which would then be resent and supersede itself."""
    network = Network(1, delay_s=0.01)
    alice, bob = pair(network)
    snapshot(network, alice, bob, 3_000_000, 0.05)
    assert alice.peers.snapshots_done == [] == bob.peers.snapshot_inbox
    snapshot(network, alice, bob, 2_000_000, 20)
    assert alice.peers.snapshots_done == [(bob.member, True)]
    assert bob.peers.snapshot_inbox == [(alice.member, announcement(alice, 2_000_000), content(2_000_000))]


def test_a_refused_snapshot_is_reported():
    network = Network()
    alice, bob = pair(network, open_sink=lambda member, header, size: None)
    snapshot(network, alice, bob, 5000, 1)
    assert alice.peers.snapshots_done == [(bob.member, False)]


def test_a_sink_that_fails_ends_the_transfer():
    class Full(MemorySink):
        aborted = False

        def write(self, offset, data):
            raise OSError("disk full")

        def abort(self):
            self.aborted = True

    sink = Full()
    network = Network()
    alice, bob = pair(network, open_sink=lambda member, header, size: sink)
    snapshot(network, alice, bob, 50_000, 1)
    assert alice.peers.snapshots_done == [(bob.member, False)] and sink.aborted
    assert bob.peers.snapshot_inbox == []


def test_a_source_that_fails_ends_the_transfer():
    class Gone:
        size = 100_000
        digest = bytes(32)

        def read(self, offset, size):
            raise OSError("gone")

    network = Network()
    alice, bob = pair(network)
    alice.peers.send_snapshot(bob.member, announcement(alice, 100_000), Gone(), network.now)
    network.run(1)
    assert alice.peers.snapshots_done == [(bob.member, False)]


def test_a_wrong_digest_is_noticed_and_reported():
    class Lying(MemorySource):
        def read(self, offset, size):
            return bytes(size)

    network = Network()
    alice, bob = pair(network)
    size = 500_000
    alice.peers.send_snapshot(bob.member, announcement(alice, size), Lying(content(size)), network.now)
    network.run(2)
    assert alice.peers.snapshots_done == [(bob.member, False)]
    assert bob.peers.counters["transfer: wrong digest"] == 1


def test_a_snapshot_to_an_unresponsive_member_times_out_after_fifteen_seconds():
    network = Network()
    alice, bob = pair(network)
    network.cut.add(bob.address)
    snapshot(network, alice, bob, 5000, 14)
    assert alice.peers.snapshots_done == []
    network.run(3)
    assert alice.peers.snapshots_done == [(bob.member, False)]


def test_a_partial_batch_from_an_unresponsive_sender_is_discarded():
    network = Network(delay_s=0.01)
    alice, bob = pair(network)
    alice.peers.send(bob.member, append(200, 4000), network.now)
    network.run(0.015)
    assert bob.peers._context.budget.used > 0
    network.cut.add(alice.address)
    network.run(3)
    assert bob.peers._context.budget.used == 0 and bob.link().transfers_in == 0


def test_a_restart_in_the_middle_ends_old_transfers_and_new_ones_work():
    network = Network(delay_s=0.02)
    alice, bob = pair(network)
    snapshot(network, alice, bob, 3_000_000, 0.1)
    bob.restart()
    bob.peers.set_members({alice.member: (alice.address,), bob.member: ()})
    bob.peers.connect(alice.member, network.now)
    network.run(1)
    assert alice.peers.snapshots_done == [(bob.member, False)]
    alice.peers.send(bob.member, append(20, 1000), network.now)
    network.run(1)
    assert bob.received() == [append(20, 1000)]


@pytest.mark.slow
def test_messages_stay_fast_during_a_large_snapshot_on_a_slow_link():
    network = Network(bytes_per_s=1_250_000, delay_s=0.01, buffer_s=0.5)  # 10 Mbit/s
    alice, bob = pair(network)
    size = 8_000_000
    alice.peers.send_snapshot(bob.member, announcement(alice, size), MemorySource(content(size)), network.now)
    latencies = []
    for number in range(1, 240):
        started = network.now
        alice.peers.send(bob.member, notice(number), started)
        while not bob.peers.inbox:
            network.run(0.001)
        bob.received()
        latencies.append(network.now - started)
        network.run(max(0.0, 0.03 - (network.now - started)))
        if alice.peers.snapshots_done:
            break
    assert max(latencies) < 0.055  # includes 10 ms of link delay and 10 ms from the start of the transfer
    assert alice.peers.snapshots_done == [(bob.member, True)]  # 6.4 s at the link's full speed


class Raw:
    """A connected pair in which Alice sends raw frames that violate the protocol."""

    def __init__(self):
        self.network = Network()
        self.alice, self.bob = pair(self.network)
        self.peer = self.alice.peers._members[self.bob.member]
        self.counters = self.bob.peers.counters
        self.budget = self.bob.peers._context.budget
        self.header = self.alice.peers._context.codec.encode(announcement(self.alice, 1))

    def say(self, *contents):
        for each in contents:
            self.peer.emit(each, self.network.now)
        self.network.run(0.01)


def test_a_claimed_size_allocates_nothing():
    raw = Raw()
    raw.say(*(frames.open_batch(n, 2**20) for n in range(1, 100)))
    assert raw.budget.used == 0
    assert raw.bob.link().transfers_in == CONCURRENT_BATCHES_MAX
    assert raw.counters["transfer: superseded"] == 99 - CONCURRENT_BATCHES_MAX


def test_too_large_claims_are_refused():
    raw = Raw()
    raw.say(
        frames.open_batch(1, 2**20 + 1),
        frames.open_batch(2, 0),
        frames.open_snapshot(3, SNAPSHOT_SIZE_MAX + 1, bytes(32), b"x"),
        frames.open_snapshot(4, 2**64 - 1, bytes(32), b"x"),
    )
    assert raw.counters["transfer: too large"] == 4
    assert raw.bob.link().transfers_in == 0


def test_chunks_with_an_invalid_size_or_number_are_dropped():
    raw = Raw()
    raw.say(
        frames.open_batch(1, 3000),
        frames.chunk(1, 0, bytes(1087)),
        frames.chunk(1, 0, b""),
        frames.chunk(1, 2, bytes(1088)),  # the last chunk must have 824 bytes
        frames.chunk(1, 3, bytes(1)),
        frames.chunk(1, 2**32 - 1, bytes(1088)),
        frames.chunk(2, 0, bytes(1088)),
    )
    assert raw.counters["transfer: odd chunk"] == 5 and raw.counters["transfer: chunk of none"] == 1
    assert raw.budget.used == 0


def test_a_duplicate_chunk_counts_once():
    raw = Raw()
    piece = frames.chunk(1, 1, bytes(1088))
    raw.say(frames.open_batch(1, 3000), piece, piece, piece)
    assert raw.budget.used == 1088 and raw.counters["transfer: chunk twice"] == 2


def test_chunks_far_ahead_are_not_kept():
    raw = Raw()
    sink = MemorySink()
    raw.bob.peers.set_open_sink(lambda member, header, size: sink)
    raw.say(frames.open_snapshot(1, 100 << 20, bytes(32), raw.header))
    raw.say(*(frames.chunk(1, n, bytes(1088)) for n in (WINDOW_MAX, WINDOW_MAX + 1, 50_000)))
    assert list(sink._chunks) == [WINDOW_MAX * 1088] and raw.counters["transfer: no room for chunk"] == 2


def test_memory_for_all_unfinished_transfers_is_capped():
    raw = Raw()
    raw.budget.limit = 10_000
    raw.say(frames.open_batch(1, 2**20), *(frames.chunk(1, n, bytes(1088)) for n in range(20)))
    assert raw.budget.used <= 10_000 and raw.counters["transfer: no room for chunk"] == 11


def test_a_finished_transfer_does_not_begin_again():
    raw = Raw()
    raw.say(frames.open_batch(1, 5) + frames.chunk(1, 0, b"12345"))
    raw.say(frames.open_batch(1, 5) + frames.chunk(1, 0, b"12345"))
    assert raw.counters["message: malformed"] == 1  # the batch was delivered once and failed to decode
    assert raw.bob.link().transfers_in == 0


def test_impossible_acknowledgements_are_dropped():
    raw = Raw()
    raw.bob.peers.send(raw.alice.member, append(20, 1000), raw.network.now)
    raw.say(frames.ack(1, 2**32 - 1, 0), frames.ack(1, 0, 1 << 4095), frames.ack(77, 5, 0))
    assert raw.counters["transfer: impossible or late ACK"] >= 1
    raw.network.run(1)
    assert raw.alice.received() == [append(20, 1000)]


def test_waiting_batches_are_bounded():
    network = Network()
    alice, bob = pair(network)
    network.cut.add(bob.address)
    for _ in range(100):
        alice.peers.send(bob.member, append(2, 400_000), network.now)
    assert alice.peers.counters["transfer: queue full"] > 80


@pytest.mark.parametrize("size", [0, 1, 1088, 1089, 10**6])
def test_chunk_sizes_add_up_to_the_total_size(size):
    assert sum(chunk_size_at(n, size) for n in range(chunk_count(size))) == size


def test_timeouts_follow_the_measured_round_trip():
    trip = RoundTripTime()
    assert trip.timeout_s == 0.2
    for _ in range(100):
        trip.sample(0.0002)
    assert 0.005 <= trip.timeout_s < 0.01
    trip.sample(-1)
    assert trip.minimum_s == 0.0002
    for _ in range(100):
        trip.sample(50)
    assert trip.timeout_s == 1.0


def test_an_open_frame_blocked_by_batches_does_not_cause_a_busy_loop():
    """Found by simulation seed 25: the OPEN frame's deadline was in the past, and no tick advanced it."""
    emitted = []
    sender = Sender(
        emit=lambda frame, now: emitted.append(frame) or True,
        snapshot_done=lambda done: None,
        counters=Counter(),
        drains=Drains(),
    )
    sender.send_snapshot(b"header", MemorySource(bytes(100_000)), 0.0)
    now = sender.deadline
    for _ in range(4):
        sender.send_batch(bytes(500_000), now)
    sender.tick(now)
    assert sender.deadline > now


def test_an_unanswered_open_frame_is_retransmitted_with_backoff():
    """Found by fuzzing: with a LAN's round-trip time of a millisecond, it was sent 100 times a second."""
    said = []
    sender = Sender(
        emit=lambda frame, now: said.append(now) or True,
        snapshot_done=lambda done: None,
        counters=Counter(),
        drains=Drains(),
    )
    for _ in range(50):
        sender.round_trip.sample(0.0005)
    sender.send_snapshot(b"header", MemorySource(bytes(100_000)), 0.0)
    while (now := sender.deadline) < 14.0:
        sender.tick(now)
    assert 15 <= len(said) <= 30
    assert said[1] <= 0.02


def test_queued_batches_are_dropped_when_those_in_flight_time_out():
    """With four batches at a time and a two-second timeout, a full queue would otherwise be sent to an
    unresponsive member for half a minute.
    """
    network = Network()
    alice, bob = pair(network)
    network.run(1.0)
    network.cut.add(bob.address)
    for number in range(40):
        alice.peers.send(bob.member, append(20, 2000, start=1 + 100 * number), network.now)
    sender = alice.peers._members[bob.member].sender
    assert sender._waiting
    network.run(3.0)
    assert not sender._waiting and not sender.active
    alice.peers.send(bob.member, append(20, 2000, start=9001), network.now)
    assert sender.active == 1


def test_a_stream_of_short_batches_is_repaired_while_it_flows():
    """Later batches keep the retransmission timer from expiring, so their ACKs must reveal a lost last chunk."""
    network = Network(1, loss=0.01, delay_s=0.04)
    alice, bob = pair(network)
    sent = [append(1, 1500, start=number) for number in range(1, 301)]
    for each in sent:
        alice.peers.send(bob.member, each, network.now)
        network.run(1 / 60)
    received = bob.received()
    assert [each.last_index for each in sent[:-20] if each not in received] == []


def test_the_sender_measures_a_round_trip_that_has_grown_instead_of_resending_every_chunk():
    network = Network()
    alice, bob = pair(network)
    for number in range(1, 61):
        if number == 10:
            network.delay_s = 0.04
        alice.peers.send(bob.member, append(1, 3000, start=number), network.now)
        network.run(0.1)
    assert alice.peers.counters["transfer: chunks sent again"] < 20


def test_a_batch_is_repaired_as_soon_as_an_outage_ends():
    network = Network()
    alice, bob = pair(network)
    network.cut.add(bob.address)
    alice.peers.send(bob.member, append(1, 3000), network.now)
    network.run(0.9)
    network.cut.clear()
    bob.peers.send(alice.member, append(1, 10), network.now)
    network.run(0.03)
    assert append(1, 3000) in bob.received()
