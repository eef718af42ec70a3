"""LAN announcements identify a member only to holders of the entry key, and are of no use to attackers."""

import random

import pytest

from failover.ids import MemberId
from failover.net.addresses import Address
from failover.net.lan import announcements as discovery
from failover.net.lan.announcements import ANNOUNCEMENT_SIZE_MAX, AnnouncementListener, announcement

ME, ADA, BOB, EVE = (MemberId(bytes([number]) * 32) for number in range(1, 5))
OLD, ENTRY_KEY, OTHER = b"o" * 32, b"g" * 32, b"x" * 32
HOME = (Address("192.168.1.7", 7777),)
RANDOM = b"r" * 16


class Ears(AnnouncementListener):
    def __init__(self, entry_keys=(ENTRY_KEY, OLD), members=(ADA, BOB), allow_loopback=False):
        self.entry_keys, self.members = list(entry_keys), set(members)
        super().__init__(ME, lambda: self.entry_keys, lambda: self.members, allow_loopback=allow_loopback)


def test_an_entry_key_holder_learns_which_member_is_at_which_address():
    ears = Ears()
    assert ears.on_announcement(announcement(ENTRY_KEY, ADA, HOME, RANDOM), 0.0) == ADA
    assert ears.on_announcement(announcement(OLD, BOB, (Address("fd00::9", 7777),), b"s" * 16), 0.0) == BOB
    assert ears.addresses_of(ADA) == HOME and ears.addresses_of(BOB) == (Address("fd00::9", 7777),)
    assert ears.on_announcement(announcement(ENTRY_KEY, ADA, HOME, b"t" * 16), 0.0) is None, (
        "the address is already known"
    )
    assert ears.on_announcement(announcement(ENTRY_KEY, ME, HOME, RANDOM), 0.0) is None, (
        "a member must ignore its own announcement"
    )
    assert not ears.counters


@pytest.mark.parametrize(("entry_key", "member"), [(OTHER, ADA), (ENTRY_KEY, EVE), (bytes(32), ADA)])
def test_announcements_with_a_wrong_key_or_from_a_non_member_are_ignored(entry_key, member):
    ears = Ears()
    for _ in range(3):
        assert ears.on_announcement(announcement(entry_key, member, HOME, RANDOM), 0.0) is None
    assert ears.counters == {"announcement: nobody we know": 1, "announcement: nobody we know, again": 2}


def test_an_announcement_reveals_nothing_without_the_entry_key():
    said = announcement(ENTRY_KEY, ADA, HOME, RANDOM)
    assert ADA not in said and ENTRY_KEY not in said
    one, other = (announcement(ENTRY_KEY, ADA, HOME, bytes([number]) * 16) for number in (1, 2))
    assert one[-16:] != other[-16:], "the MAC must change with the random value, to prevent tracking"


@pytest.mark.parametrize("place", range(0, 40, 3))
def test_one_changed_byte_invalidates_an_announcement(place):
    said = announcement(ENTRY_KEY, ADA, HOME, RANDOM)
    if place < len(said):
        ears = Ears()
        assert ears.on_announcement(said[:place] + bytes([said[place] ^ 1]) + said[place + 1 :], 0.0) is None
        assert not ears.addresses_of(ADA)


def test_hostile_records_are_dropped_and_counted():
    ears, dice = Ears(), random.Random(3)
    for size in (0, 1, 16, 33, 34, 50, ANNOUNCEMENT_SIZE_MAX, ANNOUNCEMENT_SIZE_MAX + 1, 255, 9_000):
        for _ in range(50):
            assert ears.on_announcement(dice.randbytes(size), dice.random()) is None
            assert ears.on_announcement(b"\x01" + dice.randbytes(16) + b"\x08" + dice.randbytes(size), 0.0) is None
    said = announcement(ENTRY_KEY, ADA, HOME, RANDOM)
    for size in range(len(said)):
        assert ears.on_announcement(said[:size], 0.0) is None
    assert sum(ears.counters.values()) == 2 * 10 * 50 + len(said)
    assert not ears.addresses_of(ADA)


