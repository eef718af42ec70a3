"""Detection of copied storage files and restored backups.

A member that has seen a later incarnation rejects the copy and notifies it. The notice cannot be forged.
"""

from collections import Counter

import pytest

from failover.ids import MemberId
from failover.net.addresses import Address
from failover.net.crypto.copy_detection import (
    KNOWN_PEERS_MAX,
    NO_INCARNATION,
    CopyDetector,
    RunHistory,
    SealedIncarnation,
    seal_incarnation,
)
from failover.net.secrets import Credentials
from tests.unit.net.support.attackers import STRANGER, initiation_by_thief_of, initiation_to, sent_to
from tests.unit.net.support.memory_network import Network, Player, meet, notice, pair

KEY = b"\x02" * 32
PEER = MemberId(bytes(32))


def met_three_times(network: Network) -> tuple[Player, Player]:
    """Return Alice and Bob after Alice has seen Bob's incarnations 10, 20 and 30."""
    alice, bob = pair(network)
    for _ in range(2):
        bob.restart()
        reconnect(network, alice, bob)
    assert alice.peers.copy_detector.met[bob.member] == bob.peers.copy_detector.own and bob.incarnation == 30
    return alice, bob


def reconnect(network: Network, alice: Player, bob: Player) -> None:
    meet(alice, bob)
    bob.peers.connect(alice.member, network.now)
    network.run(1)


def restarted(player: Player, **options: object) -> None:
    """Restart the player, keeping the incarnations that it has recorded for its peers."""
    player.restart(met=player.peers.copy_detector.met, **options)


def from_backup(bob: Player, of: int, incarnation: int = 1000) -> None:
    """Restart Bob from a backup of incarnation `of`. The new incarnation number comes from the clock."""
    bob.peers = bob.build(previous_incarnation=of, incarnation=incarnation)


OWN = seal_incarnation(KEY, 30, b"now now.")


def another(incarnation: int, key: bytes = KEY) -> SealedIncarnation:
    return seal_incarnation(key, incarnation, b"elswhere")


def runs() -> CopyDetector:
    return CopyDetector(KEY, OWN, RunHistory([20, OWN.incarnation], {}), {}, Counter())


@pytest.mark.parametrize("backup_of", [0, 10, 20])
def test_a_restored_backup_is_notified_of_the_later_incarnation_and_gets_no_channel(backup_of):
    network = Network()
    alice, bob = met_three_times(network)
    newest = bob.peers.copy_detector.own
    from_backup(bob, backup_of)
    called = []
    bob.peers.copy_detector.on_later = lambda: called.append(bob.peers.copy_detector.later)
    reconnect(network, alice, bob)
    assert called == [newest] == [bob.peers.copy_detector.later]
    assert bob.peers._members[alice.member].channels.is_empty
    assert alice.peers._context.rolled_back == {bob.member}


def test_no_messages_pass_to_or_from_a_restored_backup():
    network = Network(delay_s=0.05)
    alice, bob = met_three_times(network)
    from_backup(bob, 10)
    meet(alice, bob)
    alice.received()
    for number in range(50):
        bob.peers.send(alice.member, notice(number), network.now)
        alice.peers.send(bob.member, notice(number), network.now)
        network.run(0.05)
    assert alice.received() == [] and bob.received() == [] and bob.peers.copy_detector.later is not None


def test_a_backup_is_detected_by_a_peer_that_has_since_restarted():
    network = Network()
    alice, bob = met_three_times(network)
    restarted(alice)
    from_backup(bob, 20)
    reconnect(network, alice, bob)
    assert bob.peers.copy_detector.later is not None
    assert bob.peers._members[alice.member].channels.is_empty


def test_a_backup_that_reuses_an_incarnation_number_is_detected():
    network = Network()
    alice, bob = met_three_times(network)
    from_backup(bob, 20, incarnation=30)
    meet(alice, bob)
    bob.peers.connect(alice.member, network.now)
    network.run(5)
    assert bob.peers.copy_detector.later is not None and bob.peers._members[alice.member].channels.is_empty


