"""Fault injection affects datagrams as configured, is reproducible from a seed, and does nothing when off."""

import itertools
import statistics

import pytest
import trio

from failover.net.addresses import Address
from failover.net.diagnostics.faulty_link import WAITING_MAX, FaultyLink, SeededRandom
from failover.net.diagnostics.faulty_transport import FaultyTransport
from failover.net.settings import Faults, FaultSettings

HERE, THERE = Address("192.0.2.1", 1), Address("192.0.2.2", 2)


def journey(faults: Faults, count: int = 4000, *, seed: str = "1", every_s: float = 0.01, size: int = 100):
    """Send `count` numbered datagrams, and return the link and each datagram's arrival times by number."""
    way, arrived, now = FaultyLink(faults, seed), {}, 0.0
    for number in range(count):
        now = number * every_s
        way.put(number.to_bytes(4, "big").ljust(size, b"."), THERE, now)
        for at in (now, now + every_s / 2):
            while (each := way.take(at)) is not None:
                arrived.setdefault(int.from_bytes(each[0][:4], "big"), []).append(at)
    while way.deadline != float("inf"):
        at = way.deadline
        arrived.setdefault(int.from_bytes(way.take(at)[0][:4], "big"), []).append(at)
    return way, arrived


def test_without_faults_every_datagram_arrives_immediately_and_once():
    _, arrived = journey(Faults())
    assert arrived == {number: [number * 0.01] for number in range(4000)}


@pytest.mark.parametrize("share", [0.02, 0.3, 1.0])
def test_the_loss_rate_is_as_configured(share):
    way, arrived = journey(Faults(loss=share))
    assert len(arrived) + way.lost == 4000
    assert abs(way.lost / 4000 - share) < 0.02


def test_the_duplication_rate_is_as_configured():
    _, arrived = journey(Faults(duplication=0.1, delay_s=0.02, jitter_s=0.01))
    doubled = [times for times in arrived.values() if len(times) == 2]
    assert len(arrived) == 4000 and abs(len(doubled) / 4000 - 0.1) < 0.02
    assert any(first != second for first, second in doubled), "each copy must get its own delay"


def test_delay_and_jitter_are_as_configured():
    way, late = FaultyLink(Faults(delay_s=0.04, jitter_s=0.01), "1"), []
    for number in range(2000):
        way.put(b"x", THERE, float(number))
        late.append(way.deadline - number)
        assert way.take(way.deadline) == (b"x", THERE)
    assert min(late) >= 0.04 - 1e-9 and max(late) <= 0.05 + 1e-9
    assert abs(statistics.mean(late) - 0.045) < 0.001


def test_the_reordering_rate_is_as_configured():
    _, arrived = journey(Faults(reordering=0.1, reordering_s=0.025))
    order = sorted(arrived, key=lambda number: arrived[number])
    overtaken = sum(1 for before, after in itertools.pairwise(order) if after < before)
    assert abs(overtaken / 4000 - 0.1) < 0.03


def test_bandwidth_and_queue_length_are_limited_as_configured():
    """Sending 10,000 bytes a second over a link of 5,000 bytes a second must drop half of the datagrams."""
    way, arrived = journey(Faults(rate_bytes_per_s=5_000.0, queue_s=0.2))
    assert way.overflowed + len(arrived) == 4000
    assert abs(len(arrived) / 4000 - 0.5) < 0.02
    waited = [times[0] - number * 0.01 for number, times in arrived.items()]
    assert max(waited) <= 0.2 + 100 / 5_000 + 0.01


def test_the_number_of_datagrams_in_flight_is_bounded():
    way = FaultyLink(Faults(delay_s=10.0), "1")
    for _ in range(WAITING_MAX + 10):
        way.put(b"x", THERE, 0.0)
    assert way.overflowed == 10


def test_faults_are_determined_by_the_seed():
    faults = Faults(loss=0.1, duplication=0.1, jitter_s=0.05, reordering=0.1)
    assert journey(faults)[1] == journey(faults)[1] != journey(faults, seed="2")[1]


def test_a_higher_loss_rate_drops_a_superset_of_the_datagrams():
    """A developer can change one setting without changing how the rest of the network behaves."""
    few, many = (journey(Faults(loss=loss, jitter_s=0.02))[1] for loss in (0.05, 0.2))
    assert set(many) < set(few)
    assert all(few[number] == times for number, times in many.items())


def test_the_rng_gives_the_same_sequence_on_every_computer():
    dice = SeededRandom("sent 1")
    assert [round(dice.draw(), 6) for _ in range(4)] == [0.811974, 0.477464, 0.079267, 0.564208]
    many = [dice.draw() for _ in range(20_000)]
    assert 0 <= min(many) < 0.001 and 0.999 < max(many) < 1 and abs(statistics.mean(many) - 0.5) < 0.01


# The transport.


