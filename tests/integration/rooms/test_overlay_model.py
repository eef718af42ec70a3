"""What an overlay shows about a room."""

import trio

from failover.rooms import HostMigrated, PlayerChanged
from failover.ui import OverlayModel
from tests.unit.rooms.support.games import Diary


class WatchedDiary(Diary):
    max_spectators = 1


def notes(model):
    return {row.name: row.notes for row in model.state().players}


def actions(model):
    return {each.name: each.run for each in model.state().lobby_actions}


async def test_a_crash_is_one_notice_and_the_game_still_gets_its_events(party):
    ada, ben, _ = await party.match()
    model = OverlayModel(ben.room)
    await ada.crash()
    await ben.until(lambda room: ben.seen(HostMigrated) and not room.players[0].is_connected)
    assert model.take_notices() == [f"Lost contact with Ada. {ben.room.host_name} is now the host."]
    assert ben.seen(PlayerChanged)[-1] == PlayerChanged("disconnected", "Ada", 0)
    assert notes(model)["Ada"] == ("Disconnected",)


async def test_a_migration_between_namesakes_is_announced(party, tmp_path, monkeypatch):
    ada = await party.open(Diary, "Ada", fitness=lambda: 140)
    ben = await party.open(Diary, "Ben", ada.room.code, fitness=lambda: 60)
    monkeypatch.setenv("FAILOVER_ROOMS", str(tmp_path / "another computer"))
    namesake = await party.open(Diary, "Ada", ada.room.code, fitness=lambda: 140)
    await ada.room.start()
    await trio.sleep(5)
    ben.seen()
    model = OverlayModel(ben.room)
    assert ada.room.is_host
    await ada.crash()
    await ben.until(lambda room: not room.players[0].is_connected)
    assert namesake.room.is_host
    assert model.take_notices() == ["Ada is now the host.", "Ada disconnected."]


async def test_the_right_player_is_named_after_a_rejoin_has_changed_the_host(party):
    ada, ben, cyn, dev = await party.match(names=("Ada", "Ben", "Cyn", "Dev"))
    model = OverlayModel(dev.room)
    dev.turn_wifi_off()
    await dev.until(lambda room: room.prompt and room.prompt.find("alone"))
    await dev.room.continue_alone()
    await dev.until(lambda room: room.is_host)
    await ada.room.hand_over("Ben")
    await cyn.room.send(Diary.write, "meanwhile")
    dev.turn_wifi_on()
    await dev.until(lambda room: room.host_name == "Ben")
    await trio.sleep(5)
    dev.seen()
    model.take_notices()
    await ben.crash()
    await dev.until(lambda room: not room.players[1].is_connected)
    assert model.take_notices() == [f"Lost contact with Ben. {dev.room.host_name} is now the host."]


async def test_continuing_alone_is_one_notice(party):
    ada, ben = await party.match(names=("Ada", "Ben"))
    model = OverlayModel(ben.room)
    await ada.crash()
    await ben.until(lambda room: room.prompt and room.prompt.find("alone"))
    await ben.room.continue_alone()
    await ben.until(lambda room: room.is_host and not room.players[0].is_connected)
    assert model.take_notices() == ["Lost contact with Ada. Ben is now the host."]


async def test_the_lobby_says_what_the_match_is_waiting_for(party):
    ada = await party.open(WatchedDiary, "Ada")
    model = OverlayModel(ada.room, bots=True)
    assert model.state().lobby_text == "The next match starts when everyone is ready."
    await actions(model)["ready"]()
    assert model.state().lobby_text == "Waiting for more players."

    ben = await party.open(WatchedDiary, "Ben", ada.room.code)
    cyn = await party.open(WatchedDiary, "Cyn", ada.room.code, plays=False)
    await actions(model)["bot"]()
    assert model.state().lobby_text == "Waiting for Ben to get ready."
    assert list(actions(OverlayModel(ben.room, bots=True))) == ["ready"]
    assert list(actions(OverlayModel(cyn.room))) == []
    assert OverlayModel(ben.room, lobby=False).state().lobby_text == ""

    await actions(model)["start"]()
    assert model.state().lobby_text == ""
    await ada.room.send(WatchedDiary.finish)
    assert model.state().is_match_over
    assert model.state().lobby_actions[0].label == "Play again"


async def test_an_automatic_lobby_appears_only_while_the_first_match_waits(party):
    ada = await party.open(Diary, "Ada")
    model = OverlayModel(ada.room, lobby="auto")
    assert model.state().lobby_text == ""
    await ada.until(lambda room: room.player.is_ready)
    assert (model.state().lobby_text, actions(model)) == ("Waiting for more players.", {})
    OverlayModel((await party.open(Diary, "Ben", ada.room.code)).room, lobby="auto")
    await ada.until(lambda room: room.phase == "playing")
    await ada.room.send(Diary.finish)
    assert model.state().lobby_text == ""


async def test_only_the_owner_can_kick_and_that_includes_bots_and_spectators(party):
    ada, ben = await party.lobby(WatchedDiary, ("Ada", "Ben"))
    cyn = await party.open(WatchedDiary, "Cyn", ada.room.code, plays=False)
    await ada.room.add_bot()
    await trio.sleep(5)
    ben.seen()
    model = OverlayModel(ada.room)
    kicked = OverlayModel(cyn.room)
    rows = model.state().players
    assert [(row.name, row.notes[-1:]) for row in rows if row.name != "Ben"] == [
        ("Ada", ("Owner",)),
        ("Bot", ("Bot",)),
        ("Cyn", ("Watching",)),
    ]
    assert "Next host" in notes(model)[ada.room.next_host_name]
    assert [row.name for row in rows if row.ping_ms] == ["Ben", "Cyn"]
    assert not any(row.kick for row in OverlayModel(ben.room).state().players)

    assert rows[0].kick is None
    await rows[2].kick()
    await rows[3].kick()
    assert list(notes(model)) == ["Ada", "Ben"]
    await cyn.until(lambda room: room.is_closed)
    assert kicked.state().is_closed
    assert "removed" in kicked.state().prompt.text
    assert kicked.state().lobby_text == ""


async def test_a_notice_cannot_control_the_terminal(party):
    ada = await party.open(Diary, "Ada")
    model = OverlayModel(ada.room)
    model.notify("one\n\x1b[2Jtwo\0")
    assert model.take_notices() == ["one [2Jtwo "]


async def test_a_host_that_returns_before_its_successor_has_started_is_not_reported_as_disconnected(party):
    _, ben = await party.match(names=("Ada", "Ben"))
    ben.seen()
    model = OverlayModel(ben.room)
    model._follow_host("Ben")  # elected, but no event follows, because its server script cannot start
    events = [PlayerChanged("disconnected", "Ada", 0), PlayerChanged("reconnected", "Ada", 0)]
    model._on_events([*events, HostMigrated("Ada", "handed over")])
    assert not any("disconnected" in each for each in model.take_notices())
