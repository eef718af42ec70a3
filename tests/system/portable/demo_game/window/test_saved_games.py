"""What a real attempt to join leaves in the folder of saved games."""

from pathlib import Path

from demo_game.client.client import Client
from demo_game.client.config import SessionConfig
from demo_game.play.home_folder import has_game
from tests.support.waiting import wait_for


def test_failed_join_leaves_no_game_in_the_folder(tmp_path: Path) -> None:
    folder = tmp_path / "data"
    for ticket in ("failover1-mistyped", None):  # None resumes a join that an earlier run started
        client = Client(SessionConfig("Ada", folder, ticket=ticket, bind="127.0.0.1"), lambda: None)
        assert wait_for(lambda: client.error, "the error") and not has_game(folder)  # noqa: B023 - called at once
