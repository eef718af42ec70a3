"""The short code exchange gives the ticket to a client with the right code, and reveals nothing to other
clients.
"""

import hmac
import random
from collections import Counter

import pytest

from failover.net.addresses import Address
from failover.net.lan import short_code_exchange, short_code_server
from failover.net.lan.short_code_client import SEARCH_S, SEARCH_TIMEOUT_S, TRIALS_MAX
from failover.net.lan.short_code_exchange import (
    CONFIRM,
    HERE,
    LIST,
    LISTED,
    MATCHED,
    OPEN,
    SEEK,
    SIZES,
    WRONG,
    datagram,
)
from failover.net.lan.short_code_server import EXCHANGES_MAX, GUESS_BURST, GUESS_INTERVAL_S, CodeServer
from tests.support.tiers import slow
from tests.unit.net.support.short_code_world import CODE, TICKET, CodeLan

STRANGER = Address("192.168.1.66", 6666)


def sent(lan: CodeLan, kind: int) -> list[bytes]:
    return [data for data, _, _ in lan.log if data[4] == kind]


def test_a_client_with_the_right_code_gets_the_ticket():
    lan = CodeLan()
    giver, seeker = lan.giver(), lan.seeker()
    lan.run(0.1)
    assert seeker.ticket == TICKET + "1"
    assert giver.uses == 0 and not giver.counters and not seeker.counters


@pytest.mark.parametrize("seed", range(5))
def test_the_exchange_completes_despite_packet_loss(seed):
    lan = CodeLan(seed, loss=0.3)
    giver, seeker = lan.giver(), lan.seeker()
    lan.run(SEARCH_TIMEOUT_S)
    assert seeker.ticket == TICKET + "1" and giver.uses == 0


def test_duplicated_datagrams_consume_only_one_use():
    lan = CodeLan()
    lan.meddle = lambda data, source, target: [data, data]
    giver, seeker = lan.giver(uses=2), lan.seeker()
    lan.run(1)
    assert seeker.ticket == TICKET + "1" and giver.uses == 1


@pytest.mark.parametrize("lost", [0, 3])
def test_a_wrong_code_is_rejected_within_three_seconds_and_counts_as_one_guess(lost):
    lan = CodeLan()
    lan.meddle = lambda data, source, target: [] if data[4] == WRONG and len(sent(lan, WRONG)) <= lost else [data]
    giver, seeker = lan.giver(), lan.seeker(code="K7QF-3MDB")
    lan.run(3)
    assert seeker.over_at < lan.now
    assert seeker.ticket is None and seeker.server_count == 1
    assert giver.uses == 1 and giver.counters["code: confirm: wrong code"] == 1
    assert not sent(lan, short_code_exchange.TICKET)
    assert len(sent(lan, CONFIRM)) == lost + 1


def test_a_client_waits_for_an_older_server_that_sends_no_rejection():
    lan = CodeLan()
    lan.meddle = lambda data, source, target: [] if data[4] == WRONG else [data]
    lan.giver()
    began, seeker = lan.now, lan.seeker(code="K7QF-3MDB")
    lan.run(3)
    assert seeker.over_at == began + SEARCH_TIMEOUT_S > began + 2 * GUESS_INTERVAL_S


@pytest.mark.slow
@pytest.mark.parametrize("computers", [1, 15])
@pytest.mark.long
def test_five_games_that_are_joined_at_once_do_not_slow_each_other(computers):
    lan = CodeLan()
    for game in range(5):
        lan.giver(game, code=f"0000-000{game}", uses=3)
    seekers = [lan.seeker(20 + n % computers, code=f"0000-000{n % 5}", port=5000 + n) for n in range(15)]
    lan.run(0.05)
    assert [seeker.ticket for seeker in seekers] == [f"{TICKET}{n % 5}" for n in range(15)]


@pytest.mark.parametrize("seed", [0, *slow(*range(1, 20))])
def test_rejections_by_other_games_do_not_end_the_search_on_a_lossy_network(seed):
    lan = CodeLan(seed, loss=0.3)
    lan.giver(2, code="0000-0000")
    lan.giver()
    seeker = lan.seeker()
    lan.run(SEARCH_TIMEOUT_S)
    assert seeker.ticket == TICKET + "1"


