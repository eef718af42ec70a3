"""One witness process serves many games, and resumes them after being killed."""

import signal

import pytest
import trio

import failover
from failover.net.tickets import Ticket
from tests.support.instrumentation import RELAXED
from tests.support.tiers import long
from tests.support.waiting import until
from tests.system.processes.programs.worker import Ledger
from tests.system.processes.support.witness_process import start_witness


@pytest.mark.parametrize("count", [5, *long(20)])
async def test_one_witness_process_serves_many_games_and_isolates_their_failures(nursery, tmp_path, count):
    async def found(task_status) -> None:
        async with failover.open_member(
            Ledger(), create=True, bind="127.0.0.1", name="ada", settings=RELAXED
        ) as member:
            await until(lambda: member.is_host)
            task_status.started(member)
            await trio.sleep_forever()

    async def all_are_witnessed(games: list[failover.Member]) -> None:
        await until(lambda: all(map(is_witnessed, games)))

    games = [await nursery.start(found) for _ in range(count)]
    tickets = [await game.invite() for game in games]
    with await trio.to_thread.run_sync(lambda: start_witness(tmp_path, *tickets)) as witness:
        await all_are_witnessed(games)
        await trio.to_thread.run_sync(witness.kill)
    assert len(list(tmp_path.glob("*.db"))) == count
    leaving, damaged, *others = games
    (tmp_path / f"{await name_of(damaged)}.db").write_bytes(b"no storage" * 1000)
    with await trio.to_thread.run_sync(lambda: start_witness(tmp_path)) as witness:
        await all_are_witnessed([leaving, *others])
        (member,) = (info.member for info in leaving.status().members if info.kind == "witness")
        await leaving.remove(member)
        await trio.to_thread.run_sync(witness.expect, "this witness was removed from the game")
        await all_are_witnessed(others)
        await until(lambda: not is_witnessed(damaged))
        assert sum("move it elsewhere" in line for line in witness.lines) == 1
        assert await trio.to_thread.run_sync(witness.stop, signal.SIGTERM) == 0


def is_witnessed(game: failover.Member) -> bool:
    return any(info.kind == "witness" and info.is_connected for info in game.status().members)


async def name_of(game: failover.Member) -> str:
    """Return the cluster id, which names the game's storage file in the witness's folder."""
    return Ticket.parse(await game.invite()).cluster.hex()
