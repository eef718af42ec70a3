"""Application faults in real processes: the server function raises or hangs, or the state machine raises."""

from dataclasses import replace

import pytest

from tests.support.instrumentation import RELAXED
from tests.system.processes.support.cluster_checks import (
    check_exactly_once,
    events_of,
    wait_for_event,
    wait_until_equal,
)


def test_a_server_function_that_raises_hands_over_with_its_exception(open_cluster, tmp_path):
    cluster = open_cluster(3)
    host, other = cluster.host, cluster.others[0]
    before = len(events_of(host, "StopHost"))
    host.ask("fault", kind="raise")
    stopped = wait_for_event(host, "StopHost", after=before)
    assert "has had enough" in stopped["error"]
    assert other.ask("request", body="after")["reply"] == "1"
    assert host.ask("request", body="of the failed one")["reply"] == "1"
    assert not host.ask("look")["is_host"]
    cluster.wait_until_complete()
    check_exactly_once(cluster, tmp_path)


@pytest.mark.long
def test_a_failing_server_function_is_restarted_if_there_is_no_other_member(open_cluster):
    cluster = open_cluster(1, replace(RELAXED, serve_back_off_s=0.2))
    host = cluster.host
    host.ask("fault", kind="raise")
    wait_for_event(host, "StopHost")
    wait_for_event(host, "BecomeHost", after=1)
    assert host.ask("request", body="after")["reply"] == "1"


@pytest.mark.long
@pytest.mark.parametrize("limit", ["serve_hang_s", "alive_s"])
def test_a_server_function_that_hangs_is_replaced(open_cluster, tmp_path, limit):
    limits = {"serve_hang_s": 3600.0, "alive_s": 3600.0, limit: 2.0}
    cluster = open_cluster(3, replace(RELAXED, **limits), alive=limit == "alive_s")
    host, other = cluster.host, cluster.others[0]
    before = len(events_of(host, "StopHost"))
    host.ask("fault", kind="hang")
    taken = [other.send("request", body=f"while it hangs {number}") for number in range(3)]
    stopped = wait_for_event(host, "StopHost", after=before)
    assert "ServeHung" in stopped["error"]
    for number in taken:
        assert other.wait(number)["reply"] == "1"
    assert check_exactly_once(cluster, tmp_path) == 3


@pytest.mark.long
def test_a_member_whose_state_machine_raises_stops_and_the_others_continue(open_cluster):
    cluster = open_cluster(2)
    bad = cluster.join(poison=True)
    cluster.wait_until_complete()
    good = next(child for child in cluster.members if child is not bad)
    assert good.ask("request", body="poison")["reply"] == "1"
    stopped = wait_for_event(bad, "Stopped")
    assert "ApplyFailed" in stopped["error"]
    assert "poisoned" in stopped["error"]
    assert bad.ask("request", body="never")["refused"] == "Closed"
    cluster.forget_member(bad)
    assert good.ask("request", body="after")["reply"] == "1"
    wait_until_equal(cluster)
    bad.kill()


def test_a_host_whose_state_machine_raises_stops_and_is_replaced(open_cluster):
    cluster = open_cluster(1, poison=True)
    bad = cluster.host
    cluster.join(poison=False)
    cluster.join(poison=False)
    cluster.wait_until_complete()
    cluster.make_host(bad)
    good = cluster.others[0]
    asked = good.send("request", body="poison")
    stopped = wait_for_event(bad, "Stopped")
    assert "ApplyFailed" in stopped["error"]
    assert good.wait(asked)["reply"] == "1"
    assert good.ask("request", body="after")["reply"] == "1"
    bad.kill()
