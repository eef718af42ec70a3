"""A released save of a server script keeps its objects, its constants and its stored variables."""

import pytest

from failover.hosting import saved_games
from failover.hosting.opening import _listing_class
from tests.integration.rooms.support.released import install_save
from tests.support.paths import RELEASED_DATA, ROOT
from tests.unit.api.programs.make_map_saves import dig_through, open_script_game
from tests.unit.api.programs.mine import DIGS, HOSTED_ID

FOLDERS = sorted(RELEASED_DATA.glob("map-*/script/*"))


@pytest.mark.parametrize("folder", FOLDERS, ids=lambda path: f"{path.parents[1].name}-{path.name}")
def test_a_released_game_with_a_server_script_resumes(rooms_folder, relaxed_timing, monkeypatch, folder):
    monkeypatch.chdir(ROOT)  # the server is a module of the tests
    install_save(folder, _listing_class(HOSTED_ID, version=1))
    with open_script_game(code=saved_games(HOSTED_ID)[0]) as hosting:
        assert dig_through(hosting) == list(range(DIGS + 1))
