"""`python -m tests.system.processes.programs.nginx_faults`: injects faults into `failover run -- nginx`.

Three machines run in network namespaces. A thread samples their listening sockets every 5 ms, so results do not
depend on what `failover` reports. nginx is a hard case, because its workers outlive their master and overwrite
their environment. Requires Linux, root and nginx.
"""

import json
import shutil
import signal
import socket
import struct
import subprocess
import tempfile
import threading
import time
from collections.abc import Sequence
from contextlib import ExitStack, suppress
from functools import partial
from pathlib import Path
from typing import Any

import click
import psutil

from tests.support.paths import ROOT
from tests.support.urls import open_url
from tests.support.waiting import DEADLINE_S, wait_for
from tests.system.network.support.namespaces import call_inside
from tests.system.processes.programs.service_faults import FAILOVER, PORT, command_of
from tests.system.torture.support.testbed import Ground

SAMPLE_INTERVAL_S = 0.005
NETLINK_SOCK_DIAG, NLMSG_DONE = 4, 3
LIST_LISTENERS = struct.pack("=IHH8xBBxxI48x", 72, 20, 0x301, socket.AF_INET, socket.IPPROTO_TCP, 1 << 10)
"""The sock_diag(7) request for all listening TCP sockets. Reading /proc/net/tcp would be ten times slower."""
CONFIGURATION = """
daemon off; worker_processes 2; pid nginx.pid; error_log stderr;
events {}
http {
    access_log off; client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .;
    uwsgi_temp_path .; scgi_temp_path .;
    server { listen 8080; return 200; }
}
"""
AS_NOBODY = ("setpriv", "--reuid=65534", "--regid=65534", "--clear-groups")
FAULTS = (
    "kill member",
    "stop member",
    "kill supervisor",
    "stop supervisor",
    "kill member + kill supervisor",
    "kill member + stop supervisor",
    "stop member + kill supervisor",
    "stop member + stop supervisor",
    "cut cable",
    "cut cable + stop supervisor",
    "kill nginx",
    "terminate member",
)


class Sampler(threading.Thread):
    """Watches which machines listen on nginx's port."""

    def __init__(self, ground: Ground) -> None:
        super().__init__(daemon=True)
        open_table = partial(socket.socket, socket.AF_NETLINK, socket.SOCK_DGRAM, NETLINK_SOCK_DIAG)
        self._tables = [call_inside(each, open_table) for each in ground.namespaces]
        self._is_closed = threading.Event()
        self.listening: list[int] = []
        self.started_at: dict[bytes, float] = {}
        """When each listening socket, identified by its cookie, was first seen."""
        self.samples = 0
        self.overlaps = 0

    def run(self) -> None:
        while not self._is_closed.wait(SAMPLE_INTERVAL_S):
            # The machines are read one after another, so only a second reading proves that two listened at once.
            first, second = self._read(), self._read()
            self.overlaps += len(first.items() & second.items()) > 1
            self.listening = list(second)
            self.started_at = dict.fromkeys(second.values(), time.monotonic()) | self.started_at
            self.samples += 1

    def _read(self) -> dict[int, bytes]:
        found = {}
        for number, table in enumerate(self._tables):
            table.send(LIST_LISTENERS)
            data = b""
            while True:
                data = data or table.recv(65_536)
                size, kind = struct.unpack_from("=IH", data)
                if kind == NLMSG_DONE:
                    break
                if int.from_bytes(data[20:22], "big") == 8080:
                    found[number] = data[60:68]
                data = data[size:]
        return found

    def close(self) -> None:
        self._is_closed.set()
        self.join()
        for table in self._tables:
            table.close()


