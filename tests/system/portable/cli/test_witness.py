"""`failover witness`, tested in-process: it serves many games, and a failure in one does not affect the others."""

import os
import socket
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import pytest
import trio

import failover
from failover.cli import witness_server, witness_tickets
from failover.cli.witness_game import Options
from failover.cli.witness_server import WitnessServer
from failover.cli.witness_tickets import FILE_SIZE_MAX
from failover.net.tickets import PREFIX
from tests.support.waiting import until

HERE = "127.0.0.1"


class Nothing:
    """A state machine without state."""

    def apply(self, command: bytes, context: failover.Context) -> bytes:
        return b""

    def view(self) -> object:
        return None

    def snapshot(self) -> Any:
        return iter([b""])

    def restore(self, chunks: Any) -> None:
        for _ in chunks:
            pass

    def digest(self) -> bytes:
        return b"none"


class Games:
    """Creates single-member clusters, each of which runs in its own task until the test ends."""

    def __init__(self, nursery: trio.Nursery) -> None:
        self._nursery = nursery

    async def found(self, **options: Any) -> failover.Member:
        member: failover.Member = await self._nursery.start(self._live, options)
        await until(lambda: member.is_host)
        return member

    async def _live(self, options: dict[str, Any], task_status: Any) -> None:
        async with failover.open_member(Nothing(), create=True, bind=HERE, name="ada", **options) as member:
            task_status.started(member)
            await trio.sleep_forever()


@pytest.fixture
async def games(nursery: trio.Nursery) -> Games:
    return Games(nursery)


@pytest.fixture(autouse=True)
def impatient(monkeypatch: pytest.MonkeyPatch, relaxed_timing: None) -> None:
    monkeypatch.setattr(witness_server, "POLL_INTERVAL_S", 0.02)
    monkeypatch.setattr(witness_tickets, "SETTLE_S", 0.0)


class Served:
    """A `WitnessServer` and the lines that it has logged."""

    def __init__(self, folder: Path, **options: Any) -> None:
        self.folder = folder
        self.lines: list[str] = []
        self.has_returned = False
        self.server = WitnessServer(folder, Options(**{"bind": HERE, **options}), self._hear)

    def _hear(self, cluster: str, line: str) -> None:
        self.lines.append(f"{cluster} {line}")

    @property
    def open(self) -> int:
        """The number of games whose witness is currently open."""
        return sum(game.witness is not None for game in self.server.games.values())

    def count(self, text: str) -> int:
        return sum(text in line for line in self.lines)


@asynccontextmanager
async def serving(folder: Path, *tickets: str, **options: Any) -> AsyncIterator[Served]:
    """Run a `WitnessServer` until the block exits."""
    it = Served(folder, **options)

    async def run() -> None:
        await it.server.run(tickets)
        it.has_returned = True

    async with trio.open_nursery() as nursery:
        nursery.start_soon(run)
        yield it
        nursery.cancel_scope.cancel()


def has_witness(member: failover.Member) -> bool:
    return any(info.kind == "witness" and info.is_connected for info in member.status().members)


# --- many clusters ---


async def test_one_process_serves_many_games_and_resumes_them_all_after_a_restart(games, tmp_path):
    members = [await games.found() for _ in range(4)]
    tickets = [await member.invite() for member in members]
    async with serving(tmp_path, *tickets) as it:
        await until(lambda: all(map(has_witness, members)))
        await until(lambda: it.count("joined; listening on UDP port") == 4)
        ports = {game.witness.address.port for game in it.server.games.values()}
    assert len(list(tmp_path.glob("*.db"))) == 4
    await until(lambda: not any(map(has_witness, members)))
    async with serving(tmp_path) as it:
        await until(lambda: all(map(has_witness, members)))
        assert it.count("resumed; listening on UDP port") == 4
        assert {game.witness.address.port for game in it.server.games.values()} == ports
        await until(lambda: it.count("ada is now the host") == 4)


async def test_removing_one_witness_sets_its_storage_aside_and_leaves_the_others_running(games, tmp_path):
    ada, ben = await games.found(), await games.found()
    async with serving(tmp_path, await ada.invite(), await ben.invite()) as it:
        await until(lambda: it.open == 2 and has_witness(ada) and has_witness(ben))
        (witness,) = (info.member for info in ada.status().members if info.kind == "witness")
        await ada.remove(witness)
        await until(lambda: it.count("this witness was removed from the game"))
        assert len(it.server.games) == 1 and has_witness(ben)
        assert len(list(tmp_path.glob("*.removed"))) == len(list(tmp_path.glob("*.db"))) == 1
        (tmp_path / "tickets" / "again").write_text(await ada.invite())  # joins as a new member
        await until(lambda: has_witness(ada))


