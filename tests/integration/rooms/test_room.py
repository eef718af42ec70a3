"""Whole rooms on an in-memory network, in virtual time: admission, host migration, saving and resuming."""

import pytest
import trio

import failover
from failover import Closed, NotAdmitted, Prompt
from failover.rooms import (
    HostMigrated,
    InvalidMove,
    MoveRejected,
    Paused,
    PhaseChanged,
    PlayerChanged,
    Resumed,
    RoomClosed,
    StateChanged,
    saved_rooms,
)
from tests.support.tiers import long
from tests.support.waiting import until
from tests.unit.rooms.support.games import Diary, OpenDiary, SecretDiary


async def test_every_player_knows_whether_a_crash_would_pause_the_game(party):
    ada, ben, cyn = laptops = await party.lobby()
    assert [each.room.failures_survived for each in laptops] == [1, 1, 1]
    party.air.blocked.add(frozenset((ben.transport.address, cyn.transport.address)))
    await until(lambda: all(each.room.failures_survived == 0 for each in laptops))
    await ada.close()
    assert ada.room.failures_survived == 0


async def test_players_get_ready_play_and_have_a_rematch(party):
    ada, ben = await party.lobby(names=["Ada", "Ben"])
    assert (ben.room.phase, ben.room.view, ben.room.seat, ben.room.is_owner) == ("lobby", None, 1, False)
    assert ben.room.code == ada.room.code
    for _ in range(2):
        await ada.room.ready()
        assert ada.room.phase != "playing"
        await ben.room.ready()
        assert await ben.room.send(Diary.write, "hello") == 1
        assert ben.room.view.lines == ["Ben: hello"], "a reply arrives only after the view includes the move"
        await ada.room.send(Diary.finish)
        await ben.until(lambda room: room.result == {"winner": 0})
    assert ben.seen(PhaseChanged) == [PhaseChanged("playing"), PhaseChanged("over")] * 2
    assert ada.seen(PlayerChanged) == [PlayerChanged("joined", "Ben", 1)]


async def test_the_view_changes_only_when_the_room_is_polled(party):
    ada, ben, _ = await party.match()
    view = ben.room.view
    await ada.room.send(Diary.write, "hello")
    await trio.sleep(1)
    assert ben.room.view is view
    assert ben.room.poll() == [StateChanged()]
    assert ben.room.view.lines == ["Ada: hello"]
    assert ben.room.poll() == []


async def test_rejections_reach_only_the_sender_and_the_match_continues(party):
    ada, ben, _ = await party.match()
    for text in ("invalid", "bug", 7, "x" * 70_000):
        with pytest.raises(InvalidMove):
            await ben.room.send(Diary.write, text)
    assert [str(event)[:24] for event in ben.seen(MoveRejected)] == [
        "That is not allowed.",
        "Bug in Diary.write: Inde",
        "write: text must be a st",
        "write: text is too large",
    ]
    assert await ada.room.send(Diary.write, "hello") == 1
    assert ada.seen(MoveRejected) == []


async def test_moves_stay_in_order_and_apply_once_across_a_crash_on_a_lossy_network(party):
    ada, ben, cyn = await party.match()
    party.air.loss = party.air.doubled = 0.1
    replies = [ben.room.send(Diary.write, str(number)) for number in range(60)]
    await replies[20]
    await ada.crash()
    await replies[-1]
    await cyn.until(lambda room: "disconnect Ada" in room.view.lines and "Ben: 59" in room.view.lines)
    assert [line for line in cyn.room.view.lines if ":" in line] == [f"Ben: {number}" for number in range(60)]
    assert cyn.seen(HostMigrated)


async def test_a_timer_keeps_its_deadline_when_the_host_crashes(party):
    ada, ben, _ = await party.match()
    await ben.room.send(Diary.set_alarm, 10)
    started = trio.current_time()
    await trio.sleep(6.5)
    assert ben.room.time_left(Diary.ring, "alarm") == pytest.approx(3.5, abs=0.1)
    assert ada.room.is_host
    await ada.crash()
    await ben.until(lambda room: "ring alarm" in room.view.lines)
    assert 10 <= trio.current_time() - started < 12.5  # the clock stops during the election, and loses a tick
    await trio.sleep(14)
    ben.seen()
    assert ben.room.view.lines.count("ring alarm") == 1
    assert ben.room.time_left(Diary.ring, "alarm") is None