class Wire:
    """A transport whose other end is the test."""

    def __init__(self):
        self.sent, self.waiting, self.closed = [], [], False
        self.arrived = trio.Event()
        self.counters = {"socket: send EPERM": 2}

    def send(self, data, address):
        self.sent.append((trio.current_time(), data))

    def arrive(self, data):
        self.waiting.append((data, THERE))
        self.arrived.set()

    def receive_nowait(self):
        return self.waiting.pop(0) if self.waiting else None

    async def wait_readable(self):
        while not self.waiting:
            self.arrived = trio.Event()
            await self.arrived.wait()
        await trio.lowlevel.checkpoint()

    def close(self):
        self.closed = True

    local_addresses = (HERE,)


async def reader(transport, found):
    while True:
        await transport.wait_readable()
        while (each := transport.receive_nowait()) is not None:
            found.append((trio.current_time(), each[0]))


def open_faulty(**faults):
    wire = Wire()
    return wire, FaultyTransport(wire, FaultSettings(**faults), trio.current_time)


def near(times, wanted):
    assert times == pytest.approx(wanted, abs=1e-6)


@pytest.mark.virtual_time
async def test_sent_and_received_datagrams_are_delayed():
    wire, transport = open_faulty(sent=Faults(delay_s=0.1), received=Faults(delay_s=0.3))
    found, began = [], trio.current_time()
    async with trio.open_nursery() as nursery:
        nursery.start_soon(reader, transport, found)
        await trio.sleep(1)
        transport.send(b"a", THERE)
        wire.arrive(b"b")
        await trio.sleep(0.05)
        transport.send(b"c", THERE)
        await trio.sleep(2)
        nursery.cancel_scope.cancel()
    near([at - began for at, _ in wire.sent], [1.1, 1.15])
    near([at - began for at, _ in found], [1.3])


@pytest.mark.virtual_time
async def test_delayed_datagrams_are_sent_on_time_while_the_reader_is_blocked():
    wire, transport = open_faulty(sent=Faults(delay_s=5.0, jitter_s=4.0))
    began = trio.current_time()
    async with trio.open_nursery() as nursery:
        nursery.start_soon(reader, transport, [])
        await trio.sleep(0.5)
        for number in range(50):
            transport.send(bytes([number]), THERE)
        await trio.sleep(20)
        nursery.cancel_scope.cancel()
    late = [at - began for at, _ in wire.sent]
    assert len(late) == 50 and min(late) < 5.7 and 9 < max(late) <= 9.5
    assert late == sorted(late) and sorted(data for _, data in wire.sent) != [data for _, data in wire.sent]


@pytest.mark.virtual_time
async def test_a_direction_without_faults_adds_no_delay():
    wire, transport = open_faulty(received=Faults(loss=1.0))
    transport.send(b"a", THERE)
    assert [data for _, data in wire.sent] == [b"a"]
    for _ in range(200):
        wire.arrive(b"b")
    assert [transport.receive_nowait() for _ in range(10)] == [None] * 10
    assert dict(transport.counters) == {"faults: lost on demand": 200, "socket: send EPERM": 2}


@pytest.mark.virtual_time
async def test_closing_flushes_delayed_datagrams():
    wire, transport = open_faulty(sent=Faults(delay_s=1.0))
    transport.send(b"farewell", THERE)
    transport.close()
    assert [data for _, data in wire.sent] == [b"farewell"] and wire.closed
    assert transport.local_addresses == (HERE,)


async def exchange(count, step_s, **faults):
    """Send and receive numbered datagrams at the same instants, and return each direction's delays in order."""
    wire, transport = open_faulty(**faults)
    found, began = [], trio.current_time()
    async with trio.open_nursery() as nursery:
        nursery.start_soon(reader, transport, found)
        for number in range(count):
            await trio.sleep_until(began + number * step_s)
            transport.send(b"%d" % number, THERE)
            wire.arrive(b"%d" % number)
        await trio.sleep(2)
        nursery.cancel_scope.cancel()
    for datagrams in (wire.sent, found):
        assert all(int(a) < int(b) for (_, a), (_, b) in itertools.pairwise(datagrams))
    assert len(wire.sent) + len(found) + transport.counters.get("faults: lost on demand", 0) == 2 * count
    return [[at - began - int(data) * step_s for at, data in datagrams] for datagrams in (wire.sent, found)]


@pytest.mark.virtual_time
async def test_a_stall_holds_both_directions_at_once_and_releases_them_in_order():
    sent, received = await exchange(300, 0.05, stall_s=0.5, stall_every_s=3)
    near(sent, received)
    assert 0.45 <= max(sent) <= 0.5
    assert statistics.median(sent) == pytest.approx(0, abs=1e-6)


@pytest.mark.slow
@pytest.mark.virtual_time
async def test_a_profile_applies_in_addition_to_the_other_faults():
    sent, received = await exchange(600, 0.02, profile="CROWDED", sent=Faults(delay_s=1.0))
    assert len(sent) + len(received) < 1200
    assert 1.002 <= min(sent) <= 1.003 and 0.002 <= min(received) <= 0.003
    assert max(received) > 0.05
