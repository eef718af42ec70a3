"""The relay server and its client: registration, forwarding, slots, quotas and resistance to abuse."""

import re

import pytest

from failover.errors import BadAddress
from failover.net.addresses import Address
from failover.net.crypto.noise import public_key
from failover.net.datagram import DATAGRAM_SIZE_MAX
from failover.net.relay import names, protocol
from failover.net.relay.protocol import Operation
from failover.net.relay.quotas import Limits
from failover.net.relay.server import COOKIE_S, IDLE_S, STARTING_S, SWEEP_INTERVAL_S
from tests.support.paths import ROOT
from tests.unit.net.support.relay_world import RELAY, RelayWorld

VICTIM = Address("11.9.9.9", 5000)
SLOT, TOKEN = b"\0\1\2\3", b"t" * 16
FIRST_ATTEMPT = SLOT + bytes(8)


def sent(world, client, kind):
    return [data for source, data, _ in world.log if source == client.address and data[0] == kind]


def test_a_client_learns_its_public_address_and_forwards_a_full_datagram():
    world = RelayWorld()
    ada, ben = world.add(), world.add("2001:db8::7")
    assert (ada.public_address, ben.public_address, ada.problem) == (ada.address, ben.address, "")
    assert world.delivers(ada, ben, bytes(DATAGRAM_SIZE_MAX))
    assert world.delivers(ben, ada)


@pytest.mark.parametrize("delay_s", [0.2, 0.45])
def test_registration_succeeds_once_even_if_retransmissions_overlap(delay_s):
    world = RelayWorld()
    world.delay_s = delay_s
    ada = world.add()
    world.run(60)
    assert ada.is_registered
    assert world.server.registrations == 1


def test_an_idle_client_stays_registered_and_a_vanished_one_is_forgotten():
    world = RelayWorld()
    ada, ben = world.add(), world.add()
    ben.set_claims({SLOT: TOKEN}, world.now)
    world.run()
    world.clients.remove(ben)
    world.run(IDLE_S + 2 * SWEEP_INTERVAL_S)
    assert (world.server.client_count, world.server.slot_count, world.server.registrations) == (1, 0, 2)
    ada.close(world.now)
    world.run(2 * SWEEP_INTERVAL_S)
    assert (world.server.client_count, len(world.server._networks)) == (0, 0)


@pytest.mark.parametrize("outage_s", [0, 2, 20, 200])
def test_clients_and_their_slots_return_after_a_restart(outage_s):
    world = RelayWorld()
    ada, ben = world.add(), world.add()
    ada.set_claims({SLOT: TOKEN}, world.now)
    assert world.delivers(ada, ben)
    world.is_up = False
    world.run(outage_s)
    assert bool(ada.problem) == (outage_s >= 20)
    world.restart()
    world.run(3.2)
    assert world.delivers(ada, ben)
    assert ada.claims == {SLOT: True}


def test_a_client_whose_nat_mapping_changes_registers_again():
    world = RelayWorld()
    ada, ben = world.add(), world.add()
    assert world.delivers(ben, ada)
    ada.address = Address("11.2.0.1", 6000)
    world.run(1.1)
    assert ada.public_address == ada.address
    assert world.delivers(ben, ada)


@pytest.mark.parametrize(("typed", "is_accepted"), [("sesame", True), ("Sesame", False), ("", False)])
def test_an_access_key_keeps_other_games_out(typed, is_accepted):
    world = RelayWorld(access_key=names.access_key_of("sesame"))
    ada = world.add(access_key=names.access_key_of(typed))
    assert ada.is_registered == is_accepted == (world.server.client_count == 1)
    assert is_accepted or "access key" in ada.problem
    assert ada.cause == ("" if is_accepted else "access key")


def test_a_relay_without_an_access_key_accepts_a_client_that_has_one():
    assert RelayWorld().add(access_key=names.access_key_of("old")).is_registered


def test_the_number_of_clients_is_limited_per_network_and_in_total():
    world = RelayWorld(limits=Limits(clients=4, clients_per_network=2))
    crowd = [world.add(f"2001:db8:0:{n}::1") for n in range(3)]  # one /56
    assert [each.is_registered for each in crowd] == [True, True, False]
    assert "too many players from this network" in crowd[2].problem
    others = [world.add() for _ in range(3)]
    assert "is full" in others[2].problem
    assert (crowd[2].cause, others[2].cause) == ("network quota", "full")
    crowd[0].address = Address(crowd[0].address.ip, 9999)  # a client can replace its own session on a full relay
    crowd[0].forward(b"", b"x" * 12, world.now)
    world.run()
    assert world.delivers(crowd[0], others[0])


# Spoofing and replay.


