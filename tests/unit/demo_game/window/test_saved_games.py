"""Rejoining from the menu: which saved games are offered, and what a failed join leaves behind."""

import os
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

import failover
from demo_game.client.config import SessionConfig
from demo_game.play.home_folder import STORAGE, latest_game
from demo_game.table.table import Table
from demo_game.window import start
from demo_game.window.data.saved import Saved
from demo_game.window.screens.menu import Menu
from demo_game.window.screens.opening import OpeningScreen
from demo_game.window.screens.running_games import RunningGames
from tests.unit.demo_game.support.desk import Desk
from tests.unit.demo_game.support.scenes import Played


@pytest.fixture
def desk(tmp_path: Path) -> Desk:
    return Desk(tmp_path)


def left(saved: Saved, name: str, words: str, *people: str) -> Path:
    """Add a saved game with an empty storage file, and return its folder."""
    folder = saved.folder / name
    folder.mkdir(exist_ok=True)
    (folder / STORAGE).touch()
    saved.remember(folder, "Ada", words, solo=not people, people=people)
    return folder


def words_on(desk: Desk) -> list[str]:
    return [item.text for item in desk.page().items if hasattr(item, "text")]


def test_menu_offers_each_game_in_progress_with_its_players_and_round(desk: Desk) -> None:
    opened: list[dict[str, Any]] = []
    desk.game.open_table = lambda **how: opened.append(how)  # type: ignore[method-assign, assignment]
    with_friends = left(desk.game.saved, "one", "round 7", "Björn", "Chloé")
    left(desk.game.saved, "two", "lobby")
    left(desk.game.saved, "three", "lobby", "Dora")
    alone = left(desk.game.saved, "four", "round 3")
    desk.game.show(Menu(desk.game))
    shown = words_on(desk)
    assert "Rejoin your game (round 7)" in shown and "With Björn and Chloé · just now" in shown
    assert "Rejoin your table (lobby)" in shown and not any("(lobby)" in each and "two" in each for each in shown)
    desk.press("rejoin 1")
    desk.press("rejoin")
    desk.keys("enter")
    assert [how["folder"] for how in opened] == [with_friends, alone, alone], "Enter hosts no new game now"


def test_player_names_are_sorted_regardless_of_seat_order(desk: Desk) -> None:
    left(desk.game.saved, "one", "round 1", "Chloé", "ben")
    desk.game.show(Menu(desk.game))
    assert "With ben and Chloé · just now" in words_on(desk)


def test_saved_games_dialog_lists_all_games_and_can_remove_one(desk: Desk) -> None:
    for number in range(6):
        left(desk.game.saved, f"game {number}", f"round {number}", "Björn")
    desk.game.show(Menu(desk.game))
    assert "4 more" in words_on(desk)
    desk.press("all games")
    assert isinstance(desk.game.top, RunningGames)
    desk.press("forget 5")
    assert "If you quit last" in " ".join(words_on(desk))
    desk.press("keep")
    assert len(desk.game.saved.games()) == 6
    desk.press("forget 5")
    desk.press("remove")
    assert [game.words for game in desk.game.saved.games()] == [f"round {k}" for k in (5, 4, 3, 2, 1)]


def test_a_game_in_progress_never_drops_out_of_the_list(desk: Desk) -> None:
    for number in range(23):
        left(desk.game.saved, f"game {number}", f"round {number}", "Björn")
    desk.game.show(Menu(desk.game))
    desk.press("all games")
    assert "Round 0" not in words_on(desk)
    desk.press("more")
    assert "Round 0" in words_on(desk)


@pytest.mark.parametrize(
    ("presses", "is_listed"),
    [
        (["host"], False),
        (["listed", "host"], True),
        (["listed", "listed", "host"], False),
        (["listed", "rejoin"], False),
    ],
)
def test_a_game_is_listed_only_if_its_creator_ticks_the_box(desk: Desk, monkeypatch, presses, is_listed) -> None:
    left(desk.game.saved, "one", "round 1", "Björn")
    client = Mock()
    monkeypatch.setattr("demo_game.client.client.Client", client)
    monkeypatch.setattr(
        desk.game, "_opener", lambda ticket, solo, folder: SessionConfig("Ada", Path(), create=not folder)
    )
    desk.game.show(Menu(desk.game))
    monkeypatch.setattr(desk.game, "go", Mock())
    for name in presses:
        desk.game.top.act(name)
    desk.game.client = None
    config = client.call_args.args[0]
    assert (config.is_listed, config.has_lasting_ticket) == (is_listed, False)


