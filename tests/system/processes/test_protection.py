"""The command's processes die when the member, the supervisor or both are killed or suspended."""

import os
import select
import signal
import struct
import subprocess
import sys
from contextlib import suppress
from dataclasses import replace
from types import SimpleNamespace

import psutil
import pytest
import trio

import failover
from failover.service import protection
from failover.service.cluster_file import service_settings
from failover.service.command_runner import CommandRunner, check_lease
from failover.service.protection import Protection, Watchdog
from tests.support.waiting import DEADLINE_S, until, wait_for

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="the protection consists of Linux features")

MEMBER = """
import sys, trio, types
from failover.service.command_runner import CommandRunner
from failover.service.protection import Protection

protection = Protection.choose(wants_namespace=sys.argv[1] == "namespace", watchdog=None)
runner = CommandRunner(["sh", "-c", sys.argv[2]], {}, protection=protection)
trio.run(runner.keep_running, types.SimpleNamespace(epoch=types.SimpleNamespace(term=1), unreserved_lease_s=5.0))
"""
WORKER = "sh -c 'trap \"\" TERM; echo; exec sleep 600' & wait"
"""Like an nginx worker, this process has no `FAILOVER_MARK`, and outlives its parent."""
DAEMON = f"setsid {WORKER}"
KILL, STOP = signal.SIGKILL, signal.SIGSTOP


def is_gone(process: psutil.Process) -> bool:
    try:
        # A process has no command line once it has begun to exit, even if it still waits to be reaped.
        return not process.is_running() or not process.cmdline()
    except psutil.NoSuchProcess:
        return True


@pytest.fixture
def start(require):
    """Return a function that starts a member's runner, and returns the member, its supervisor and the rest."""
    members, started = [], []

    def start(containment: str, script: str) -> list[psutil.Process]:
        if containment == "namespace":
            problem = protection._probe_namespace()
            require(not problem, f"PID namespaces are unavailable: {problem}")
        members.append(psutil.Popen([sys.executable, "-c", MEMBER, containment, script], stdout=subprocess.PIPE))
        members[-1].stdout.readline()
        started.extend([members[-1], *members[-1].children(recursive=True)])
        return started

    yield start
    for process in started:
        with suppress(psutil.NoSuchProcess):
            process.kill()
    for member in members:
        member.communicate()


@pytest.mark.parametrize(
    ("containment", "script", "to_member", "to_supervisor"),
    [
        ("namespace", DAEMON, KILL, KILL),
        ("namespace", DAEMON, STOP, KILL),
        ("namespace", DAEMON, STOP, STOP),
        ("group", WORKER, KILL, KILL),
        ("group", WORKER, STOP, KILL),
        ("group", DAEMON, STOP, STOP),
        ("group", DAEMON, KILL, STOP),
        ("group", DAEMON, signal.SIGCONT, KILL),
    ],
    ids=lambda value: {DAEMON: "daemon", WORKER: "worker"}.get(value, getattr(value, "name", value)),
)
def test_no_process_of_the_command_survives(start, containment, script, to_member, to_supervisor):
    member, supervisor, *rest = start(containment, script)
    assert len(rest) >= 2
    supervisor.suspend()  # so that neither can react before both have been hit
    member.suspend()
    supervisor.send_signal(to_supervisor)
    member.send_signal(to_member)
    wait_for(lambda: all(map(is_gone, rest)), "the command's processes to die")


def test_the_member_kills_the_command_of_a_supervisor_that_cannot_be_resumed(start, require):
    _, supervisor, *rest = start("group", DAEMON)
    # A tracer holds its tracee even against SIGCONT, as a debugger or a stuck disk would.
    trace = f"import ctypes; print(ctypes.CDLL(None).ptrace(16, {supervisor.pid}, 0, 0), flush=True); input()"
    with subprocess.Popen([sys.executable, "-c", trace], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as tracer:
        require(tracer.stdout.readline() == b"0\n", "this user may not trace other processes")
        wait_for(lambda: all(map(is_gone, rest)), "the command's processes to die")
        tracer.kill()


@pytest.mark.parametrize("containment", ["namespace", "group"])
def test_the_command_is_restarted_after_its_supervisor_was_killed(start, containment):
    member, supervisor, *rest = start(containment, DAEMON)
    supervisor.kill()
    wait_for(lambda: select.select([member.stdout], [], [], 0)[0], "the command to start again")
    assert not any(process.is_running() for process in rest)  # not even a zombie is left


def test_a_command_in_a_pid_namespace_sees_only_its_own_processes(start):
    member, *_ = start("namespace", "echo; echo $$ /proc/[0-9]*; exec sleep 600")
    assert member.stdout.readline() == b"2 /proc/1 /proc/2\n"


@pytest.fixture
def device(tmp_path, monkeypatch):
    """A FIFO that stands in for a watchdog device, and a function that returns what has been written to it."""
    os.mkfifo(path := tmp_path / "watchdog")
    reader, written = os.open(path, os.O_RDONLY | os.O_NONBLOCK), bytearray()
    monkeypatch.setattr(protection.fcntl, "ioctl", lambda *_: struct.pack("i", 3))

    def read() -> bytes:
        with suppress(BlockingIOError):
            written.extend(os.read(reader, 65_536))
        return bytes(written)

    yield path, read
    os.close(reader)


async def test_the_watchdog_is_fed_while_the_command_runs_and_is_disarmed_after_it_has_stopped(device, nursery):
    path, read = device
    watchdog = Watchdog.configure(path)
    assert (watchdog.timeout_s, read()) == (3, b"V")
    runner = CommandRunner(["sleep", "600"], dict(os.environ), protection=Protection(watchdog=watchdog))
    host = SimpleNamespace(epoch=SimpleNamespace(term=1), unreserved_lease_s=10.0)
    nursery.start_soon(runner.keep_running, host)
    with trio.fail_after(DEADLINE_S):
        await until(lambda: b"..." in read())
        host.unreserved_lease_s = 3.0  # from now on, a reset would come too late
        await until(lambda: runner.report().last_error)
    assert read().endswith(b"V")


def test_a_watchdog_requires_a_lease_that_outlasts_its_timeout(device):
    timing, chosen = service_settings().timing, Watchdog(device[0], 2)
    with pytest.raises(failover.BadSettings, match="too short for --watchdog"):
        check_lease(timing, chosen)
    check_lease(replace(timing, promise_s=5.0, promise_max_s=8.0), chosen)  # the values in the guide


def test_a_file_that_is_not_a_watchdog_is_refused_and_left_unchanged(tmp_path):
    (path := tmp_path / "notes").write_text("text")
    with pytest.raises(failover.UsageError, match="is not a watchdog device"):
        Watchdog.configure(path)
    assert path.read_text() == "text"
    with pytest.raises(failover.UsageError, match="modprobe softdog"):
        Watchdog.configure(tmp_path / "missing")