def test_a_flood_costs_a_bounded_number_of_macs(monkeypatch):
    computed = []
    real = discovery._mac
    monkeypatch.setattr(discovery, "_mac", lambda *given: computed.append(1) or real(*given))
    members = [MemberId(number.to_bytes(32, "big")) for number in range(100)]
    ears = Ears(entry_keys=[bytes([number]) * 32 for number in range(4)], members=members)
    said = [b"\x01" + number.to_bytes(16, "big") + b"\x01\x04\x10\x10" + bytes(20) for number in range(5_000)]
    for each in said:
        ears.on_announcement(each, 1.0)
    assert len(computed) <= discovery.BURST * 4 * (discovery.MEMBERS_MAX + 1)
    assert len(ears._seen) <= discovery.SEEN_MAX
    assert ears.counters["announcement: too many"] >= 4_900


def test_announced_addresses_cannot_be_used_to_flood_a_victim():
    """A holder of a leaked ticket can announce any address for a member, so only LAN addresses are accepted."""
    ears = Ears()
    victims = (
        "203.0.114.9",
        "8.8.8.8",
        "2606:4700::1111",
        "224.0.0.251",
        "255.255.255.255",
        "127.0.0.1",
        "0.0.0.0",
    )
    for number, ip in enumerate(victims):
        said = announcement(ENTRY_KEY, ADA, (Address(ip, 7777),), bytes([number]) * 16)
        assert ears.on_announcement(said, float(number)) is None
    assert (
        ears.on_announcement(announcement(ENTRY_KEY, ADA, (Address("192.168.1.1", 53),), b"p" * 16), 9.0) is None
    )
    assert ears.counters == {"announcement: not of this network": len(victims) + 1}
    for number in range(40):
        near = tuple(Address(f"192.168.{number}.{each}", 7777) for each in range(4))
        ears.on_announcement(announcement(ENTRY_KEY, ADA, near, number.to_bytes(16, "big")), 10.0 + number)
    assert len(ears.addresses_of(ADA)) == discovery.ADDRESSES_MAX
    assert ears.addresses_of(ADA)[0] == Address("192.168.39.0", 7777)


def test_a_forged_announcement_does_not_hide_the_true_one():
    ears = Ears()
    forged = (Address("192.168.1.66", 6666),)
    ears.on_announcement(announcement(ENTRY_KEY, ADA, HOME, RANDOM), 0.0)
    ears.on_announcement(announcement(ENTRY_KEY, ADA, forged, b"f" * 16), 1.0)
    assert ears.addresses_of(ADA) == (*forged, *HOME)


def test_an_ignored_announcement_is_accepted_once_its_key_and_member_are_known():
    ears = Ears(entry_keys=[OLD], members=[BOB])
    said = announcement(ENTRY_KEY, ADA, HOME, RANDOM)
    assert ears.on_announcement(said, 0.0) is None
    ears.entry_keys.insert(0, ENTRY_KEY)
    assert ears.on_announcement(said, 1.0) is None
    ears.members.add(ADA)
    assert ears.on_announcement(said, 2.0) == ADA
    ears.members.discard(ADA)
    ears.forget_former_members()
    assert not ears.addresses_of(ADA)


def test_loopback_addresses_are_accepted_when_allowed():
    said = announcement(ENTRY_KEY, ADA, (Address("127.0.0.1", 7777),), RANDOM)
    assert Ears(allow_loopback=True).on_announcement(said, 0.0) == ADA


def test_macs_are_compared_in_constant_time(monkeypatch):
    """Guards against the timing leak in Tailscale TS-2025-003."""
    compared = []
    real = discovery.hmac.compare_digest
    monkeypatch.setattr(discovery.hmac, "compare_digest", lambda a, b: compared.append(b) or real(a, b))
    said = announcement(ENTRY_KEY, ADA, HOME, RANDOM)
    assert Ears().on_announcement(said, 0.0) == ADA and compared[-1] == said[-16:]
