"""Spreads the parameters of one test over the tiers."""

from __future__ import annotations

from collections.abc import Iterable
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


def slow(*values: Any) -> list[Any]:
    """Return values for `parametrize` that the quick tier leaves out."""
    return [pytest.param(value, marks=pytest.mark.slow) for value in values]


def long(*values: Any) -> list[Any]:
    """Return values for `parametrize` that only `python -m tests --long` runs."""
    return [pytest.param(value, marks=pytest.mark.long) for value in values]


def examples(count: int) -> int:
    """Return `max_examples` for a property test that tries `count` examples in CI.

    The number follows the Hypothesis profile, so the `quick` profile tries fewer and `explore` more.
    """
    return count * hypothesis.settings().max_examples // hypothesis.settings.get_profile("default").max_examples