async def test_a_stall_is_not_a_disconnect(party):
    ada, ben, _ = await party.match()
    for laptop in (ben, ada):
        party.air.cut.add(laptop.transport.address)
        await trio.sleep(1.5)
        party.air.cut.clear()
        await trio.sleep(10)
    await ada.room.send(Diary.write, "hello")
    assert ada.room.view.lines == ["Ada: hello"]


@pytest.mark.parametrize("invitation", [*long("code", "ticket"), "typed", "saved"])
async def test_a_crashed_player_gets_the_same_seat_back(party, invitation):
    ada, ben, _ = await party.match()
    await ada.crash()
    await ben.until(lambda room: not room.players[0].is_connected)
    assert ben.room.is_owner
    (saved,) = [room for room in saved_rooms(Diary) if room.name == "Ada"]
    assert (saved.players, saved.code) == (("Ada", "Ben", "Cyn"), ben.room.code)
    typed = f" {ben.room.code.lower().replace('-', ' ')}\r\n"
    target = {"code": ben.room.code, "ticket": ben.room.ticket, "typed": typed, "saved": saved}[invitation]
    again = await party.open(Diary, "ada " if invitation == "typed" else "Ada", target)
    assert (again.room.seat, again.room.phase) == (0, "playing")
    await ben.until(lambda room: room.view.lines == ["disconnect Ada", "reconnect Ada"])
    assert [each.change for each in ben.seen(PlayerChanged) if each.name == "Ada"] == [
        "disconnected",
        "reconnected",
    ]


async def test_a_saved_room_does_not_capture_a_join_to_another_room(party):
    _, ben, _ = await party.match()
    await ben.close()
    other = await party.open(Diary, "Dev")
    again = await party.open(Diary, "Ben", other.room.code)
    assert [each.name for each in again.room.players] == ["Dev", "Ben"]


class OtherGame(Diary):
    id = "org.example.other"


class NewerDiary(Diary):
    version = 2


async def test_a_joiner_is_refused_with_a_reason_before_it_becomes_a_member(party, rooms_folder):
    ada, *_ = await party.lobby()
    for game, reason in ((OtherGame, "different game"), (NewerDiary, "version")):
        with pytest.raises(NotAdmitted, match=reason):
            await party.open(game, "Dev", ada.room.code)
    await ada.room.add_bot()
    with pytest.raises(NotAdmitted, match="full"):
        await party.open(Diary, "Dev", ada.room.ticket)
    await ada.room.start()
    with pytest.raises(NotAdmitted, match="already started"):
        await party.open(Diary, "Dev", ada.room.ticket)
    assert [event.name for event in ada.seen(PlayerChanged)] == ["Ben", "Cyn", "Bot"]
    assert len(list(rooms_folder.glob("*/*.db"))) == 3


async def test_a_spectator_sees_no_hand_cannot_move_and_gets_a_free_seat(party):
    ada, ben, cyn = await party.match(SecretDiary)
    assert (cyn.room.seat, cyn.room.view, ada.room.spectators) == (None, None, ("Cyn",))
    assert ada.room.view != ben.room.view
    with pytest.raises(InvalidMove, match="Spectators cannot"):
        await cyn.room.send(Diary.write, "hello")
    await ada.room.send(Diary.finish)
    await ben.until(lambda room: room.phase == "over")
    await ben.close()
    await ada.until(lambda room: room.players[1].has_left)
    await ada.room.ready()
    await cyn.room.ready()
    assert (cyn.room.phase, cyn.room.seat) == ("playing", 1)