def test_a_backup_is_rejected_whichever_side_initiates():
    network = Network()
    alice, bob = met_three_times(network)
    restarted(alice)
    from_backup(bob, 20)
    meet(alice, bob)
    alice.peers.connect(bob.member, network.now)
    network.run(1)
    assert not alice.peers.is_connected(bob.member) and alice.received() == []
    bob.peers.connect(alice.member, network.now)
    network.run(1)
    assert bob.peers.copy_detector.later is not None


def test_a_running_original_is_notified_when_its_copy_starts_later():
    """The copy appears to be the next incarnation, so the original is the one whose initiations are rejected."""
    network = Network()
    alice, bob = met_three_times(network)
    original = bob.peers
    copy = network.player(3)
    copy.private_key = bob.private_key
    copy.peers = copy.build(previous_incarnation=30, incarnation=40)
    alice.peers.set_members({bob.member: (bob.address,)})
    copy.peers.set_members({alice.member: (alice.address,)})
    copy.peers.connect(alice.member, network.now)
    network.run(1)
    assert copy.peers.is_connected(alice.member) and copy.peers.copy_detector.later is None
    network.run(60)
    assert original.copy_detector.later == copy.peers.copy_detector.own
    assert copy.peers.is_connected(alice.member)


def test_the_copy_warning_is_sent_once_and_is_no_larger_than_the_initiation():
    network = Network()
    alice, bob = met_three_times(network)
    from_backup(bob, 10)
    bob.peers.set_members({alice.member: (alice.address,)})
    network.log.clear()
    network.cut.add(alice.address)
    bob.peers.connect(alice.member, network.now)
    question = network.log[0][0]
    network.cut.clear()
    network.log.clear()
    for _ in range(20):
        alice.peers.datagram_received(question, STRANGER, network.now)
    assert [len(data) for data in sent_to(network, STRANGER)] == [1152] == [len(question)]


def test_replayed_initiations_from_earlier_incarnations_get_no_reply():
    """The initiations are recorded from processes that exited normally, then replayed from a victim's address."""
    network = Network()
    alice, bob = met_three_times(network)
    recorded = [data for data, source, _ in network.log if source == bob.address and data[0] == 1]
    restarted(alice)
    meet(alice, bob)
    network.log.clear()
    for data in recorded:
        alice.peers.datagram_received(data, STRANGER, network.now)
    answers = sent_to(network, STRANGER)
    of_the_newest = [data for data in recorded if data in recorded[-1:]]
    assert len(answers) <= len(of_the_newest), "only the latest incarnation may get a response"
    assert alice.peers._context.rolled_back == frozenset()


def test_strangers_and_key_thieves_cannot_change_the_recorded_incarnations():
    network = Network()
    alice, bob = met_three_times(network)
    before = dict(alice.peers.copy_detector.met)
    network.log.clear()
    for attempt, incarnation in enumerate((15, 31, 2**64 - 1)):
        forged = initiation_by_thief_of(alice, bob.member, incarnation=incarnation, attempt=attempt)
        alice.peers.datagram_received(forged, STRANGER, network.now)
        _, strange = initiation_to(alice, private_key=b"\x77" * 32, incarnation=incarnation, previous=0)
        alice.peers.datagram_received(strange, Address("203.0.113.9", 9), network.now)
    assert all(len(data) == 1152 for data in sent_to(network, STRANGER))
    assert sent_to(network, Address("203.0.113.9", 9)) == []
    assert alice.peers.copy_detector.met == before
    bob.peers.send(alice.member, notice(7), network.now)
    network.run(0.1)
    assert notice(7) in alice.received()


