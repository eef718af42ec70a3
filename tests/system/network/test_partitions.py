"""Partitions three members in separate network namespaces, and checks that there is never more than one host."""

import time
from collections.abc import Iterator

import pytest

from tests.support.instrumentation import RELAXED
from tests.system.processes.support.cluster_checks import check_exactly_once, events_of, wait_for_event
from tests.system.support.children import Child
from tests.system.support.cluster import Cluster

WORKER = "tests.system.processes.programs.worker"


@pytest.fixture
def cluster(lan, tmp_path) -> Iterator[Cluster]:
    """Start a member in each namespace, and kill them all before the network is removed."""
    places = iter({"prefix": lan.inside(number), "bind": address} for number, address in enumerate(lan.addresses))
    with Cluster(
        3, tmp_path, worker=WORKER, folder_=str(tmp_path), places=places, settings=RELAXED.to_toml()
    ) as cluster:
        yield cluster


def heard_after(child: Child, kind: str, moment: float) -> float:
    """Return the CLOCK_BOOTTIME time of the member's first event of this kind after `moment`."""
    return min(event["at"] for event in events_of(child, kind) if event["at"] > moment)


def boot_time() -> float:
    """Return the time on the clock that the workers use for their event timestamps."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def check_the_others_go_on(cluster: Cluster, host: Child, cut_at: float) -> Child:
    """Check that another member became the host only after the old host received `StopHost`, and return it."""
    others = [child for child in cluster.members if child is not host]
    cluster.wait_for(
        lambda: any(child.ask("look")["is_host"] for child in others), "the other members have no host"
    )
    new_host = next(child for child in others if child.ask("look")["is_host"])
    for child in others:
        assert child.ask("request", body=f"meanwhile {child.name}")["reply"] == "1"
    stopped, began = heard_after(host, "StopHost", cut_at), heard_after(new_host, "BecomeHost", cut_at)
    assert stopped < began, f"two hosts overlapped for {(stopped - began) * 1e3:.1f} ms"
    return new_host


def test_a_partitioned_host_stops_before_the_next_host_starts(lan, cluster, tmp_path):
    host = cluster.host
    place = cluster.members.index(host)
    assert host.ask("commit", body="before")["reply"] == "1"
    cut_at = boot_time()
    lan.cut(place)
    try:
        new_host = check_the_others_go_on(cluster, host, cut_at)
        assert host.ask("commit", body="cut off")["refused"] == "NotHost"
        assert host.ask("request", body="cut off, asking", within_s=1.0)["refused"] == "NotHost"
        wait_for_event(host, "QuorumLost")
        assert not host.ask("look")["is_host"]
        term = new_host.ask("status")["term"]
    finally:
        lan.mend(place)
    cluster.wait_for(
        lambda: host.ask("status")["host"] is not None, "the old host has not learned of the new host"
    )
    cluster.wait_until_complete()
    if (now := new_host.ask("status")["term"]) != term:
        told = {child.name: [e for e in events_of(child) if e["at"] > cut_at] for child in cluster.members}
        raise AssertionError(
            f"an election followed the reconnection: the term was {term} and is now {now}; events: {told}"
        )
    assert len([event for event in events_of(host, "BecomeHost") if event["at"] > cut_at]) == 0
    assert host.ask("request", body="after")["reply"] == "1"
    assert check_exactly_once(cluster, tmp_path) == 3
    done = [body for body in new_host.ask("counts")["counts"] if body.startswith("cut off")]
    assert not done, f"rejected commands were applied: {done}"


@pytest.mark.long
def test_a_host_that_can_receive_but_not_send_stops_before_the_next_host_starts(lan, cluster, tmp_path):
    host = cluster.host
    place = cluster.members.index(host)
    cut_at = boot_time()
    lan.drop_outgoing(place)
    try:
        check_the_others_go_on(cluster, host, cut_at)
        assert host.ask("commit", body="unheard")["refused"] == "NotHost"
    finally:
        lan.restore_outgoing(place)
    cluster.wait_until_complete()
    check_exactly_once(cluster, tmp_path)


@pytest.mark.long  # tests/integration/api/test_quorum.py covers this in virtual time
def test_a_partitioned_follower_causes_no_election(lan, cluster, tmp_path):
    host, follower = cluster.host, cluster.others[0]
    term, place = host.ask("status")["term"], cluster.members.index(follower)
    lan.cut(place)
    try:
        asked = follower.send("request", body="cut off")
        wait_for_event(follower, "QuorumLost")
        assert host.ask("commit", body="meanwhile")["reply"] == "1"
    finally:
        lan.mend(place)
    assert follower.wait(asked)["reply"] == "1"
    cluster.wait_until_complete()
    assert host.ask("look")["is_host"]
    assert host.ask("status")["term"] == term
    assert check_exactly_once(cluster, tmp_path) == 1