async def test_the_code_and_the_listing_survive_their_creator(party):
    ada, ben, _ = await party.lobby(OpenDiary, listed=True)
    code = ada.room.code
    assert (await party.titles(Diary), await party.titles(OtherGame)) == (["Ada's room (3/4)"], [])
    await ada.room.start()
    await ada.crash()
    await trio.sleep(10)
    assert await party.titles(Diary) == ["Ben's room (3/4)"]
    dev = await party.open(OpenDiary, "Dev", code)
    assert (dev.room.seat, dev.room.view.lines) == (3, ["disconnect Ada", "join Dev"])
    await trio.sleep(1)
    assert await party.titles(Diary) == [], "a full room is not listed"
    assert ben.room.code == code


async def test_a_room_is_not_listed_by_default(party):
    await party.lobby()
    assert await party.titles(Diary) == []


async def test_the_ticket_replaces_the_code_if_the_lan_is_unavailable(party):
    ada = await party.open(Diary, "Ada", has_lan=False)
    assert ada.room.code == ada.room.ticket != ""
    assert (await party.open(Diary, "Ben", ada.room.code)).room.seat == 1


async def test_a_kicked_player_is_informed_and_the_code_changes(party):
    ada, ben, cyn = await party.match()
    code = ada.room.code
    with pytest.raises(InvalidMove, match="owner"):
        await ben.room.kick(2)
    await ada.room.kick(2)
    await cyn.until(lambda room: room.is_closed)
    assert cyn.seen(RoomClosed) == [RoomClosed("You were removed from the room.")]
    assert cyn.seen(RoomClosed)[0].cause == "removed"
    await cyn.close()
    assert cyn.room.prompt == Prompt("You were removed from the room.", (), seconds_left=None, is_urgent=True)
    with pytest.raises(Closed):
        await cyn.room.send(Diary.write, "hello")
    await ben.until(lambda room: "leave Cyn" in room.view.lines and room.code != code)
    assert sorted(room.name for room in saved_rooms(Diary)) == ["Ada", "Ben"]
    ben.room.leave()
    await ben.close()
    await ada.close()
    assert ada.room.prompt is ben.room.prompt is None


async def test_a_player_who_was_kicked_while_away_can_join_again_with_the_new_code(party):
    ada, _, cyn = await party.match(OpenDiary)
    code = ada.room.code
    await cyn.close()
    await ada.room.kick(2)
    await ada.until(lambda room: room.code != code)
    again = await party.open(OpenDiary, "Cyn", ada.room.code)
    assert (again.room.phase, again.room.is_closed) == ("playing", False)
    assert again.room.view.lines[-1] == "join Cyn"


async def test_closing_sends_pending_moves_and_keeps_the_seat_but_leaving_does_not(party):
    ada, ben, cyn = await party.match()
    for text in "abc":
        ben.room.send(Diary.write, text)
    await ben.close()
    await ada.until(lambda room: room.view.lines == ["Ben: a", "Ben: b", "Ben: c", "disconnect Ben"])
    cyn.room.leave()
    await ada.until(lambda room: room.players[2].has_left)
    await cyn.close()
    assert sorted(room.name for room in saved_rooms(Diary)) == ["Ada", "Ben"]


async def test_closing_in_the_lobby_frees_the_seat_and_deletes_the_files(party, rooms_folder):
    ada, ben = await party.lobby(names=["Ada", "Ben"])
    await ada.close()
    await ben.until(
        lambda room: [(each.name, each.seat, each.is_owner) for each in room.players] == [("Ben", 0, True)]
    )
    await ben.close()
    assert list(rooms_folder.glob("*/*")) == []


async def saved_match(party):
    """Play a match with a running timer, and close it. Returns the saved rooms of Ada and Ben."""
    ada, ben = await party.match(names=["Ada", "Ben"])
    await ada.room.send(Diary.set_alarm, 30)
    await trio.sleep(10.5)
    await ada.close()
    await ben.close()
    await trio.sleep(1000)
    return sorted(saved_rooms(Diary), key=lambda room: room.name)


