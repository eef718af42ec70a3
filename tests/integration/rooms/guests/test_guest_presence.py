"""A dark screen is not a departure, and a closed tab does not hold up the room for ever."""

import re

import pytest
import trio
import trio.testing

from failover import UsageError
from failover.http.messages import Response
from failover.rooms import LocalRoom, move
from failover.rooms.guests.pages import Pages
from failover.rooms.host import seating
from failover.rooms.host.guest_presence import ABSENT_S
from tests.integration.rooms.support.phones import Parlor

AWAY_S = 24


class Roll(Parlor):
    guest_away_s = AWAY_S

    @move
    def list_away(self, table, ctx):
        return [each.name for each in ctx.players if ctx.is_away(each)]


def names(players):
    return [each["name"] for each in players]


async def lobby(wifi, laptops=1, game=Roll, count=3):
    screens = await wifi.screens(laptops, game)
    return screens, [await wifi.guest(screens[-1], name) for name in ("Ann", "Bob", "Cat", "Dan")[:count]]


async def lock(*phones, seconds=2 * ABSENT_S):
    for phone in phones:
        phone.is_locked = True
    await trio.sleep(seconds)


async def test_a_guest_who_is_ready_plays_although_her_screen_is_dark(wifi):
    (screen,), (ann, bob, cat) = await lobby(wifi)
    await ann.call("ready")
    await lock(ann, seconds=AWAY_S - 10)
    await bob.call("ready")
    await cat.call("ready")
    assert (await bob.move("list_away"))["value"] == ["Ann"]
    assert (await ann.move("say", word="back"))["value"] == 1
    screen.seen()
    assert screen.room.view["hooks"] == ["Ann disconnected", "Ann reconnected"]
    assert (await bob.move("list_away"))["value"] == []


async def test_going_dark_starts_nothing_but_a_long_silence_ends_the_waiting(wifi):
    (screen,), (ann, bob, cat) = await lobby(wifi)
    await ann.call("ready")
    await bob.call("ready")
    await lock(cat, seconds=AWAY_S - 10)
    state = await ann.look()
    assert (state["phase"], [each["is_away"] for each in state["lineup"]]) == ("lobby", [False, False, True])
    screen.seen()
    assert [screen.room.is_away(each) for each in screen.room.lineup] == [False, False, True]
    await trio.sleep(20)
    assert names((await ann.look())["players"]) == ["Ann", "Bob"]
    assert ann.state["phase"] == "playing"


async def test_no_match_starts_by_itself_while_every_screen_is_dark(wifi):
    (screen,), (ann, bob) = await lobby(wifi, count=2)
    await ann.call("ready")
    await lock(bob, seconds=0.75 * AWAY_S)
    await lock(ann, seconds=0.75 * AWAY_S)
    screen.seen()
    assert (screen.room.phase, [each.name for each in screen.room.lineup]) == ("lobby", ["Ann"])
    ann.is_locked = False
    await screen.until(lambda room: room.phase == "playing")


async def test_a_silence_of_any_length_frees_no_seat_during_a_match(wifi):
    class Open(Roll):
        join_in_progress, max_players = True, 2

    (screen,), (ann, bob) = await lobby(wifi, game=Open, count=2)
    await screen.room.start()
    await lock(bob, seconds=2 * AWAY_S)
    assert (await ann.move("list_away"))["value"] == []
    assert (await wifi.phone(screen).join("Eve"))["error"] == "The room is full."
    assert (await bob.look())["view"]["hand"] == "hand of Bob"


@pytest.mark.parametrize("has_played", [False, True])
async def test_a_closed_tab_stays_on_the_list_until_an_owner_frees_its_seat(wifi, has_played):
    (screen,), (ann, _, _, dan) = await lobby(wifi, count=4)
    if has_played:
        await ann.call("start")
        await ann.move("finish")
    await lock(dan, seconds=AWAY_S + 10)
    state = await ann.look()
    assert (names(state["lineup"]), names(state["absent"])) == (["Ann", "Bob", "Cat"], ["Dan"])
    assert (await wifi.phone(screen).join("Eve"))["error"] == "The room is full."
    screen.seen()
    await screen.room.kick(*screen.room.absent)
    await trio.sleep(1)
    screen.url = screen.room.url
    await wifi.guest(screen, "Eve")
    assert (names((await ann.look())["lineup"])[-1], ann.state["absent"]) == ("Eve", [])


