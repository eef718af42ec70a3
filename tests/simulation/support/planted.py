"""Mutation testing for the simulators' checkers: plants a bug, and runs seeds until a checker detects it.

The bugs are in `core_bugs` and `stack_bugs`. `NoProgress` does not count as detection, because it does not
identify the problem.
"""

import time
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

import pytest

from failover.testing.checkers import NoProgress, Violation
from failover.testing.simulation.trial import ClusterTrial
from tests.simulation.support.core.plan import Plan
from tests.simulation.support.core.rules import CoreRules
from tests.simulation.support.core.trial import Trial
from tests.simulation.support.forks import ForkTrial
from tests.simulation.support.streams import trial as streams
from tests.support.core_checkers import ElectedByQuorum

Patch = pytest.MonkeyPatch
Plant = Callable[[Patch], None]
STACK = "stack"
FORKS = "forks"
STREAMS = "streams"
CORE_SEEDS_MAX, STACK_SEEDS_MAX = 60, 24


@dataclass(frozen=True)
class Bug:
    """A planted bug and the kind of run that exposes it."""

    plant: Plant
    kind: str
    """The kind of `Plan` for the core simulator, or `STACK`, `FORKS` or `STREAMS` for complete members."""
    first_seed: int = 0
    """A seed that exposes the bug early. The search wraps around, so a stale value only slows it down."""
    options: dict[str, Any] = field(default_factory=dict)
    """Keyword arguments for the trial; used only with `STACK` and `STREAMS`."""

    def run(self, seed: int) -> None:
        """Run one seed of the kind of run that exposes this bug."""
        if self.kind == STACK:
            ClusterTrial(seed, **self.options).run()
        elif self.kind == FORKS:
            ForkTrial(seed).run()
        elif self.kind == STREAMS:
            streams.new_trial(seed, **self.options).run()
        else:
            Trial(seed, plan=Plan.draw(seed, self.kind)).run()

    @property
    def name(self) -> str:
        return self.plant.__name__

    @property
    def seeds_max(self) -> int:
        """The number of seeds within which the bug must be detected."""
        return STACK_SEEDS_MAX if self.kind == STACK else CORE_SEEDS_MAX


@dataclass(frozen=True)
class Found:
    """The result of searching for a planted bug."""

    seeds: int
    """Number of seeds that were run until the bug was detected or the search gave up."""
    seconds: float
    how: str | None
    """The first line of the checker's message, or None if the bug was not detected."""


def look_for(bug: Bug, *, by_effect: bool = False) -> Found:
    """Plant the bug, run seeds until a checker or an assertion in the core detects it, and remove it again.

    Args:
        bug: The bug to plant.
        by_effect: Disable the checkers of the protocol rules, so that only a consequence of the bug can be
            detected.
    """
    began = time.monotonic()
    # A Violation is an AssertionError too.
    detection = Violation if bug.kind in (STACK, FORKS, STREAMS) else AssertionError
    with Patch.context() as patch:
        bug.plant(patch)
        if by_effect:
            patch.setattr(CoreRules, "decides", lambda *_: None)
            patch.setattr(CoreRules, "sends", lambda *_: None)
            patch.setattr(ElectedByQuorum, "is_elected", lambda *_: None)
        for number in range(bug.seeds_max):
            try:
                bug.run((bug.first_seed + number) % bug.seeds_max)
            except NoProgress:
                continue
            except detection as found:
                how = str(found).partition("\n")[0] or f"assertion failed in the core: {_where(found)}"
                return Found(number + 1, time.monotonic() - began, how)
    return Found(bug.seeds_max, time.monotonic() - began, None)


def _where(error: BaseException) -> str:
    at = error.__traceback__
    while at is not None and at.tb_next is not None:
        at = at.tb_next
    return "" if at is None else at.tb_frame.f_code.co_name
