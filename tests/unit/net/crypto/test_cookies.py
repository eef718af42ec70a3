"""Handshake cookies: published test vectors, what a COOKIE is bound to, and how each side handles one."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from failover.errors import MalformedBytes
from failover.net.addresses import Address
from failover.net.crypto import cookies, handshake
from failover.net.crypto.cookies import COOKIE_LIFE_S, MAKER_SEED_SIZE, CookieMaker, CookieSealer, ReceivedCookies
from failover.net.crypto.handshake_limits import (
    BURST_SOURCE,
    LOAD_PER_S,
    HandshakeLimits,
    LoadDetector,
    network_of,
)
from tests.unit.net.support import xchacha
from tests.unit.net.support.attackers import STRANGER, answered_with_mac2, initiation_to, sent_to, with_right_mac1
from tests.unit.net.support.memory_network import SECRETS, Network, meet, pair

HERE = Address("192.0.2.1", 7000)


def test_hchacha20_matches_the_published_vector():
    """draft-irtf-cfrg-xchacha-03, 2.2.1."""
    nonce = bytes.fromhex("000000090000004a0000000031415927")
    expected = "82413b4227b27bfed30e42508a877d73a0f9e4d58a74a853c12ec41326d3ecdc"
    assert cookies.hchacha20(bytes(range(32)), nonce).hex() == expected


@given(st.binary(min_size=32, max_size=32), st.binary(min_size=16, max_size=16))
def test_hchacha20_matches_the_reference_implementation(key, nonce):
    assert cookies.hchacha20(key, nonce) == xchacha.hchacha20(key, nonce)


def test_xchacha20poly1305_matches_the_published_vector():
    """draft-irtf-cfrg-xchacha-03, A.3.1."""
    plaintext = (
        b"Ladies and Gentlemen of the class of '99: If I could offer you only one tip for the future, "
        b"sunscreen would be it."
    )
    expected = (
        "bd6d179d3e83d43b9576579493c0e939572a1700252bfaccbed2902c21396cbb731c7f1b0b4aa6440bf3a82f4eda7e39"
        "ae64c6708c54c216cb96b72e1213b4522f8c9ba40db5d945b11b69b982c1bb9e3f3fac2bc369488f76b2383565d3fff9"
        "21f9664c97637da9768812f615c68b13b52e"
        "c0875924c1c7987947deafd8780acf49"
    )
    cipher, nonce = cookies.xchacha20poly1305(bytes(range(0x80, 0xA0)), bytes(range(0x40, 0x58)))
    sealed = cipher.encrypt(nonce, plaintext, bytes.fromhex("50515253c0c1c2c3c4c5c6c7"))
    assert sealed.hex() == expected
    assert cipher.decrypt(nonce, sealed, bytes.fromhex("50515253c0c1c2c3c4c5c6c7")) == plaintext


@given(st.binary(min_size=16, max_size=16), st.integers(0, 63), st.integers(1, 255))
def test_a_cookie_datagram_round_trips_and_detects_tampering(cookie, place, bits):
    key, mac1 = cookies.cookie_key(b"r" * 32, b"g" * 32), b"m" * 16
    datagram = CookieSealer(key, b"n" * 16).datagram(receiver_index=9, cookie=cookie, mac1=mac1)
    assert len(datagram) == 64 and datagram[:8] == b"\x03\x01\0\0\x09\0\0\0"
    assert cookies.open_cookie_untrusted(key, datagram, mac1) == cookie
    forged = bytearray(datagram)
    forged[place] ^= bits
    if place >= 8:  # the first 8 bytes are checked when the attempt is looked up
        with pytest.raises(MalformedBytes):
            cookies.open_cookie_untrusted(key, bytes(forged), mac1)
    with pytest.raises(MalformedBytes):
        cookies.open_cookie_untrusted(key, datagram, b"n" * 16)


def test_no_cookie_nonce_is_reused():
    key = cookies.cookie_key(b"r" * 32, b"g" * 32)
    maker, nonces = CookieMaker(), set()
    for renewal in range(3):
        maker.renew(1000.0, bytes([renewal]) * MAKER_SEED_SIZE)
        for _ in range(100):
            datagram = maker.sealer(key).datagram(receiver_index=9, cookie=b"c" * 16, mac1=b"m" * 16)
            nonces.add(datagram[8:32])
    assert len(nonces) == 300


def test_a_cookie_key_depends_on_the_responder_and_the_entry_key():
    assert len({cookies.cookie_key(r * 32, g * 32) for r in (b"a", b"b") for g in (b"c", b"d")}) == 4


def test_a_cookie_is_bound_to_ip_and_port_and_its_secret_expires_after_two_minutes():
    maker = CookieMaker()
    assert maker.is_stale(0.0)
    maker.renew(1000.0, b"s" * MAKER_SEED_SIZE)
    places = [HERE, Address("192.0.2.1", 7001), Address("192.0.2.2", 7000), Address("2001:db8::1", 7000)]
    assert len({maker.cookie(place) for place in places}) == 4 and maker.cookie(HERE) == maker.cookie(HERE)
    before = maker.cookie(HERE)
    assert not maker.is_stale(1000.0 + COOKIE_LIFE_S - 1e-3) and maker.is_stale(1000.0 + COOKIE_LIFE_S)
    maker.renew(1120.0, b"t" * MAKER_SEED_SIZE)
    assert maker.cookie(HERE) != before


def test_received_cookies_expire_and_are_bounded():
    kept = ReceivedCookies()
    for port in range(100):
        kept.keep(b"%016d" % port, Address("192.0.2.1", port), 1000.0)
    assert kept.for_target(Address("192.0.2.1", 83), 1000.0) is None
    assert kept.for_target(Address("192.0.2.1", 99), 1000.0 + COOKIE_LIFE_S - 1) == b"%016d" % 99
    assert kept.for_target(Address("192.0.2.1", 99), 1000.0 + COOKIE_LIFE_S) is None


def test_load_means_more_than_twenty_initiations_a_second():
    load = LoadDetector()
    assert [load.record(0.01 * number) for number in range(25)] == [False] * LOAD_PER_S + [True] * 5
    assert not load.record(1.3)
    calm = LoadDetector()
    assert not any(calm.record(number / 19) for number in range(200))


def test_handshake_limits_are_per_source_and_overall_and_can_be_waived():
    limits = HandshakeLimits()

    def allowed(source, *, own=False):
        return limits.allow(source, 1000.0, is_exempt=lambda: own) is None

    assert sum(allowed(HERE) for _ in range(200)) == BURST_SOURCE
    others = [Address(f"198.51.100.{number}", 1) for number in range(250)]
    assert sum(allowed(other) for other in others) == 200 - BURST_SOURCE
    assert all(allowed(Address(f"203.0.113.{number}", 1), own=True) for number in range(50))


def test_a_source_is_an_ipv4_address_or_an_ipv6_prefix():
    assert network_of(Address("192.0.2.1", 1)) == network_of(Address("192.0.2.1", 2)) != network_of(STRANGER)
    home = network_of(Address("2001:db8:1:2::1", 1))
    assert home == network_of(Address("2001:db8:1:2:ffff::9", 1)) != network_of(Address("2001:db8:1:3::1", 1))
    assert network_of(Address("a game's own name", 1)) == b"a game's own name"


def under_load(bob, now, start=10_000):
    """Send Bob enough initiations to make him demand cookies."""
    for number, datagram in enumerate(with_right_mac1(bob, LOAD_PER_S + 1, start)):
        bob.peers.datagram_received(datagram, Address(f"198.51.100.{number}", 1), now)
    assert bob.network.log.pop()[0][0] == cookies.TYPE_COOKIE
    bob.network._queue.clear()


def test_under_load_a_member_gets_a_cookie_and_connects_without_delay():
    network = Network()
    alice, bob = network.player(1), network.player(2)
    meet(alice, bob)
    under_load(bob, network.now)
    alice.peers.connect(bob.member, network.now)
    network.run(0.006)
    kinds = [(data[0], len(data)) for data, _, _ in network.log[:4]]
    assert kinds == [(1, 1152), (3, 64), (1, 1152), (2, 1152)]
    first, again = network.log[0][0], network.log[2][0]
    assert again[:1136] == first[:1136] and first[1136:] == bytes(16) != again[1136:]
    assert alice.peers.is_connected(bob.member) and bob.peers.is_connected(alice.member)


def test_later_initiations_reuse_the_cookie_for_two_minutes():
    network = Network()
    alice, bob = network.player(1), network.player(2)
    meet(alice, bob)
    under_load(bob, network.now)
    alice.peers.connect(bob.member, network.now)
    network.run(1)
    peer = alice.peers._members[bob.member]
    for seconds, shows in ((50, True), (60, True), (20, False)):
        network.run(seconds)
        network.log.clear()
        peer.initiator.start(network.now)
        assert (network.log[0][0][1136:] != bytes(16)) is shows
        network.run(1)


def test_a_cookie_from_an_expired_secret_is_replaced():
    network = Network()
    alice, bob = network.player(1), network.player(2)
    meet(alice, bob)
    under_load(bob, network.now)
    network.run(60)
    under_load(bob, network.now, 20_000)
    alice.peers.connect(bob.member, network.now)
    network.run(70)  # Alice's cookie is valid for another 50 s, but Bob's secret has expired
    under_load(bob, network.now, 30_000)
    network.log.clear()
    alice.peers._members[bob.member].initiator.start(network.now)
    network.run(0.01)
    assert [data[0] for data, _, _ in network.log[:4]] == [1, 3, 1, 2]
    assert network.log[0][0][1136:] != network.log[2][0][1136:] != bytes(16)


def test_a_removed_member_with_the_entry_key_gets_at_most_a_cookie():
    network = Network()
    alice, bob = pair(network)
    bob.peers.set_members({bob.member: ()})
    network.run(1)
    network.log.clear()
    for attempt in range(1, 200):
        _, datagram = initiation_to(bob, attempt=attempt, ephemeral=bytes([attempt]) * 32)
        bob.peers.datagram_received(datagram, alice.address, network.now)
        for answer in sent_to(network, alice.address):
            bob.peers.datagram_received(answered_with_mac2(bob, datagram, answer), alice.address, network.now)
            network.log.pop()
        assert not network.log
    assert bob.peers.counters["initiation: under load, answered with a cookie"] == 199 - LOAD_PER_S
    assert bob.peers.counters["initiation: not a member"] == BURST_SOURCE
    assert bob.peers._context.channels == {}


def test_a_mac2_is_valid_only_from_the_address_that_got_the_cookie():
    network = Network()
    alice, bob = network.player(1), network.player(2)
    meet(alice, bob)
    under_load(bob, network.now)
    _, datagram = initiation_to(bob)
    bob.peers.datagram_received(datagram, STRANGER, network.now)
    (answer,) = sent_to(network, STRANGER)
    shown = answered_with_mac2(bob, datagram, answer)
    for place in (Address(STRANGER.ip, 667), Address("203.0.113.67", 666)):
        bob.peers.datagram_received(shown, place, network.now)
        assert [len(data) for data in sent_to(network, place)] == [64]
    bob.peers.datagram_received(shown, STRANGER, network.now)
    assert [len(data) for data in sent_to(network, STRANGER)] == [64, 1152]


def asked(network):
    """Have Alice send Bob an initiation, and intercept it."""
    alice, bob = network.player(1), network.player(2)
    meet(alice, bob)
    alice.peers.connect(bob.member, network.now)
    ((initiation, _, _),) = network.log
    network._queue.clear()
    network.log.clear()
    index = int.from_bytes(initiation[4:8], "little")
    return alice, bob, initiation, index


def cookie_for(bob, initiation, index, entry_key=SECRETS.entry_key):
    sealer = CookieSealer(cookies.cookie_key(bob.member, entry_key), b"n" * 16)
    return sealer.datagram(receiver_index=index, cookie=b"c" * 16, mac1=initiation[1120:1136])


def test_a_forged_replayed_or_misrouted_cookie_is_ignored():
    network = Network()
    alice, bob, initiation, index = asked(network)
    genuine = cookie_for(bob, initiation, index)
    for place in range(8, 64):
        forged = bytearray(genuine)
        forged[place] ^= 1
        alice.peers.datagram_received(bytes(forged), bob.address, network.now)
    alice.peers.datagram_received(cookie_for(bob, initiation, index, b"x" * 32), bob.address, network.now)
    alice.peers.datagram_received(cookie_for(bob, initiation, index ^ 1), bob.address, network.now)
    alice.peers.datagram_received(genuine, STRANGER, network.now)
    assert network.log == []
    counters = alice.peers.counters
    assert (counters["cookie: not authentic"], counters["cookie: to nothing"]) == (57, 1)
    assert counters["cookie: not asked for"] == 1
    for _ in range(5):
        alice.peers.datagram_received(genuine, bob.address, network.now)
    ((again, _, target),) = network.log
    assert target == bob.address and again == handshake.with_cookie(initiation, b"c" * 16)
    bob.peers.datagram_received(initiation, alice.address, network.now)
    network.run(0.01)
    assert alice.peers.is_connected(bob.member)


def test_a_cookie_that_arrives_after_the_handshake_is_ignored():
    network = Network()
    alice, bob, initiation, index = asked(network)
    bob.peers.datagram_received(initiation, alice.address, network.now)
    network.run(0.01)
    network.log.clear()
    alice.peers.datagram_received(cookie_for(bob, initiation, index), bob.address, network.now)
    assert network.log == [] and alice.peers.counters["cookie: to nothing"] == 1
    assert alice.peers.is_connected(bob.member)


def test_two_members_under_load_do_not_answer_each_others_cookies():
    network = Network()
    alice, bob = network.player(1), network.player(2)
    meet(alice, bob)
    under_load(alice, network.now)
    under_load(bob, network.now)
    alice.peers.connect(bob.member, network.now)
    bob.peers.connect(alice.member, network.now)
    network.run(0.9)
    assert alice.peers.is_connected(bob.member) and bob.peers.is_connected(alice.member)
    assert sum(data[0] == 3 for data, _, _ in network.log if len(data) == 64) <= 2


def test_a_reply_to_an_initiation_is_never_larger_than_the_initiation():
    network = Network()
    _, bob = pair(network)
    network.run(1)
    network.log.clear()
    for datagram in with_right_mac1(bob, 300):
        bob.peers.datagram_received(datagram, STRANGER, network.now)
    assert {len(data) for data, _, _ in network.log} == {64} and len(network.log) == 300 - LOAD_PER_S
