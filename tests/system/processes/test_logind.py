"""Sleep notifications on Linux, against a mock logind on a private bus."""

import logging
import shutil
import subprocess
import sys
from contextlib import asynccontextmanager, closing

import psutil
import pytest
import trio

from failover.node.hosting.sleep_notification import watch_sleep
from tests.support.waiting import DEADLINE_S, until, wait_for
from tests.system.processes.support.example_runner import Terminals

if sys.platform != "linux":
    pytest.skip("logind exists only on Linux", allow_module_level=True)

from jeepney import message_bus
from jeepney.io.threading import open_dbus_connection

from tests.support.logind import MockLogind, prepare_for_sleep, private_bus


@pytest.fixture
def bus(require, monkeypatch):
    require(shutil.which("dbus-daemon") is not None, "dbus-daemon is not installed")
    with private_bus() as (address, daemon):
        monkeypatch.setenv("DBUS_SYSTEM_BUS_ADDRESS", address)
        yield address, daemon


@pytest.fixture
def logind(bus):
    with MockLogind(bus[0]) as mock:
        yield mock


@asynccontextmanager
async def watching(handed_over: trio.Event | None = None):
    """Run `watch_sleep`, and yield the list of its calls. `before_sleep` returns once `handed_over` is set."""
    calls = []

    async def before_sleep():
        calls.append("sleep")
        if handed_over is not None:
            await handed_over.wait()

    async def watch():
        await watch_sleep(before_sleep, lambda: calls.append("wake"))
        calls.append("returned")

    async with trio.open_nursery() as nursery:
        nursery.start_soon(watch)
        yield calls
        nursery.cancel_scope.cancel()


async def test_each_member_delays_sleep_until_it_has_handed_over(logind):
    handed_over = trio.Event()
    async with watching() as fast, watching(handed_over) as slow:
        await until(lambda: len(logind.calls) == 2 and logind.inhibitors() == 2)
        assert {(what, mode) for _, (what, _, _, mode) in logind.calls} == {("sleep", "delay")}
        logind.announce(True)
        await until(lambda: fast == slow == ["sleep"] and logind.inhibitors() == 1)
        handed_over.set()
        await until(lambda: logind.inhibitors() == 0)
        logind.announce(False)
        await until(lambda: fast == slow == ["sleep", "wake"] and logind.inhibitors() == 2)
    await until(lambda: logind.inhibitors() == 0)


@pytest.mark.parametrize("is_broadcast", [True, False])
async def test_a_signal_from_another_program_is_ignored(bus, logind, is_broadcast):
    async with watching() as calls:
        await until(lambda: logind.calls)
        with open_dbus_connection(bus[0]) as other:
            prepare_for_sleep(other, True, None if is_broadcast else logind.calls[0][0])
            other.send(message_bus.GetId(), serial=99)  # the reply shows that the bus has routed the signal
            while 99 not in other.receive(timeout=DEADLINE_S).header.fields.values():
                pass
        logind.announce(False)
        await until(lambda: len(logind.calls) == 2)
        assert calls == []
        # Let the watcher read the second inhibitor before it is canceled, so that no descriptor is left open.
        logind.announce(True)
        await until(lambda: calls == ["sleep"])


async def test_sleep_is_reported_even_if_the_inhibitor_is_denied(bus):
    with MockLogind(bus[0], denies=True) as logind:
        async with watching() as calls:
            await until(lambda: logind.calls)
            logind.announce(True)
            await until(lambda: calls == ["sleep"])


async def test_a_member_wakes_if_the_bus_dies_during_sleep(bus, logind):
    async with watching() as calls:
        await until(lambda: logind.calls)
        logind.announce(True)
        await until(lambda: calls == ["sleep"])
        bus[1].kill()
        await until(lambda: calls == ["sleep", "wake", "returned"])


@pytest.mark.parametrize("missing", ["logind", "bus"])
async def test_a_missing_service_is_only_logged(bus, monkeypatch, tmp_path, caplog, missing):
    if missing == "bus":
        monkeypatch.setenv("DBUS_SYSTEM_BUS_ADDRESS", f"unix:path={tmp_path}/none")
    with caplog.at_level(logging.DEBUG, "failover"):
        async with watching() as calls:
            await until(lambda: calls == ["returned"])
    assert [record.levelname for record in caplog.records if "unavailable" in record.message] == ["DEBUG"]


WITH_CHILDREN = """
import os, subprocess, sys, trio
from failover.node.hosting.sleep_notification import watch_sleep

async def start_children():
    subprocess.Popen(["cat"], close_fds=False)
    if os.fork() == 0:
        sys.stdin.read()
        os._exit(0)

trio.run(watch_sleep, start_children, print)
"""


def test_child_processes_do_not_keep_the_inhibitor(logind):
    # The children live until their standard input closes, at the end of the block.
    with subprocess.Popen([sys.executable, "-c", WITH_CHILDREN], stdin=subprocess.PIPE) as parent:
        try:
            wait_for(logind.inhibitors)
            logind.announce(True)
            wait_for(lambda: logind.inhibitors() == 0)
            assert len(psutil.Process(parent.pid).children()) == 2
        finally:
            parent.kill()


MEMBER = """
import sys, trio, failover
from failover.machines import open_dictionary

async def main(storage, ticket=None):
    async with open_dictionary(storage=storage, ticket=ticket, create=not ticket) as game:
        if not ticket:
            print(await game.member.invite(uses=2), flush=True)
        async for event in game.member.events():
            if isinstance(event, failover.HostChanged):
                print(event.cause, flush=True)

trio.run(main, *sys.argv[1:])
"""


@pytest.mark.usefixtures("relaxed_timing")
def test_a_host_hands_over_before_sleep_and_votes_again_after_waking(logind, observer, monkeypatch, tmp_path):
    # Without this, a member that missed the wake-up would still vote again after half a minute.
    never_give_up = "import failover.node.node; failover.node.node.SLEEP_EXPECTED_S = 1e6"
    (tmp_path / "member.py").write_text(never_give_up + MEMBER, encoding="utf-8")
    with closing(Terminals(tmp_path / "member.py")) as programs:
        programs.start(str(tmp_path / "laptop.db"))
        ticket = programs.expect(0, "^failover1-.*")[0]
        monkeypatch.setenv("DBUS_SYSTEM_BUS_ADDRESS", f"unix:path={tmp_path}/none")  # the others stay awake
        for name in ("b.db", "c.db"):
            programs.start(str(tmp_path / name), ticket)
        laptop = programs.running[0].pid
        assert observer.wait_for_host(voters=3).pid == laptop
        wait_for(lambda: logind.inhibitors() == 1, "the inhibitor")

        logind.announce(True)
        others = (programs.running[1], programs.running[2])
        causes = wait_for(lambda: [line for each in others for line in each.lines if line != "founded"])
        assert causes[0] == "handed over"
        wait_for(lambda: logind.inhibitors() == 0, "the release of the inhibitor")
        wait_for(lambda: any(r.is_host and r.pid != laptop and r.voters < 3 for r in observer.reports()))
        # The laptop publishes its status only periodically, so its last report may still claim the host role.
        wait_for(lambda: any(r.pid == laptop and not r.is_host for r in observer.reports()))

        logind.announce(False)
        assert observer.wait_for_host(voters=3).pid != laptop
        wait_for(lambda: logind.inhibitors() == 1, "a new inhibitor")
