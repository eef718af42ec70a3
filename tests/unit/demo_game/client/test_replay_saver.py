"""`--save-replay` saves each game that ends, and reports a failure to the player."""

from demo_game.client.replay_saver import ReplaySaver
from demo_game.replay.replay import load_untrusted
from demo_game.table.table import Table
from tests.unit.demo_game.support.replays import short_game


def test_a_finished_game_is_saved_even_if_its_recording_is_replaced_at_once(tmp_path):
    saver = ReplaySaver(tmp_path / "game.hexhold", print)
    game = short_game(2, saver.recorder, saver)
    saver.recorder.restored(Table())
    saver.close()
    assert load_untrusted(tmp_path / "game.hexhold") == game


def test_a_failure_becomes_a_notice(tmp_path):
    notices = []
    saver = ReplaySaver(tmp_path / "missing" / "game.hexhold", notices.append)
    short_game(2, saver.recorder, saver)
    saver.close()
    assert notices and all(notice.startswith("Could not save the replay: ") for notice in notices)
