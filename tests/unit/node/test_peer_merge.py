"""Properties of the merge that decides which members are peers, and at which addresses they are tried."""

from copy import deepcopy
from dataclasses import replace

from hypothesis import given
from hypothesis import strategies as st

from failover.ids import MemberId
from failover.net.addresses import ADDRESSES_MAX, Address
from failover.node.membership.peer_merge import PeerSources, merge_peers
from failover.state.log_records import MemberInfo

MEMBERS = [MemberId(bytes([number]) * 32) for number in range(5)]
ME = MEMBERS[0]
OTHER = MemberId(b"o" * 32)
"""A member that `any_sources` never lists, so that each test decides which sources do."""

member_sets = st.frozensets(st.sampled_from(MEMBERS))
any_addresses = st.lists(
    st.builds(Address, st.just("192.0.2.1"), st.integers(7000, 7020)), unique=True, max_size=ADDRESSES_MAX
)
OLD = Address("198.51.100.1", 7000)
NEW = Address("198.51.100.2", 7000)


def info_of(member, *addresses):
    return MemberInfo(member, "", tuple(map(str, addresses)))


@st.composite
def member_lists(draw):
    members = draw(st.lists(st.sampled_from(MEMBERS), unique=True))
    return {member: info_of(member, *draw(any_addresses)) for member in members}


@st.composite
def any_sources(draw, **fixed):
    discovered = draw(st.dictionaries(st.sampled_from(MEMBERS), any_addresses))
    sources = PeerSources(
        me=ME,
        leader=draw(st.sampled_from([None, *MEMBERS])),
        applied=draw(member_lists()),
        startup=tuple(draw(member_lists()).values()),
        introduced=draw(member_lists()),
        announced=draw(member_lists()),
        announced_unknown=draw(member_sets),
        raft_members=draw(member_sets),
        stored_admitted=draw(member_lists()),
        stored_departed=draw(member_sets),
        discovered_addresses=lambda info: tuple(discovered.get(info.member, ())),
        is_rejoining=draw(st.booleans()),
        is_behind=draw(st.booleans()),
    )
    return replace(sources, **fixed)


def listing(sources, member, **address_by_source):
    """Return a copy in which each named source lists `member` at the given address."""
    changes = {}
    for name, address in address_by_source.items():
        info = info_of(member, address)
        if name == "startup":
            changes[name] = (*sources.startup, info)
        else:
            changes[name] = {**getattr(sources, name), member: info}
    return replace(sources, **changes)


def peers_of(sources):
    return merge_peers(sources).addresses


@given(any_sources())
def test_every_raft_member_is_a_peer_except_this_member(sources):
    peers = peers_of(sources)
    assert ME not in peers
    assert sources.raft_members <= {ME, *peers}


@given(any_sources(is_rejoining=True))
def test_a_rejoining_member_keeps_the_host_when_an_old_state_lists_it_but_not_the_host(sources):
    """Without the host as a peer, the member never receives the rest of the log, and stays paused."""
    sources = listing(sources, ME, applied=OLD)
    sources = listing(sources, OTHER, startup=NEW)
    for leader in (None, OTHER):
        assert NEW in peers_of(replace(sources, leader=leader))[OTHER]


@given(any_sources())
def test_a_joiner_prefers_the_join_reply_to_a_state_from_before_its_admission(sources):
    sources = replace(sources, applied={OTHER: info_of(OTHER, OLD)})
    assert peers_of(listing(sources, OTHER, startup=NEW))[OTHER][0] == NEW


@given(any_sources(is_behind=True))
def test_a_restarted_member_tries_its_stored_list_first_during_the_replay(sources):
    sources = listing(sources, OTHER, startup=NEW)
    assert peers_of(sources)[OTHER][0] == NEW
    assert peers_of(listing(sources, OTHER, applied=OLD))[OTHER][0] == NEW


@given(any_sources(is_behind=True, stored_departed={OTHER}))
def test_the_replay_does_not_bring_back_a_removed_member(sources):
    assert OTHER not in peers_of(listing(sources, OTHER, applied=OLD, stored_admitted=OLD))


@given(any_sources(is_behind=False, is_rejoining=False, leader=OTHER))
def test_a_caught_up_member_with_a_leader_has_exactly_the_current_members_as_peers(sources):
    sources = listing(sources, ME, applied=OLD)
    sources = listing(sources, OTHER, applied=NEW)
    merged = merge_peers(sources)
    assert {ME, *merged.addresses} == {*sources.applied, *sources.raft_members}
    assert merged.is_leader_listed


@given(any_sources(announced_unknown={OTHER}), st.sampled_from(["introduced", "announced"]))
def test_an_unknown_host_is_reachable_before_and_after_it_is_recognized_as_the_leader(sources, source):
    sources = listing(sources, OTHER, **{source: NEW})
    for leader in (None, OTHER):
        merged = merge_peers(replace(sources, leader=leader))
        assert merged.addresses[OTHER] == (NEW,)
        assert not merged.is_leader_listed


@given(any_sources())
def test_a_peers_list_cannot_redirect_a_known_member(sources):
    assert peers_of(listing(sources, OTHER, applied=OLD, introduced=NEW))[OTHER] == (OLD,)


@given(any_sources())
def test_an_announcement_alone_does_not_create_a_peer(sources):
    assert OTHER not in peers_of(listing(sources, OTHER, announced=NEW))


@given(any_sources())
def test_announced_addresses_are_tried_first(sources):
    for member, addresses in peers_of(sources).items():
        if member in sources.announced:
            announced = sources.announced[member].parsed_addresses()
            assert addresses[: len(announced)] == announced


@given(any_sources(discovered_addresses=lambda _: (NEW,)))
def test_a_discovered_address_is_tried_before_the_replicated_one(sources):
    assert peers_of(listing(sources, OTHER, applied=OLD))[OTHER] == (NEW, OLD)


@given(any_sources(raft_members={OTHER}))
def test_the_address_at_admission_is_used_only_as_a_last_resort(sources):
    sources = listing(sources, OTHER, stored_admitted=OLD)
    assert peers_of(sources)[OTHER] == (OLD,)
    assert peers_of(listing(sources, OTHER, applied=NEW))[OTHER] == (NEW,)


@given(any_sources())
def test_no_peer_exceeds_the_address_limit(sources):
    assert all(len(addresses) <= ADDRESSES_MAX for addresses in peers_of(sources).values())


@given(any_sources(raft_members=MEMBERS), st.permutations(MEMBERS))
def test_the_order_of_the_peers_does_not_depend_on_set_iteration_order(sources, shuffled):
    """A simulation must replay identically in another process."""
    assert list(peers_of(replace(sources, raft_members=shuffled))) == list(peers_of(sources))


@given(any_sources())
def test_merging_leaves_the_sources_unchanged(sources):
    before = deepcopy(sources)
    merge_peers(sources)
    assert sources == before
