"""When an author is warned about a server script that has never saved."""

from types import SimpleNamespace

import pytest

from failover.hosting.availability import STEP_S
from failover.hosting.children.command import find_command
from failover.hosting.player.advice import UNSAVED_S, Advice
from failover.worlds import NO_WORLD


@pytest.mark.parametrize(("player_count", "warning_count"), [(1, 0), (2, 1)])
def test_a_server_need_not_save_while_its_only_player_waits(caplog, player_count, warning_count):
    advice = Advice(find_command(__file__))
    server = SimpleNamespace(
        process=SimpleNamespace(mistakes={}), end=SimpleNamespace(has_had_players=True), has_saved=False
    )
    for _ in range(round(2 * UNSAVED_S / STEP_S)):
        advice.review(server, NO_WORLD, player_count)
    assert caplog.text.count("without calling host.save") == warning_count
