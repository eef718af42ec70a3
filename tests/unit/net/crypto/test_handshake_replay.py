"""The handshake replay filter distinguishes new initiations from replays without using a clock."""

from hypothesis import given
from hypothesis import strategies as st

from failover.net.crypto.copy_detection import seal_incarnation
from failover.net.crypto.handshake_replay import ACCEPTED_MAX, HandshakeReplayFilter


def run(incarnation):
    return seal_incarnation(b"k" * 32, incarnation, b"n" * 8)


pairs = st.tuples(st.integers(0, 5), st.integers(0, 5))


def test_an_accepted_initiation_is_not_accepted_again():
    fresh = HandshakeReplayFilter()
    assert fresh.check(10, 1, is_at_its_address=False) is None
    fresh.record_accepted(10, 1)
    assert fresh.check(10, 1, is_at_its_address=True) == "stale attempt"
    assert fresh.check(10, 2, is_at_its_address=False) is None


def test_an_older_attempt_needs_a_mac2_and_an_older_incarnation_is_always_rejected():
    fresh = HandshakeReplayFilter()
    fresh.record_authenticated(run(10), 5)
    assert fresh.check(10, 3, is_at_its_address=False) == "stale attempt"
    assert fresh.check(10, 3, is_at_its_address=True) is None
    assert fresh.check(9, 9, is_at_its_address=True) == "stale incarnation"
    assert fresh.check(10, 6, is_at_its_address=False) is None
    assert fresh.check(11, 1, is_at_its_address=False) is None


def test_only_authenticated_initiations_advance_the_filter():
    fresh = HandshakeReplayFilter()
    fresh.record_accepted(2**64 - 1, 1)
    assert fresh.check(10, 1, is_at_its_address=False) is None


def test_a_peer_that_is_unaware_of_its_last_seen_incarnation_was_rolled_back():
    fresh = HandshakeReplayFilter()
    fresh.record_authenticated(run(50))
    assert fresh.is_rolled_back(run(60), 40) and not fresh.is_rolled_back(run(60), 50)
    assert not fresh.is_rolled_back(run(50), 40)
    assert not fresh.is_rolled_back(run(40), 30)  # a replay, not a copy


def test_one_incarnation_number_with_two_seals_indicates_a_copy():
    """A backup can reuse an incarnation number if its computer's clock has stopped or was set back."""
    fresh = HandshakeReplayFilter()
    fresh.record_authenticated(run(50))
    assert fresh.is_rolled_back(seal_incarnation(b"k" * 32, 50, b"another."), 40)
    assert fresh.needs_copy_warning(seal_incarnation(b"k" * 32, 50, b"another."), 40, 1)


def test_the_previous_incarnation_is_warned_only_for_new_attempts():
    fresh = HandshakeReplayFilter()
    fresh.record_authenticated(run(50), 7)
    fresh.record_authenticated(run(60), 1)
    assert [fresh.needs_copy_warning(run(50), 40, attempt) for attempt in (6, 7, 8, 8, 7, 9)] == [0, 0, 1, 0, 0, 1]
    assert not fresh.needs_copy_warning(run(40), 30, 100)


@given(st.lists(st.tuples(st.sampled_from("ap"), pairs), max_size=40), pairs, st.booleans())
def test_the_filter_agrees_with_a_simple_model(story, pair, is_at_its_address):
    fresh, accepted, newest = HandshakeReplayFilter(), [], (0, 0)
    for what, each in story:
        if what == "a":
            fresh.record_accepted(*each)
            accepted.append(each)
        else:
            fresh.record_authenticated(run(each[0]), each[1])
            newest = max(newest, each)
    refused = pair[0] < newest[0] or pair in accepted[-ACCEPTED_MAX:] or (pair <= newest and not is_at_its_address)
    assert (fresh.check(*pair, is_at_its_address=is_at_its_address) is not None) == refused
