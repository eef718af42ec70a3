"""Spreads the parameters of one test over the tiers."""

import itertools
from collections.abc import Callable, Collection, Iterable, Iterator
from typing import Any

import hypothesis
import pytest


def by_tier(count: int, values: Iterable[Any]) -> list[Any]:
    """Return values for `parametrize`: the first `count` are quick, the next `count` slow, and the rest long."""
    marks = ((), pytest.mark.slow, pytest.mark.long)
    return [pytest.param(value, marks=marks[min(number // count, 2)]) for number, value in enumerate(values)]


def long_after(count: int, values: Iterable[Any]) -> list[Any]:
    """Return values for `parametrize`: CI runs the first `count`, and the rest are long."""
    listed = list(values)
    return [*listed[:count], *long(*listed[count:])]


def long_except(in_ci: Collection[Any], values: Iterable[Any]) -> list[Any]:
    """Return values for `parametrize`: CI runs those that are listed in `in_ci`, and the rest are long."""
    return grid(values, in_ci=[(value,) for value in in_ci])


def grid(*axes: Iterable[Any], in_ci: Collection[tuple[Any, ...]]) -> list[Any]:
    """Return every combination of the axes for `parametrize`: CI runs those in `in_ci`, and the rest are long."""
    cases = list(itertools.product(*axes))
    if unknown := [case for case in in_ci if case not in cases]:
        raise ValueError(f"in_ci must list only cases of this test, got {unknown}")
    return [pytest.param(*case, marks=() if case in in_ci else pytest.mark.long) for case in cases]


def slow(*values: Any) -> list[Any]:
    """Return values for `parametrize` that the quick tier leaves out."""
    return [pytest.param(value, marks=pytest.mark.slow) for value in values]


def long(*values: Any) -> list[Any]:
    """Return values for `parametrize` that only `python -m tests --long` runs."""
    return [pytest.param(value, marks=pytest.mark.long) for value in values]


def seeds_until(is_covered: Callable[[], object], seeds: Iterable[int], *, at_least: int) -> Iterator[int]:
    """Yield `at_least` seeds, and then more of them only while the runs have not covered the test's subject.

    A change to the library shifts every schedule, so a test cannot rely on the events of a single seed.
    """
    for count, seed in enumerate(seeds, 1):
        yield seed
        if count >= at_least and is_covered():
            return


def examples(count: int) -> int:
    """Return `max_examples` for a property test that tries `count` examples in CI.

    The number follows the Hypothesis profile, so the `quick` profile tries fewer and `explore` more.
    """
    return count * hypothesis.settings().max_examples // hypothesis.settings.get_profile("default").max_examples
