"""Runs the procedures of docs/services/maintenance.md on real processes."""

import itertools
import re
import signal
import sys
import threading
import tomllib
from pathlib import Path

import pytest
from click.testing import CliRunner

from failover.cli.cluster_client import Client
from failover.cli.main import main
from tests.support.waiting import DEADLINE_S, wait_for
from tests.system.processes.support.service_cluster import MACHINES, Office
from tests.system.support.ports import free_ports

SLOW_TO_STOP = """
import os, pathlib, signal, sys, time
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
state = pathlib.Path(sys.argv[1], os.environ["FAILOVER_MEMBER"] + ".state")
state.write_text("running")
signal.sigwait([signal.SIGTERM])
time.sleep(4)
state.write_text("finished")
"""
"""A command that takes longer than any lease to shut down."""


@pytest.fixture
def stopped_office(tmp_path):
    office = Office(tmp_path)
    yield office
    for process in office.running.values():
        process.kill()
        process.wait()
    assert not [log.name for log in tmp_path.glob("*.log") if "ticket" in log.read_text()]


@pytest.fixture
def office(stopped_office):
    stopped_office.start(*MACHINES)
    until_whole(stopped_office)
    return stopped_office


def until_whole(office: Office) -> dict:
    """Return the host's status, once the members are exactly the running machines, and all of them vote."""

    def host_status() -> dict | None:
        statuses = [office.status(name) for name in office.running]
        if None in statuses or len({each["host"] for each in statuses}) != 1:
            return None
        status = next((each for each in statuses if each["epoch"]), None)
        members = status["members"] if status else []
        is_whole = sorted(each["name"] for each in members) == sorted(office.running)
        return status if is_whole and all(each["votes"] and each["is_connected"] for each in members) else None

    return wait_for(host_status, "every running machine to vote")


def address(office: Office, name: str) -> str:
    return f"127.0.0.1:{office.ports[name] + 1}"


def attempt(office: Office, name: str, command: str, *arguments: str):
    """Run a client command that may fail, and return its result."""
    return CliRunner().invoke(main, [command, office.file, "--at", address(office, name), *arguments])


def lose_disks(office: Office, *names: str) -> None:
    office.stop(*names, by=signal.SIGKILL)
    for name in names:
        (office.folder / name).rename(office.folder / f"lost disk of {name}")


def set_in_file(office: Office, key: str, value: object) -> None:
    text = Path(office.file).read_text()
    Path(office.file).write_text(re.sub(rf'^{key} = (\[[^]]*\]|"[^"]*")', f"{key} = {value!r}", text, flags=re.M))


def list_machines(office: Office) -> None:
    set_in_file(office, "members", [f"127.0.0.1:{port}" for port in office.ports.values()])


def restart_in_turn(office: Office) -> None:
    for name in list(office.running):
        office.stop(name)
        office.start(name)
        until_whole(office)


def test_a_backup_taken_under_load_restores_every_acknowledged_write(office):
    acknowledged, finished = [], threading.Event()

    def write(name: str) -> None:
        client = Client(Path(office.file), address(office, name))
        for number in itertools.takewhile(lambda _: not finished.is_set(), itertools.count()):
            client.fetch("PUT", f"/kv/{name}-{number}", b"%d" % number * 500)
            acknowledged.append((f"{name}-{number}", b"%d" % number * 500))

    writers = [threading.Thread(target=write, args=(name,)) for name in MACHINES]
    for writer in writers:
        writer.start()
    try:
        wait_for(lambda: len(acknowledged) >= 200, "the load to build up")
        follower = next(name for name in MACHINES if name != until_whole(office)["name"])
        expected = list(acknowledged)
        office.ask(follower, "backup", str(office.folder / "backup"))
    finally:
        finished.set()
        for writer in writers:
            writer.join()
    epoch = until_whole(office)["epoch"]["term"]
    lose_disks(office, *MACHINES)

    office.do("restore", office.file, str(office.folder / "backup"), "--folder", str(office.folder / "ann"))
    office.start("ann")
    until_whole(office)
    office.start("ben", "cleo")
    assert until_whole(office)["epoch"]["term"] > epoch
    client = Client(Path(office.file), address(office, "cleo"))
    assert [key for key, value in expected if client.fetch("GET", f"/kv/{key}") != value] == []


