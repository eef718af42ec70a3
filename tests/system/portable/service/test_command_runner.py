"""`CommandRunner` keeps the host's command running, restarts it when a health check fails, and eventually gives
up.
"""

import os
import signal
import sys
from collections.abc import Callable
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
import trio

from failover.service import command_runner, command_supervisor
from failover.service.checks import check_http
from failover.service.command_runner import CommandRunner
from failover.service.reports import Report
from tests.support.waiting import until

pytestmark = pytest.mark.skipif(sys.platform == "win32", reason="the supervisor requires POSIX")


class FakeHost:
    """A host that never loses its role."""

    epoch = SimpleNamespace(term=7)
    unreserved_lease_s = 5.0


def runner_of(script: str, **options: Any) -> CommandRunner:
    return CommandRunner([sys.executable, "-c", script], dict(os.environ), **options)


@pytest.fixture(autouse=True)
def short_restart_delay(monkeypatch):
    monkeypatch.setattr(command_runner, "RESTART_DELAY_S", 0.01)


async def run_until(runner: CommandRunner, condition: Callable[[], object]) -> Report:
    async with trio.open_nursery() as nursery:
        nursery.start_soon(runner.keep_running, FakeHost())
        await until(condition)
        report = runner.report()
        nursery.cancel_scope.cancel()
    return report


async def test_the_runner_gives_up_after_the_command_fails_five_times_in_a_row(caplog):
    runner = runner_of("raise SystemExit(3)")
    report = await run_until(runner, lambda: runner.state == "failed")
    assert (report.restarts, report.last_error, report.can_run) == (5, "exited (status 3)", False)
    assert sum("restarting it" in line for line in caplog.messages) == 4
    assert "failed 5 times" in caplog.text and "Traceback" not in caplog.text


async def test_a_host_whose_lease_stays_too_short_logs_why_the_command_does_not_start(autojump_clock, caplog):
    host = FakeHost()
    host.unreserved_lease_s = 0.4
    with trio.move_on_after(30):
        await runner_of("pass").keep_running(host)
    (warning,) = caplog.messages
    assert "has not started" in warning and "promise_s" in warning


async def test_a_missing_program_is_named_in_the_error(caplog):
    runner = CommandRunner(["/no/such/program"], {})
    await run_until(runner, lambda: runner.report().restarts)
    assert "/no/such/program could not be started (No such file or directory)" in caplog.text


async def test_a_command_that_daemonizes_is_told_to_stay_in_the_foreground():
    runner = CommandRunner(["sh", "-c", "sleep 600 &"], dict(os.environ))
    report = await run_until(runner, lambda: runner.report().restarts)
    assert "must stay in the foreground" in report.last_error


async def test_a_command_counts_as_running_only_while_its_health_check_passes(nursery):
    problem = ["still loading"]

    async def check() -> str:
        return problem[0]

    runner = runner_of("import time; time.sleep(600)", checks=(check,), check_every_s=0.01, check_failures=2)
    nursery.start_soon(runner.keep_running, FakeHost())
    await until(lambda: runner.report().check_error)
    assert runner.state == "starting"
    problem[0] = ""
    await until(lambda: runner.state == "running")

    checked, runner.is_paused = [], lambda: checked.append(1) or True
    problem[0] = "it hangs"
    await until(lambda: len(checked) > 5)
    assert (runner.state, runner.report().restarts) == ("unhealthy", 0)  # a paused service is not restarted


@pytest.mark.parametrize(("status", "passes"), [(200, True), (302, True), (401, False), (500, False)])
async def test_an_http_check_judges_the_first_response_and_follows_no_redirect(nursery, status, passes):
    async def respond(stream):
        is_login = b"/login" in await stream.receive_some()
        await stream.send_all(b"HTTP/1.0 %d X\r\nLocation: /login\r\n\r\n" % (401 if is_login else status))

    (listener,) = await nursery.start(partial(trio.serve_tcp, respond, 0, host="127.0.0.1"))
    problem = await check_http(f"http://127.0.0.1:{listener.socket.getsockname()[1]}/health")()
    assert (problem == "") is passes


async def test_the_command_receives_its_epoch_and_has_time_to_shut_down_cleanly(tmp_path):
    notes = tmp_path / "notes"
    script = f"""
import os, signal, sys, time
def end(*_):
    time.sleep(0.3)
    open({str(notes)!r}, "a").write(" ended in order")
    sys.exit()
signal.signal(signal.SIGTERM, end)
open({str(notes)!r}, "w").write(os.environ["FAILOVER_EPOCH"])
time.sleep(60)
"""
    runner = runner_of(script)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(runner.keep_running, FakeHost())
        await until(lambda: notes.exists() and notes.read_text())
        await runner.hold()
        assert notes.read_text() == "7 ended in order"
        nursery.cancel_scope.cancel()


async def test_a_command_that_fails_its_health_check_is_restarted(tmp_path):
    starts, asked = tmp_path / "starts", []
    script = f"import time; open({str(starts)!r}, 'a').write('x'); time.sleep(60)"

    async def check() -> str:
        asked.append(len(starts.read_text()) if starts.exists() else 0)
        # Failures count only after the first success.
        return "it hangs" if asked[-1] == 1 and asked.count(1) > 1 else ""

    runner = runner_of(script, checks=(check,), check_every_s=0.02)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(runner.keep_running, FakeHost())
        await until(lambda: asked and asked[-1] >= 2)
        nursery.cancel_scope.cancel()
    assert asked.count(1) >= 3


@pytest.mark.skipif(not command_supervisor.HAS_PROC, reason="the runner finds leftover processes in /proc")
async def test_processes_left_by_a_killed_supervisor_are_gone_before_the_restart(tmp_path):
    notes = tmp_path / "notes"
    script = f"import os, time; open({str(notes)!r}, 'a').write(str(os.getpid()) + ' '); time.sleep(60)"
    command = ["sh", "-c", f'{sys.executable} -c "{script}"; true']
    runner = CommandRunner(command, {**os.environ, command_supervisor.MARK: str(tmp_path)})
    async with trio.open_nursery() as nursery:
        nursery.start_soon(runner.keep_running, FakeHost())
        await until(lambda: notes.exists() and notes.read_text())
        server = int(notes.read_text())
        guard = next(p for p in command_supervisor.descendants(os.getpid()) if b"command_supervisor" in cmdline(p))
        os.kill(guard, signal.SIGKILL)
        await until(lambda: len(notes.read_text().split()) >= 2)
        assert b"time.sleep" not in cmdline(server)
        nursery.cancel_scope.cancel()


def cmdline(process: int) -> bytes:
    try:
        return Path("/proc", str(process), "cmdline").read_bytes()
    except FileNotFoundError:
        return b""


async def test_the_command_does_not_start_when_the_lease_is_about_to_expire(tmp_path):
    notes, host = tmp_path / "notes", FakeHost()
    host.unreserved_lease_s = 0.1
    runner = runner_of(f"import time; open({str(notes)!r}, 'w').write('x'); time.sleep(60)")
    async with trio.open_nursery() as nursery:
        nursery.start_soon(runner.keep_running, host)
        await trio.sleep(0.5)
        assert not notes.exists()
        host.unreserved_lease_s = 5.0
        await until(notes.exists)
        nursery.cancel_scope.cancel()
