"""Members that are suspended with SIGSTOP, as by a closed laptop lid, and resume after the cluster has moved
on.
"""

import signal
import time

import pytest

from tests.support.instrumentation import RELAXED
from tests.system.processes.support.cluster_checks import check_exactly_once, events_of, wait_for_event


def test_a_paused_host_stops_hosting_as_soon_as_it_resumes_and_becomes_a_follower(open_cluster, tmp_path):
    cluster = open_cluster(3)
    host, survivor = cluster.host, cluster.others[0]
    assert host.ask("commit", body="before")["reply"] == "1"
    heard = len(events_of(host))
    host.signal(signal.SIGSTOP)
    try:
        commits = [host.send("commit", body=f"stale {number}") for number in range(3)]  # read on resume
        look = host.send("look")
        assert survivor.ask("request", body="meanwhile")["reply"] == "1"
        new_host = next(child for child in cluster.members if child is not host and child.ask("look")["is_host"])
    finally:
        host.signal(signal.SIGCONT)
    assert not host.wait(look)["is_host"], "the old host still claimed the role after resuming"
    for number in commits:
        assert host.wait(number)["refused"] in {"NotHost", "OutcomeUnknown"}
    cluster.wait_for(lambda: len(events_of(host)) > heard, "the paused host emitted no event")
    assert events_of(host)[heard]["kind"] == "StopHost"
    cluster.wait_for(
        lambda: host.ask("status")["host"] == cluster.ids[new_host], "the paused host does not follow"
    )
    wait_for_event(host, "HostChanged", after=1)
    assert host.ask("commit", body="stale at last")["refused"] == "NotHost"
    assert host.ask("request", body="after")["reply"] == "1"
    cluster.wait_until_complete()
    check_exactly_once(cluster, tmp_path)
    counts = new_host.ask("counts")["counts"]
    assert not [body for body in counts if body.startswith("stale")], f"refused commands were applied: {counts}"


@pytest.mark.long
def test_a_paused_follower_causes_no_host_migration(open_cluster):
    cluster = open_cluster(3)
    host, follower = cluster.host, cluster.others[0]
    term = host.ask("status")["term"]
    follower.signal(signal.SIGSTOP)
    try:
        time.sleep(1.5 * RELAXED.timing.promise_s)  # its election timeout expires during the pause
        assert host.ask("commit", body="meanwhile")["reply"] == "1"
    finally:
        follower.signal(signal.SIGCONT)
    cluster.wait_until_complete()
    assert follower.ask("request", body="after")["reply"] == "1"
    assert host.ask("look")["is_host"]
    assert host.ask("status")["term"] == term
