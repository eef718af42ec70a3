"""`python -m tests.system.processes.programs.service_faults`: injects faults into `failover run`.

Each machine is a network namespace. The supervised command appends a timestamp to a shared file every 5 ms. It
must never run on two machines at once, and must restart soon after each fault. Requires Linux and root.
"""

import json
import os
import random
import signal
import subprocess
import sys
import tempfile
import time
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import click
import psutil

from tests.support.paths import ROOT
from tests.support.urls import open_url
from tests.support.waiting import DEADLINE_S, wait_for
from tests.system.network.support.namespaces import call_inside
from tests.system.torture.support.testbed import Ground

FAILOVER = (sys.executable, "-c", "from failover.cli.main import main; main()")
PORT = 7700
STALL_S = 1.0
REST_S = 4.0
"""How long to watch for a restart of the command after a stall."""
FAULTS = ("kill", "stop", "cable", "term", "kill command")


@dataclass
class Run:
    """The lifetime of one process of the command, or of its forked child, according to the shared file."""

    epoch: int
    began: float
    ended: float


@dataclass
class Machines:
    """The three machines of a service, each running `failover run`."""

    ground: Ground
    folder: Path
    running: dict[int, subprocess.Popen[bytes]] = field(default_factory=dict)
    _started: int = 0

    def __post_init__(self) -> None:
        """Write the cluster file."""
        self.notes = self.folder / "notes"
        self.file = self.folder / "office.toml"
        members = ",".join(f"{self.ground.address(number)}:{PORT}" for number in range(self.ground.size))
        subprocess.run([*FAILOVER, "init", self.file, "--members", members], check=True, capture_output=True)
        with self.file.open("a") as file:
            file.write("exit_notice = true\n")  # must be ignored, because the command outlives a killed member

    def start(self, number: int) -> None:
        """Start a member, logging to the shared folder. On every second start, its command ignores SIGTERM."""
        self._started += 1
        wishes = "stubborn" if self._started % 2 == 0 else ""
        service = [sys.executable, str(Path(__file__).with_name("timestamp_service.py")), str(self.notes), wishes]
        place = ["--name", f"machine-{number}", "--folder", str(self.folder / str(number))]
        command = [*self.ground.prefix(number), *FAILOVER, "run", str(self.file), *place, "--", *service]
        with (self.folder / f"log-{number}").open("ab") as log:
            self.running[number] = subprocess.Popen(
                command, cwd=ROOT, stdout=log, stderr=log, stdin=subprocess.DEVNULL, start_new_session=True
            )

    def runs(self) -> list[Run]:
        """Return the lifetimes of all of the command's processes, ordered by start time."""
        found: dict[str, Run] = {}
        for line in self.notes.read_text().splitlines() if self.notes.exists() else ():
            moment, _, epoch, process = line.split()
            run = found.setdefault(process, Run(int(epoch), float(moment), float(moment)))
            run.ended = float(moment)
        return sorted(found.values(), key=lambda run: run.began)

    def wait_for_service(self, after: float) -> float:
        """Wait for the command to start later than `after`, and return its start time."""
        return min(wait_for(lambda: [run.began for run in self.runs() if run.began > after], "the command to run"))

    def wait_until_healthy(self) -> None:
        """Wait until the cluster would survive a failure, and the command is running on its host."""

        def status() -> dict[str, Any]:
            try:
                with open_url(f"http://127.0.0.1:{PORT + 1}/status") as response:
                    return json.load(response)
            except OSError:  # still starting
                return {}

        def is_healthy() -> bool:
            statuses = [call_inside(name, status) for name in self.ground.namespaces]
            if not all(statuses) or len({(each["host"], each["term"]) for each in statuses}) != 1:
                return False
            now = time.clock_gettime(time.CLOCK_BOOTTIME)
            is_running = any(run.epoch == statuses[0]["term"] and run.ended > now - 1 for run in self.runs())
            return is_running and any(each["failures_survived"] for each in statuses)

        wait_for(is_healthy, "a healthy cluster")

    def host(self) -> int:
        """Return the number of the machine whose command wrote the last timestamp."""
        return int(self.notes.read_text().splitlines()[-1].split()[-1].split("-")[1])

    def end(self) -> None:
        """Terminate all members, as a service manager would, and wait for them to exit."""
        for process in self.running.values():
            process.send_signal(signal.SIGCONT)
            process.terminate()
        for process in self.running.values():
            process.wait(DEADLINE_S)


