"""A released save of a server script keeps its objects, its constants and its stored variables, or its end."""

import pytest

from failover.hosting import saved_games
from failover.hosting.opening import _listing_class
from tests.integration.rooms.support.released import install_save
from tests.support.paths import RELEASED_DATA, ROOT
from tests.support.waiting import wait_for
from tests.unit.api.programs.make_map_saves import OPTIONS, choose, dig_through, open_script_game
from tests.unit.api.programs.mine import DIGS, ENDING, HOSTED_ID


def each_save(kind):
    folders = sorted(RELEASED_DATA.glob(f"map-*/{kind}/*"))
    assert folders
    return pytest.mark.parametrize("folder", folders, ids=lambda path: f"{path.parents[1].name}-{path.name}")


@pytest.fixture
def saved(rooms_folder, relaxed_timing, monkeypatch, folder):
    monkeypatch.chdir(ROOT)  # the server is a module of the tests
    install_save(folder, _listing_class(HOSTED_ID, version=1))
    return saved_games(HOSTED_ID)[0]


@each_save("script")
def test_a_released_game_with_a_server_script_resumes(saved):
    assert not saved.has_ended
    with open_script_game(code=saved) as hosting:
        assert dig_through(hosting) == list(range(DIGS + 1))


@each_save("ended")
def test_a_released_game_that_has_ended_shows_its_end(saved):
    assert saved.has_ended
    with open_script_game(code=saved) as hosting:
        wait_for(lambda: hosting.has_ended, "the end")
        hosting.poll()
        assert hosting.prompt.text == ENDING


@each_save("result")
def test_a_released_game_shows_the_result_of_its_last_match_and_continues_with_its_options(saved):
    with open_script_game(code=saved) as hosting:
        wait_for(lambda: ENDING in prompt_text(hosting), "the result")
        choose(hosting, "again")
        assert_new_match(hosting)


@each_save("lobby")
def test_a_released_lobby_starts_the_next_match_with_its_options(saved):
    with open_script_game(code=saved) as hosting:
        assert_new_match(hosting)


def prompt_text(hosting):
    hosting.poll()
    prompt = hosting.prompt
    return prompt.text if prompt else ""


def assert_new_match(hosting):
    choose(hosting, "start")
    assert dig_through(hosting) == [0]
    assert dig_through(hosting, then="options") == OPTIONS
