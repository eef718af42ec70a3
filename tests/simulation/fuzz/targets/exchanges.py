"""Fuzz targets for both sides of the short code protocol, for the game list, and for LAN announcements."""

import random
from collections import Counter

from failover.encoding.displayed_text import displayed_title
from failover.errors import MalformedBytes
from failover.net import addresses
from failover.net.addresses import Address
from failover.net.lan import announcements as discovery
from failover.net.lan import short_code_exchange, short_code_server, short_code_text
from failover.net.lan.short_code_client import QUERY_INTERVAL_S, TRIALS_MAX, CodeClient
from failover.net.lan.short_code_exchange import (
    ANSWER,
    CONFIRM,
    HERE,
    LIST,
    LISTED,
    OPEN,
    SEEK,
    SIZES,
    TICKET,
    TITLE_SIZE_MAX,
    WRONG,
    datagram,
    listing,
    split_untrusted,
)
from failover.net.lan.short_code_list import ANSWERS_MAX, CodeLister
from failover.net.lan.short_code_server import CodeServer
from tests.simulation.fuzz.support.feed import Feed, Row
from tests.simulation.fuzz.support.world import IDS, NOW
from tests.simulation.fuzz.targets.parsers import TICKET as REAL_TICKET

CODE = "K7QF-3MDA"
PLACES = [Address(f"192.168.1.{n}", 40_000) for n in range(1, 6)]
WAITS_S = (0.0, 0.4, 1.0, 5.1, 21.0)
COUNTERS_MAX = 20
ENTRY_KEY = b"g" * 32


class RecordedTraffic:
    """Records sent datagrams, and counts the bytes sent to and received from each address."""

    def __init__(self) -> None:
        self.sent: list[tuple[bytes, Address]] = []
        self.out: Counter[Address] = Counter()
        self.came: Counter[Address] = Counter()

    def transmit(self, data: bytes, target: Address) -> None:
        """Record a sent datagram, and check that it is well-formed."""
        assert datagram(*split_untrusted(data)) == data
        self.sent.append((data, target))
        self.out[target] += len(data)


def formed(kind: int, nonce: bytes, body: bytes) -> bytes:
    """Build a datagram with a valid header and size around an arbitrary body."""
    size = SIZES[kind]
    return (short_code_exchange.MAGIC + bytes([kind, 0, 0, 0]) + nonce + body).ljust(size, b"\0")[:size]


def giver(data: bytes) -> None:
    """Fuzz the short code server. It must never reveal the ticket, or send more bytes than it received.

    Inputs of odd length run against a listed game. An unlisted game must not reveal its code either.
    """
    feed, line, now = Feed(data), RecordedTraffic(), NOW
    dice = random.Random(1)
    title = "Ada" if len(data) % 2 else ""
    side = CodeServer(code=CODE, ticket=REAL_TICKET.text(), uses=2, valid_until=NOW + 600, entropy=dice.randbytes,
                 transmit=line.transmit, title=title)  # fmt: skip
    for _ in range(24):
        if feed.is_over:
            break
        what, source = feed.byte() % 4, feed.choice(PLACES)
        if what == 0:
            now += feed.choice(WAITS_S)
            side.tick(now)
            assert not side.deadline <= now or side.is_over(now) or side.deadline == now
        else:
            raw = _for_giver(feed, side, source, now, is_raw=what == 1)
            line.came[source] += len(raw)
            side.datagram_received(raw, source, now)
        check_giver(side, line)


def _for_giver(feed: Feed, side: CodeServer, source: Address, now: float, *, is_raw: bool) -> bytes:
    if is_raw:
        return feed.piece(1_300)
    kind, nonce, body = feed.choice((SEEK, OPEN, CONFIRM, LIST)), bytes([feed.byte() % 4]) * 16, feed.piece(64)
    if kind == OPEN and feed.byte() % 2:
        body = side._cookie(source, now) + body
    return formed(kind, nonce, body)


