"""Feeds invalid packets to a tunnel's parser and channel, and arbitrary bytes to the check of web pages."""

from contextlib import suppress

from failover import MalformedBytes
from failover.hosting.carrier import packets
from failover.hosting.carrier.channel import Channel
from failover.hosting.carrier.origins import OriginCheck
from failover.hosting.carrier.outbox import INCOMPLETE_MAX, Outbox, Reassembly
from failover.hosting.carrier.packets import End, Frame, Hello, Kind, Segment, encode, parse_untrusted
from failover.worlds import SavedWorld, seal, unseal_untrusted
from failover.worlds.annotated.conversion import Mismatch
from tests.simulation.fuzz.support.feed import Feed, Row

PAUSES_S = (0.0, 0.001, 0.03, 0.2, 5.0, 1e6)
FRAMES = (
    Frame(Kind.OPEN, 1),
    Frame(Kind.PART, 1, b"part"),
    Frame(Kind.DATA, 1, b"data"),
    Frame(Kind.CREDIT, 1, packets.CREDIT.pack(9)),
    Frame(Kind.DATAGRAM, 2, packets.FRAGMENT.pack(1, 0, 2) + b"first"),
    Frame(Kind.DATAGRAM, 2, packets.FRAGMENT.pack(1, 1, 2) + b"second"),
    Frame(Kind.FIN, 1),
)
SEGMENTS = [encode(Segment(1, number, 6, 0.01, True, False, number, each)) for number, each in enumerate(FRAMES)]


def parser_seeds() -> list[bytes]:
    request = b"GET / HTTP/1.1\r\nUser-Agent: Mozilla/5\r\nHost: a\r\nOrigin: http://[::1]:8\r\n\r\n"
    world = seal(SavedWorld(b"data", "shape", b"constants", 2))
    return [encode(Hello(1, bytes(8), bytes(16))), encode(End(1)), *SEGMENTS, request, world]


def parsers(data: bytes) -> None:
    with suppress(MalformedBytes):
        packet = parse_untrusted(data)
        assert parse_untrusted(encode(packet)) == packet
    with suppress(Mismatch):
        unseal_untrusted(data)
    check = OriginCheck(["https://example.org"])
    is_allowed = check.allows(data[:20]) and check.allows(data[20:])
    assert is_allowed != bool(check.refused)


def channel_seeds() -> list[bytes]:
    seeds = []
    for segments in (SEGMENTS, SEGMENTS[::-1]):
        row = Row()
        for segment in segments:
            row.choices(2).piece(segment)
        seeds.append(row.done())
    return seeds


def channel(data: bytes) -> None:
    """Memory stays bounded, the timer never spins, and the peer can parse every segment."""
    feed = Feed(data)
    now = 0.0
    outbox = Outbox()
    end = Channel(1, outbox, 1e6, now)
    reassembly = Reassembly()
    while not feed.is_over:
        now += feed.choice(PAUSES_S)
        outbox.add(Frame(Kind.DATA, 1, bytes(3_000)))
        outbox.add_datagram(1, b"datagram", now)
        with suppress(MalformedBytes):
            packet = parse_untrusted(feed.piece())
            for frame in end.receive_untrusted(packet, now) if isinstance(packet, Segment) else ():
                if frame.kind is Kind.DATAGRAM:
                    reassembly.add_untrusted(frame.data)
        for segment in end.take_segments(now):
            assert parse_untrusted(encode(segment)).frame == segment.frame
        assert end.deadline > now
        assert max(len(end._early), len(end._unacknowledged)) <= packets.WINDOW
        assert end._in_flight_size == sum(each.size for each in end._in_flight.values())
        assert len(reassembly._incomplete) <= INCOMPLETE_MAX
