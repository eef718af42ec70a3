"""When an author is warned about a server script that has never saved."""

from types import SimpleNamespace

import pytest

from failover.hosting.availability import STEP_S
from failover.hosting.children.command import find_command
from failover.hosting.player.advice import UNSAVED_S, Advice
from failover.worlds import NO_WORLD


def serve(advice, seconds, *, player_count=2, match=1):
    process = SimpleNamespace(mistakes={})
    end = SimpleNamespace(has_had_players=True)
    server = SimpleNamespace(process=process, end=end, has_saved=False, ending=None, match=match)
    for _ in range(round(seconds / STEP_S)):
        advice.review(server, NO_WORLD, player_count)


@pytest.mark.parametrize(("player_count", "warning_count"), [(1, 0), (2, 1)])
def test_a_server_need_not_save_while_its_only_player_waits(caplog, player_count, warning_count):
    serve(Advice(find_command(__file__)), 2 * UNSAVED_S, player_count=player_count)
    assert caplog.text.count("without calling host.save") == warning_count


def test_each_match_has_its_own_time_for_the_first_save(caplog):
    advice = Advice(find_command(__file__))
    for match in (1, 2):
        serve(advice, UNSAVED_S - 1, match=match)
    assert "without calling host.save" not in caplog.text
