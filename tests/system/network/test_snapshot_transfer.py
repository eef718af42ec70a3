"""A snapshot that saturates a slow link causes no election.

`python -m tests.tools.snapshot_transfer` measures throughput and commit latency meanwhile, with the
internet settings.
"""

import pytest

from tests.support.instrumentation import RELAXED
from tests.system.network.support.homes import Router
from tests.tools.snapshot_transfer import measure


@pytest.mark.long
def test_a_large_snapshot_on_a_slow_link_does_not_starve_heartbeats(open_homes, tmp_path):
    measured = measure(open_homes(*[Router.NONE] * 4), tmp_path, 4.0, RELAXED)
    assert measured.changes_of_term == 0
    assert measured.commits > 0
