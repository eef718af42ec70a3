"""`failover doctor` diagnoses real NATs, relays and routers."""

import os
import re
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from dataclasses import dataclass

import pytest

from tests.support.paths import ROOT
from tests.support.waiting import DEADLINE_S
from tests.system.network.support.homes import Place, Router
from tests.system.network.support.miniupnpd import PROTOCOLS, miniupnpd
from tests.system.network.support.namespaces import inside, ip, run
from tests.system.network.support.relayed_cluster import RelayProcess

RELAY_PORT = 7790
DOCTOR = """
import sys
sys.modules.update(prometheus_client=None, wsproto=None)  # the command must work without the `service` extra
from failover.cli.main import main
main(["doctor", *sys.argv[1:]])
"""


@dataclass
class Report:
    status: int
    checks: dict[str, list[str]]
    """Maps each check to its lines, in the form "grade: text"."""
    advice: str


def doctor(place: Place, *arguments: str, variable: str = "") -> Report:
    command = [*place.prefix, sys.executable, "-c", DOCTOR, *arguments]
    environment = os.environ | {"FAILOVER_RELAY": variable}
    done = subprocess.run(
        command, cwd=ROOT, env=environment, capture_output=True, text=True, timeout=DEADLINE_S, check=False
    )
    print(done.stdout)
    assert done.stderr == ""
    table, advice = done.stdout.split("\n\nWhat to do:\n")
    checks: dict[str, list[str]] = {}
    for grade, check, text in (re.split(r" {2,}", line, maxsplit=2) for line in table.splitlines()):
        checks.setdefault(check, []).append(f"{grade}: {text}")
    assert list(checks) == ["UDP socket", "LAN discovery", "Relay", "NAT type", "Port mapping", "Phones"]
    return Report(done.returncode, checks, " ".join(advice.split()))


@pytest.fixture
def start_relay(open_homes, require) -> Iterator[Callable[[Place], str]]:
    """Return a function that starts a relay on a public computer, and returns the relay's name."""
    require(shutil.which("miniupnpd") is not None, "install the package miniupnpd-nftables")
    with ExitStack() as stack:

        def start(place: Place) -> str:
            stack.enter_context(RelayProcess(place.prefix, "--port", str(RELAY_PORT)))
            return f"{place.address}:{RELAY_PORT}"

        yield start


@pytest.mark.parametrize(
    ("router", "with_one", "with_two"),
    [
        pytest.param(Router.NONE, "ok: no NAT", "ok: no NAT", marks=pytest.mark.long),
        pytest.param(Router.CONE, "ok: probably a cone NAT", "ok: cone NAT", marks=pytest.mark.long),
        (Router.RANDOM, "warn: probably a symmetric NAT", "warn: symmetric NAT"),
    ],
)
def test_the_nat_type_is_certain_only_with_two_relays(open_homes, start_relay, router, with_one, with_two):
    here, *servers = open_homes(router, Router.NONE, Router.NONE).members
    first, second = map(start_relay, servers)
    for report, expected in (
        (doctor(here, variable=first), with_one),
        (doctor(here, "--relay", first, "--relay", second), with_two),
    ):
        assert report.status == 0
        assert report.checks["NAT type"][0].startswith(expected)
        assert here.home.public in report.checks["NAT type"][0]
        assert f"use the relay {first}" in report.advice


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_a_router_that_maps_ports_is_reported_and_keeps_no_mapping(open_homes, start_relay, tmp_path, protocol):
    [here] = open_homes(Router.CONE).members
    with miniupnpd(here.home, tmp_path, protocol) as router:
        report = doctor(here, "--port", "7777")
        assert router.forwarded() == {}
    assert report.checks["Port mapping"] == [f"ok: the router can forward {here.home.public}:7777 ({protocol})"]
    assert report.status == 0
    assert "turn on port mapping in the game" in report.advice


def test_without_a_relay_nothing_leaves_the_home(open_homes):
    [here] = open_homes(Router.CONE).members
    nft = (*inside(here.home.namespace), "nft")
    run(*nft, "add counter ip router sent; insert rule ip router forward iifname lan counter name sent")
    report = doctor(here)
    assert "packets 0 " in run(*nft, "list counter ip router sent")
    grades = [lines[0].partition(":")[0] for lines in report.checks.values()]
    assert grades == ["ok", "ok", "skip", "skip", "warn", "ok"]
    assert report.checks["Phones"] == [f"ok: would connect to {here.address}:8350 (TCP)"]
    assert report.status == 0
    assert "enable UPnP" in report.advice


@pytest.mark.long
def test_a_dead_relay_fails_the_check_without_hiding_a_working_one(open_homes, start_relay):
    here, server = open_homes(Router.CONE, Router.NONE).members
    dead, alive = f"{server.address}:{RELAY_PORT + 1}", start_relay(server)
    report = doctor(here, "--relay", dead, "--relay", alive)
    assert [line.partition(":")[0] for line in report.checks["Relay"]] == ["FAIL", "ok"]
    assert report.status == 1
    assert f"Cannot use {dead}" in report.advice and f"use the relay {alive}" in report.advice


def test_a_router_whose_address_differs_from_what_the_relay_sees_is_a_double_nat(
    open_homes, start_relay, tmp_path
):
    here, server = open_homes(Router.CONE, Router.NONE).members
    with miniupnpd(here.home, tmp_path, options="ext_ip=11.22.99.1") as router:
        report = doctor(here, "--relay", start_relay(server))
        assert router.forwarded() == {}
    assert "double NAT" in report.checks["NAT type"][0]
    assert report.checks["Port mapping"][0].startswith("warn: has no effect")


def test_a_firewall_that_blocks_discovery_fails_the_lan_check(open_homes):
    [here] = open_homes(Router.NONE).members
    rules = "table ip wall { chain input { type filter hook input priority 0; udp dport 47474 drop; }; }"
    run(*here.prefix, "nft", rules)
    report = doctor(here)
    assert (report.status, report.checks["LAN discovery"][0][:4]) == (1, "FAIL")
    assert "invite players with a ticket" in report.advice


def test_a_computer_without_a_network_fails_the_socket_check(open_homes):
    [here] = open_homes(Router.CONE).members
    ip(here.namespace, f"link delete {here.interface}")
    report = doctor(here)
    assert (report.status, report.checks["UDP socket"]) == (
        1,
        ["FAIL: this computer is not connected to a network"],
    )
