"""A host hands over before it exits on Ctrl+C, on SIGTERM or at the end of its `async with` block."""

import signal

import pytest

from tests.support.tiers import long
from tests.system.processes.support.cluster_checks import (
    check_exactly_once,
    events_of,
    under_load,
    wait_for_commits,
    wait_for_event,
)


@pytest.mark.parametrize("way", ["SIGINT", *long("SIGTERM", "close")])
def test_a_host_hands_over_before_it_exits(open_cluster, tmp_path, way):
    cluster = open_cluster(3)
    host, survivors = cluster.host, cluster.others
    before = len(events_of(survivors[0], "HostChanged"))
    with under_load(*survivors):
        wait_for_commits(host, 20)
        if way == "close":
            host.close()
        else:
            host.signal(signal.Signals[way])
        status, errors = host.wait_for_end()
        assert status == (130 if way == "SIGINT" else 0), errors
        changed = wait_for_event(survivors[0], "HostChanged", after=before)
        assert changed["reason"] == "'handed over'", [events_of(child) for child in survivors] + [errors]
        wait_for_commits(survivors[0], 20)
    cluster.bring_back(host)
    cluster.wait_until_complete()
    check_exactly_once(cluster, tmp_path)
