"""Kills hosts repeatedly with SIGKILL. No committed request may be lost or applied twice."""

import socket
from contextlib import ExitStack
from functools import partial

import pytest

from failover import Settings
from tests.support.waiting import wait_for
from tests.system.processes.support.cluster_checks import check_exactly_once, wait_for_commits, wait_for_event

KILLS = 3


@pytest.mark.long  # the next test and test_torture.py also kill hosts repeatedly
def test_committed_requests_survive_repeated_host_kills(open_cluster, tmp_path):
    cluster = open_cluster(3, Settings())
    loads = {child: child.send("load", prefix=f"{child.name} 0") for child in cluster.members}
    for kill in range(1, KILLS + 1):
        wait_for_commits(cluster.members[-1], 30)
        host = cluster.host
        host.kill()
        del loads[host]
        back = cluster.bring_back(host)
        loads[back] = back.send("load", prefix=f"{back.name} {kill}")
    wait_for_commits(cluster.members[-1], 30)
    for child in loads:
        child.ask("unload")
    answers = [child.wait(number) for child, number in loads.items()]
    assert sum(answer["unknown"] for answer in answers) == 0
    assert check_exactly_once(cluster, tmp_path) > KILLS


def test_requests_in_flight_when_the_host_dies_are_applied_once(open_cluster, tmp_path):
    cluster = open_cluster(3, Settings())
    for kill in range(3):
        host = cluster.host
        asked = [
            (child, child.send("request", body=f"{kill} {child.name} {number}"))
            for number in range(20)
            for child in cluster.members
            if child is not host
        ]
        host.kill()
        for child, number in asked:
            assert child.wait(number)["reply"] == "1"
        cluster.bring_back(host)
        cluster.wait_until_complete()
    assert check_exactly_once(cluster, tmp_path) == 3 * 2 * 20


def test_nothing_is_lost_when_two_of_three_members_are_killed_and_restarted(open_cluster, tmp_path):
    cluster = open_cluster(3)
    host, *others = cluster.host, *cluster.others
    for number in range(10):
        assert others[0].ask("request", body=f"before {number}")["reply"] == "1"
    host.kill()
    others[0].kill()
    number = others[1].send("request", body="meanwhile")
    wait_for_event(others[1], "QuorumLost")
    assert not others[1].ask("look")["is_host"], "one of three must not host alone"
    cluster.bring_back(host)
    cluster.bring_back(others[0])
    assert others[1].wait(number)["reply"] == "1"
    cluster.wait_until_complete()
    assert check_exactly_once(cluster, tmp_path) == 11


def try_to_bind(udp_socket, port):
    try:
        udp_socket.bind(("127.0.0.1", port))
    except OSError:
        return False
    return True


@pytest.mark.long
def test_restarted_members_reconnect_when_their_old_ports_are_taken(open_cluster, tmp_path):
    """All three are killed at once. Two restart on new ports, and the third keeps its port."""
    cluster = open_cluster(3, Settings())
    cluster.members[0].ask("request", body="before")
    members, ports = list(cluster.members), [member.ask("status")["port"] for member in cluster.members]
    for member in members:
        member.kill()
    with ExitStack() as stack:
        for port in ports[:2]:
            taken = stack.enter_context(socket.socket(socket.AF_INET, socket.SOCK_DGRAM))
            wait_for(partial(try_to_bind, taken, port), "the watchdog to free the port")
        for member in members:
            cluster.bring_back(member)
        cluster.wait_until_complete()
        assert [member.ask("status")["port"] for member in cluster.members][2] == ports[2]
        assert not set(ports[:2]) & {member.ask("status")["port"] for member in cluster.members}
    cluster.members[1].ask("request", body="after")
    assert check_exactly_once(cluster, tmp_path) == 2
