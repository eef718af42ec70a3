"""A guest is an ordinary player, who sees only their own part of the game."""

import pytest
import trio

from failover import NotAdmitted, UsageError
from failover.rooms import PlayerRefused, move
from failover.rooms.host.guest_presence import ABSENT_S
from failover.rooms.host.guests import GUESTS_MAX
from tests.integration.rooms.support.phones import Parlor
from tests.unit.rooms.support.games import Diary


def names(players):
    return [each["name"] for each in players]


async def test_a_guest_and_a_computer_choose_get_ready_play_and_have_a_rematch(wifi):
    ada = await wifi.screen("Ada", plays=True)
    ann = await wifi.guest(ada, "Ann")
    (choice,) = ann.state["actions"]
    assert (choice["label"], choice["inputs"][0]["kind"]) == ("Choose theme", "text")
    await ann.move("choose_theme", theme="space")
    assert (await ann.call("start"))["rejected"] == "Only the room's owner can do that."
    await ann.call("ready")
    await ada.room.ready()
    assert (ada.room.phase, ada.room.lobby.theme) == ("playing", "space")
    assert [each.is_guest for each in ada.room.players] == [False, True]
    await ada.room.send(Parlor.say, "hello")
    await ann.move("finish")
    assert ((await ann.look())["result"], ann.events) == ("done", ["hello"])
    await ann.call("ready")
    await ada.room.ready()
    assert (await ann.move("say", word="late"))["rejected"] == "The match is over."
    assert (await ann.call("leave"))["status"] == 200
    await ada.until(lambda room: room.players[1].has_left)


async def test_no_response_contains_another_players_hand_reply_event_or_timer_argument(wifi):
    screen = await wifi.screen("TV")
    ann, bob = await wifi.guest(screen, "Ann"), await wifi.guest(screen, "Bob")
    await screen.room.start()
    assert (await ann.move("whisper"))["value"] == "hand of Ann"
    await bob.move("say", word="hi")
    await ann.look()
    response = await bob.poll(wait=False)
    assert (ann.events, bob.events) == (["hand of Ann", "hi"], ["hi"])
    assert [each["name"] for each in response["timers"]] == ["reveal"]
    assert 29 < response["timers"][0]["seconds"] <= 30
    assert b"hand of Bob" in bob.received and b"hand of Ann" not in bob.received
    stored = screen.room._link.member.state
    assert ann.token.encode() not in stored.encoded
    assert stored.room.guest_code.encode() not in bob.received and screen.room.ticket.encode() not in bob.received


async def test_an_action_restores_its_arguments_exactly(wifi):
    screen = await wifi.screen("TV")
    ann = await wifi.guest(screen, "Ann")
    await ann.call("start")
    echo, say = (await ann.look())["actions"]
    assert (say["label"], echo["arguments"]) == ("Say it", {"value": ["pair", str(2**60)]})
    response = await ann.call("move", move="echo", match=1, preset=echo["preset"])
    assert response["value"] == repr(("pair", 2**60))


async def test_the_first_guest_and_the_screens_are_owners_and_a_kick_replaces_the_code(wifi):
    screen, other = await wifi.screens(2)
    ann, bob, cat = [await wifi.guest(screen, name) for name in ("Ann", "Bob", "Cat")]
    players = (await ann.look())["players"]
    await screen.until(lambda room: len(room.players) == 3)
    other.seen()
    assert [each["is_owner"] for each in players] == [True, False, False]
    assert screen.room.is_owner and other.room.is_owner
    assert "owner" in (await bob.call("kick", player=players[2]["id"]))["rejected"]
    assert "computer" in (await ann.call("kick", player=other.room.player.id.hex()))["rejected"]
    assert screen.room.url == screen.url
    await ann.call("start")
    await ann.call("kick", player=players[2]["id"])
    await screen.room.kick("Bob")
    assert screen.room.url
    await trio.sleep(1)
    assert screen.room.url.rpartition("/")[2] == other.room.url.rpartition("/")[2] not in screen.url
    for kicked in (bob, cat):
        assert (await kicked.poll())["status"] == (await kicked.move("say", word="x"))["status"] == 410
        assert (await kicked.join("Again"))["status"] == 403
    assert screen.room.view["hooks"] == ["Cat left", "Bob left"]
    assert (await ann.move("say", word="still here"))["value"] == 1


async def test_a_kicked_computer_never_learns_the_code_that_stays(wifi):
    screen, other, _ = await wifi.screens(3)
    known = other.room._link.member
    screen.seen()
    await screen.room.kick("TV2")
    await trio.sleep(3)
    assert screen.room.url.rpartition("/")[2] not in ("", known.state.room.guest_code)