class Machines:
    """Three machines that run nginx under `failover run`."""

    def __init__(
        self, ground: Ground, folder: Path, sampler: Sampler, as_user: bool, options: Sequence[str]
    ) -> None:
        self._ground, self._folder, self._sampler = ground, folder, sampler
        self._user, self._options = AS_NOBODY if as_user else (), options
        self._running: dict[int, psutil.Popen] = {}
        self._file = folder / "web.toml"
        members = ",".join(f"{ground.address(number)}:{PORT}" for number in range(3))
        subprocess.run([*FAILOVER, "init", self._file, "--members", members], check=True, capture_output=True)
        (folder / "nginx.conf").write_text(CONFIGURATION)
        for path in (folder, self._file, *ground.disks) if as_user else ():
            shutil.chown(path, 65534)

    def start(self, number: int) -> None:
        disk = str(self._ground.disks[number])
        place = ["--name", f"machine-{number}", "--folder", disk, *self._options]
        nginx = ["nginx", "-e", "stderr", "-p", disk, "-c", str(self._folder / "nginx.conf")]
        command = [*self._ground.prefix(number), *self._user, *FAILOVER, "run", self._file, *place, "--", *nginx]
        with (self._folder / f"log-{number}").open("ab") as log:
            self._running[number] = psutil.Popen(command, cwd=ROOT, stdout=log, stderr=log, start_new_session=True)

    def wait_until_healthy(self) -> None:
        def is_healthy() -> bool:
            with suppress(OSError), open_url(f"http://127.0.0.1:{PORT + 1}/status") as response:
                service = json.load(response)["service"]
                return service["is_up"] and not service["warnings"]
            return False

        def are_healthy() -> bool:
            return all(call_inside(each, is_healthy) for each in self._ground.namespaces)

        wait_for(lambda: are_healthy() and len(self._sampler.listening) == 1, "a healthy service")

    def inject(self, fault: str) -> float:
        """Inject a fault on the host, and then repair it. Return the seconds until a new nginx listened."""
        (number,) = self._sampler.listening
        member = self._running[number]
        (supervisor,) = member.children()
        targets = {"member": member, "supervisor": supervisor, "nginx": psutil.Process(command_of(member.pid))}
        steps, began = [step.split() for step in fault.split(" + ")], time.monotonic()
        if "member +" in fault:  # so that neither can react before both have been hit
            supervisor.suspend()
            member.suspend()
        for verb, target in reversed(steps):
            if verb == "cut":
                self._ground.unplug(number)
            else:
                signals = {"kill": signal.SIGKILL, "stop": signal.SIGSTOP, "terminate": signal.SIGTERM}
                targets[target].send_signal(signals[verb])
        if fault == "stop supervisor":  # the kernel resumes it in time, and nginx keeps running
            wait_for(lambda: not supervisor.is_running() or supervisor.status() != "stopped", "the supervisor")
            again = began
        else:
            again = wait_for(lambda: [at for at in self._sampler.started_at.values() if at > began], "nginx")[0]
        self._ground.heal()
        if "stop member" in fault:
            member.resume()
        elif "member" in fault:
            member.wait(DEADLINE_S)
            self.start(number)
        self.wait_until_healthy()
        return again - began

    def close(self) -> None:
        for member in self._running.values():
            with suppress(psutil.NoSuchProcess):
                member.resume()
                member.terminate()
        for member in self._running.values():
            member.wait(DEADLINE_S)


def run(faults: Sequence[str], *, as_user: bool = False, options: Sequence[str] = ()) -> dict[str, Any]:
    """Inject the faults in order. Return the recovery times, the number of overlaps, and the members' logs."""
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(ignore_cleanup_errors=True)))
        ground = stack.enter_context(Ground(3, folder))
        sampler = Sampler(ground)
        sampler.start()
        stack.callback(sampler.close)
        machines = Machines(ground, folder, sampler, as_user, options)
        stack.callback(machines.close)
        for number in range(3):
            machines.start(number)
        recovery_s: dict[str, list[float]] = {}
        try:
            machines.wait_until_healthy()
            for fault in faults:
                recovery_s.setdefault(fault, []).append(round(machines.inject(fault), 2))
        except BaseException as error:
            error.add_note(_logs(folder))
            raise
        return {
            "recovery_s": recovery_s,
            "samples": sampler.samples,
            "overlaps": sampler.overlaps,
            "logs": _logs(folder),
        }


def _logs(folder: Path) -> str:
    return "\n".join(path.read_text() for path in sorted(folder.glob("log-*")))


@click.command()
@click.option("--rounds", default=5, show_default=True, help=f"Each round injects {len(FAULTS)} faults.")
@click.option("--as-user", is_flag=True, help="Run as the user `nobody`, who must be able to read this checkout.")
@click.argument("options", nargs=-1)
def main(rounds: int, as_user: bool, options: tuple[str, ...]) -> None:
    """Exit with status 1 if two copies ran at once, or if a recovery took over 5 s.

    OPTIONS, after `--`, are passed to `failover run`.
    """
    seen = run(FAULTS * rounds, as_user=as_user, options=options)
    logs = seen.pop("logs")
    click.echo(json.dumps(seen))
    if seen["overlaps"] or max(map(max, seen["recovery_s"].values())) > 5:
        click.echo(logs, err=True)
        raise SystemExit(1)


if __name__ == "__main__":
    main()
