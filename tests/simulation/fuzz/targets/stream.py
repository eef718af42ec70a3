"""Feeds invalid messages to the parsers of streamed ticks, to a receiver, and to the host's flow control."""

from contextlib import suppress

from failover import MalformedBytes
from failover.rooms.protocol.streamed import StreamedState, parse_streamed_untrusted
from failover.rooms.stream import bases, messages
from failover.rooms.stream.flow import Flow
from failover.rooms.stream.messages import Fragment, Report, parse_fragment_untrusted, parse_report_untrusted
from failover.rooms.stream.receiver import PENDING_MAX, Assembler, Reporter
from tests.simulation.fuzz.support.feed import Feed, Row

STATE = StreamedState(b"game", b"branch", 9, 1.5, 3, 4, b"", (7, 0), 8).encode()
(DELTA,) = messages.split_delta(-1, [(0, 4), b"new"])
REPORT = Report(0, 100, messages.RATE_MIN, (-1, 2)).encode()
PAUSES_S = (0.0, 0.001, 0.03, 0.2, 5.0, 1e6)


def parser_seeds() -> list[bytes]:
    return [STATE, DELTA, REPORT, Fragment(1, 2, 0, 3, 0, 1, DELTA).encode()]


def parsers(data: bytes) -> None:
    with suppress(MalformedBytes):
        assert parse_fragment_untrusted(data).encode() == data
    with suppress(MalformedBytes):
        assert parse_report_untrusted(data).encode() == data
    with suppress(MalformedBytes):
        messages.parse_delta_untrusted(data)
    with suppress(MalformedBytes):
        state = parse_streamed_untrusted(data)
        assert parse_streamed_untrusted(state.encode()) == state


def receiver_seeds() -> list[bytes]:
    seeds = []
    for pause, total in ((1, 2), (2, 2), (3, 3)):
        row = Row()
        for number in range(1, 33):
            for position, data in enumerate((DELTA[:5], DELTA[5:])):
                fragment = Fragment(16_000 * number, 900 * number, messages.KEEP, number, position, total, data)
                row.choices(pause).piece(fragment.encode())
        seeds.append(row.done())
    return seeds


def receiver(data: bytes) -> None:
    """States arrive in order, memory stays bounded, and the host can parse every report."""
    feed = Feed(data)
    now = 0.0
    kept = bases.Bases()
    kept.add(-1, STATE)
    delivered: list[int] = []
    assembler = Assembler(kept, lambda _: delivered.append(fragment.number))
    reporter = Reporter(kept, now)
    while not feed.is_over:
        now += feed.choice(PAUSES_S)
        try:
            fragment = parse_fragment_untrusted(feed.piece())
        except MalformedBytes:
            continue
        assembler.add(fragment)
        if report := reporter.answer(fragment, now):
            assert parse_report_untrusted(report.encode()) == report
        assert len(assembler._pending) <= PENDING_MAX
        assert len(kept.states) <= bases.COUNT_MAX
    assert delivered == sorted(set(delivered))


def flow_seeds() -> list[bytes]:
    return [Row().choices(2).piece(REPORT).done() * 4]


def flow(data: bytes) -> None:
    feed = Feed(data)
    now = 0.0
    link = Flow(0.0, now)
    while not feed.is_over:
        now += feed.choice(PAUSES_S)
        for message in link.pack(1, [DELTA] if link.is_ready(1, now) else [], 0, now):
            parse_fragment_untrusted(message)
        with suppress(MalformedBytes):
            link.on_report(parse_report_untrusted(feed.piece()), now)
