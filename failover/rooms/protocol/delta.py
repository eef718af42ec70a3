"""Computes and applies the difference between two encoded states.

A delta is a list of pieces that are concatenated to form the new bytes. Each piece is either literal bytes, or
`[start, size]`, which copies from the old bytes. Comparing encodings makes a delta exact: `1`, `1.0` and `True`
have different encodings, a NaN has the same one as itself, and a dict's encoding includes its order.

The search for matches is a heuristic. It affects only the size of the delta, and the time to compute it.
"""

import re

from failover import MalformedBytes

Delta = list[bytes | tuple[int, int]]

MATCH_MIN = 24
"""The shortest run of bytes that is copied. Shorter runs are sent as literals."""
STEP_MIN = 4
NEARBY = 256
"""How far from the expected position the search for a match starts. Most edits shift the data only a little."""
LONG = 1024
"""Repetitive data has short matches everywhere. After several in a row, a match of this size is searched for."""
FAR_SEARCHES_MAX = 64
"""How often one delta may search all of the old bytes, which bounds the time for a state that changes a lot."""
HUGE = 16_384
"""A match of this size, such as a map, is searched again only for a long literal."""
REFINED_SIZES = range(1000, 100_000)
"""A delta with this many literal bytes gets a second pass. A smaller one fits in a datagram anyway."""
XOR_SIZE = 256
"""The end of a match is found within a block of this size by XOR, which is faster than bisecting it."""
_PAIRS = (list, tuple)
_UNCHANGED = re.compile(bytes(12) + b"\0*")
"""In the XOR of two byte strings, a run that is cheaper to copy than to send."""


def diff(old: bytes, new: bytes) -> Delta:
    """Return a delta that turns `old` into `new`."""
    delta = _search(old, new)
    if sum(len(each) for each in delta if isinstance(each, bytes)) in REFINED_SIZES:
        return _refine(old, delta)
    return delta


def diff_aligned(old: bytes, new: bytes) -> Delta:
    """Like `diff`, but faster, because it finds only what has kept its distance from the start or the end."""
    return _refine(old, [new])


def _search(old: bytes, new: bytes) -> Delta:
    """Find the long runs that the two have in common, wherever they have moved."""
    delta: Delta = []
    far_searches = short_matches = 0
    huge = range(0)
    source = at = done = 0  # `new[at]` is compared with `old[source]`; `new[:done]` is in the delta
    while len(anchor := new[at : at + MATCH_MIN]) == MATCH_MIN:
        found = source if old.startswith(anchor, source) else _find_nearby(old, anchor, source)
        if found < 0 and at - done >= MATCH_MIN and far_searches < FAR_SEARCHES_MAX:
            far_searches += 1
            found = _find_outside(old, anchor, huge if at - done < 4 * LONG else range(0))
        if found >= 0 and short_matches in (4, 16, 64, 256) and far_searches < FAR_SEARCHES_MAX:
            far_searches += 1
            found = far if (far := old.find(new[at : at + LONG])) >= 0 else found
        if found < 0:
            step = max(STEP_MIN, (at - done) // 4)
            source, at = source + step, at + step
            continue
        if at > done:
            delta.append(new[done:at])
        size = _match_size(old, found, new, at)
        delta.append((found, size))
        if size > max(HUGE, len(huge)):
            huge = range(found + LONG, found + size - LONG)
        source, at = found + size, at + size
        done, short_matches = at, (short_matches + 1 if size < LONG else 0)
    if done < len(new):
        delta.append(new[done:])
    return delta


def _refine(old: bytes, delta: Delta) -> Delta:
    """Find the short runs between many small edits, such as the fields between the positions of moving objects.

    Each literal is compared with the old bytes after the previous copy. An insertion or a removal shifts the rest
    of it, which is therefore compared with the old bytes before the next copy.
    """
    refined: Delta = []
    padded: Delta = [(0, 0), *delta, (len(old), 0)]
    for previous, piece, following in zip(padded, delta, padded[2:], strict=False):
        if not isinstance(piece, bytes):
            refined.append(piece)
            continue
        rest = _append_aligned(refined, old, previous[0] + previous[1], piece)
        rest = _append_aligned(refined, old, following[0] - len(rest), rest)
        if rest:
            refined.append(rest)
    return refined


def _append_aligned(delta: Delta, old: bytes, source: int, literal: bytes) -> bytes:
    """Append the pieces of `literal` up to its last run that equals `old[source:]`, and return the rest."""
    skipped = max(0, -source)  # after an insertion, the literal can reach back beyond the start of `old`
    base = bytes(skipped) + old[source + skipped : source + len(literal)]
    difference = int.from_bytes(base) ^ int.from_bytes(literal[: len(base)])
    done = 0
    for run in _UNCHANGED.finditer(difference.to_bytes(len(base)), skipped):
        start, end = run.span()
        if start > done:
            delta.append(literal[done:start])
        delta.append((source + start, end - start))
        done = end
    return literal[done:]


def patch_untrusted(old: bytes, delta: list[object], size_max: int) -> bytes:
    """Return the result of applying a delta to `old`. Raises MalformedBytes if it is invalid or too large."""
    view = memoryview(old)
    old_size = len(old)
    pieces: list[bytes | memoryview] = []
    for piece in delta:  # a tick can have hundreds of pieces, for which `match` is several times slower
        if type(piece) is bytes:
            pieces.append(piece)
            continue
        if not isinstance(piece, _PAIRS) or len(piece) != 2:
            raise MalformedBytes("a delta has an invalid piece")
        start, size = piece
        if not (isinstance(start, int) and isinstance(size, int) and 0 <= start < start + size <= old_size):
            raise MalformedBytes("a delta has an invalid range")
        pieces.append(view[start : start + size])
    if sum(map(len, pieces)) > size_max:
        raise MalformedBytes("the result of a delta is too large")
    return b"".join(pieces)


def _find_outside(old: bytes, anchor: bytes, skipped: range) -> int:
    found = old.find(anchor, 0, skipped.start)
    return found if found >= 0 else old.find(anchor, skipped.stop)


def _find_nearby(old: bytes, anchor: bytes, source: int) -> int:
    """Return the position of the occurrence of `anchor` that is closest to `source`, or -1 if none is near."""
    after = old.find(anchor, source, source + NEARBY)
    before = old.rfind(anchor, max(0, source - NEARBY), source + MATCH_MIN)
    return before if before >= 0 and (after < 0 or source - before < after - source) else after


def _match_size(old: bytes, source: int, new: bytes, at: int) -> int:
    """Return the length of the common prefix of `old[source:]` and `new[at:]`."""
    view = memoryview(new)[at : at + len(old) - source]
    size = 0
    step = XOR_SIZE
    while step >= XOR_SIZE:  # an exponential search, which leaves less than one block to compare
        if size + step <= len(view) and old.startswith(view[size : size + step], source + size):
            size += step
            step *= 2
        else:
            step //= 2
    block = view[size : size + XOR_SIZE]
    difference = int.from_bytes(block) ^ int.from_bytes(old[source + size : source + size + len(block)])
    return size + len(block) - (difference.bit_length() + 7) // 8