def test_no_datagram_from_a_spoofed_source_is_amplified_or_creates_state():
    world = RelayWorld()
    ada, ben = world.add(), world.add()
    ada.set_claims({SLOT: TOKEN}, world.now)
    assert world.delivers(ada, ben, b"")
    for _, data, _ in list(world.log):
        before = world.bytes_to(VICTIM)
        world.send(VICTIM, data)
        world.run()
        assert world.bytes_to(VICTIM) - before < len(data)
    assert (world.server.registrations, len(world.server._networks), len(ben.received)) == (2, 2, 1)
    assert world.delivers(ben, ada)


def test_datagrams_replayed_or_forged_from_a_clients_own_address_have_no_effect():
    world = RelayWorld(limits=Limits(client_bytes_per_s=32_000))
    ada, ben = world.add(), world.add()
    assert world.delivers(ada, ben)
    (register,), (forward,) = sent(world, ada, protocol.REGISTER), sent(world, ada, protocol.SEALED)
    forged = forward[:8] + (7).to_bytes(8, "little") + forward[16:]
    for data in [register, forward, forged] * 500:
        world.send(ada.address, data)
    world.run()
    assert world.server.dropped == {"replayed": 500, "not authentic": 500}
    assert (len(ben.received), world.server.registrations) == (1, 2)
    assert world.delivers(ada, ben), "the quota is untouched"


@pytest.mark.parametrize(("wait_s", "reason"), [(0.1, "replayed"), (COOKIE_S, "wrong cookie")])
def test_an_old_registration_cannot_pull_a_mailbox_back_to_its_old_address(wait_s, reason):
    world = RelayWorld()
    ada, ben = world.add(), world.add()
    old_address, (register,) = ada.address, sent(world, ada, protocol.REGISTER)
    world.run(wait_s)
    moved = world.add(key=ada.key)
    world.send(old_address, register)
    world.run()
    assert world.server.dropped[reason] == 1
    assert world.delivers(ben, moved)


def test_knowing_a_members_id_is_not_enough_to_take_its_mailbox():
    world = RelayWorld()
    ada, ben = world.add(), world.add()
    world.run(1)
    world.send(VICTIM, protocol.pack(protocol.HELLO, b"nonce", b""))
    world.run()
    nonce, cookie, _ = protocol.split_untrusted(world.log[-1][1])[1]
    for public in (public_key(ada.key), bytes(32)):
        world.send(VICTIM, protocol.pack(protocol.REGISTER, nonce, cookie, public, b"", b""))
    world.run()
    assert world.server.dropped == {"not authentic": 1, "unusable public key": 1}
    assert world.delivers(ben, ada)


def test_a_client_ignores_forged_replies():
    world = RelayWorld()
    ada, ben = world.add(), world.add()
    assert world.delivers(ben, ada)
    replies = [data for _, data, target in world.log if target in (ada.address, ben.address)]
    for data in [*replies, protocol.pack(protocol.RESET, b"else", b"")]:
        world.send(RELAY, data, ada.address)
    world.send(VICTIM, protocol.pack(protocol.RESET, ada._session.index, b""), ada.address)
    world.run()
    assert (len(ada.received), world.server.registrations) == (1, 2)
    assert ada.counters.total() == len(replies) + 2


# Floods.


def flood(world, flooders, seconds, each_step):
    """Let the flooders send 400 kB/s each to themselves, and call `each_step` ten times a second."""
    for _ in range(10 * seconds):
        for flooder in flooders:
            for _ in range(36):
                flooder.forward(bytes(1100), flooder.mailbox, world.now)
        each_step()
        world.run(0.1)
        world.log.clear()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("limits", "ip", "reason"),
    [
        (Limits(client_bytes_per_s=64_000), "", "client quota"),
        (Limits(), "11.5.5.5", "network quota"),
        (Limits(total_bytes_per_s=1_000_000), "", "total quota"),
    ],
)
def test_heavy_senders_are_limited_and_do_not_starve_an_ordinary_game(limits, ip, reason):
    world = RelayWorld(limits=limits)
    ada, ben = world.add(ip), world.add()
    delivered = []
    flood(world, [world.add(ip) for _ in range(8)], 4, lambda: delivered.append(world.delivers(ada, ben)))
    assert all(delivered)
    assert world.server.dropped[reason] > 1000


# Slots.


def test_the_members_of_a_game_share_a_slot_and_other_games_cannot_take_it():
    world = RelayWorld()
    ada, ben, stranger = world.add(), world.add(), world.add()
    for client, token in ((ada, TOKEN), (ben, TOKEN), (stranger, b"s" * 16)):
        client.set_claims({SLOT: token}, world.now)
    world.run()
    assert [each.claims[SLOT] for each in (ada, ben, stranger)] == [True, True, False]
    ada.set_claims({}, world.now)
    world.run(6)
    assert not stranger.claims[SLOT]
    ben.close(world.now)
    world.run(6)
    assert stranger.claims[SLOT]


