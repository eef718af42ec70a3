"""A failing save is logged and shown to every player, even if the server ignores the exception."""

import pytest
import trio

from failover import UsageError
from failover.hosting import HostUnavailable
from failover.rooms import MoveRejected
from failover.rooms.player import live
from failover.ui import OverlayModel
from tests.integration.hosting.support.programs import host_among


class Shot:
    pass


def fail(program, world):
    with pytest.raises(UsageError):
        program.save(world)


@pytest.mark.parametrize("remedy", ["good save", "new host"])
async def test_every_player_is_warned_until_the_game_can_be_saved(arena, remedy):
    ada, ben = await arena.gather(2)
    await ada.save([])
    fail(ada, [Shot()])
    latecomer = await arena.open("Cyn", ada.hosting.code)
    await trio.sleep(5)
    for each in (ada, ben, latecomer):
        prompt = each.hosting.prompt
        assert "cannot be saved" in prompt.text and "Ada" in prompt.text and not prompt.is_urgent
        assert each.seen(MoveRejected, HostUnavailable) == [MoveRejected("save", prompt.text)]

    if remedy == "good save":
        await ada.save([])
    else:
        await ada.hosting.hand_over("Ben")
        await host_among(ben)
    await trio.sleep(3)
    assert [each.hosting.prompt for each in (ada, ben, latecomer)] == [None] * 3


async def test_an_overlay_shows_the_warning_only_in_its_prompt_but_a_listener_gets_the_event(arena):
    (ada,) = await arena.gather(1)
    overlay = OverlayModel(ada.hosting)
    heard = []
    ada.hosting.add_listener(heard.extend)
    fail(ada, [Shot()])
    ada.hosting.hand_over("Eve")
    await trio.sleep(1)
    assert [each.move for each in heard if isinstance(each, MoveRejected)] == ["hand_over", "save"]
    assert overlay.take_notices() == ["There is no player named 'Eve'."]
    assert "cannot be saved" in overlay.state().prompt.text


async def test_each_cause_is_logged_once(arena, caplog):
    (ada,) = await arena.gather(1)
    for key in ("a", "b", 7):
        fail(ada, {key: Shot()})
        fail(ada, None)
        await ada.save([])
    unlisted, empty = [each.message for each in caplog.records if each.levelname == "ERROR"]
    assert "is a Shot" in unlisted
    assert "cannot save None" in empty


async def test_a_member_that_does_not_know_the_notice_ignores_it(arena, monkeypatch):
    notice = live.SAVES_FAILING
    monkeypatch.setattr(live.LiveValues, "report_failing_saves", lambda self: self._send(notice, "all"))
    monkeypatch.setattr(live, "SAVES_FAILING", None)
    ada, ben = await arena.gather(2)
    fail(ada, [Shot()])
    await trio.sleep(2)
    assert ben.hosting.prompt is None
