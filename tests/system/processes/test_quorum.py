"""Without a quorum nothing is committed, and the remaining members report the loss."""

import pytest

from tests.system.processes.support.cluster_checks import check_exactly_once, events_of, wait_for_event


def test_the_survivor_of_two_members_reports_quorum_loss_and_recovery(open_cluster, tmp_path):
    cluster = open_cluster(2)
    host, other = cluster.host, cluster.others[0]
    assert other.ask("request", body="before")["reply"] == "1"
    host.kill()
    wait_for_event(other, "QuorumLost")
    asked = other.send("request", body="meanwhile")
    assert other.ask("request", body="impatient", within_s=0.5)["refused"] == "NotHost"
    assert not other.ask("look")["is_host"]
    assert set(other.ask("counts")["counts"]) <= {"before"}  # committed, but possibly not applied here yet
    cluster.bring_back(host)
    wait_for_event(other, "QuorumRegained")
    assert other.wait(asked)["reply"] == "1"
    cluster.wait_until_complete()
    check_exactly_once(cluster, tmp_path)


@pytest.mark.long
def test_a_host_that_loses_its_quorum_stops(open_cluster, tmp_path):
    cluster = open_cluster(2)
    host, other = cluster.host, cluster.others[0]
    other.kill()
    wait_for_event(host, "StopHost")
    wait_for_event(host, "QuorumLost")
    assert host.ask("commit", body="alone")["refused"] == "NotHost"
    assert not events_of(host, "QuorumRegained")
    cluster.bring_back(other)
    wait_for_event(host, "QuorumRegained")
    assert host.ask("request", body="together")["reply"] == "1"
    cluster.wait_until_complete()
    check_exactly_once(cluster, tmp_path)


@pytest.mark.long
def test_a_host_migration_with_a_quorum_does_not_report_quorum_loss(open_cluster):
    cluster = open_cluster(3)
    host, *others = cluster.host, *cluster.others
    before = len(events_of(others[0], "HostChanged"))
    host.kill()
    wait_for_event(others[0], "HostChanged", after=before)
    assert others[1].ask("request", body="after")["reply"] == "1"
    assert not events_of(others[0], "QuorumLost")
    assert not events_of(others[1], "QuorumLost")
