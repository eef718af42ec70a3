"""The watchdog's life cycle, with real members in this process. Crashes are in tests/system/processes."""

import os
import socket
import subprocess
import sys
from contextlib import asynccontextmanager

import psutil
import pytest
import trio

import failover
from failover.node.hosting import watchdog, watchdog_command, watchdog_runner
from tests.support.instrumentation import RELAXED
from tests.support.waiting import DEADLINE_S, until
from tests.tools.benchmarks.machine import Store

LINUX_ONLY = pytest.mark.skipif(sys.platform != "linux", reason="tests Linux's process handles")


def open_member(**options):
    return failover.open_member(Store(), bind="127.0.0.1", settings=RELAXED, **options)


@asynccontextmanager
async def host_with_guest():
    """Yield a host, and keep a second member open, which is a learner."""
    async with open_member(create=True) as host, open_member(ticket=await host.invite()):
        yield host


@pytest.fixture
def started(monkeypatch):
    """Collect the processes that members start, and make them poll quickly."""
    processes, open_process = [], trio.lowlevel.open_process

    async def open_and_collect(*args, **options):
        processes.append(await open_process(*args, **options))
        return processes[-1]

    monkeypatch.setattr(trio.lowlevel, "open_process", open_and_collect)
    monkeypatch.setattr("failover.node.membership.presence.POLL_INTERVAL_S", 0.001)
    return processes


async def test_a_lone_player_has_no_watchdog(started):
    async with open_member(create=True) as member:
        await member.request(b"key=value")
        await trio.sleep(0.05)
    assert started == []


@pytest.mark.parametrize("is_cancelled", [False, True])
async def test_closing_reaps_the_watchdog_and_frees_the_port(started, is_cancelled):
    with trio.CancelScope() as scope:
        async with host_with_guest() as host:
            await until(lambda: started if is_cancelled else host._parts.engine._core._state.exit_commitment)
            if is_cancelled:
                scope.cancel()
                await trio.sleep_forever()
    assert started
    assert all(process.returncode is not None for process in started)
    failover.UdpTransport("127.0.0.1", host.address.port).close()


@pytest.mark.skipif(
    sys.platform != "linux" or not os.path.exists("/proc/self"), reason="inspects the watchdog through /proc"
)
async def test_the_watchdog_is_detached_and_a_stopped_one_does_not_block_the_member(started):
    async with host_with_guest() as host:
        await until(lambda: host._parts.engine._core._state.exit_commitment)
        for process in (psutil.Process(each.pid) for each in started):
            process.suspend()
            assert os.getsid(process.pid) == process.pid
            assert process.cwd() == "/"
        async with open_member(ticket=await host.invite()) as third:
            await third.request(b"key=value")


@pytest.mark.parametrize("command", [["no-such-program"], [sys.executable, "-S", "-c", "print('hello')"]])
async def test_a_watchdog_that_cannot_start_is_logged_once(started, monkeypatch, caplog, command):
    monkeypatch.setattr(watchdog_runner, "watchdog_command", lambda: command)
    async with host_with_guest() as host:
        await until(lambda: "cannot start the watchdog" in caplog.text)
        await host.request(b"key=value")
        assert host._parts.engine._core._state.exit_commitment is None
    assert caplog.text.count("watchdog (") == 1


async def test_a_member_waits_for_a_port_that_is_about_to_be_freed(monkeypatch):
    holder = failover.UdpTransport("127.0.0.1")
    sleep = trio.sleep

    async def free_port_and_sleep(seconds):
        holder.close()
        await sleep(seconds)

    monkeypatch.setattr(trio, "sleep", free_port_and_sleep)
    async with open_member(create=True, port=holder.address.port) as member:
        assert member.address == holder.address


@pytest.mark.parametrize(
    "changes",
    [
        {"frozen": True},
        {"orig_argv": []},
        {"executable": "/opt/python-quest", "_base_executable": "python-quest.exe"},
        {"executable": "", "_base_executable": ""},
    ],
)
def test_an_application_is_never_mistaken_for_an_interpreter(monkeypatch, changes):
    monkeypatch.setattr(watchdog_command, "_has_freeze_support", False)
    assert watchdog_command.watchdog_command() is not None
    for name, value in changes.items():
        monkeypatch.setattr(sys, name, value, raising=False)
    assert watchdog_command.watchdog_command() is None


@LINUX_ONLY
def test_the_watchdog_watches_only_its_parent():
    with pytest.raises(ProcessLookupError):
        watchdog.ProcessHandle(os.getpid())


@LINUX_ONLY
@pytest.mark.skipif(not socket.has_dualstack_ipv6(), reason="needs IPv6")
def test_a_dual_stack_socket_sends_the_notice_despite_errors_and_without_os_pidfd_open():
    script = f"import os, runpy; vars(os).pop('pidfd_open', 0); runpy.run_path({watchdog.__file__!r})['main']()"
    parent = "import signal, subprocess, sys; subprocess.Popen(sys.argv[1:], close_fds=False); signal.pause()"
    sender = failover.UdpTransport("::")
    with (
        socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as receiver,
        subprocess.Popen(
            [sys.executable, "-S", "-c", parent, sys.executable, "-S", "-c", script],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            pass_fds=[sender.fileno()],
        ) as member,
    ):
        try:
            receiver.bind(("127.0.0.1", 0))
            receiver.settimeout(DEADLINE_S)
            port = receiver.getsockname()[1]
            lines = f"{member.pid} {sender.fileno()}\n127.0.0.1,0,ff 127.0.0.1,{port},abcd,ef\n127.0.0.1,{port},ab"
            member.stdin.write(lines.encode())
            member.stdin.flush()
            assert member.stdout.readline() == watchdog.READY
        finally:
            member.kill()
            sender.close()
        notices, sources = zip(*(receiver.recvfrom(100) for _ in range(5)), strict=True)
        failover.UdpTransport("::", sender.address.port).close()  # the port is free during the late transmissions
    assert notices == (b"\xab\xcd", b"\xef") * 2 + (b"\xab\xcd",), "an incomplete line is ignored"
    assert [source[1] == sender.address.port for source in sources] == [True] * 4 + [False]
