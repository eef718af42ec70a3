"""Shrinks a failing run by shortening its fault phase, disabling faults and removing members."""

import time
from collections.abc import Callable, Iterator
from dataclasses import replace

from tests.simulation.support.levels import CALM, LEVELS, Variation
from tests.simulation.support.runs import Failure, run_seed

SHORTER = (0.25, 0.5, 0.7, 0.85, 0.95)
SECONDS_MIN = 0.5


def smaller(level: str, seed: int, variation: Variation) -> Iterator[Variation]:
    """Yield the variations that are one step smaller than `variation`, trying large reductions first."""
    seconds = variation.seconds or LEVELS[level].stormy_s
    for part in SHORTER:
        if seconds * part >= SECONDS_MIN:
            yield replace(variation, seconds=round(seconds * part, 2))
    members = variation.members or LEVELS[level].members(seed)
    for fewer in range(1, members):
        yield replace(variation, members=fewer)
    kinds = [kind for kind in LEVELS[level].kinds if kind not in variation.without]
    half = len(kinds) // 2
    for some in (kinds[:half], kinds[half:]) if half > 1 else ():
        yield replace(variation, without=variation.without | frozenset(some))
    for calm in CALM:
        if calm not in variation.calm:
            yield replace(variation, calm=variation.calm | {calm})
    for kind in kinds:
        yield replace(variation, without=variation.without | {kind})


def shrink(
    level: str,
    seed: int,
    failure: Failure,
    *,
    start: Variation,
    say: Callable[[str], None],
    limit_s: float = 300.0,
) -> Variation:
    """Return the smallest variation found that makes the seed fail in the same way.

    Any reduction changes the random choices that follow it, so it may hide the failure by accident. Rejected
    reductions are therefore retried after each successful one.
    """
    best, ends, goes_on = start, time.monotonic() + limit_s, True
    while goes_on:
        goes_on = False
        for candidate in smaller(level, seed, best):
            if time.monotonic() > ends:
                say("shrinking stopped at its time limit")
                return best
            run = run_seed(level, seed, candidate)
            if failure.is_like(run.failure):
                best, goes_on = candidate, True
                say(f"still fails with{best.options()}")
                break
    return best
