"""Fuzz targets for the relay's parsers and its server, and for a joiner's client that faces a malicious relay."""

from contextlib import suppress

from failover.errors import BadAddress, BadTicket, MalformedBytes
from failover.net.addresses import Address
from failover.net.datagram import DATAGRAM_SIZE_MAX
from failover.net.lan import short_code_exchange, short_code_text
from failover.net.lan.short_code_relay import CodeLookup
from failover.net.relay import names, protocol
from failover.net.relay.protocol import TARGET_SIZE, Operation
from failover.net.relay.quotas import Limits
from failover.net.relay.slots import CLAIMS_PER_CLIENT_MAX
from tests.simulation.fuzz.support.feed import Feed, Row
from tests.simulation.fuzz.targets.exchanges import CODE, formed
from tests.unit.net.support.relay_world import RELAY, RelayWorld

STEPS_MAX = 24
CLIENTS_MAX = 5
SPOOFED = Address("11.9.9.9", 5000)
SLOT, TOKEN = b"\0\0\0\1", b"t" * 16
RAW, MUTATED, SEALED, WAIT, REGISTER = range(5)
WAITS_S = (0.05, 1.0, 11.0)
_SESSION = protocol.Session(bytes(32), bytes(4), bytes(16), is_client=False)


def parsers(data: bytes) -> None:
    """Fuzz the parsers of datagrams, relay names and internet codes. Accepted input must round-trip."""
    with suppress(MalformedBytes):
        kind, fields = protocol.split_untrusted(data)
        assert protocol.pack(kind, *fields) == data
    if protocol.is_sealed(data):
        with suppress(MalformedBytes):
            raise AssertionError(f"a forgery was accepted: {_SESSION.open_untrusted(data)}")
    text = data.decode(errors="surrogateescape")
    parsed: tuple[names.RelayName, ...] = ()
    with suppress(BadAddress):
        parsed = names.parse_list(text)
    assert all(names.parse(str(each)).host == each.host for each in parsed)
    with suppress(BadTicket):
        slot, code = short_code_text.split(text)
        assert len(code) == len(CODE) and (slot is None or int.from_bytes(slot, "big") < 2**20)


def parser_seeds() -> list[bytes]:
    """Return a datagram of each size, some relay names and a code."""
    sizes = (96, 68, 100, 67, 32, 45, 32)
    datagrams = [bytes([kind, 1]).ljust(size, b"\0") for kind, size in zip(protocol.TYPES, sizes, strict=True)]
    return [*datagrams, b"key@relay.example.org:7790, [2001:db8::1]:5; 203.0.113.5 ::1", b"t9xb k7qf-3mda"]


def _mutated(feed: Feed, world: RelayWorld) -> bytes:
    """Return an earlier datagram in which some bytes are overwritten."""
    data, at, patch = feed.choice(world.log)[1], feed.byte(), feed.piece(32)
    return data[:at] + patch + data[at + len(patch) :]


def server(data: bytes) -> None:
    """Fuzz the relay as a spoofing attacker who sees all traffic, and as a registered client.

    The relay must amplify nothing, keep its tables consistent and bounded, and keep serving an honest game.
    """
    feed, world = Feed(data), RelayWorld(limits=Limits(clients=CLIENTS_MAX))
    ada, ben, attacker = world.add(), world.add(), world.add()
    ada.set_claims({SLOT: TOKEN}, world.now)
    world.run()
    for _ in range(STEPS_MAX):
        if feed.is_over:
            break
        action = feed.byte() % 5
        if action in (RAW, MUTATED):
            raw = feed.piece(1_300) if action == RAW else _mutated(feed, world)
            source, before = feed.choice((SPOOFED, ada.address, attacker.address)), world.bytes_to(SPOOFED)
            world.send(source, raw)
            world.run()
            assert world.bytes_to(SPOOFED) - before <= len(raw)
        elif action == SEALED:
            known = (ben.mailbox, attacker.mailbox, SLOT + bytes(8), SLOT + bytes(4) + ben._session.index)
            operation, target = feed.byte(), feed.choice((*known, None)) or feed.piece(TARGET_SIZE)
            attacker.send(operation, target.ljust(TARGET_SIZE, b"\0"), feed.piece(DATAGRAM_SIZE_MAX), world.now)
            world.run()
        elif action == WAIT:
            world.run(feed.choice(WAITS_S))
        else:
            attacker = world.add(attacker.address.ip)
        _check_tables(world)
    assert world.delivers(ada, ben) and ada.claims == {SLOT: True}
    assert world.server._slots.get(SLOT).token == TOKEN


def _check_tables(world: RelayWorld) -> None:
    relay = world.server
    assert len(relay._clients) == len(relay._mailboxes) <= CLIENTS_MAX
    assert sum(network.clients for network in relay._networks.values()) == len(relay._clients)
    assert relay._slots._claims.keys() <= relay._clients.keys()
    assert relay.slot_count <= CLAIMS_PER_CLIENT_MAX * len(relay._clients)
    assert len(relay.dropped) <= 20


def server_seeds() -> list[bytes]:
    """Return one input for each type of datagram and each operation, and a few replays."""
    raw = [Row().choices(RAW).piece(bytes([kind, 1, 0, 0]) + bytes(92)).choices(0) for kind in protocol.TYPES]
    replays = [Row().choices(MUTATED, number, 0).piece(b"").choices(1, WAIT, 1) for number in range(14)]
    sealed = [Row().choices(SEALED, each, 2).piece(TOKEN[::-1].upper()).choices(REGISTER) for each in Operation]
    return [row.done() for row in (*raw, *replays, *sealed)]


def client(data: bytes) -> None:
    """Fuzz a joiner's code lookup as a malicious relay. The lookup must never raise or produce a ticket."""
    feed, world = Feed(data), RelayWorld()
    joiner = world.add()
    lookup = CodeLookup(joiner, SLOT, CODE, world.rng.randbytes, world.now)
    session = world.server._clients[joiner._session.index].session
    world.is_up = False
    for _ in range(STEPS_MAX):
        lookup.tick(world.now)
        if feed.is_over:
            break
        action = feed.byte() % 5
        if action in (RAW, MUTATED):
            raw = feed.piece(1_300) if action == RAW else _mutated(feed, world)
        elif action == SEALED:
            target = SLOT + bytes([feed.byte() % 3]) * 8
            raw = session.seal(feed.byte(), target, feed.piece(DATAGRAM_SIZE_MAX))
        elif action == REGISTER:  # a reply that passes the first checks of the short code exchange
            nonces = [lookup._seeker._nonce, *(trial.nonce for trial in lookup._seeker._trials.values())]
            reply = formed(feed.choice(list(short_code_exchange.SIZES)), feed.choice(nonces), feed.piece(64))
            raw = session.seal(Operation.ANSWER, SLOT + bytes([feed.byte() % 3]) * 8, reply)
        else:
            world.run(feed.choice(WAITS_S))
            continue
        joiner.datagram_received(raw, RELAY, world.now)
    assert lookup.ticket is None and "\n" not in lookup.problem
    assert len(joiner.counters) <= 8 and not joiner.claims


def client_seeds() -> list[bytes]:
    """Return one input for each operation, and the start of an exchange."""
    sealed = [Row().choices(SEALED, 0, each).piece(b"\1").choices(WAIT, 1) for each in Operation]
    exchange = Row().choices(REGISTER, 1, 0).piece(b"c" * 16).choices(0, REGISTER, 3, 1).piece(b"e" * 32)
    return [row.done() for row in (*sealed, exchange, Row().choices(WAIT, 2, WAIT, 2, MUTATED, 1, 0))]