async def test_a_guest_stays_away_across_a_host_migration_and_the_next_host_ends_the_wait(wifi):
    (first, _, third), (ann, bob) = await lobby(wifi, laptops=3, count=2)
    await ann.call("ready")
    await lock(bob, seconds=0.75 * AWAY_S)
    assert first.room.is_host
    await first.crash()
    await trio.sleep(0.75 * AWAY_S)
    assert names((await ann.look())["lineup"]) == ["Ann", "Bob"]
    await trio.sleep(AWAY_S)
    third.seen()
    assert [each.name for each in third.room.players] == ["Ann"]


@pytest.mark.long
async def test_a_guest_who_went_dark_under_an_older_host_is_away_but_an_absent_one_stays_absent(wifi, monkeypatch):
    (first, _, _), (ann, bob, cat) = await lobby(wifi, laptops=3)
    await lock(cat, seconds=AWAY_S + 10)
    with monkeypatch.context() as older:
        older.setattr(seating, "_set_away", lambda *arguments: None)
        await lock(bob)
    assert names((await ann.look())["absent"]) == ["Bob", "Cat"]
    await first.crash()
    await trio.sleep(10)
    assert names((await ann.look())["absent"]) == ["Cat"]


async def test_a_spectator_who_is_away_keeps_her_place_in_the_queue_but_joins_no_running_match(wifi):
    class Queue(Roll):
        join_in_progress, max_players, max_spectators = True, 2, 2

    _, (ann, bob, cat, _) = await lobby(wifi, game=Queue, count=4)
    await lock(cat)
    await cat.call("ready", is_ready=False)
    assert names((await ann.look())["spectators"]) == ["Cat", "Dan"]
    await ann.call("start")
    await lock(cat)
    await bob.call("leave")
    assert names((await ann.look())["players"]) == ["Ann", "Dan"]


async def test_a_phone_is_connected_for_as_long_as_it_downloads_a_file(wifi, monkeypatch):
    async def respond(pages, path):
        return Response(body=bytes(2_000_000))

    monkeypatch.setattr(Pages, "respond", respond)
    (screen,), (ann, bob) = await lobby(wifi, count=2)
    await screen.room.start()
    ann.is_locked = bob.is_locked = True
    cookie = re.search(rb"set-cookie: ([^;]+)", ann.received)[1]
    stream = wifi.connect(screen.url, bob.ip, trio.testing.lockstep_stream_pair)
    await stream.send_all(b"GET /big.png HTTP/1.1\r\nHost: 10.0.0.1\r\nCookie: a=b; %b\r\n\r\n" % cookie)
    for _ in range(20):
        await stream.receive_some(65_536)
        await trio.sleep(1)
    screen.seen()
    assert screen.room.view["hooks"] == ["Bob disconnected"]


async def test_calls_that_an_unloading_page_sends_at_once_run_in_order(wifi):
    _, (ann,) = await lobby(wifi, count=1)
    await ann.call("start")

    async def say(word, **fields):
        await ann.post("call", type="move", move="say", match=1, arguments={"word": word}, **fields)

    async with trio.open_nursery() as nursery:
        nursery.start_soon(lambda: say("second", number=3, after=2))
        await trio.sleep(0.5)
        await say("first", number=2)
    assert (await ann.look())["view"]["words"] == ["first", "second"]


def test_a_wrong_period_is_reported():
    with pytest.raises(UsageError, match=r"Own\.guest_away_s must be a number of seconds, 0 or more, got '5'"):
        LocalRoom(type("Own", (Parlor,), {"guest_away_s": "5"}), ["Ada"])
