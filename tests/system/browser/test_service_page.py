"""Tests what the status page reports about a service that runs in real `failover run` processes."""

import signal
import subprocess
import tomllib
from pathlib import Path

import pytest

from failover.cli.cluster_client import Client
from tests.system.processes.support.service_cluster import FAILOVER, MACHINES, Office

pytestmark = pytest.mark.xdist_group("browser")  # one browser for all of these tests

COMMAND = ("sh", "-c", "test ! -e broken && exec sleep 600 # <b>bold</b>")


@pytest.fixture
def office(tmp_path):
    office = Office(tmp_path)
    yield office
    office.stop(*office.running)


def start(office: Office, *names: str) -> None:
    for name in names:
        place = ("--port", str(office.ports[name]), "--name", name, "--folder", name)
        command = (*FAILOVER, "run", office.file, *place, "--check", "true", "--", *COMMAND)
        with (office.folder / f"{name}.log").open("ab") as log:
            office.running[name] = subprocess.Popen(command, cwd=office.folder, stdout=log, stderr=log)


def open_page(browser, office: Office, name: str) -> None:
    token = tomllib.loads(Path(office.file).read_text())["token"]
    browser.open("about:blank")
    browser.look_like(1280, 900)
    browser.until("the machine to listen", lambda: "serving HTTP" in (office.folder / f"{name}.log").read_text())
    browser.open(f"http://127.0.0.1:{office.ports[name] + 1}/#token={token}")


def check_layout(browser, scene: str) -> None:
    """Check that the page needs no horizontal scrolling on a phone."""
    browser.look_like(360, 740)
    assert browser.run("return document.documentElement.scrollWidth") <= 360, scene
    browser.look_like(1280, 900)


def test_the_page_follows_a_service_from_its_first_start_to_its_failure(browser, office):
    start(office, "ann")
    open_page(browser, office, "ann")
    browser.until_text("#headline", "Waiting to join the cluster")
    browser.until_text("#reason", "1 of the group's 3 machines")
    check_layout(browser, "waiting")

    start(office, "ben", "cleo")
    office.until_all_are_here()
    browser.until_text("#headline", "office is running on")
    browser.until_text("#command", "passed")
    assert "<b>bold</b>" in browser.text("#command")
    assert f":{office.ports['ben']}" in browser.text("#members")
    client = Client(Path(office.file), f"127.0.0.1:{office.ports['ann'] + 1}")
    for number in range(51):
        client.fetch("PUT", f"/kv/key-{number}", b"a long value " * number)
    browser.until_text("#entries-note", "Only 50 entries are shown")
    check_layout(browser, "healthy")

    browser.click("Pause", "#command")
    browser.click("Pause", "#sure-dialog")
    browser.until("the pause", lambda: browser.run("return !document.querySelector('#paused').hidden"))
    check_layout(browser, "paused")
    browser.click("Resume")
    browser.until("the pause to end", lambda: browser.run("return document.querySelector('#paused').hidden"))

    host = office.until_all_are_here()
    victim = next(name for name in ("cleo", "ben") if name != host)
    office.stop(victim, by=signal.SIGKILL)
    browser.until_text("#members .down", "down for")
    assert victim in browser.text("#members .down")
    (office.folder / "broken").touch()
    browser.click("Restart", "#command")
    browser.click("Restart", "#sure-dialog")
    browser.until_text("#headline", "office is down")
    browser.until_text("#members", "last error: exited")
    check_layout(browser, "failing")


@pytest.mark.long
def test_a_second_cluster_is_reported_in_a_banner(browser, office):
    start(office, *MACHINES)
    office.until_all_are_here()
    office.stop(*MACHINES)
    for name in ("ann", "ben"):
        (office.folder / name).rename(office.folder / f"lost disk of {name}")
    start(office, "ann", "ben")
    browser.until("a second cluster", lambda: (office.status("ann") or {}).get("host"))
    start(office, "cleo")
    open_page(browser, office, "ann")
    browser.until_text("#other-cluster p", "cleo at 127.0.0.1")
    assert browser.run("return document.querySelector('#other-cluster').checkVisibility()")
    check_layout(browser, "two-clusters")
