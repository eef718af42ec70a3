"""A game that advances without a save is noticed, and an idle one is not."""

import pytest

from failover.hosting.availability import STEP_S
from failover.hosting.player.advice import STALE_S, UnsavedPlay


def seconds_until_stale(reply, *, world=lambda second: b"world", has_requests=True):
    """Play one exchange per second for two minutes."""
    play = UnsavedPlay()
    for second in range(120):
        if has_requests:
            play.on_request()
        play.on_reply(reply(second))
        if any([play.step(world(second)) for _ in range(round(1 / STEP_S))]):  # noqa: C419  # every step counts
            return second
    return None


def gold(second):
    return b"gold %d" % second


def test_an_autosave_every_minute_is_stale():
    assert seconds_until_stale(gold, world=lambda second: gold(second // 60)) == STALE_S


def test_play_after_a_long_wait_is_stale():
    assert 60 < seconds_until_stale(lambda second: gold(max(second, 60))) < 70


@pytest.mark.parametrize("period", [1, 10])
def test_a_script_that_saves_often_is_not(period):
    assert seconds_until_stale(gold, world=lambda second: gold(second // period)) is None


@pytest.mark.parametrize(
    "reply",
    [
        lambda second: gold(second % 3),
        lambda second: b"\x89\x04%04d" % second,
        lambda second: b"HTTP/1.1 200 OK\r\nDate: %d\r\n\r\ngold 0" % second,
        lambda second: gold(second // 15),
    ],
    ids=["polling", "WebSocket pings", "HTTP polling", "numbered heartbeats"],
)
def test_an_idle_game_is_not(reply):
    assert seconds_until_stale(reply) is None


def test_a_server_whose_players_are_silent_is_not():
    assert seconds_until_stale(gold, has_requests=False) is None
