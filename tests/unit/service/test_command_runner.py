"""`CommandRunner` keeps the host's command running, restarts it when a health check fails, and eventually gives
up.
"""

from __future__ import annotations

import os
import signal
import sys
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
import trio

from failover.service import command_runner, command_supervisor
from failover.service.command_runner import CommandFails, CommandRunner

pytestmark = pytest.mark.skipif(sys.platform == "win32", reason="the supervisor requires POSIX")


class FakeHost:
    """A host that never loses its role and receives no requests."""

    epoch = SimpleNamespace(term=7)
    lease_s = 5.0

    async def requests(self) -> Any:
        await trio.sleep_forever()
        yield


def runner_of(script: str, **options: Any) -> CommandRunner:
    return CommandRunner([sys.executable, "-c", script], dict(os.environ), **options)


@pytest.fixture(autouse=True)
def without_patience(monkeypatch):
    monkeypatch.setattr(command_runner, "RESTART_DELAY_S", 0.01)


async def test_the_runner_gives_up_after_the_command_fails_five_times_in_a_row(caplog):
    with pytest.raises(CommandFails, match="failed 5 times"):
        await runner_of("raise SystemExit(3)").serve(FakeHost())
    assert sum("exited (status 3)" in line for line in caplog.messages) == 4


async def test_a_host_whose_lease_stays_too_short_logs_why_the_command_does_not_start(autojump_clock, caplog):
    host = FakeHost()
    host.lease_s = 0.4
    with trio.move_on_after(30):
        await runner_of("pass").serve(host)
    (warning,) = caplog.messages
    assert "has not started" in warning and "promise_s" in warning


async def test_a_missing_program_is_named_in_the_error(capfd, caplog):
    with pytest.raises(CommandFails):
        await CommandRunner(["/no/such/program"], {}).serve(FakeHost())
    assert "/no/such/program: No such file or directory" in capfd.readouterr().err
    assert "exited (status 127)" in caplog.text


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
        nursery.start_soon(runner.serve, FakeHost())
        while not (notes.exists() and notes.read_text()):  # noqa: ASYNC110 - it is another process
            await trio.sleep(0.01)
        await runner.end()
        assert notes.read_text() == "7 ended in order"
        nursery.cancel_scope.cancel()


async def test_a_command_that_fails_its_health_check_is_restarted(tmp_path):
    starts, asked = tmp_path / "starts", []
    script = f"import time; open({str(starts)!r}, 'a').write('x'); time.sleep(60)"

    async def check() -> str:
        asked.append(len(starts.read_text()) if starts.exists() else 0)
        return "it hangs" if asked[-1] == 1 else ""

    runner = runner_of(script, checks=(check,), check_every_s=0.02)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(runner.serve, FakeHost())
        while not asked or asked[-1] < 2:  # noqa: ASYNC110 - as above
            await trio.sleep(0.01)
        nursery.cancel_scope.cancel()
    assert asked.count(1) >= 3


async def test_processes_left_by_a_killed_supervisor_are_gone_before_the_restart(tmp_path):
    notes = tmp_path / "notes"
    script = f"import os, time; open({str(notes)!r}, 'a').write(str(os.getpid()) + ' '); time.sleep(60)"
    command = ["sh", "-c", f'{sys.executable} -c "{script}"; true']
    runner = CommandRunner(command, {**os.environ, command_supervisor.MARK: str(tmp_path)})
    async with trio.open_nursery() as nursery:
        nursery.start_soon(runner.serve, FakeHost())
        while not (notes.exists() and notes.read_text()):  # noqa: ASYNC110 - it is another process
            await trio.sleep(0.01)
        server = int(notes.read_text())
        guard = next(p for p in command_supervisor.descendants() if b"command_supervisor" in cmdline(p))
        os.kill(guard, signal.SIGKILL)
        while len(notes.read_text().split()) < 2:  # noqa: ASYNC110 - as above
            await trio.sleep(0.01)
        assert b"time.sleep" not in cmdline(server)
        nursery.cancel_scope.cancel()


def cmdline(process: int) -> bytes:
    try:
        return Path("/proc", str(process), "cmdline").read_bytes()
    except FileNotFoundError:
        return b""


async def test_the_command_does_not_start_when_the_lease_is_about_to_expire(tmp_path):
    notes, host = tmp_path / "notes", FakeHost()
    host.lease_s = 0.1
    runner = runner_of(f"import time; open({str(notes)!r}, 'w').write('x'); time.sleep(60)")
    async with trio.open_nursery() as nursery:
        nursery.start_soon(runner.serve, host)
        await trio.sleep(0.5)
        assert not notes.exists()
        host.lease_s = 5.0
        while not notes.exists():  # noqa: ASYNC110 - it is another process
            await trio.sleep(0.01)
        nursery.cancel_scope.cancel()
