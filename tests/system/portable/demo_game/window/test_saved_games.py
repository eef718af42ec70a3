"""Which folder a real attempt to join uses, and what it leaves there."""

from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest

from demo_game.client.client import REMOVED, Client
from demo_game.client.config import SessionConfig
from demo_game.play.home_folder import has_game
from tests.support.waiting import DEADLINE_S, wait_for
from tests.unit.demo_game.support.desk import Desk


def test_failed_join_leaves_no_game_in_the_folder(tmp_path: Path) -> None:
    folder = tmp_path / "data"
    for ticket in ("failover1-mistyped", None):  # None resumes a join that an earlier run started
        client = Client(SessionConfig("Ada", folder, ticket=ticket, bind="127.0.0.1"), lambda: None)
        assert wait_for(lambda: client.error, "the error") and not has_game(folder)  # noqa: B023 - called at once


@pytest.mark.parametrize("is_removed", [False, True])
def test_a_new_ticket_opens_the_saved_game_to_which_it_leads(tmp_path: Path, is_removed) -> None:
    with closing(
        Client(SessionConfig("Ada", tmp_path / "ada", create=True, bind="127.0.0.1"), lambda: None)
    ) as ada:
        wait_for(lambda: ada.is_open, "the game")
        config = SessionConfig(
            "Ben", tmp_path / "ben", ticket=ada.late_ticket().result(DEADLINE_S), bind="127.0.0.1"
        )
        with closing(Client(config, lambda: None)) as ben:
            wait_for(lambda: ben.is_open, "the join")
            member = ben.me
        ben.wait_closed(DEADLINE_S)
        if is_removed:
            ada._member.remove(member).result(DEADLINE_S)

        desk = Desk(tmp_path / "menu")
        desk.game.saved.remember(config.data, "Ben", "round 1")
        desk.game._opener = lambda ticket, solo, folder: replace(
            config, ticket=ticket, data=folder or tmp_path / "new"
        )
        desk.game.open_table(ticket=ada.late_ticket().result(DEADLINE_S))
        with closing(desk.game.client) as returned:
            wait_for(lambda: returned.is_open or returned.error, "the return")
            if is_removed:
                assert returned.error == REMOVED
                desk.game.leave_table(for_good=False)
                assert desk.game.saved.games() == []
            else:
                assert returned.me == member
    for client in (ada, returned):
        client.wait_closed(DEADLINE_S)