def family(process: int) -> list[int]:
    """Return the ids of a process and all of its descendants."""
    ask = ["ps", "-o", "pid=", "--ppid", str(process)]
    children = subprocess.run(ask, capture_output=True, text=True, check=False).stdout.split()
    return [process, *(each for child in children for each in family(int(child)))]


def command_of(member: int) -> int:
    """Return the ID of a member's command: the supervisor's child that is not the init of a PID namespace."""
    (supervisor,) = psutil.Process(member).children()
    return next(each.pid for each in supervisor.children() if each.cmdline() != supervisor.cmdline())


def strike(machines: Machines, fault: str) -> tuple[float, float]:
    """Inject a fault on the host, then repair it. Return the times of the fault and of the command's restart."""
    number = machines.host()
    process = machines.running[number]
    began = time.clock_gettime(time.CLOCK_BOOTTIME)
    match fault:
        case "kill":
            process.kill()

        case "stop":
            process.send_signal(signal.SIGSTOP)
        case "cable":
            machines.ground.unplug(number)
        case "term":  # as a service manager does
            for each in family(process.pid):
                with suppress(ProcessLookupError):  # a parent that was signaled earlier may have ended it
                    os.kill(each, signal.SIGTERM)
        case "kill command":
            os.kill(command_of(process.pid), signal.SIGKILL)
    again = machines.wait_for_service(began)
    if fault == "stop":
        process.send_signal(signal.SIGCONT)
    elif fault == "cable":
        machines.ground.plug_in(number)
    elif fault != "kill command":
        process.wait(DEADLINE_S)
        machines.start(number)
    machines.wait_until_healthy()
    return began, again


def stall(machines: Machines) -> bool:
    """Suspend the host's processes for a second. Return True if the command was moved or restarted."""
    began, processes = time.clock_gettime(time.CLOCK_BOOTTIME), family(machines.running[machines.host()].pid)
    for each in processes:
        os.kill(each, signal.SIGSTOP)
    time.sleep(STALL_S)
    for each in processes:
        os.kill(each, signal.SIGCONT)
    time.sleep(REST_S)
    return any(run.began > began for run in machines.runs())


def judge(machines: Machines) -> list[str]:
    """Describe every case in which commands from two epochs ran at the same time."""
    found = []
    runs = machines.runs()
    for one in runs:
        for other in runs:
            if one.epoch < other.epoch and one.ended >= other.began:
                ms = (one.ended - other.began) * 1_000
                found.append(f"epoch {one.epoch} was still running {ms:.0f} ms after epoch {other.epoch} started")
    return found


def run(faults: list[str], idle_s: float = 0.0, *, with_stall: bool = True) -> dict[str, Any]:
    """Inject the faults in order. Return the downtime after each, any violations, and the members' logs."""
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as folder, Ground(3, Path(folder)) as ground:
        machines = Machines(ground, Path(folder))
        try:
            for number in range(3):
                machines.start(number)
            machines.wait_until_healthy()
            time.sleep(idle_s)
            moved = len({each.epoch for each in machines.runs()}) - 1
            moved += with_stall and stall(machines)
            gaps: dict[str, list[float]] = {}
            for fault in faults:
                began, again = strike(machines, fault)
                gaps.setdefault(fault, []).append(round(again - began, 2))
        finally:
            machines.end()
        logs = {number: (Path(folder) / f"log-{number}").read_text() for number in range(3)}
        return {"gaps_s": gaps, "moved_while_idle": moved, "wrong": judge(machines), "logs": logs}


@click.command()
@click.option("--faults", type=click.IntRange(0, 10_000), default=100, show_default=True)
@click.option("--idle-minutes", type=float, default=0.0, help="Minutes to run without faults first.")
@click.option("--seed", type=int, default=1, show_default=True)
def main(faults: int, idle_minutes: float, seed: int) -> None:
    """Inject random faults. Exits with status 1 on overlapping runs, over 5 s of downtime or a spurious
    failover.
    """
    dice = random.Random(seed)
    seen = run([dice.choice(FAULTS) for _ in range(faults)], idle_minutes * 60)
    logs = seen.pop("logs")
    click.echo(json.dumps(seen))
    longest = max((max(each) for each in seen["gaps_s"].values()), default=0.0)
    if seen["wrong"] or longest > 5 or seen["moved_while_idle"]:
        click.echo("\n\n".join(logs.values()), err=True)
        raise SystemExit(1)


if __name__ == "__main__":
    main()
