"""The showcase's player processes: shutdown on each platform, journal checks and timeouts."""

import signal
import subprocess
import sys
import threading
import time
from contextlib import nullcontext
from pathlib import Path
from typing import Any

import pytest

import failover
from demo_game.play.journal import Journal, read
from demo_game.showcase.players import NAMES, Area, Players, ShowcaseFailed, _Process
from demo_game.table.commands import Chat, HostChanged, Join, Order, encode_order
from demo_game.table.machine import Hexhold

CTRL_BREAK = 1


class Process:
    """A fake `Popen`. On Windows, any signal but Ctrl+Break, which needs a console, kills a process with status
    1.
    """

    failure: Exception | None = None

    def __init__(self, *_: Any, creationflags: int = 0, **__: Any) -> None:
        self.returncode: int | None = None
        self._has_group = creationflags == 0x200

    def send_signal(self, number: int) -> None:
        if sys.platform != "win32":
            self.returncode = 0 if number == signal.SIGTERM else -number
        elif number != CTRL_BREAK or not self._has_group:
            self.returncode = 1
        elif self.failure is None:
            self.returncode = 0
        else:
            raise self.failure

    def kill(self) -> None:
        self.returncode = 1

    def poll(self) -> int | None:
        return self.returncode

    def wait(self, timeout: float | None = None) -> int:
        assert self.returncode is not None
        return self.returncode


@pytest.mark.parametrize(
    ("platform", "failure"),
    [
        ("linux", None),
        ("win32", None),
        ("win32", OSError(6, "The handle is invalid")),
        ("win32", SystemError("<built-in function kill> returned a result with an exception set")),
    ],
)
def test_stopped_players_are_not_reported_as_failed_on_any_platform(
    platform: str, failure: Exception | None, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(subprocess, "Popen", Process)
    monkeypatch.setattr(Process, "failure", failure)
    monkeypatch.setattr(sys, "platform", platform)
    players = Players(tmp_path, 3, "small", time.monotonic() + 5, stop=threading.Event())
    for name in ("Ada", "Björn"):
        players._start_player(name, ["host"])
    players.end()
    assert players.failed_exits() == []


def test_replaying_journaled_commands_reproduces_the_digests(tmp_path: Path) -> None:
    journal = (tmp_path / "journal").open("w", encoding="utf-8")
    machine = Hexhold(Journal(journal))
    ada = failover.MemberId(b"a" * 32)
    commands = [HostChanged(ada), *(Join("Ada"), Chat("hello")) * 8]
    epoch = failover.Epoch(failover.Generation(bytes(16)), failover.Term(1))
    for index, command in enumerate(commands, 1):
        sender = None if index == 1 else ada
        context = failover.Context(failover.LogIndex(index), epoch, sender, index * 3.0, Hexhold.version)
        machine.apply(encode_order(Order(command, 0, index)), context)
    journal.close()
    players = Players(tmp_path, 3, "small", time.monotonic() + 5)
    players.records["Ada"] = []
    for record in read(tmp_path / "journal"):
        players._add_record(_Process("Ada", [], tmp_path, tmp_path), record)
    assert players.table == machine.view() and players.table.host == ada
    assert players.replay_agrees()


@pytest.mark.parametrize(("factor", "is_in_time"), [(1, False), (5, True)])
def test_the_timeout_factor_extends_a_wait(
    factor: int, is_in_time: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    now = [0.0]
    monkeypatch.setattr(time, "monotonic", lambda: now[0])
    monkeypatch.setattr(time, "sleep", lambda _: now.append(now.pop() + 1))
    players = Players(tmp_path, 3, "small", deadline=1000, timeout_factor=factor)
    with nullcontext() if is_in_time else pytest.raises(ShowcaseFailed, match="too slow"):
        players.wait_for(lambda: now[0] >= 30 or None, 10, "too slow")


@pytest.mark.parametrize(
    ("count", "boards", "with_window", "unfit"),
    [(4, 1, ["Dmitri"], ["Dmitri"]), (4, 2, ["Ada", "Björn"], []), (2, 1, ["Ada"], []), (4, 0, [], [])],
)
def test_a_lone_board_belongs_to_the_player_that_is_least_likely_to_host(
    tmp_path, count, boards, with_window, unfit
):
    players = Players(tmp_path, count, "small", deadline=0.0, areas=(Area(0, 0, 960, 540),) * boards)
    assert [name for name in NAMES[:count] if players.has_window(name)] == with_window
    assert [name for name in NAMES[:count] if "--fitness" in players._display_arguments(name)] == unfit
