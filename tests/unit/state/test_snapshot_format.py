"""Tests the snapshot framing, which is standard CBOR that is encoded incrementally."""

from itertools import accumulate, pairwise

import cbor2
import pytest
from hypothesis import given
from hypothesis import strategies as st

from failover.state.snapshot_format import BYTES_PER_STEP, ITEMS_PER_STEP, framed, unframed_untrusted

values = st.recursive(
    st.integers(-5, 2**63) | st.binary(max_size=300) | st.text(max_size=30) | st.none() | st.booleans(),
    lambda inner: st.lists(inner, max_size=30),
    max_leaves=60,
)


@given(
    st.lists(values, max_size=300), st.binary(max_size=20), st.lists(st.binary(max_size=20), max_size=5), st.data()
)
@pytest.mark.slow
def test_a_snapshot_is_length_cbor_and_state_chunks_however_it_is_split(tables, first, rest, data):
    whole = b"".join(framed(tables, first, iter(rest)))
    coded = cbor2.dumps(tables)
    assert whole == len(coded).to_bytes(4, "little") + coded + first + b"".join(rest)
    sizes = data.draw(st.lists(st.integers(0, 40), max_size=9))
    cuts = [0, *accumulate(sizes), len(whole)]
    chunks = iter([whole[start:end] for start, end in pairwise(cuts)])
    found, beyond = unframed_untrusted(chunks)
    assert found == tables
    assert beyond + b"".join(chunks) == first + b"".join(rest)


def test_long_arrays_have_standard_cbor_headers():
    for length in (23, 24, 255, 256, 65_535, 65_536):
        tables = [[0] * length]
        assert b"".join(framed(tables, b"", iter([])))[4:] == cbor2.dumps(tables)


@pytest.mark.slow
def test_large_tables_are_encoded_incrementally():
    """Ten members with 128 replies of 64 KiB each are the most that the client session table holds."""
    tables = [[[member, [[number, bytes(65_536)] for number in range(128)]] for member in range(10)]]
    sizes = [len(piece) for piece in framed(tables, b"", iter([]))]
    assert max(sizes) < BYTES_PER_STEP + 65_536 + 8
    assert sizes.count(0) > 10 * 128 * 65_536 // BYTES_PER_STEP - 80
    many = [[number, b"x"] for number in range(10_000)]
    assert sum(1 for _ in framed(many, b"", iter([]))) > 30_000 // ITEMS_PER_STEP
