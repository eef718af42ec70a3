"""Expanding untrusted bytes is exact and bounded, and content that would not shrink is recognized."""

import random
import zlib
from itertools import batched

import pytest
from hypothesis import given
from hypothesis import strategies as st

from failover.errors import MalformedBytes
from failover.net.compression import SAMPLE_SIZE, SAMPLES_MAX, STEP_SIZE, expand_untrusted, is_compressible

CONTENT = b"a world " * 20_000
STREAM = zlib.compress(CONTENT)


@given(st.binary(max_size=50), st.integers(0, 3 * STEP_SIZE), st.integers(1, 500))
def test_a_stream_expands_to_its_content_wherever_it_is_split(start, zeros, chunk_size):
    content = start + bytes(zeros)
    chunks = map(bytes, batched(zlib.compress(content), chunk_size, strict=False))
    assert b"".join(expand_untrusted(chunks, len(content))) == content


@pytest.mark.parametrize(
    ("chunks", "size"),
    [
        pytest.param([], 0, id="nothing"),
        pytest.param([b"garbage"], 7, id="garbage"),
        pytest.param([STREAM], len(CONTENT) - 1, id="larger than declared"),
        pytest.param([STREAM], len(CONTENT) + 1, id="smaller than declared"),
        pytest.param([STREAM[:-1]], len(CONTENT), id="truncated"),
        pytest.param([STREAM[:-1] + bytes([STREAM[-1] ^ 1])], len(CONTENT), id="wrong checksum"),
        pytest.param([STREAM + b"\0"], len(CONTENT), id="trailing byte"),
        pytest.param([STREAM, b"\0"], len(CONTENT), id="trailing chunk"),
        pytest.param([STREAM, STREAM], 2 * len(CONTENT), id="two streams"),
    ],
)
def test_anything_but_one_stream_of_the_declared_size_is_malformed(chunks, size):
    with pytest.raises(MalformedBytes):
        list(expand_untrusted(chunks, size))


def test_a_bomb_yields_short_steps_and_no_more_than_its_declared_size():
    sizes = []
    with pytest.raises(MalformedBytes, match="continues after"):
        for step in expand_untrusted([zlib.compress(bytes(100 * STEP_SIZE))], 2 * STEP_SIZE):
            sizes.append(len(step))  # the loop ends with an exception
    assert sizes == [STEP_SIZE, STEP_SIZE]


@pytest.mark.parametrize("size", [2 * SAMPLE_SIZE, 60_000, 4_000_000])
def test_a_few_samples_tell_random_bytes_from_compressible_ones(size):
    noise = random.Random(0).randbytes(size)
    sampled = []

    def read_noise(offset, count):
        assert offset + count <= size
        sampled.append(count)
        return noise[offset : offset + count]

    assert not is_compressible(read_noise, size)
    assert sum(sampled) <= SAMPLES_MAX * SAMPLE_SIZE
    assert is_compressible(lambda offset, count: noise.hex().encode()[offset : offset + count], min(size, 60_000))
