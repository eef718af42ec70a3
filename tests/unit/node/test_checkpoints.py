"""Checkpoints reveal logs that have forked, and never accuse two prefixes of one log."""

from itertools import accumulate

import pytest
from hypothesis import given
from hypothesis import strategies as st

from failover.messages import CHECKPOINTS_MAX, Checkpoint
from failover.node.runtime.checkpoints import Checkpoints


def positions(terms):
    return [Checkpoint(index, term) for index, term in enumerate(terms, 1)]


def is_conflict(own_terms, their_terms):
    own = Checkpoints()
    theirs = Checkpoints()
    own.add(positions(own_terms))
    theirs.add(positions(their_terms))
    own.compare(b"peer", theirs.own)
    return bool(own.conflicts)


@given(st.lists(st.integers(0, 2), max_size=200), st.integers(0, 200), st.integers(0, 200))
def test_two_prefixes_of_one_log_never_conflict(steps, own_length, their_length):
    terms = list(accumulate(steps, initial=1))
    assert not is_conflict(terms[:own_length], terms[:their_length])


@pytest.mark.parametrize(
    ("original", "restored"),
    [
        ([1, 1, 1], [1, 1, 2]),
        ([1, 1, 1], [1, 2, 2, 2, 2, 2]),
        ([1, 1, 1, 2, 2], [1, 1, 2, 2, 2]),
        ([1, 2, 2, 5], [1, 2, 2, 2, 2]),
    ],
)
def test_both_sides_find_an_index_whose_terms_differ(original, restored):
    assert is_conflict(original, restored)
    assert is_conflict(restored, original)


def test_the_newest_checkpoints_are_kept_and_fit_in_a_message():
    checkpoints = Checkpoints()
    checkpoints.add(positions(range(1, 1001)))
    assert (len(checkpoints.own), checkpoints.committed) == (CHECKPOINTS_MAX, 1000)
