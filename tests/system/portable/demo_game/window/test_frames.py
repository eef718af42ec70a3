"""What one frame of the board shows, whatever happens while it is being built."""

from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

import failover
from demo_game.client.client import Client
from demo_game.client.config import SessionConfig
from demo_game.table.table import Phase
from demo_game.window.screens.board import Board
from tests.support.waiting import wait_for
from tests.unit.demo_game.support.desk import Desk, shown
from tests.unit.demo_game.support.scenes import moved, played, table_of


def test_a_rematch_that_arrives_during_a_frame_is_shown_in_the_next_one(tmp_path: Path, monkeypatch) -> None:
    desk = Desk(tmp_path)
    client = Client(SessionConfig("Ada", tmp_path / "game", create=True, bind="127.0.0.1"), lambda: None)
    try:
        wait_for(lambda: client.is_open)
        match = table_of(4, 30)
        latest = SimpleNamespace(table=match)
        monkeypatch.setattr(failover.MemberThread, "state", property(lambda _: latest.table))
        desk.game.client = client
        desk.game.show(Board(desk.game))
        desk.game.step()
        before = shown(desk)

        # The new lobby drops the seats of the players who have left.
        latest.table = replace(match, phase=Phase.LOBBY, seats=match.seats[:1])
        assert shown(desk) == before
        desk.game.step()
        assert desk.game.screen.name == "lobby"
    finally:
        client.close()
        client.wait_closed()


@pytest.mark.parametrize("gap_ms", [9, 99, 999, 9_999])
def test_the_migration_banner_is_complete_however_long_the_migration_took(tmp_path: Path, gap_ms: int) -> None:
    desk = Desk(tmp_path)
    client = moved(played(table_of(3, 0)), desk.now)
    changes = client.host_changes.recent
    changes[-1] = replace(changes[-1], target="Dmitri", cause="handed over", silence_ms=gap_ms, election_ms=0)
    desk.game.client = client
    desk.game.show(Board(desk.game))
    assert f"Björn handed over. Dmitri is now the host ({gap_ms} ms). No dice were rerolled." in shown(desk)