def check_giver(side: CodeServer, line: RecordedTraffic) -> None:
    """Check the server's table sizes, its secrecy and its amplification limit."""
    assert len(side._exchanges) <= short_code_server.EXCHANGES_MAX + 2
    assert len(side._failures) <= short_code_server.SOURCES_MAX
    assert len(side.counters) <= COUNTERS_MAX
    assert side.uses == 2, "a client without the code consumed a use"
    assert not any(raw[4] == TICKET for raw, _ in line.sent)
    assert side.title or not any(raw[4] == LISTED or CODE.encode() in raw for raw, _ in line.sent)
    for place, size in line.out.items():
        assert size <= line.came[place]


def seeker(data: bytes) -> None:
    """Fuzz the short code client. It must try at most 32 servers, and accept no ticket without the right code."""
    feed, line, now, calls = Feed(data), RecordedTraffic(), NOW, []
    dice = random.Random(2)
    side = CodeClient(code=CODE, entropy=dice.randbytes, transmit=line.transmit, call=calls.append, now=now)
    other = random.Random(3)
    elses = CodeServer(code="0000-0000", ticket="failover1-not", uses=9, valid_until=NOW + 600,
                      entropy=other.randbytes, transmit=line.transmit)  # fmt: skip
    assert elses.uses == 9
    for _ in range(24):
        if feed.is_over:
            break
        what, source = feed.byte() % 4, feed.choice(PLACES)
        if what == 0:
            now = min(now + feed.choice(WAITS_S), side.over_at)
            while side.deadline <= now < side.over_at:
                before = side.deadline
                side.tick(now)
                assert side.deadline > before
        elif what == 1:
            side.datagram_received(feed.piece(1_300), source, now)
        else:
            kind, body = feed.choice((HERE, ANSWER, TICKET, WRONG)), feed.piece()
            trial = side._trials.get(source)
            nonce = side._nonce if kind == HERE or trial is None else trial.nonce
            side.datagram_received(formed(kind, nonce, body), source, now)
        assert side.server_count <= TRIALS_MAX and len(side.counters) <= COUNTERS_MAX
        assert side.ticket is None
        assert {target for _, target in line.sent} <= set(PLACES)
        assert len(calls) <= 1 + (now - NOW) / QUERY_INTERVAL_S


def lister(data: bytes) -> None:
    """Fuzz the game lister. The list must stay bounded, and its titles must be safe to display."""
    feed, now, calls = Feed(data), NOW, []
    side = CodeLister(within_s=1.0, entropy=random.Random(4).randbytes, call=calls.append, now=now)
    for _ in range(64):
        if feed.is_over:
            break
        what, source = feed.byte() % 4, Address("192.168.1.9", 1 + feed.byte())
        if what == 0:
            now = min(now + feed.choice((0.0, 0.2, 0.6)), side.over_at)
            while side.deadline <= now < side.over_at:
                side.tick(now)
        elif what == 1:
            side.datagram_received(feed.piece(200), source, now)
        else:
            side.datagram_received(formed(LISTED, side._nonce, feed.piece(120)), source, now)
        assert len(side._games) <= ANSWERS_MAX and len(side.counters) <= COUNTERS_MAX and len(calls) <= 3
    games = side.games
    assert games == tuple(sorted(games)) and len({(game.title, game.code) for game in games}) == len(games)
    for game in games:
        assert game.title == displayed_title(game.title) and 1 <= len(game.title.encode()) <= TITLE_SIZE_MAX
        assert short_code_text.parse(game.code) == game.code