def test_a_code_still_works_after_a_wrong_guess():
    """If one wrong guess revoked the code, any computer on the LAN could revoke every open code."""
    lan = CodeLan()
    lan.giver()
    lan.seeker(8, code="0000-0000")
    lan.run(1)
    seeker = lan.seeker(9)
    lan.run(SEARCH_TIMEOUT_S)
    assert seeker.ticket == TICKET + "1"


@pytest.mark.slow
def test_after_a_burst_only_one_wrong_guess_is_checked_every_five_seconds():
    lan = CodeLan()
    giver = lan.giver(valid_s=9_000)
    lan.run(3_600)  # an idle server must not save up more than the burst
    for number in range(20, 120):
        lan.seeker(number, code="0000-0000")
        lan.run(0.25)
    assert giver.counters["code: confirm: wrong code"] == GUESS_BURST + 25 // GUESS_INTERVAL_S - 1


@pytest.fixture
def no_burst(monkeypatch):
    """Make the first wrong guess start a pause, as if the burst had been spent."""
    monkeypatch.setattr(short_code_server, "GUESS_BURST", 1)


def test_right_codes_do_not_wait_for_each_other():
    lan = CodeLan()
    giver = lan.giver(uses=6)
    seekers = [lan.seeker(number) for number in range(20, 26)]
    lan.run(1.0)
    assert all(seeker.ticket for seeker in seekers) and giver.uses == 0


@pytest.mark.slow
def test_a_persistent_guesser_does_not_lock_out_other_clients(no_burst):
    lan = CodeLan()
    giver = lan.giver()
    for port in range(5000, 5040):  # one computer that always has guesses queued
        lan.seeker(66, code="0000-0000", port=port)
        lan.run(1.0)
    assert giver.counters["code: confirm: wrong code"] >= 8
    seeker = lan.seeker(9)
    began = lan.now
    for port in range(6000, 6012):
        lan.seeker(66, code="0000-0000", port=port)
        lan.run(0.5)
        if seeker.ticket:
            break
    assert seeker.ticket and lan.now - began <= GUESS_INTERVAL_S + 0.5


def test_a_code_expires_after_its_uses_or_its_lifetime():
    lan = CodeLan()
    giver = lan.giver(uses=1, valid_s=30.0)
    lan.seeker(8)
    lan.run(1)
    late = lan.seeker(9)
    lan.run(SEARCH_TIMEOUT_S)
    assert late.ticket is None and late.server_count == 0
    lan.run(20)
    assert giver.is_over(lan.now)
    other = lan.giver(2, valid_s=30.0)
    lan.run(31)
    assert other.is_over(lan.now)
    lan.ends[Address("192.168.1.2", 4000)] = other
    too_late = lan.seeker(10)
    lan.run(SEARCH_TIMEOUT_S)
    assert too_late.ticket is None and too_late.server_count == 0


def test_the_code_selects_among_several_games_on_one_lan():
    lan = CodeLan()
    others = [lan.giver(number, code=f"0000-000{number}") for number in (2, 3, 4)]
    lan.giver(1)
    seeker = lan.seeker()
    lan.run(1)
    assert seeker.ticket == TICKET + "1"
    assert all(other.uses == 1 for other in others)


@pytest.mark.parametrize(("application_id", "unused"), [("cards", LISTED), ("", MATCHED)])
def test_no_reply_is_larger_than_its_request(application_id, unused):
    lan = CodeLan()
    lan.giver(title="Ada", uses=2, application_id=application_id)
    lan.seeker(8, code="0000-0000")
    lan.run(3)
    lan.seeker()
    lan.run(1)
    lan.lister(application_id=application_id)
    lan.run(1)
    giver_address = Address("192.168.1.1", 4000)
    question = None
    for data, source, _ in lan.log:
        if source == giver_address:
            assert len(data) <= len(question)
        else:
            question = data
    assert {data[4] for data, _, _ in lan.log} == set(SIZES) - {unused}, "the test must cover every datagram type"


@pytest.mark.slow
def test_one_changed_byte_anywhere_gives_no_ticket_and_harms_nothing():
    for kind in set(SIZES) - {LIST, LISTED, MATCHED, WRONG}:  # a right code causes none of these
        for place in random.Random(kind).sample(range(SIZES[kind]), min(SIZES[kind], 6)):
            lan = CodeLan()
            spoilt = []

            def meddle(data, source, target, kind=kind, place=place, spoilt=spoilt):
                if data[4] != kind or spoilt:
                    return [data]
                spoilt.append(True)
                return [data[:place] + bytes([data[place] ^ 0x41]) + data[place + 1 :]]

            lan.meddle = meddle
            giver, first = lan.giver(), lan.seeker(8)
            lan.run(SEARCH_TIMEOUT_S)
            assert spoilt
            if first.ticket is None:  # the exchange failed, but the code must still work
                second = lan.seeker(9)
                lan.run(SEARCH_TIMEOUT_S)
                assert second.ticket == TICKET + "1"
            else:
                assert first.ticket == TICKET + "1"
            assert giver.uses == 0