@pytest.mark.long
async def test_a_witness_that_was_removed_while_offline_joins_again_with_a_new_ticket(games, tmp_path):
    ada = await games.found()
    async with serving(tmp_path, await ada.invite()) as it:
        await until(lambda: it.open == 1 and has_witness(ada))
    (witness,) = (info.member for info in ada.status().members if info.kind == "witness")
    await ada.remove(witness)
    async with serving(tmp_path, await ada.invite()) as it:
        await until(lambda: it.has_returned or (it.count("joined; listening") and has_witness(ada)))
        assert not it.has_returned, it.lines
    assert len(list(tmp_path.glob("*.removed"))) == len(list(tmp_path.glob("*.db"))) == 1


async def test_a_corrupt_storage_file_is_reported_and_not_modified(games, tmp_path):
    ada, ben = await games.found(), await games.found()
    async with serving(tmp_path, await ada.invite(), await ben.invite()) as it:
        await until(lambda: it.open == 2 and has_witness(ada) and has_witness(ben))
        name = next(name for name, game in it.server.games.items() if ada.id in _members(game))
    (tmp_path / f"{name}.db").write_bytes(b"\xff" * 5000)
    async with serving(tmp_path) as it:
        await until(lambda: has_witness(ben))
        await until(lambda: it.count(f"{name[:8]} "))
        report = next(line for line in it.lines if line.startswith(f"{name[:8]} "))
        assert "move it elsewhere" in report
        assert len(it.server.games) == 1 and not it.has_returned
    assert (tmp_path / f"{name}.db").read_bytes() == b"\xff" * 5000


def _members(game: Any) -> set[failover.MemberId]:
    return {info.member for info in game.witness.status().members}


async def test_an_exception_in_one_game_does_not_affect_the_others(games, tmp_path, monkeypatch):
    ada, ben = await games.found(), await games.found()
    async with serving(tmp_path, await ada.invite(), await ben.invite()) as it:
        await until(lambda: it.open == 2 and has_witness(ada) and has_witness(ben))
        sick = next(game for game in it.server.games.values() if ada.id in _members(game))
        sick.witness._member._parts.lifecycle.stop(RuntimeError("planted"))
        await until(lambda: it.count("internal error: RuntimeError('planted')"))
        await until(lambda: it.count("resumed"))
        await until(lambda: it.open == 2 and has_witness(ada) and has_witness(ben))


# --- tickets ---


async def test_a_ticket_file_is_picked_up_at_run_time_and_deleted_after_joining(games, tmp_path):
    ada = await games.found()
    async with serving(tmp_path):
        post = tmp_path / "tickets" / "ada.txt"
        post.write_text(await ada.invite() + "\n")
        await until(lambda: has_witness(ada))
        await until(lambda: not post.exists())


async def test_unusable_ticket_files_are_set_aside_and_no_secret_is_logged(games, tmp_path):
    ada = await games.found()
    used_up = await ada.invite()
    async with serving(tmp_path / "first", used_up):
        await until(lambda: has_witness(ada))
    box = tmp_path / "second" / "tickets"
    async with serving(tmp_path / "second") as it:
        (box / "used up").write_text(used_up)
        (box / "picture.png").write_bytes(os.urandom(100_000))
        (box / "empty").write_text("")
        (box / "long").write_text(PREFIX + "a" * (FILE_SIZE_MAX + 1))
        (box / "cut off").write_text(used_up[:-5])
        (box / "folder").mkdir()
        await until(lambda: len(list(box.glob("*.refused"))) == 4)
        assert (box / "empty").exists(), "an empty file may still be being written"
        assert not it.has_returned and not it.server.games
        said = "\n".join(it.lines)
        assert used_up[20:40] not in said and "the cluster already has a witness" in said
    async with serving(tmp_path / "second") as it:  # a storage file that never joined is not resumed
        await until(lambda: not it.server.games)
        assert it.lines == []


async def test_an_unreachable_game_is_retried_until_it_is_online(games, tmp_path, monkeypatch):
    monkeypatch.setattr("failover.node.bootstrap.join_client.UNREACHABLE_AFTER_S", 0.2)
    monkeypatch.setattr("failover.cli.witness_game.RETRY_FIRST_S", 0.05)
    async with failover.open_member(Nothing(), create=True, bind=HERE, storage=tmp_path / "ada.db") as ada:
        await until(lambda: ada.is_host)
        ticket = await ada.invite()
    async with serving(tmp_path / "witness", ticket) as it:
        await until(lambda: it.count("no response from"))
        ada = await games.found(storage=tmp_path / "ada.db")
        await until(lambda: has_witness(ada))
        assert it.count("no response from") == 1, "the same error is logged only once"