async def test_a_resumed_room_names_the_missing_player_and_continues_when_they_return(party):
    saved = await saved_match(party)
    ada = await party.open(Diary, "", saved[0])
    assert (ada.room.phase, ada.room.is_paused, ada.seen(Paused)) == ("connecting", True, [Paused(("Ben",))])
    assert str(ada.seen(Paused)[0]) == "The game is paused: waiting for Ben to reconnect."
    party.air.transport = lambda transport=party.air.transport: transport(party.laptops[1].transport.address)
    await party.open(Diary, "", saved[1])
    await ada.until(lambda room: room.phase == "playing" and not room.is_paused)
    assert ada.seen(Resumed)
    assert 15 < ada.room.time_left(Diary.ring, "alarm") <= 20, "the clock stops while the room is saved"


async def test_a_pause_names_only_the_players_who_are_gone(party):
    ada, ben, cyn, dev = await party.match(names=["Ada", "Ben", "Cyn", "Dev"])
    with pytest.raises(InvalidMove, match="not paused"):
        await dev.room.continue_alone()
    party.air.cut.update({ada.transport.address, ben.transport.address})
    await trio.sleep(8)
    assert [sorted(each.seen(Paused)[-1].missing) for each in (cyn, dev)] == [["Ada", "Ben"]] * 2


async def test_a_player_can_continue_alone_and_the_other_gets_their_seat_back(party):
    ada, ben = await party.match(names=["Ada", "Ben"])
    party.air.cut.add(ben.transport.address)
    await ada.until(lambda room: room.is_paused)
    pending = ada.room.send(Diary.write, "alone")
    await ada.room.continue_alone()
    await pending
    await ada.until(lambda room: not room.players[1].is_connected)
    party.air.cut.clear()
    await ben.until(lambda room: "reconnect Ben" in room.view.lines and not room.is_paused)
    await ben.room.send(Diary.write, "back")
    assert sorted(ben.room.view.lines) == ["Ada: alone", "Ben: back", "disconnect Ben", "reconnect Ben"]


async def test_a_deleted_room_cannot_be_resumed(party):
    old, recent = await saved_match(party)
    old.delete()
    recent.path.with_name("damaged.json").write_bytes(b"\xff{")
    await party.open(Diary, "Dev")
    assert [room.name for room in saved_rooms(Diary)] == ["Dev", "Ben"]
    assert saved_rooms(OtherGame) == []
    with pytest.raises(failover.StorageMissing):
        await party.open(Diary, "", old)
    assert list(old.path.parent.glob(f"{old.path.stem}.*")) == []


class BotDiary(Diary):
    running = []  # noqa: RUF012

    async def run_on_host(self, host):
        self.running.append(host)
        try:
            while True:
                await host.sleep(1)
                count = await host.send(3, Diary.write, "beep")
                assert host.players[3].is_bot
                assert len(host.state.lines) == count
                if count == 2:
                    raise KeyError("a bug in the bot")
        finally:
            self.running.remove(host)


async def test_the_host_hook_runs_on_one_computer_during_a_match_and_survives_bugs_and_crashes(party, caplog):
    ada, ben, _ = await party.lobby(BotDiary)
    await ada.room.add_bot("Robo")
    assert BotDiary.running == []
    await ada.room.start()
    await ben.until(lambda room: room.view and room.view.lines.count("Robo: beep") == 4)
    assert "BotDiary.run_on_host raised an exception" in caplog.text
    await ada.crash()
    await ben.until(lambda room: room.view.lines.count("Robo: beep") >= 12)
    assert len(BotDiary.running) == 1
    await ben.room.send(Diary.finish)
    await until(lambda: BotDiary.running == [])


async def test_the_event_iterator_ends_when_the_room_is_closed(party, nursery):
    ada, ben, _ = await party.match()
    events = []

    async def read():
        events.extend([event async for event in ben.room.events()])

    nursery.start_soon(read)
    await ada.room.send(Diary.finish)
    await trio.sleep(1)
    await ben.close()
    await until(lambda: events)
    assert events[:2] + events[-1:] == [PhaseChanged("over"), StateChanged(), RoomClosed("You left the room.")]
    assert events[-1].cause == "left"
