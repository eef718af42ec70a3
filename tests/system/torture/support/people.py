"""The people of an evening. Each has a device on the LAN, on which one process after another runs the game."""

import json
import os
import signal
import subprocess
import sys
from contextlib import suppress
from pathlib import Path
from typing import Any

import psutil

from tests.support.paths import ROOT
from tests.system.torture.support.records import read_notes

LAPTOP = (sys.executable, "-m", "tests.system.torture.programs.player")
PHONE = ("node", "tests/system/torture/programs/phone.js")
SCRIPT = "from tests.system.torture.programs.mine_server import main\n\nmain()\n"
DELAY_FILE = "delay"
SERVER_FILE = "server.jsonl"
POISON_FILE = "poison"
"""While this is in the evening's folder, every move crashes the server, which then appends a character."""
BROKEN_SCRIPT = "raise SystemExit(1)\n"

Record = dict[str, Any]


class Person:
    def __init__(self, name: str, device: int, command: list[str], folder: Path, options: dict[str, Any]) -> None:
        self.name = name
        self.device = device
        """The index of the person's network namespace."""
        self.records: list[Record] = []
        """What all of the person's processes have recorded, as of the last `refresh`."""
        self.screen: Record = {}
        """What the running process last showed."""
        self.code: str | None = None
        """The last code or ticket that the person saw while playing."""
        self.met: set[str] = set()
        """The names of the players that the person has seen in the game."""
        self.starts = 0
        self.is_kicked = False
        """Whether an owner has tried to kick the person."""
        self.failures: list[str] = []
        self._command = command
        self._folder = folder
        self._options = options
        self._process: subprocess.Popen[bytes] | None = None
        self._read_size = 0
        self._script = folder / name / "server.py"
        self._script.parent.mkdir()
        self.repair_script()

    @property
    def is_running(self) -> bool:
        return self._process is not None

    def start(self, code: str | None, *, resumes: bool = False) -> None:
        """Start the program. With `resumes`, the person clicks the saved game, if the start screen lists one."""
        assert self._process is None
        self.starts += 1
        self._read_size = 0
        records = self._path("jsonl")
        records.touch()
        options = {
            "name": self.name,
            "process": records.stem,
            "code": code,
            "resumes": resumes,
            "records": str(records),
        }
        with self._path("log").open("w") as log:
            self._process = subprocess.Popen(
                [*self._command, json.dumps(self._options | options)],
                cwd=ROOT,
                env=os.environ | {"FAILOVER_ROOMS": str(self._script.parent), "PYTHONPATH": str(ROOT)},
                stdin=subprocess.PIPE,
                stdout=log,
                stderr=log,
                bufsize=0,
            )

    def type(self, line: str) -> None:
        if self._process:
            with suppress(BrokenPipeError):
                self._process.stdin.write(f"{line}\n".encode())

    def signal(self, number: signal.Signals) -> None:
        if self._process:
            self._process.send_signal(number)

    def break_script(self) -> None:
        """Kill the standby or the server, and make each new one fail before it calls `attach`."""
        self._script.write_text(BROKEN_SCRIPT)
        self._kill_script()

    def delay_script(self, seconds: float) -> None:
        """Kill the standby or the server, and make each new one wait above `attach`. Nothing is edited."""
        self._script.with_name(DELAY_FILE).write_text(str(seconds))
        self._kill_script()

    def stop_delaying_script(self) -> None:
        """A process that is waiting continues to wait."""
        self._script.with_name(DELAY_FILE).write_text("0")

    def _kill_script(self) -> None:
        with suppress(psutil.Error):
            for child in psutil.Process(self._process.pid).children(recursive=True) if self._process else ():
                if child.cmdline()[-1:] == [str(self._script)]:
                    child.kill()

    def repair_script(self) -> None:
        self._script.write_text(SCRIPT)

    def has_old_client(self) -> bool:
        """Return whether a launched client runs beside a newer one, or without its launcher."""
        pids = [each["pid"] for each in self.records if each["kind"] == "client"]
        for pid in pids[:-1] if self.is_running else pids:
            with suppress(psutil.Error):
                if any(str(self._folder) in each for each in psutil.Process(pid).cmdline()):
                    return True
        return False

    def kill(self) -> None:
        if self._process:
            self._process.kill()
            self._process.wait()
            self.refresh()

    def refresh(self) -> None:
        """Read the new records, and reap the process if it has exited."""
        if self._process is None:
            return
        status = self._process.poll()
        self._read_records()
        if status is None:
            return
        self._process.stdin.close()
        self._process = None
        self.screen = {}
        log = self._path("log").read_text(errors="replace")
        if status not in (0, -signal.SIGKILL) or "Traceback" in log:
            self.failures.append(
                f"{self._path('log').name}, status {status}: {log[log.find('Traceback') :][:3000]}"
            )

    def since(self, moment: float, *kinds: str) -> list[Record]:
        """Return the records of these kinds from `moment` on, newest first."""
        found = []
        for record in reversed(self.records):
            if record["at"] < moment:
                break
            if record["kind"] in kinds:
                found.append(record)
        return found

    def read_server_records(self) -> list[Record]:
        """Return what the server scripts on the person's laptop have recorded."""
        notes = read_notes(self._script.with_name(SERVER_FILE))
        return [each | {"name": self.name, "process": f"{self.name}-server"} for each in notes]

    def _read_records(self) -> None:
        with self._path("jsonl").open("rb") as file:
            file.seek(self._read_size)
            *lines, _ = file.read().split(b"\n")
        for line in lines:
            self._read_size += len(line) + 1
            record = json.loads(line) | {"name": self.name, "process": self._path("jsonl").stem}
            self.records.append(record)
            if record["kind"] == "screen":
                self.screen = record
                self.code = record.get("code") or self.code
                self.met.update(name for name, _ in record["players"])

    def _path(self, suffix: str) -> Path:
        return self._folder / f"{self.name}-{self.starts}.{suffix}"
