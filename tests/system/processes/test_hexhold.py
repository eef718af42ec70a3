"""Runs the demo game as players do, with real processes, real sockets and real kills."""

import json
import os
import re
import select
import signal
import socket
import subprocess
import sys
import time
from contextlib import ExitStack, suppress
from pathlib import Path

import psutil
import pytest

from demo_game.play import journal as records
from tests.support.waiting import DEADLINE_S, PROGRAM_DEADLINE_S, wait_for
from tests.system.support.program import Program

GAME = (sys.executable, "-m", "demo_game")


class Terminal(Program):
    """One player's process and its journal."""

    def __init__(self, folder: Path, name: str, command: str, ticket: str | None = None, **streams) -> None:
        self.journal = folder / f"{name}.jsonl"
        options = ["--headless", "--name", name, "--data", str(folder / name), "--report", str(self.journal)]
        options += ["--bind", "127.0.0.1", "--pace", "0.02", "--heartbeat", "0.05"]
        if command == "host":
            options += ["--players", "4", "--map", "small"]
        environment = os.environ | ({"FAILOVER_TICKET": ticket} if ticket else {})
        super().__init__(*GAME, command, *options, env=environment, stderr=None, **streams)

    def records(self, kind: str) -> list[dict]:
        if not self.journal.exists():
            return []
        return [record for record in records.read(self.journal) if record["kind"] == kind]

    def events(self) -> list[dict]:
        return self.records("event")

    def accepted_after(self, moment: float) -> list[float]:
        return [record["time"] for record in self.records("answer") if record["time"] > moment]


@pytest.fixture
def terminals(tmp_path, observer):
    with ExitStack() as stack:
        yield lambda *arguments, **streams: stack.enter_context(Terminal(tmp_path, *arguments, **streams))


@pytest.mark.long
def test_the_game_continues_when_the_host_quits_and_when_the_next_host_is_killed(terminals, observer):
    ada = terminals("Ada", "host")
    ticket = wait_for(lambda: ada.records("ticket"), "a ticket")[0]["ticket"]
    players = [ada, *(terminals(name, "join", ticket) for name in ("Björn", "Chloé", "Dmitri"))]
    wait_for(lambda: all(len(player.records("answer")) > 20 for player in players), "all players to make moves")

    observer.wait_for_host()
    ada.send_signal(signal.SIGINT)
    assert ada.wait(DEADLINE_S) == 0
    left, survivors = time.monotonic(), players[1:]
    wait_for(lambda: all(player.accepted_after(left) for player in survivors), "moves after Ada quit")
    pid = observer.wait_for_host().pid
    (host,) = (player for player in survivors if player.pid == pid)

    host.kill()
    killed = time.monotonic()
    survivors.remove(host)
    wait_for(lambda: all(len(player.accepted_after(killed)) > 5 for player in survivors), "moves after the kill")
    digests = [
        {record["index"]: record["digest"] for record in player.records("applied") if record["digest"]}
        for player in players
    ]
    shared = set.intersection(*(set(each) for each in digests[1:] if each))
    for index in shared:
        assert len({each[index] for each in digests if index in each}) == 1, "the players' states diverged"