def test_a_joiners_attempts_reach_each_member_in_turn_and_reveal_no_address_or_id():
    world = RelayWorld()
    ada, ben, joiner = world.add(), world.add(), world.add()
    for member in (ada, ben):
        world.run(0.1)
        member.set_claims({SLOT: TOKEN}, world.now)
    for attempt in range(2):
        joiner.send(Operation.ASK, SLOT + attempt.to_bytes(8, "little"), b"attempt %d" % attempt, world.now)
    world.run()
    ((_, handle, first),), ((_, _, second),) = ben.exchanged, ada.exchanged
    assert (first, second) == (b"attempt 0", b"attempt 1"), "the member that was active last goes first"
    ada.send(Operation.ANSWER, handle, b"here", world.now)
    world.run()
    ((_, from_ada, answer),) = joiner.exchanged
    assert answer == b"here"
    assert ada.mailbox[:4] not in from_ada and bytes(map(int, ada.address.ip.split("."))) not in from_ada
    joiner.send(Operation.ASK, from_ada, b"again", world.now)
    world.run()
    assert ada.exchanged[-1][2] == b"again"


def test_only_a_slots_members_can_answer_and_only_to_a_joiner_that_asked():
    world = RelayWorld()
    ada, joiner, stranger = world.add(), world.add(), world.add()
    ada.set_claims({SLOT: TOKEN}, world.now)
    joiner.send(Operation.ASK, FIRST_ATTEMPT, b"seek", world.now)
    world.run()
    stranger.send(Operation.ANSWER, ada.exchanged[0][1], b"fake", world.now)
    ada.send(Operation.ANSWER, SLOT + bytes(4) + stranger._session.index, b"spam", world.now)
    world.run()
    assert joiner.exchanged == stranger.exchanged == []
    assert world.server.dropped == {"unsolicited answer": 2}


def test_scanning_for_slots_is_slow_even_from_new_sessions():
    world = RelayWorld()
    world.run(STARTING_S)
    for _ in range(10):
        scanner = world.add("11.5.5.5")
        for slot in range(200):
            scanner.send(Operation.ASK, slot.to_bytes(12, "little"), b"seek", world.now)
        scanner.close(world.now)
        world.run(6)
    answered = world.server.dropped["unknown slot"]
    assert 40 < answered <= 40 + 2 * 60


def test_one_client_can_claim_only_a_few_slots():
    world = RelayWorld()
    world.add().set_claims({number.to_bytes(4, "big"): TOKEN for number in range(100)}, world.now)
    world.run()
    assert world.server.slot_count == 8


# Names.


@pytest.mark.parametrize(
    ("typed", "expected"),
    [
        ("relay.example.org", ["relay.example.org:7790"]),
        (' "Relay.Example.ORG.:99"\r\n', ["relay.example.org:99"]),
        ("\ufeffkey@203.0.113.5", ["203.0.113.5:7790"]),
        ("2001:DB8::1", ["[2001:db8::1]:7790"]),
        ("[2001:db8::1]; [2001:db8::1]:5, a.org a.org", ["[2001:db8::1]:7790", "[2001:db8::1]:5", "a.org:7790"]),
        (["a.org", "b.org"], ["a.org:7790", "b.org:7790"]),
        ('""', []),
    ],
)
def test_relay_names_are_parsed_as_people_type_them(typed, expected):
    assert [str(each) for each in names.parse_list(typed)] == expected


@pytest.mark.parametrize(
    "typed", ["k3y@https://a.org", "k3y@a.org:0", "k3y@1.2.3.4:0", "k3y@a!b", "k3y@", 7, [b"a"]]
)
def test_an_invalid_relay_name_is_refused_without_revealing_its_key(typed):
    with pytest.raises(BadAddress, match="relay") as caught:
        names.parse_list(typed)
    assert "k3y" not in str(caught.value)
    assert "access_key" not in repr(names.parse("k3y@a.org"))


def test_the_protocol_page_lists_the_real_types_sizes_and_operations():
    page = (ROOT / "docs" / "internals" / "relay-protocol.md").read_text(encoding="utf-8")
    listed = {name: int(number) for number, name in re.findall(r"^\| (\d+) ([A-Z_]+) \|", page, re.M)}
    types = {name: number for name, number in listed.items() if name not in Operation.__members__}
    assert {name: listed[name] for name in Operation.__members__} == Operation.__members__
    assert [getattr(protocol, name) for name in types] == list(types.values()) == list(protocol.TYPES)
    for number, fields, total in re.findall(r"^\| (\d+) [A-Z]+ \| (.*) \| (\d+) \|$", page, re.M):
        _, parts = protocol.split_untrusted(bytes([int(number), 1]).ljust(int(total), b"\0"))
        assert [len(each) for each in parts] == [int(size) for size in re.findall(r"bytes\[(\d+)", fields)]