def test_truncated_and_random_datagrams_are_dropped_unanswered():
    lan = CodeLan()
    giver, seeker = lan.giver(), lan.seeker()
    lan.run(1)
    whole = list({data[4]: data for data, _, _ in lan.log}.values())
    dice, before = random.Random(1), len(lan.log)
    for data in whole:
        for size in range(0, len(data), 7):
            giver.datagram_received(data[:size], STRANGER, lan.now)
            seeker.datagram_received(data[:size], STRANGER, lan.now)
        giver.datagram_received(data + b"\0", STRANGER, lan.now)
    for _ in range(2_000):
        giver.datagram_received(dice.randbytes(dice.choice(list(SIZES.values()))), STRANGER, lan.now)
    assert len(lan.log) == before
    assert set(giver.counters) == {"code: not of this protocol"}


def test_reflecting_a_clients_own_messages_proves_nothing():
    """An attacker that echoes the client's messages does not prove knowledge of the code."""
    lan = CodeLan()
    seeker = lan.seeker()
    mirror = Address("192.168.1.77", 4000)
    kinds = {SEEK: HERE, OPEN: short_code_exchange.ANSWER, CONFIRM: short_code_exchange.TICKET}

    def reflect(data: bytes, source: Address) -> None:
        kind, nonce, body = short_code_exchange.split_untrusted(data)
        size = {HERE: 16, short_code_exchange.ANSWER: 32}.get(kinds[kind], 1128)
        lan.send(datagram(kinds[kind], nonce, body[-size:].ljust(size, b"\0")), mirror, source)

    lan.ends[mirror] = reflect
    lan.send(sent_seek(lan, seeker), lan.address_of(seeker), mirror)
    lan.run(SEARCH_TIMEOUT_S - 1)
    assert seeker.ticket is None and seeker.counters["code: no element, or our own"] >= 1
    assert not sent(lan, CONFIRM), "the client must recognize its own element before sending a proof"


def sent_seek(lan: CodeLan, seeker) -> bytes:
    called: list[bytes] = []
    seeker._broadcast = called.append
    lan.run(0.1)
    return called[0]


def test_replaying_a_recorded_exchange_gains_nothing():
    lan = CodeLan()
    giver, seeker = lan.giver(uses=2), lan.seeker()
    lan.run(1)
    assert seeker.ticket
    recorded = [data for data, source, _ in lan.log if source == lan.address_of(seeker)]
    giver_address, uses = lan.address_of(giver), giver.uses
    heard: list[bytes] = []
    lan.ends[STRANGER] = lambda data, source: heard.append(data)
    for again in (0.0, 25.0):  # before and after the server forgets the exchange
        lan.run(again)
        for data in recorded:
            lan.send(data, STRANGER, giver_address)
        lan.run(1)
    assert {data[4] for data in heard} <= {HERE}, "a replay may get a cookie, but nothing else"
    assert giver.uses == uses
    second = lan.seeker(10)  # the server's recorded replies must not satisfy another client
    replies = [data for data, source, _ in lan.log if source == giver_address]
    for data in replies:
        second.datagram_received(data, giver_address, lan.now)
    assert second.server_count == 0 and second.ticket is None


def test_without_the_cookie_nothing_is_computed_or_kept():
    lan = CodeLan()
    giver = lan.giver()
    for number in range(1_000):
        giver.datagram_received(datagram(OPEN, number.to_bytes(16, "big"), bytes(48)), STRANGER, lan.now)
        giver.datagram_received(datagram(CONFIRM, number.to_bytes(16, "big"), bytes(32)), STRANGER, lan.now)
    assert giver.counters == Counter({"code: open: wrong cookie": 1_000, "code: confirm: unknown exchange": 1_000})
    assert not lan.log and not giver._exchanges