@pytest.mark.long
def test_the_showcase_times_a_quit_a_crash_and_an_unresponsive_host(tmp_path, observer):
    figures_file = tmp_path / "figures.json"
    command = [*GAME, "showcase", "--headless", "--players", "3", "--json", str(figures_file)]
    command += ["--timeout-factor", "6"]  # extends the shortest timeout, 10 s to quit, to `DEADLINE_S`
    with socket.socket(type=socket.SOCK_DGRAM) as relay:
        relay.bind(("127.0.0.1", 0))
        environment = os.environ | {"FAILOVER_RELAY": f"127.0.0.1:{relay.getsockname()[1]}"}
        done = subprocess.run(
            command, env=environment, capture_output=True, text=True, timeout=PROGRAM_DEADLINE_S, check=False
        )
        assert not select.select([relay], [], [], 0)[0], "the showcase must not contact a relay"
    assert done.returncode == 0, done.stderr
    figures = json.loads(figures_file.read_text())
    for kind, verb in (("quits", "quit"), ("kills", "crashed"), ("freezes", "froze")):
        (failover,) = figures[kind]
        assert failover["from"] != failover["to"] and failover["gap_ms"] > 0
        assert f"{failover['from']} {verb}. {failover['to']} is now the host" in done.stderr
    assert figures["gap_ms"]["worst"] == max(kill["gap_ms"] for kill in figures["kills"])
    assert (figures["lost"], figures["doubled"], figures["digests_agree"]) == (0, 0, True), str(figures)
    assert figures["commands"] > 0
    assert observer.bound_ips() == {"127.0.0.1"}


