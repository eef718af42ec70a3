"""Tests Hexhold's replay files and its witness with real processes, across a host crash."""

import os
import re
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from demo_game.play import journal as records
from demo_game.replay.replay import load_untrusted
from demo_game.replay.verify import compare, verify
from demo_game.table.commands import Attack, decode_order_untrusted
from tests.support.power_cut import kill_silently
from tests.support.waiting import DEADLINE_S, wait_for
from tests.system.support.program import Program

GAME = (sys.executable, "-m", "demo_game")


class Player(Program):
    """A headless player that saves its games."""

    def __init__(self, folder: Path, name: str, *arguments: str, ticket: str = "") -> None:
        self.name, self.replay_file = name, folder / f"{name}.hexhold"
        self.journal, self.data = folder / f"{name}.jsonl", folder / name
        options = ["--headless", "--name", name, "--data", str(self.data), "--bind", "127.0.0.1"]
        options += [
            "--report",
            str(self.journal),
            "--save-replay",
            str(self.replay_file),
            "--pace",
            "0.05",
            "--heartbeat",
            "0.1",
        ]
        environment = os.environ | ({"FAILOVER_TICKET": ticket} if ticket else {})
        super().__init__(*GAME, *arguments, *options, env=environment)

    def records(self, kind: str) -> list[dict]:
        if not self.journal.exists():
            return []
        return [record for record in records.read(self.journal) if record["kind"] == kind]

    def is_host(self) -> bool:
        roles = [record["event"] for record in self.records("event")]
        return [each for each in roles if each in ("BecomeHost", "StopHost")][-1:] == ["BecomeHost"]

    def ticket(self) -> str:
        return wait_for(lambda: self.records("ticket"), "a ticket")[0]["ticket"]

    def has_attacked(self) -> bool:
        orders = [bytes.fromhex(record["order"]) for record in self.records("answer")]
        return any(isinstance(decode_order_untrusted(order).command, Attack) for order in orders)

    def answers_since(self, moment: float) -> int:
        return sum(record["time"] > moment for record in self.records("answer"))


@pytest.fixture
def stack(relaxed_timing) -> Iterator[ExitStack]:
    with ExitStack() as opened:
        yield opened


def start(stack: ExitStack, *arguments, **options) -> Player:
    return stack.enter_context(Player(*arguments, **options))


def kill_the_host(players: list[Player], *, silently: bool = False) -> Player:
    """Kill the current host. On a busy computer, that may no longer be the first player."""
    host = wait_for(lambda: next((player for player in players if player.is_host()), None), "a host")
    if silently:
        kill_silently(host)
    else:
        host.kill()
    return host


@pytest.mark.long
def test_the_replays_of_a_game_whose_host_was_killed_are_valid_and_agree(stack, tmp_path, observer):
    """This includes the replay of the killed host, which restarts from its storage file."""
    table = ["--players", "3", "--map", "small", "--rounds", "3"]
    ada = start(stack, tmp_path, "Ada", "host", *table)
    ticket = ada.ticket()
    players = [ada, *(start(stack, tmp_path, name, "join", ticket=ticket) for name in ("Björn", "Chloé"))]
    wait_for(lambda: all(player.has_attacked() for player in players), "every player to attack")
    observer.wait_for_host()
    killed = kill_the_host(players)
    survivors = [player for player in players if player is not killed]
    wait_for(lambda: any(player.is_host() for player in survivors), "a new host")
    again = ["host", *table] if killed is ada else ["join"]
    players[players.index(killed)] = start(stack, tmp_path, killed.name, *again, ticket=ticket)
    copies = [tmp_path / f"copy of {player.name}" for player in players]

    def is_over() -> bool:
        """Return True once all players have saved the same finished game, and it includes a host migration."""
        for player, copy in zip(players, copies, strict=True):  # the next game will overwrite the file
            if not player.replay_file.exists():
                return False
            copy.write_bytes(player.replay_file.read_bytes())
        replays = [load_untrusted(copy) for copy in copies]
        findings = [verify(each) for each in replays]
        assert all(each.is_valid for each in findings), str(findings)
        return all(each.is_over and each.host_changes for each in findings) and not any(
            compare(replays[0], other).problem for other in replays[1:]
        )

    wait_for(is_over, "all players to save the finished game")
    done = subprocess.run(
        [*GAME, "verify", *copies], capture_output=True, text=True, timeout=DEADLINE_S, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr
    assert done.stdout.count("\n  verified\n") == 3 and done.stdout.count(": the same game, ") == 3
    assert len(set(re.findall("final digest +([0-9a-f]{8})", done.stdout))) == 1
    told = subprocess.run(
        [*GAME, "replay", copies[0]], capture_output=True, text=True, timeout=DEADLINE_S, check=True
    )
    assert re.search("[^ ]+ is now the host. No dice were rerolled.", told.stdout) and re.search(
        " wins.*!", told.stdout
    )

    for player in players:
        assert player.stop(signal.SIGTERM) == 0
        assert verify(load_untrusted(player.replay_file)).is_valid, "the replay saved on exit is invalid"


def witness(folder: Path, ticket: str = "") -> Program:
    command = [*GAME, "witness", "--data", folder, "--bind", "127.0.0.1"]
    environment = os.environ | {"FAILOVER_TICKET": ticket, "PYTHONUNBUFFERED": "1"}
    return Program(*command, env=environment, stdin=subprocess.DEVNULL)


@pytest.mark.long
def test_two_players_with_a_witness_continue_when_the_host_loses_power(stack, tmp_path, observer):
    ada = start(stack, tmp_path, "Ada", "host", "--players", "2", "--map", "small")
    ticket = ada.ticket()
    bjoern = start(stack, tmp_path, "Björn", "join", ticket=ticket)
    wait_for(lambda: ada.has_attacked() or bjoern.has_attacked(), "the first attack")
    third = stack.enter_context(witness(tmp_path / "third", ticket))
    third.expect("Voting as a witness for Ada and Björn")

    assert third.stop(signal.SIGTERM) == 0
    third = stack.enter_context(witness(tmp_path / "third"))  # resumes from its storage file, without a ticket
    third.expect("Voting as a witness for Ada and Björn")
    observer.wait_for_host()
    host = kill_the_host([ada, bjoern], silently=True)
    killed, survivor = time.monotonic(), bjoern if host is ada else ada
    wait_for(lambda: survivor.answers_since(killed + 0.1) > 2, "the survivor to make moves")
    assert third.stop(signal.SIGINT) == 0
    assert len(third.lines) == 1, third.lines
    assert survivor.stop(signal.SIGTERM) == 0
    assert verify(load_untrusted(survivor.replay_file)).is_valid