async def test_a_full_room_refuses_guests_and_players_but_not_screens(wifi):
    screen = await wifi.screen("TV")
    guests = [await wifi.guest(screen, name) for name in "ABCD"]
    response = await wifi.phone(screen).join("E")
    assert (response["status"], response["error"]) == (409, "The room is full.")
    with pytest.raises(NotAdmitted, match="full"):
        await wifi.screen("Ada", screen.room.ticket, plays=True)
    assert screen.seen(PlayerRefused) == [PlayerRefused("Ada", "The room is full.")]
    await guests[0].call("start")
    assert (await wifi.phone(screen).join("E"))["error"] == "The match has already started."
    second = await wifi.screen("TV2", screen.room.ticket)
    assert second.room.phase == "playing"
    assert (await guests[0].look())["spectators"] == []
    assert len(guests[0].state["members"]) == 2


async def test_guests_can_watch_and_those_who_never_return_do_not_accumulate(wifi):
    class Gallery(Parlor):
        max_players, max_spectators = 1, 20

    screen = await wifi.screen("TV", game=Gallery)
    ann = await wifi.guest(screen, "Ann")
    await ann.call("start")
    for number in range(GUESTS_MAX + 5):
        passerby = await wifi.guest(screen, f"Passerby {number}", stays_awake=False)
        await trio.sleep(ABSENT_S / 10)
    assert (passerby.state["seat"], passerby.state["view"]) == (None, {"words": [], "hooks": []})
    assert len(screen.room._link.member.state.room.guests) == GUESTS_MAX
    assert names((await ann.look())["players"]) == ["Ann"]


async def test_a_guest_who_was_away_for_too_long_learns_that_events_are_missing(wifi):
    class Chatty(Parlor):
        @move
        def burst(self, table, ctx):
            for number in range(250):
                ctx.emit(number)

    screen = await wifi.screen("TV", game=Chatty)
    ann = await wifi.guest(screen, "Ann")
    await ann.call("start")
    await ann.move("burst")
    assert not (await ann.poll())["has_missed_events"]
    for _ in range(5):
        await ann.move("burst")
    assert (await ann.poll())["has_missed_events"]


async def test_a_bug_in_view_is_logged_once_and_its_text_stays_off_the_phone(wifi, caplog):
    class Buggy(Parlor):
        def view(self, table, player):
            raise KeyError(table.hands)

    screen = await wifi.screen("TV", game=Buggy)
    ann = await wifi.guest(screen, "Ann")
    await ann.call("start")
    await ann.look()
    await ann.move("say", word="one")
    assert (await ann.look())["notice"] == "Bug in Buggy.view. See the log on the computers."
    assert b"hand of" not in ann.received
    assert [each.message for each in caplog.records] == ["cannot send Buggy.view to a guest"]


async def test_the_text_of_an_exception_in_a_move_or_a_hook_stays_off_the_phone(wifi):
    class Buggy(Parlor):
        join_in_progress = True

        @move
        def accuse(self, table, ctx):
            raise KeyError(table.hands)

        def on_join(self, table, ctx):
            raise KeyError(table.hands)

    screen = await wifi.screen("TV", game=Buggy)
    ann, _ = await wifi.guest(screen, "Ann"), await wifi.guest(screen, "Bob")
    await ann.call("start")
    assert (await ann.move("accuse"))["rejected"] == "Bug in Buggy.accuse. See the log on the computers."
    cat = await wifi.guest(screen, "Cat")
    assert cat.state["notice"].startswith("Bug in Buggy.on_join.")
    assert b"hand of Bob" not in ann.received + cat.received


async def test_a_value_without_a_json_form_does_not_hold_up_the_rest_of_the_state(wifi):
    class Huge(Parlor):
        @move
        def explode(self, table, ctx):
            ctx.emit(10**5000)
            ctx.end(10**5000)
            return 10**5000

    screen = await wifi.screen("TV", game=Huge)
    ann = await wifi.guest(screen, "Ann")
    await ann.call("start")
    assert (await ann.move("explode"))["rejected"] is None
    assert (await ann.poll())["has_missed_events"] and ann.state["phase"] == "over"


async def test_the_address_is_printed_only_for_a_program_that_does_not_ask_for_it(wifi, capsys):
    await wifi.screen("TV")
    await trio.sleep(3)
    assert capsys.readouterr().err == ""
    silent = await wifi.party.open(Parlor, "Ada", guest_bind="10.0.0.9")
    await trio.sleep(5)
    assert capsys.readouterr().err == f"Phones on this network can join at {silent.room.url}\n"
    assert silent.room.qr_code().startswith(b"\x89PNG")


async def test_a_taken_port_is_reported_and_opened_once_it_is_free(wifi, caplog):
    await wifi._listen("10.0.0.1", 9000)
    screen = await wifi.screen("TV", guest_port=9000)
    assert screen.url == "" and "phones cannot connect to this computer: port 9000 is in use" in caplog.text
    wifi.listeners.clear()
    await screen.until(lambda room: ":9000/" in room.url)


async def test_a_game_whose_own_attribute_is_named_guests_has_none(wifi):
    class Hotel(Diary):
        guests = ("Mr. Green", "Mrs. White")

    laptop = await wifi.party.open(Hotel, "Ada")
    assert wifi.listeners == {}
    with pytest.raises(UsageError, match=r"Hotel\.guests = True"):
        _ = laptop.room.url