async def test_a_second_ticket_for_the_same_game_changes_nothing(games, tmp_path):
    ada = await games.found()
    async with serving(tmp_path, await ada.invite()) as it:
        await until(lambda: it.open == 1 and has_witness(ada))
        judged = []
        it.server.use_ticket(await ada.invite(), judged.append)
        assert judged == [True] and len(it.server.games) == 1


async def test_a_short_code_works_like_a_ticket_on_the_same_network(games, tmp_path):
    ada = await games.found()
    async with serving(tmp_path, await ada.short_code()):
        await until(lambda: has_witness(ada))


async def test_the_server_exits_if_no_ticket_is_usable(tmp_path):
    async with serving(tmp_path, "failover1-abc", "hello world, this is no ticket") as it:
        await until(lambda: it.has_returned)
        assert len(it.lines) == 2


async def test_the_number_of_games_is_limited(games, tmp_path, monkeypatch):
    monkeypatch.setattr(witness_server, "GAMES_MAX", 1)
    ada, ben = await games.found(), await games.found()
    async with serving(tmp_path, await ada.invite(), await ben.invite()) as it:
        await until(lambda: it.count("cannot serve this game") == 1)
        await until(lambda: has_witness(ada))
        assert len(it.server.games) == 1


# --- ports ---


def free_ports(count: int) -> range:
    """Return a range of `count` consecutive UDP ports that are currently free."""
    for first in range(40_000, 60_000, 17):
        sockets = []
        try:
            for port in range(first, first + count):
                sockets.append(socket.socket(socket.AF_INET, socket.SOCK_DGRAM))
                sockets[-1].bind((HERE, port))
            return range(first, first + count)
        except OSError:
            continue
        finally:
            for each in sockets:
                each.close()
    raise AssertionError("no free ports")


async def test_each_game_gets_a_port_from_the_range_and_keeps_it_after_a_restart(games, tmp_path):
    ports = free_ports(3)
    members = [await games.found() for _ in range(2)]
    tickets = [await member.invite() for member in members]
    used = []
    for given in (tickets, ()):
        async with serving(tmp_path, *given, ports=ports, addresses=["witness.example.org"]) as it:
            await until(lambda: all(map(has_witness, members)))
            await until(lambda it=it: it.open == 2)
            used.append({name: game.witness.address.port for name, game in it.server.games.items()})
    assert used[0] == used[1] and set(used[0].values()) <= set(ports) and len(set(used[0].values())) == 2
    cluster_info = members[0]._parts.replica.cluster_info
    assert any(
        address.startswith("witness.example.org:")
        for info in cluster_info.members.values()
        for address in info.addresses
    )


async def test_an_exhausted_port_range_is_reported(games, tmp_path):
    ports = free_ports(1)
    ada = await games.found()
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as taken:
        taken.bind((HERE, ports[0]))
        async with serving(tmp_path, await ada.invite(), ports=ports) as it:
            await until(lambda: it.count(f"all ports from {ports[0]} to {ports[0]} are in use"))


async def test_a_storage_error_and_the_recovery_from_it_are_logged(games, tmp_path, monkeypatch):
    monkeypatch.setattr("failover.cli.witness_log.POLL_INTERVAL_S", 0.02)
    ada = await games.found()
    async with serving(tmp_path, await ada.invite()) as it:
        await until(lambda: it.open == 1)
        (game,) = it.server.games.values()
        lifetime = game.witness._member._parts.lifecycle
        lifetime.storage_error = "the disk is full"
        await until(lambda: it.count("storage error: the disk is full") == 1)
        lifetime.storage_error = ""
        await until(lambda: it.count("storage recovered") == 1)


async def test_a_witness_awaiting_approval_logs_its_fingerprint(games, tmp_path, caplog):
    caplog.set_level("INFO", "failover")
    ada = await games.found(settings=failover.Settings(confirm_identity=True))
    async with serving(tmp_path, await ada.invite()):
        await until(lambda: ada.joiners)
        (joiner,) = ada.joiners
        assert joiner.is_witness
        await until(lambda: f"fingerprint is {joiner.fingerprint}" in caplog.text)
        ada.admit(joiner.member)
        await until(lambda: has_witness(ada))