@pytest.mark.slow
def test_a_flood_of_exchanges_is_bounded_in_number_and_rate(monkeypatch):
    begun = []
    monkeypatch.setattr(short_code_server, "SPAKE2_B", lambda *a, **k: begun.append(1) or FakeSide())
    lan = CodeLan()
    giver = lan.giver()
    for second in range(60):
        for number in range(200):
            source = Address(f"192.168.2.{number}", 1)
            nonce = (second << 16 | number).to_bytes(16, "big")
            giver.datagram_received(
                datagram(OPEN, nonce, giver._cookie(source, lan.now) + bytes(32)), source, lan.now
            )
        lan.now += 1
    assert len(giver._exchanges) <= EXCHANGES_MAX
    assert len(begun) <= EXCHANGES_MAX * 4, "each exchange must hold its slot for 20 s"
    assert len(giver._failures) <= short_code_server.SOURCES_MAX


class FakeSide:
    def start(self) -> bytes:
        return b"B" + bytes(32)


def test_games_on_this_computer_are_first_tried_on_one_interface_only():
    lan = CodeLan()
    seeker = lan.seeker()
    for expected in (5, 10):
        for ip in ("127.0.0.1", "192.168.1.9"):
            for port in range(4000, 4005):
                seeker.datagram_received(datagram(HERE, seeker._nonce, bytes(16)), Address(ip, port), lan.now)
        assert seeker.server_count == expected
        lan.run(1)


def test_a_client_tries_a_limited_number_of_servers(monkeypatch):
    lan = CodeLan()
    seeker = lan.seeker()
    for number in range(200):
        source = Address(f"192.168.3.{number}", 1)
        seeker.datagram_received(datagram(HERE, seeker._nonce, bytes(16)), source, lan.now)
    assert seeker.server_count == TRIALS_MAX
    assert seeker.counters["code: too many givers"] == 200 - TRIALS_MAX


def test_an_eavesdropper_cannot_check_guesses_offline():
    """No cleartext byte of the exchange depends on the code alone."""
    heard = []
    for code in (CODE, "0000-0000"):
        lan = CodeLan(seed=5)
        lan.giver(code=code)
        lan.seeker(code=code)
        lan.run(1)
        heard.append({data[4]: data for data, _, _ in lan.log})
        assert all(code.replace("-", "").encode() not in data for data, _, _ in lan.log)
        assert all(TICKET[:12].encode() not in data for data, _, _ in lan.log)
    assert heard[0][SEEK] == heard[1][SEEK] and heard[0][HERE] == heard[1][HERE], (
        "discovery must not depend on the code"
    )
    assert heard[0][OPEN] != heard[1][OPEN], "the blinded element must depend on the code"


def test_short_codes_and_tickets_do_not_appear_in_any_repr():
    lan = CodeLan()
    giver, seeker = lan.giver(), lan.seeker()
    lan.run(1)
    for shown in (repr(giver), str(giver), repr(seeker), str(dict(giver.counters))):
        assert CODE not in shown and TICKET[:14] not in shown


def test_secrets_are_compared_in_constant_time(monkeypatch):
    """A comparison that stops at the first mismatch leaks how many bytes were right (Tailscale TS-2025-003)."""
    compared: list[tuple[bytes, bytes]] = []
    monkeypatch.setattr(
        short_code_server.hmac, "compare_digest", lambda a, b: compared.append((a, b)) or REAL_COMPARE(a, b)
    )
    lan = CodeLan()
    lan.giver()
    lan.seeker()
    lan.run(1)
    open_, confirm = sent(lan, OPEN)[0], sent(lan, CONFIRM)[0]
    given = {other for pair in compared for other in pair}
    assert open_[24:40] in given, "the cookie"
    assert confirm[24:56] in given, "the confirmation"


REAL_COMPARE = hmac.compare_digest


def test_queued_guesses_are_checked_in_turn(no_burst):
    lan = CodeLan()
    giver: CodeServer = lan.giver(uses=2)
    wrong = [lan.seeker(number, code="0000-0000") for number in (20, 21)]
    lan.run(0.05)
    right = lan.seeker(22)
    lan.run(SEARCH_TIMEOUT_S)
    assert right.ticket and not any(seeker.ticket for seeker in wrong)
    assert giver.counters["code: confirm: wrong code"] == 2


def test_the_client_keeps_searching_until_its_timeout():
    lan = CodeLan()
    seeker, calls = lan.seeker(), []
    seeker._broadcast = calls.append
    began = lan.now
    while lan.ends:
        lan.run(0.5)
    assert lan.now - began == pytest.approx(SEARCH_S, abs=0.5)
    assert len(calls) >= 10 and seeker.server_count == 0