def test_the_last_machine_recovers_the_cluster_and_a_returning_machine_rejoins_it(office):
    office.ask("ann", "put", "kept", "yes")
    epoch = until_whole(office)["epoch"]["term"]
    assert "nothing to recover" in attempt(office, "ann", "recover", "--yes").stderr
    office.stop("ben", by=signal.SIGKILL)
    lose_disks(office, "cleo")
    wait_for(lambda: office.status("ann")["host"] is None, "ann to lose its quorum")
    refusal = attempt(office, "ann", "remove", "ben").stderr
    assert "has no host" in refusal and "failover recover" in refusal

    wait_for(lambda: attempt(office, "ann", "recover", "--yes").exit_code == 0, "the recovery to be allowed")
    office.start("ben", "cleo")
    assert until_whole(office)["epoch"]["term"] > epoch
    assert [office.ask(name, "get", "kept") for name in MACHINES] == ["yes"] * 3


@pytest.mark.long
def test_a_machine_is_replaced_and_a_rolling_restart_grows_the_cluster_and_rotates_its_secrets(office):
    """The procedures share one rolling restart, which takes most of the time. An upgrade has the same steps."""
    office.ask("ann", "put", "kept", "yes")
    lose_disks(office, "cleo")
    wait_for(lambda: attempt(office, "ann", "remove", "cleo").exit_code == 0, "cleo to be removed")
    spare = [port for port in free_ports(6) if port not in office.ports.values()]
    del office.ports["cleo"]
    office.ports["dan"] = spare[0]
    list_machines(office)
    office.start("dan")
    epoch = until_whole(office)["epoch"]["term"]

    old, new = office.folder / "old.toml", office.folder / "new.toml"
    old.write_text(Path(office.file).read_text())
    office.do("init", str(new), "--members", "127.0.0.1:7700")
    for key in ("secret", "token"):
        set_in_file(office, key, tomllib.loads(new.read_text())[key])
    office.ports |= {"eve": spare[1], "finn": spare[2]}
    list_machines(office)
    restart_in_turn(office)
    refused = CliRunner().invoke(main, ["hand-over", str(old), "--at", address(office, "ann")])
    assert refused.exit_code == 1 and "token" in refused.stderr

    office.start("eve", "finn")
    wait_for(lambda: until_whole(office)["failures_survived"] == 2, "the cluster to tolerate two failures")
    assert until_whole(office)["epoch"]["term"] > epoch
    office.stop("ann", "ben", by=signal.SIGKILL)
    wait_for(lambda: attempt(office, "finn", "get", "kept").stdout == "yes", "the other three to serve the key")


@pytest.mark.long
@pytest.mark.parametrize("through", ["the host", "a follower"])
def test_a_removed_host_gives_its_command_the_full_grace_period(stopped_office, through):
    office = stopped_office
    command = (sys.executable, "-c", SLOW_TO_STOP, str(office.folder))
    office.start(*MACHINES, subcommand="run", options=("--stop-within", str(DEADLINE_S), "--", *command))

    def state_of(name: str) -> str:
        path = office.folder / f"{name}.state"
        return path.read_text() if path.exists() else ""

    def running_host() -> str | None:
        host = until_whole(office)["name"]
        return host if state_of(host) == "running" else None

    host = wait_for(running_host, "the command to start")
    others = [name for name in MACHINES if name != host]
    office.ask(host if through == "the host" else others[0], "remove", host)
    assert office.running.pop(host).wait(DEADLINE_S) == 1
    assert state_of(host) == "finished"
    assert wait_for(running_host, "the command to start on another machine") in others
