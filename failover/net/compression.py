"""Compresses what a member needs in order to catch up, and expands it within a bound.

The format is zlib (RFC 1950), because a Python build may lack `compression.zstd`.
"""

import zlib
from collections.abc import Callable, Iterable, Iterator

from failover.errors import MalformedBytes

THOROUGH_SIZE_MAX = 2 * 1024 * 1024
SAMPLE_SIZE = 2048
SAMPLES_MAX = 32
SAMPLE_SPACING_MIN = 32 * 1024
RATIO_MAX = 0.85
STEP_SIZE = 64 * 1024
"""The most that `expand_untrusted` yields at once."""


def level_for(size: int) -> int:
    """Return the zlib level for content of this size.

    Level 5 shrinks a world of dicts to 37% and level 1 to 41%. Level 5 takes up to 85 ms per MB, though, which
    would make a large state slower to send on a LAN. Level 1 takes up to 20 ms.
    """
    return 5 if size <= THOROUGH_SIZE_MAX else 1


def is_compressible(read: Callable[[int, int], bytes], size: int) -> bool:
    """Return whether some content is worth compressing. `read` takes an offset and a size.

    Only evenly spaced samples are tried, because zlib takes 25 ms per MB of random bytes and saves nothing.
    """
    if size < 2 * SAMPLE_SIZE:
        return False
    count = min(size // SAMPLE_SPACING_MIN + 1, SAMPLES_MAX)
    spacing = size // count
    sample = b"".join(read(number * spacing + spacing // 2, SAMPLE_SIZE) for number in range(count))
    return len(zlib.compress(sample, zlib.Z_BEST_SPEED)) <= RATIO_MAX * len(sample)


def expand_untrusted(chunks: Iterable[bytes], size: int) -> Iterator[bytes]:
    """Yield the content of a zlib stream in short steps, of which some may be empty.

    Raises MalformedBytes unless the chunks are exactly one stream of `size` bytes. No more than that is yielded.
    """
    stream = zlib.decompressobj()
    remaining = size
    for chunk in chunks:
        pending = chunk
        while pending:
            try:
                content = stream.decompress(pending, STEP_SIZE)
            except zlib.error as error:
                raise MalformedBytes(f"the compressed data is invalid ({error})") from None
            remaining -= len(content)
            if remaining < 0 or stream.unused_data:
                raise MalformedBytes(f"the compressed data continues after its {size} bytes")
            pending = stream.unconsumed_tail
            yield content
    if remaining or not stream.eof:
        raise MalformedBytes(f"the compressed data is truncated, or has fewer than {size} bytes")
