"""Measures how quickly the README's game with a server script starts, and what a player's processes cost. Linux.

The answers are piped, so the screens use the terminal, and there is no lobby. One player hosts a game, another
joins it by code, and the first one then resumes it.
"""

import os
import re
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from tempfile import TemporaryDirectory

import psutil

from tests.support.paths import ROOT
from tests.support.waiting import DEADLINE_S
from tests.tools.benchmarks.bench import Bench
from tests.tools.benchmarks.report import Row, at_most

TYPING_S = 2.0
SETTLING_S = 1.5
FILES = ("server.py", "client.py", "play.py")


class _Player:
    def __init__(self, process: subprocess.Popen[str]) -> None:
        self.output = ""
        self._process = process

    def choose(self, name: str, answer: str) -> float:
        """Fill in the start screen, and return the milliseconds from the choice to the server's first answer."""
        self._read_until("")  # the title
        self._type(name)
        time.sleep(TYPING_S)
        began = time.monotonic()
        self._type(answer)
        self._read_until("Gold:")
        return 1000 * (time.monotonic() - began)

    def tree(self) -> list[psutil.Process]:
        root = psutil.Process(self._process.pid)
        return [root, *root.children(recursive=True)]

    def cpu_ms(self) -> float:
        """This includes the descendants that have exited."""
        times = [each.cpu_times() for each in self.tree()]
        return 1000 * sum(each.user + each.system + each.children_user + each.children_system for each in times)

    def resident_mb(self) -> float:
        return sum(each.memory_info().rss for each in self.tree()) / 1e6

    def _type(self, line: str) -> None:
        print(line, file=self._process.stdin, flush=True)

    def _read_until(self, text: str) -> None:
        assert self._process.stdout is not None
        for line in self._process.stdout:
            self.output += line
            if text in line:
                return
        raise RuntimeError(f"the game has ended without printing {text!r}:\n{self.output}")


def start_up(bench: Bench) -> list[Row]:
    """Measure one start of each kind."""
    bench.say("start-up: host, join and resume the README's game")
    with TemporaryDirectory(dir=bench.folder) as place:
        folder = Path(place)
        _write_game(folder)
        with _playing(bench, folder, "Ada") as ada:
            host_ms = ada.choose("Ada", "")
            cpu_ms = ada.cpu_ms()
            (code,) = re.findall(r"Code: (\S+)", ada.output)
            with _playing(bench, folder, "Ben") as ben:
                join_ms = ben.choose("Ben", code)
                time.sleep(SETTLING_S)
                resident_mb = max(ada.resident_mb(), ben.resident_mb())
        with _playing(bench, folder, "Ada") as ada:
            resume_ms = ada.choose("Ada", "1")
    return [
        Row(name="launch: from hosting to the first answer", value=host_ms, unit="ms", relative_goals=_goal(0.4)),
        Row(name="launch: from joining by code to the first answer", value=join_ms, unit="ms"),
        Row(name="launch: from resuming to the first answer", value=resume_ms, unit="ms"),
        Row(name="launch: host's CPU until the first answer", value=cpu_ms, unit="ms", relative_goals=_goal(0.7)),
        Row(name="launch: resident memory per player", value=resident_mb, unit="MB", relative_goals=_goal(0.8)),
    ]


def _goal(ratio: float) -> dict[str, str]:
    return {"baseline": at_most(ratio)}


def _write_game(folder: Path) -> None:
    section = (ROOT / "README.md").read_text(encoding="utf-8").partition("\n## Run a server script\n")[2]
    samples = re.findall(r"```python\n(.*?)```", section, re.DOTALL)
    for name, sample in zip(FILES, samples, strict=False):
        (folder / name).write_text(sample, encoding="utf-8")


@contextmanager
def _playing(bench: Bench, folder: Path, name: str) -> Iterator[_Player]:
    environment = {key: value for key, value in os.environ.items() if "DISPLAY" not in key}
    environment |= {"FAILOVER_ROOMS": str(folder / name), "PYTHONPATH": str(bench.root)}
    with subprocess.Popen(
        [sys.executable, "play.py"],
        cwd=folder,
        env=environment,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        start_new_session=True,
        preexec_fn=_accept_ctrl_c,  # noqa: PLW1509  # it takes no lock
    ) as process:
        deadline = threading.Timer(DEADLINE_S, process.kill)
        deadline.start()
        try:
            yield _Player(process)
        finally:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGINT)
            process.wait()
            deadline.cancel()


def _accept_ctrl_c() -> None:
    """A shell's background job ignores the signal, and would pass that on."""
    signal.signal(signal.SIGINT, signal.SIG_DFL)
