"""Tests a three-member service through the commands that an administrator uses."""

import json
import signal
import subprocess
import urllib.error

import pytest

from tests.support.urls import open_url
from tests.support.waiting import wait_for
from tests.system.processes.support.service_cluster import FAILOVER, MACHINES, Office


@pytest.fixture
def office(tmp_path):
    office = Office(tmp_path)
    yield office
    for process in office.running.values():
        process.kill()
        process.wait()


def test_a_service_survives_restarts_a_crash_and_a_hand_over(office):
    office.start(*MACHINES)
    host = office.until_all_are_here()
    office.ask("ann", "put", "colour", "grün")
    assert [office.ask(name, "get", "colour") for name in MACHINES] == ["grün"] * 3

    office.stop("cleo")
    office.ask("ann", "put", "while/cleo/is away", "1")
    office.start("cleo")
    host = office.until_all_are_here()
    assert office.ask("cleo", "get", "while/cleo/is away") == "1"

    office.stop(host, by=signal.SIGKILL)
    other = next(iter(office.running))
    office.ask(other, "put", "without the host", "2")
    office.start(host)
    assert office.until_all_are_here() != host
    assert office.ask(host, "get", "without the host") == "2"

    office.ask("ann", "hand-over", host)
    wait_for(lambda: office.until_all_are_here() == host, f"{host} to host again")
    assert host in next(line for line in office.ask("ann", "status").splitlines() if " host " in line)

    office.stop(*MACHINES)
    office.start(*reversed(MACHINES), options=("--log-json", "--log-level", "debug"))
    office.until_all_are_here()
    assert office.ask("ben", "get", "without the host") == "2"
    office.stop("ben")
    lines = (office.folder / "ben.log").read_text().splitlines()
    said = [json.loads(line)["message"] for line in lines if line.startswith("{")]
    assert "received SIGTERM; shutting down" in said and any("in term" in line for line in said)


@pytest.mark.long  # tests/integration/api/test_groups.py and test_load_balancer.py cover the two parts
def test_a_member_with_a_new_disk_rejoins_and_only_the_host_returns_200_for_host(office):
    office.start(*MACHINES)
    host = office.until_all_are_here()
    office.ask("ann", "put", "kept", "yes")
    lost = next(name for name in MACHINES if name != host)
    office.stop(lost, by=signal.SIGKILL)
    (office.folder / lost).rename(office.folder / "broken disk")
    office.start(lost)
    office.until_all_are_here()
    assert office.ask(lost, "get", "kept") == "yes"
    health = {}
    for name in MACHINES:
        try:
            with open_url(f"http://127.0.0.1:{office.ports[name] + 1}/host") as answer:
                health[name] = answer.status
        except urllib.error.HTTPError as error:
            health[name] = error.code
    assert sorted(health.values()) == [200, 503, 503] and health[host] == 200


def test_a_command_that_cannot_connect_reports_the_address_it_tried(office):
    done = subprocess.run(
        [*FAILOVER, "get", office.file, "--at", f"127.0.0.1:{office.ports['ann']}", "x"],
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 1 and "cannot connect to a member at http://127.0.0.1" in done.stderr