@pytest.mark.parametrize(
    "shown",
    [
        SealedIncarnation(35, bytes(24)),
        another(35, key=b"\x03" * 32),
        SealedIncarnation(35, another(34).seal),
        OWN,
        another(20),
        another(5),
        NO_INCARNATION,
        SealedIncarnation(2**64 - 1, b"x" * 24),
    ],
    ids=[
        "no seal",
        "another key",
        "of another run",
        "this run",
        "the run before",
        "an older run",
        "none",
        "guessed",
    ],
)
def test_a_lying_member_cannot_make_an_honest_one_stop(shown):
    mine = runs()
    mine.on_later = lambda: pytest.fail("believed")
    mine.on_own_incarnation_reported(PEER, shown)
    assert mine.later is None and mine._counters["response: later run without proof"] == 1


@pytest.mark.parametrize("incarnation", [21, 29, 30, 31, 10**12])
def test_an_unknown_later_incarnation_is_believed_if_its_seal_is_valid(incarnation):
    mine = runs()
    mine.on_own_incarnation_reported(PEER, another(incarnation))
    assert mine.later == another(incarnation)


def test_a_forged_incarnation_in_a_response_does_not_stop_a_member():
    network = Network()
    alice, bob = pair(network)
    alice.peers._members[bob.member].replay_filter.run = SealedIncarnation(10**6, b"a guess of 24 bytes.....")
    bob.peers = bob.build(previous_incarnation=10, incarnation=10**7)
    reconnect(network, alice, bob)
    assert bob.peers.copy_detector.later is None
    assert bob.peers.counters["response: later run without proof"] > 0


def test_a_joiner_with_an_outdated_storage_file_is_also_notified():
    network = Network()
    alice, bob = met_three_times(network)
    from_backup(bob, 10)
    alice.peers.set_invites({b"i" * 16: b"s" * 32})
    bob.peers.connect_as_joiner(alice.member, (alice.address,), Credentials(b"i" * 16, b"s" * 32), network.now)
    network.run(1)
    assert bob.peers.copy_detector.later is not None and not bob.peers.is_connected(alice.member)


def test_repeated_restarts_are_never_mistaken_for_copies():
    network = Network(3, loss=0.2, jitter_s=0.03, duplicates=0.1)
    alice, bob = pair(network)
    for round_ in range(20):
        for player in (alice, bob) if round_ % 3 == 0 else ((alice,), (bob,))[round_ % 2]:
            restarted(player)
        meet(alice, bob)
        alice.peers.connect(bob.member, network.now)
        bob.peers.connect(alice.member, network.now)
        network.run(5)
        assert alice.peers.is_connected(bob.member)
    for player in (alice, bob):
        assert player.peers.copy_detector.later is None and player.peers._context.rolled_back == frozenset()


def test_the_number_of_recorded_incarnations_is_bounded():
    mine = runs()
    for number in range(2 * KNOWN_PEERS_MAX):
        mine.record_incarnation(MemberId(number.to_bytes(32, "big")), another(1))
    assert len(mine.met) == KNOWN_PEERS_MAX
    newest = MemberId((2 * KNOWN_PEERS_MAX - 1).to_bytes(32, "big"))
    assert newest in mine.met and mine.of(MemberId(bytes(32))) == NO_INCARNATION


@pytest.mark.parametrize("is_backup", [False, True])
def test_a_suspected_member_reaches_a_peer_whose_new_address_it_did_not_know(is_backup):
    network = Network()
    alice, bob = met_three_times(network)
    runs = [20, 35, 40] if is_backup else [20, 30, 40]
    history = RunHistory(runs, {alice.member: 20})
    bob.peers = bob.build(previous_incarnation=runs[1], incarnation=40, history=history)
    bob.peers.set_members({alice.member: (Address("10.0.0.99", 7000),), bob.member: (bob.address,)})
    restarted(alice)
    alice.peers.set_members({each.member: (each.address,) for each in (alice, bob)})
    bob.peers.connect(alice.member, network.now)
    alice.peers.connect(bob.member, network.now)
    network.run(20)
    assert (bob.peers.copy_detector.later is not None) == is_backup
    assert bob.peers.is_connected(alice.member) != is_backup
