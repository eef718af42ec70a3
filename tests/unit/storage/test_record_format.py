"""Storage records round-trip, and invalid bytes raise only MalformedBytes."""

from contextlib import suppress

import pytest
from hypothesis import given
from hypothesis import strategies as st

from failover.errors import MalformedBytes
from failover.ids import ClusterId, LogIndex, MemberId, Term
from failover.raft.effects import HardState, SnapshotMeta
from failover.raft.membership import Membership
from failover.storage import record_format as records
from failover.storage.contract import Identity
from failover.storage.file_location import unpack_location_untrusted

ids = st.binary(min_size=32, max_size=32).map(MemberId)
numbers = st.integers(0, records.INTEGER_MAX)


@st.composite
def memberships(draw) -> Membership:
    roles = draw(st.dictionaries(ids, st.integers(0, 4), min_size=1, max_size=8))
    first = next(iter(roles))
    chosen = {role: frozenset(at for at in roles if roles[at] == role and at != first) for role in range(5)}
    return Membership(
        voters=chosen[0] | chosen[1] | {first},
        outgoing=chosen[1] | chosen[2] | chosen[3],
        learners=chosen[4],
        learners_next=chosen[3],
        witnesses=frozenset(at for at in roles if at != first and draw(st.booleans())),
    )


@given(memberships())
def test_memberships_round_trip(membership):
    packed = records.pack_membership(membership)
    assert records.unpack_membership_untrusted(packed) == membership


@given(st.builds(HardState, numbers.map(Term), st.none() | ids, st.floats(0, 10)))
def test_hard_states_round_trip(state):
    assert records.unpack_hard_state_untrusted(records.pack_hard_state(state)) == state


@given(memberships(), st.tuples(numbers, numbers), numbers, numbers, numbers)
def test_snapshot_records_round_trip(membership, indexes, term, first, count):
    lower, upper = sorted(indexes)
    meta = SnapshotMeta(LogIndex(upper), Term(term), membership, LogIndex(lower))
    packed = records.pack_snapshot(meta, first, count)
    assert records.unpack_snapshot_untrusted(packed) == (meta, first, count)


@given(ids, ids, st.binary(min_size=16, max_size=16))
def test_identities_round_trip(member, key, cluster):
    identity = Identity(member, key, ClusterId(cluster))
    assert records.unpack_identity_untrusted(records.pack_identity(identity)) == identity


@pytest.mark.parametrize(
    "unpack",
    [
        records.unpack_membership_untrusted,
        records.unpack_hard_state_untrusted,
        records.unpack_snapshot_untrusted,
        records.unpack_identity_untrusted,
        records.unpack_number_untrusted,
    ],
)
@given(data=st.binary(max_size=200))
def test_arbitrary_bytes_raise_nothing_but_malformed_bytes(unpack, data):
    with suppress(MalformedBytes):
        unpack(data)


A, B = b"a" * 32, b"b" * 32


@pytest.mark.parametrize(
    "packed",
    [
        b"\0\0" * 4,  # no voters
        b"\0\2" + b"\0\0" * 3 + B + A,  # out of order
        b"\0\2" + b"\0\0" * 3 + A + A,  # duplicate id
        b"\0\1\0\0\0\1\0\0" + A + A,  # both voter and learner
        b"\0\1\0\0\0\0\0\1" + A + B,  # a future learner that is not an outgoing voter
        b"\0\1" + b"\0\0" * 3 + A + b"x",  # trailing bytes
        b"\0\2" + b"\0\0" * 3 + A,  # truncated
        b"\0\1" + b"\0\0" * 3 + A + A,  # every voter is a witness, so none can be host
        b"\0\1" + b"\0\0" * 3 + A + B,  # a witness that is not a member
        b"\0\2" + b"\0\0" * 3 + A + B + B + B,  # duplicate witness
    ],
)
def test_invalid_or_non_canonical_memberships_are_rejected(packed):
    with pytest.raises(MalformedBytes):
        records.unpack_membership_untrusted(packed)


@given(st.binary(max_size=60), st.data())
def test_the_record_checksum_detects_a_wrong_name_or_a_flipped_bit(record, data):
    sealed = records.seal(record, "name")
    assert records.unseal_untrusted(sealed, "name") == record
    bit = data.draw(st.integers(0, len(sealed) * 8 - 1))
    changed = (int.from_bytes(sealed, "big") ^ 1 << bit).to_bytes(len(sealed), "big")
    for wrong, name in ((changed, "name"), (sealed, "other"), (sealed[:-1], "name"), (None, "name")):
        with pytest.raises(MalformedBytes):
            records.unseal_untrusted(wrong, name)


@pytest.mark.parametrize("last_index", [0, 2**63], ids=["before its membership", "too large for SQLite"])
def test_a_snapshot_with_an_impossible_index_is_malformed(samples, last_index):
    packed = records.pack_snapshot(samples.meta(5), 0, 1)
    with pytest.raises(MalformedBytes, match="out of range"):
        records.unpack_snapshot_untrusted(last_index.to_bytes(8, "big") + packed[8:])


def test_a_truncated_file_location_is_malformed():
    with pytest.raises(MalformedBytes, match="wrong length"):
        unpack_location_untrusted(b"short")
