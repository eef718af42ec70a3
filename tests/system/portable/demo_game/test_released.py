"""Files from released versions of Hexhold still work: replays verify, and saved games resume."""

import shutil
from pathlib import Path

import pytest

import failover
from demo_game.play.host_function import Pace, server
from demo_game.replay.replay import load_untrusted
from demo_game.replay.verify import verify
from demo_game.table.commands import Accepted, EndTurn, Order, decode_reply_untrusted, encode_order
from demo_game.table.machine import Hexhold
from demo_game.table.table import Phase, Table
from tests.support.waiting import until

DATA = Path(__file__).parent / "data"


@pytest.mark.parametrize("stored", sorted(DATA.glob("*.hexhold")), ids=lambda path: path.stem)
def test_a_replay_is_verified(stored: Path) -> None:
    replay = load_untrusted(stored)
    finding = verify(replay)
    assert finding.is_valid and finding.is_over, finding.problem
    assert finding.host_changes == 2 and len(replay.entries) > 100


@pytest.mark.parametrize("stored", sorted(DATA.glob("*.db")), ids=lambda path: path.stem)
async def test_unfinished_saved_game_can_be_resumed(stored: Path, tmp_path: Path) -> None:
    shutil.copyfile(stored, tmp_path / "game.db")
    for _ in range(2):
        storage = failover.SqliteStorage(tmp_path / "game.db", machine=lambda: None)
        serve = server(Pace(bot_delay_ms=0))
        async with failover.open_member(Hexhold(), storage=storage, serve=serve, bind="127.0.0.1") as member:
            await member.read_barrier()

            def table() -> Table:
                assert isinstance(member.state, Table)
                return member.state

            await until(lambda: (seat := table().on_turn) is not None and seat.member == member.id)
            assert table().phase is Phase.PLAY and [s.name for s in table().seats if s.is_person] == ["Ada"]
            reply = await member.request(encode_order(Order(EndTurn(table().turn, table().step))))
            assert isinstance(decode_reply_untrusted(reply), Accepted)
            await until(lambda: member.status().version == Hexhold.version)