@pytest.mark.long
def test_the_showcase_with_two_players_survives_a_crash_and_pauses_for_a_freeze(observer):
    command = [*GAME, "showcase", "--headless", "--players", "2", "--kills", "1", "--freezes", "1"]
    done = subprocess.run(
        [*command, "--timeout-factor", "6"],
        capture_output=True,
        text=True,
        timeout=PROGRAM_DEADLINE_S,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    figures = json.loads(done.stdout)
    (kill,), (pause,) = figures["kills"], figures["pauses"]
    assert figures["freezes"] == []
    assert f"{kill['to']} plays on alone" in done.stderr
    assert f"{pause['frozen']} froze. The game is paused" in done.stderr


def test_a_killed_showcase_leaves_no_process_even_if_a_player_is_frozen(tmp_path, observer, terminals):
    def leftovers():
        found = psutil.process_iter(["environ"])
        return [each for each in found if (each.info["environ"] or {}).get("TMPDIR") == str(tmp_path)]

    command = [*GAME, "showcase", "--headless", "--players", "3", "--freezes", "50", "--timeout-factor", "6"]
    bystander = terminals("Eve", "host")
    with subprocess.Popen(command, env=os.environ | {"TMPDIR": str(tmp_path)}) as showcase:
        try:
            host = psutil.Process(observer.wait_for_host().pid)
            showcase.send_signal(signal.SIGSTOP)  # so that it cannot resume the player
            host.suspend()
            assert host in leftovers()
            showcase.kill()
            wait_for(lambda: not leftovers(), lambda: f"these processes to exit: {leftovers()}")
        finally:
            for process in leftovers():
                with suppress(psutil.NoSuchProcess):
                    process.kill()
    assert bystander.poll() is None


def test_a_short_code_admits_a_player_and_stays_out_of_command_lines_and_logs(terminals, tmp_path):
    """Every local user can read a secret on a command line; see croc's CVE-2023-43621."""
    command = [*GAME, "host", "--name", "Ada", "--data", str(tmp_path / "Ada"), "--bind", "127.0.0.1"]
    command += ["--map", "small", "--players", "2", "--log", str(tmp_path / "log")]
    with Program(*command, env=os.environ | {"COLUMNS": "2000"}, stderr=None) as ada:
        ticket = ada.next_line(r"demo-game join.* (\S+)$")[1]
        code = ada.next_line(r"Players on this network can join with the code: +(\S+)$")[1]
        bob = terminals("Bob", "join", code.lower())
        wait_for(lambda: bob.records("answer"), "Bob to join the table")
        for process in (ada, bob):
            seen = Path(f"/proc/{process.pid}/cmdline").read_bytes().lower() if sys.platform == "linux" else b""
            assert code.lower().encode() not in seen and ticket[10:30].encode() not in seen
        logged = (tmp_path / "log").read_text()
        assert code not in logged and ticket[10:30] not in logged


@pytest.mark.parametrize(
    ("arguments", "status", "says"),
    [
        (["join", "failover1-abc"], 1, "ticket"),
        (["join", "hello"], 1, "ticket"),
        (["join", "K7QF-3MD!"], 1, "invalid character|letters and digits"),
        (["host", "--headless", "--porrt", "7"], 2, "No such option"),
        (["host", "--headless", "--players", "99"], 2, "players"),
        (["host", "--headless", "--bind", "not-an-address"], 1, "address"),
        (["host", "--headless", "--name", "x" * 10_000], 1, "name"),
        (["dance"], 2, "No such command"),
    ],
)
def test_invalid_input_produces_a_one_line_error(arguments, status, says, tmp_path):
    data = ["--data", str(tmp_path / "data")] if arguments[0] != "dance" else []
    done = subprocess.run(
        [*GAME, *arguments, *data], capture_output=True, text=True, timeout=DEADLINE_S, check=False
    )
    assert done.returncode == status
    assert "Traceback" not in done.stderr
    lines = [line for line in done.stderr.splitlines() if line.startswith("Error: ")]
    assert len(lines) == 1 and re.search(says, lines[0])


def test_the_error_for_a_port_in_use_names_the_port(terminals, tmp_path):
    import socket

    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as other:
        other.bind(("127.0.0.1", 0))
        port = str(other.getsockname()[1])
        command = [
            *GAME,
            "host",
            "--headless",
            "--bind",
            "127.0.0.1",
            "--port",
            port,
            "--data",
            str(tmp_path / "d"),
        ]
        done = subprocess.run(command, capture_output=True, text=True, timeout=DEADLINE_S, check=False)
    assert done.returncode == 1
    assert port in done.stderr and len(done.stderr.splitlines()) == 1


def test_a_storage_file_in_use_produces_a_one_line_error(terminals, tmp_path):
    ada = terminals("Ada", "host")
    wait_for(lambda: ada.records("ticket"), "a ticket")
    command = [*GAME, "host", "--headless", "--bind", "127.0.0.1", "--data", str(tmp_path / "Ada")]
    done = subprocess.run(command, capture_output=True, text=True, timeout=DEADLINE_S, check=False)
    assert done.returncode == 1
    assert "another process" in done.stderr and len(done.stderr.splitlines()) == 1


def test_a_headless_host_prints_a_ticket_that_others_can_join_with(terminals, tmp_path):
    ada = terminals("Ada", "host", stdout=subprocess.PIPE)
    line = ada.stdout.readline()  # must be flushed at once, even though stdout is a pipe
    assert re.fullmatch(r"Ticket: failover1-[a-z2-7]+\n", line)
    ada.stdout.close()
    terminals("Björn", "join", line.removeprefix("Ticket: ").strip())
    wait_for(lambda: [each for each in ada.events() if each.get("name") == "Björn"], "Björn joins")


def test_a_damaged_storage_file_is_reported_and_not_modified(tmp_path):
    folder = tmp_path / "data"
    folder.mkdir()
    (folder / "game.db").write_bytes(b"this was a game once" * 100)
    command = [*GAME, "host", "--headless", "--bind", "127.0.0.1", "--data", str(folder)]
    done = subprocess.run(command, capture_output=True, text=True, timeout=DEADLINE_S, check=False)
    assert done.returncode == 1
    assert "game.db" in done.stderr and len(done.stderr.splitlines()) == 1
    assert (folder / "game.db").read_bytes() == b"this was a game once" * 100


@pytest.mark.long
def test_joining_an_unresponsive_host_produces_a_one_line_error(terminals):
    ada = terminals("Ada", "host")
    ticket = wait_for(lambda: ada.records("ticket"), "a ticket")[0]["ticket"]
    ada.kill()
    command = [*GAME, "join", ticket, "--headless", "--bind", "127.0.0.1"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=DEADLINE_S, check=False)
    assert done.returncode == 1
    assert "while the game is running" in done.stderr and len(done.stderr.splitlines()) == 1
