"""Tests `continue_alone` and rejoining in a two-member cluster of real processes."""

import json
import time
from pathlib import Path

import pytest

from tests.support.waiting import wait_for
from tests.system.processes.support.cluster_checks import check_exactly_once, events_of, wait_for_event


@pytest.mark.long
def test_a_crashed_host_rejoins_the_survivor_that_continued_alone(open_cluster, tmp_path):
    cluster = open_cluster(2)
    host, other = cluster.host, cluster.others[0]
    host_id = cluster.ids[host]
    assert other.ask("request", body="together")["reply"] == "1"
    assert other.ask("continue_alone")["refused"] == "Refused", "the cluster still has a quorum"
    host.kill()
    wait_for_event(other, "QuorumLost")
    loss = other.ask("continue_alone")
    assert (loss["entries"], loss["left_behind"]) == (0, [host_id])
    assert other.ask("request", body="alone")["reply"] == "1"
    back = cluster.bring_back(host)
    assert wait_for_event(back, "GenerationMet")["has_host"] == "True"
    assert "Superseded" in wait_for_event(back, "Stopped")["error"]
    back.kill()
    again = cluster.bring_back(back)
    assert cluster.ids[again] == host_id, "the member must keep its id"
    assert wait_for_event(again, "Rejoined")["kept_entries"] == "0"
    cluster.wait_until_complete()
    assert again.ask("request", body="together again")["reply"] == "1"
    assert check_exactly_once(cluster, tmp_path) == 3
    other.kill()
    wait_for_event(again, "QuorumLost")  # the cluster has two voters again


@pytest.mark.long  # tests/integration/api/test_generations.py covers this in virtual time
def test_two_members_that_both_continued_alone_stay_separate_until_one_rejoins(open_cluster):
    cluster = open_cluster(2)
    first, second = cluster.host, cluster.others[0]
    assert second.ask("request", body="shared")["reply"] == "1"
    cluster.wait_until_complete()
    first.kill()
    second.kill()
    for name, dead in (("first", first), ("second", second)):
        cluster.forget_member(dead)
        started = cluster._start(storage=cluster._storages[dead])  # starts with nothing committed or applied
        wait_for_event(started, "QuorumLost")
        assert started.ask("continue_alone")["entries"] == 0
        assert started.ask("request", body=f"{name} alone")["reply"] == "1"
        started.kill()
        cluster.forget_member(started)
    first, second = (cluster._start(storage=cluster._storages[dead]) for dead in (first, second))
    for member in (first, second):
        wait_for_event(member, "GenerationMet")
    wait_for(lambda: first.ask("look")["is_host"] and second.ask("look")["is_host"], "a host on each side")
    time.sleep(1)  # give either member time to stop on its own, which neither may do
    for name, member in (("first", first), ("second", second)):
        assert not events_of(member, "Stopped"), "both continued alone, so only the application may choose"
        assert member.ask("look")["is_host"]
        assert member.ask("counts")["counts"] == {"shared": 1, f"{name} alone": 1}, "the histories were merged"
    second.ask("rejoin", generation=events_of(second, "GenerationMet")[-1]["generation"])
    wait_for_event(second, "Stopped")
    second.kill()
    again = cluster.bring_back(second)
    told = wait_for_event(again, "Rejoined")
    assert told["kept_entries"] == "1"
    [kept] = Path(told["kept_in"].strip("'")).read_text(encoding="utf-8").splitlines()
    assert json.loads(kept)["sender"] == cluster.ids[again]
    cluster.wait_until_complete()
    assert again.ask("counts")["counts"] == {"shared": 1, "first alone": 1}