def test_data_folder_is_reused_until_it_contains_a_game(tmp_path: Path) -> None:
    named = tmp_path / "data"
    opener = start._Opener(Saved(tmp_path), lambda: SessionConfig("Ada", named), named)
    first = opener("failover1-mistyped", False, None)
    second = opener("failover1-right", False, None)
    assert first.data == second.data == named and not second.create
    named.mkdir()
    (named / STORAGE).touch()
    os.utime(named / STORAGE, (1, 1))
    third = opener(None, False, None)
    assert third.data.parent == named and third.create
    third.data.mkdir()
    (third.data / STORAGE).touch()
    assert latest_game(named) == start.LaunchOptions(data=named).folder == third.data, (
        "the most recent game is resumed"
    )


def test_mistyped_code_stays_in_its_field_with_the_error_below(desk: Desk) -> None:
    desk.game.typed = "K7QF-3MDB"
    desk.game.show(Menu(desk.game, "No game matches that code."))
    assert desk.game.screen.fields["ticket"].text == "K7QF-3MDB"
    page = desk.page()
    [error] = [item for item in page.items if getattr(item, "text", "") == "No game matches that code."]
    line = page.box_of("ticket")
    assert line.x <= error.x <= line.right and line.bottom < error.y < line.bottom + 40


def test_overlong_name_shows_the_length_limit(desk: Desk) -> None:
    desk.game.show(Menu(desk.game))
    desk.press("name")
    desk.game.type("W" * 32)
    assert "Up to 32 characters" not in words_on(desk)
    desk.game.type("W")
    assert "Up to 32 characters" in words_on(desk)
    desk.game.edit("backspace")
    assert "Up to 32 characters" not in words_on(desk)


def test_loading_screen_names_the_missing_players_and_offers_to_continue_alone(desk: Desk) -> None:
    client: Any = Played(Table(), is_known=False)
    continued: list[bool] = []
    client.continue_alone = lambda: continued.append(True)
    desk.game.client = client
    desk.game.show(OpeningScreen(desk.game))
    desk.keys("c")
    assert "Opening the table…" in words_on(desk) and not desk.game.overlays
    client.host_changes.on_event(failover.QuorumLost(1, 3, ("Ben", "Cyn")), client.table, desk.now)
    assert "Waiting for Ben or Cyn to reconnect." in words_on(desk)
    desk.keys("c")
    desk.press("keep waiting")
    assert "Waiting for Ben or Cyn to reconnect." in words_on(desk) and not continued
    desk.press("alone")
    desk.press("continue")
    assert continued


def test_loading_screen_offers_to_join_the_other_side_of_a_split(desk: Desk) -> None:
    client: Any = Played(Table(), is_known=False)
    client.rejoin = Mock()
    desk.game.client = client
    desk.game.show(OpeningScreen(desk.game))
    met = failover.GenerationMet(bytes(32), bytes(16), 9, True, True, "Ada")
    for event in (failover.QuorumLost(1, 3, ("Ben", "Cyn")), met):
        client.host_changes.on_event(event, client.table, desk.now)
    assert "split from Ada" in str(words_on(desk)) and "Waiting for" not in str(words_on(desk))
    desk.keys("j")
    desk.press("rejoin")
    client.rejoin.assert_called_once()


@pytest.mark.skipif(os.name == "nt", reason="Windows has no file modes")
def test_other_users_cannot_read_the_relay_key(tmp_path):
    Saved(tmp_path).write("settings.json", {"relay_key": "secret"})
    assert (tmp_path / "settings.json").stat().st_mode & 0o077 == 0


@pytest.mark.parametrize(
    ("content", "cause"),
    [
        (b'{"name": "Ada",\n"relay": relay.invalid}', "invalid JSON in line 2"),
        ('{"name": "Zoé"}'.encode("cp1252"), "it is not JSON in UTF-8"),
        (b'{"volume": 70}', "volume cannot be 70"),
        (b'{"relai": "relay.invalid"}', "there is no setting 'relai'"),
        (b"[]", "it does not start with {"),
    ],
)
def test_damaged_settings_are_reported_once_with_the_cause(tmp_path: Path, content: bytes, cause: str) -> None:
    (tmp_path / "settings.json").write_bytes(content)
    desk = Desk(tmp_path)
    desk.game.step()
    (message,) = desk.game.toast_messages
    assert f"settings.json: {cause}" in message and str(tmp_path) in message
    desk.now += 60
    desk.game.saved.change(sound=False)
    desk.game.step()
    assert not desk.game.toast_messages


def test_settings_that_are_edited_while_the_game_runs_are_kept(tmp_path: Path) -> None:
    saved = Saved(tmp_path)
    path = tmp_path / "settings.json"
    path.write_bytes(b'{"relay_key": "secret"')
    saved.change(bots=5)
    assert path.read_bytes() == b'{"relay_key": "secret"'
    path.write_bytes(b'{"relay_key": "secret"}')
    saved.change(volume=2)
    repaired = Saved(tmp_path).settings
    assert (repaired.relay_key, repaired.volume) == ("secret", 2)
