"""The records of finished games: results, statistics and a limited number of replays."""

from dataclasses import replace
from pathlib import Path

import pytest

from demo_game.replay.preview import preview_of
from demo_game.replay.replay import load_untrusted
from demo_game.rules import rules
from demo_game.table.table import Phase, Standing, Table
from demo_game.window.data import played_games
from demo_game.window.data.played_games import PlayedGame, PlayedGames, statistics
from demo_game.window.data.saved import Saved
from tests.unit.demo_game.support.replays import short_game
from tests.unit.demo_game.support.scenes import table_of


@pytest.fixture
def played(tmp_path: Path) -> PlayedGames:
    return PlayedGames(Saved(tmp_path))


def over(seed: int, bots: int = 3) -> Table:
    table = table_of(4, 3_000, seed=seed, bots=bots)
    assert table.phase is Phase.OVER
    return table


def test_game_result_is_recorded_only_once(played: PlayedGames) -> None:
    table = over(5)
    assert table.position is not None
    first = rules.ranking(table.position)[0]
    for _ in range(3):
        played.record_result(table, first)
    [game] = played.games()
    assert (game.rank, game.players) == (1, 4)


def test_player_who_gave_up_gets_no_credit_for_the_bots_win(played: PlayedGames) -> None:
    table = over(5)
    assert table.position is not None
    place = rules.ranking(table.position)[0]
    seats = list(table.seats)
    seats[place] = replace(seats[place], standing=Standing.SURRENDERED)
    played.record_result(replace(table, seats=tuple(seats)), place)
    assert [game.rank for game in played.games()] == [4]


def test_result_records_the_best_bots_skill_only_if_there_were_no_other_humans(played: PlayedGames) -> None:
    played.record_result(over(5, bots=3), 0)
    played.record_result(over(6, bots=1), 0)
    assert [game.skill for game in played.games()] == [3, 0]


def test_a_streak_ends_with_a_loss_and_the_best_is_remembered() -> None:
    games = [PlayedGame(str(k), 0.0, rank, 4, k % 2) for k, rank in enumerate((1, 1, 1, 2, 1, 4, 1, 1))]
    seen = statistics(games)
    assert (seen.games, seen.wins, seen.streak, seen.best_streak) == (8, 6, 2, 3)
    assert seen.by_skill == {0: (4, 4), 1: (4, 2)}
    assert statistics([]).games == 0


@pytest.mark.parametrize("content", ["", "{}", "[1]", '[{"game": 7}]', '[{"game": "x", "at": true}]'])
def test_corrupt_results_file_is_ignored_and_never_overwritten(played: PlayedGames, content: str) -> None:
    (played.replays.parent / "played.json").write_text(content, encoding="utf-8")
    assert played.games() == []
    played.record_result(over(5), 0)
    assert (played.replays.parent / "played.json").read_text(encoding="utf-8") == content


def test_old_automatic_replays_are_pruned_but_saved_ones_are_never_deleted(
    played: PlayedGames, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(played_games, "REPLAYS_MAX", 3)
    played.replays.mkdir()
    mine = played.replays / "19990101-000000.hexhold"
    short_game().save(mine)
    for number in range(5):
        for _ in range(2):  # a game that is opened again after its end
            played.save_replay(short_game(), bytes([number]) * 32)
    assert len(list((played.replays / "latest").iterdir())) == 3
    assert played.files()[-1] == mine and len(played.files()) == 4
    assert load_untrusted(played.files()[0]) == short_game()


def test_replay_preview_shows_the_winner_and_a_midgame_map() -> None:
    preview = preview_of(short_game())
    assert preview.winner in short_game().names and preview.last.phase is Phase.OVER
    assert preview.middle.position is not None and len(set(preview.middle.position.owners)) > 1