def announcements(data: bytes) -> None:
    """Fuzz LAN announcements, with both valid and invalid MACs."""
    feed, members = Feed(data), [IDS["alice"], IDS["carol"]]
    recogniser = discovery.AnnouncementListener(
        IDS["bob"], lambda: (ENTRY_KEY, b"o" * 32), lambda: members, allow_loopback=bool(feed.byte() & 1)
    )
    now = NOW
    for _ in range(60):
        if feed.is_over:
            break
        now += feed.choice((0.0, 0.01, 1.0))
        whose = feed.choice((None, *members, IDS["bob"], IDS["dave"]))
        raw = feed.piece(200)
        if whose is not None:
            random_part, packed = raw[:16].ljust(16, b"r"), raw[16:]
            raw = bytes([discovery.VERSION]) + random_part + packed
            raw += discovery._mac(ENTRY_KEY, random_part, packed, whose)
            _check_split(raw)
        found = recogniser.on_announcement(raw, now)
        assert found is None or (found == whose and found in members)
        assert len(recogniser._seen) <= discovery.SEEN_MAX and len(recogniser._found) <= len(members)
        assert len(recogniser.counters) <= COUNTERS_MAX
        for member in members:
            near = recogniser.addresses_of(member)
            assert len(near) <= discovery.ADDRESSES_MAX
            assert all(discovery.is_lan_address(each, allow_loopback=True) for each in near)


def _check_split(raw: bytes) -> None:
    try:
        random_part, _, listed, mac = discovery._split_untrusted(raw)
    except MalformedBytes:
        return
    assert bytes([discovery.VERSION]) + random_part + addresses.pack_list(listed) + mac == raw


def giver_seeds() -> list[bytes]:
    """Return seeds that include a client guessing wrong three times from two addresses."""
    row = Row()
    for nonce in range(3):
        row.choices(2, nonce % 2, 0, nonce).piece(b"")
        row.choices(2, nonce % 2, 1, nonce).piece(b"\x05" * 32).choices(1)
        row.choices(2, nonce % 2, 2, nonce).piece(b"m" * 32)
        row.choices(0, 0, 3)
    return [row.done(), Row().choices(1, 0).piece(datagram(SEEK, b"n" * 16, b"")).done(), *_asked()]


def _asked() -> list[bytes]:
    """Return list queries of odd and even length, to reach both a listed and an unlisted server."""
    rows = [Row().choices(2, 0, 3, 1).piece(b"").choices(*more) for more in ((), (0,))]
    return [row.done() for row in rows]


def seeker_seeds() -> list[bytes]:
    """Return seeds with servers that have other codes, and with garbage."""
    element = bytes.fromhex("5866666666666666666666666666666666666666666666666666666666666666")
    row = Row().choices(0, 0, 1)
    for place in range(3):
        row.choices(2, place, 0).piece(b"c" * 16).choices(2, place, 1).piece(element)
        row.choices(2, place, 2).piece(b"t" * 1128).choices(0, 0, 2)
    return [row.done(), Row().choices(1, 0).piece(bytes(64)).done()]


def lister_seeds() -> list[bytes]:
    """Return seeds with many games, and with titles that are unsafe to display."""
    row = Row().choices(0, 0, 1)
    for place, title in enumerate(("Ada", "\u202eAda", "\x1b[2J", "", "B" * TITLE_SIZE_MAX)):
        row.choices(2, place).piece(listing(f"0000-000{place}", title)).choices(0, 0, 1)
    row.choices(1, 9).piece(datagram(LISTED, bytes(16), listing(CODE, "forged")))
    full = Row()
    for place in range(40):
        full.choices(2, place).piece(listing(CODE, f"game {place}"))
    return [row.done(), full.done()]


def announcement_seeds() -> list[bytes]:
    """Return a seed with announcements of IPv4 and IPv6 addresses for each member."""
    packed = addresses.pack_list((Address("192.168.1.7", 7777), Address("fe80::7", 7777)))
    far = addresses.pack_list((Address("8.8.8.8", 7777),))
    row = Row().choices(0)
    for whose in range(5):
        row.choices(2, whose).piece(b"r" * 16 + packed).choices(0, whose).piece(b"q" * 16 + far)
    return [row.done()]
