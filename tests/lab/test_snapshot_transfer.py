"""A snapshot that saturates a slow link causes no election.

`python -m tests.lab.programs.snapshot_transfer` measures throughput and commit latency meanwhile, with the
internet settings.
"""

from __future__ import annotations

from tests.lab.programs.snapshot_transfer import measure
from tests.lab.support.homes import Router
from tests.support.instrumentation import RELAXED


def test_a_large_snapshot_on_a_slow_link_does_not_starve_heartbeats(open_homes, tmp_path):
    measured = measure(open_homes(*[Router.NONE] * 4), tmp_path, 4.0, RELAXED)
    assert measured.changes_of_term == 0
    assert measured.commits > 0
