"""Plays on the built-in page for guests, in a phone-sized Chromium."""

import re
from contextlib import ExitStack

import pytest

from failover.rooms import create_room, join_room, timer
from tests.support.waiting import wait_for
from tests.system.browser.support.phone_games import Eights, Words
from tests.system.browser.support.phones import Phone
from tests.unit.rooms.support.loops import Runner

pytestmark = pytest.mark.xdist_group("browser")  # one browser for all of these tests

MARKUP = "<img src=x onerror=alert(1)>"


@pytest.fixture
def phone(browser):
    """A phone whose last screen must be usable, and whose page must log no errors."""
    phone = Phone(browser)
    yield phone
    flaws = phone.layout_flaws()
    browser.open("about:blank")
    assert (flaws, phone.errors()) == ([], [])


@pytest.fixture
def open_room(phone):
    """Return a function that creates a room on Ada's laptop."""
    with ExitStack() as stack:
        yield lambda game, **options: stack.enter_context(create_room(game, name="Ada", relay="", **options))


def until(room, condition):
    wait_for(lambda: (room.poll(), condition())[1])


def start(phone, room, name="Ben"):
    phone.join(room.url, name)
    room.ready()
    phone.tap("Ready")
    until(room, lambda: room.phase == "playing")


@pytest.mark.long
def test_the_card_game_is_played_with_buttons(phone, open_room):
    room = open_room(Eights)
    start(phone, room)
    phone.until_shown("Nothing to do right now")
    assert f"{room.view.top.rank} {room.view.top.suit}" in phone.browser.text("#view")
    assert phone.browser.text("#timer").startswith("0:")
    label = "Draw"
    while label == "Draw":  # until Ben holds a card that fits
        room.send(Eights.draw).result()
        phone.until_shown("Your move")
        assert phone.layout_flaws() == []
        label, before = phone.browser.text("#actions button"), room.view.hand_sizes[1]
        phone.tap(label)
        phone.until_shown("Nothing to do right now")
        until(room, lambda: room.view.turn == 0)
    assert room.view.hand_sizes[1] == before - 1


def test_markup_stays_text_from_the_lobby_to_the_rematch(phone, open_room):
    room = open_room(Words)
    start(phone, room, MARKUP)
    phone.fill("Word", MARKUP)
    phone.fill("Cell", "1")
    phone.tap("Write")
    for section in ("#view td", "#reply", "#log", "#players"):
        phone.browser.until_text(section, MARKUP)
    assert phone.layout_flaws() == []
    phone.fill("Word", "end")
    phone.fill("Cell", "1")
    phone.tap("Write")
    phone.until_shown("That cell is taken.")
    assert phone.value("Word") == "end"
    phone.fill("Cell", "2")
    phone.tap("Write")
    phone.browser.until_text("#result", f"{MARKUP} wins!")
    assert MARKUP in phone.browser.text("#lobby"), "the id in `wins` is shown as a name"
    assert phone.browser.run("return document.images.length") == 0
    phone.tap("Just watch")
    phone.browser.until_text("#players", "You · Watching")
    phone.tap("Take a seat")
    phone.tap("Play again")
    room.ready()
    until(room, lambda: room.match == 2)


def test_typed_text_focus_and_a_tap_survive_state_changes(phone, open_room):
    room = open_room(Words)
    start(phone, room)
    phone.fill("Word", "ott")
    room.send(Words.write, "cat", 5)
    phone.until_shown("cat")
    phone.browser.press("er")
    assert phone.value("Word") == "otter"

    room.send(Words.set_note, "wait")
    phone.until_shown("Nothing to do right now")
    room.send(Words.set_note, None)
    assert phone.value("Word") == "otter"

    phone.browser.until("taps to count", lambda: phone.browser.run("return !document.querySelector('.settling')"))
    x, y = phone.browser.run(
        "const button = document.querySelector('#actions > button'); button.scrollIntoView({block: 'center'});"
        "const box = button.getBoundingClientRect(); return [box.x + box.width / 2, box.y + box.height / 2]"
    )
    phone.browser.mouse("mousePressed", x, y)
    room.send(Words.write, "dog", 6)
    phone.until_shown("dog")
    phone.browser.mouse("mouseReleased", x, y)
    phone.until_shown("Ben knocked.")


def test_a_new_stage_ignores_a_tap_and_unsent_text_moves_to_another_computer(phone, open_room):
    room = open_room(Words)
    with join_room(Words, room.ticket, name="Cyn", relay="") as other:
        phone.join(room.url, "Ben" + "n" * 44)
        phone.tap_on_sight("#actions > button")
        room.start()
        assert phone.tapped() == "nothing"
        phone.fill("Word", "ott & er")
        until(other, lambda: other.url)
        origin = other.url.rpartition("/")[0]
        seats = "return localStorage['failover.seats']"
        phone.browser.until(
            "the other address", lambda: origin.removeprefix("http://") in phone.browser.run(seats)
        )
        room.close()
        phone.browser.until("the page to move", lambda: phone.browser.run("return location.origin") == origin)
        assert phone.value("Word") == "ott & er"


def test_a_large_or_odd_value_is_bounded_and_fits_the_screen(phone, open_room):
    room = open_room(Words)
    start(phone, room, "W" * 32)
    deep = []
    for _ in range(12):
        deep = [{"inner_value": deep}]
    note = {"x" * 200: "y" * 5000, "deep": deep, "wide": [[1] * 40] * 2, "empty": {}, "many": list(range(5000))}
    room.send(Words.set_note, note).result()
    phone.until_shown("Inner value")
    assert phone.browser.text("#view").endswith(" more")
    assert phone.browser.run("return document.querySelectorAll('#view *').length") < 1200


def test_a_guest_who_owns_the_room_manages_the_lobby(phone, open_room):
    room = open_room(Words, plays=False)
    phone.join(room.url, "Ben")
    phone.until_shown("Waiting for 1 more player.")
    phone.browser.choose(phone.field("Theme"), '"food"')
    phone.browser.run("document.querySelector(arguments[0]).click()", phone.field("Is timed"))
    phone.tap("Set options")
    until(room, lambda: (room.lobby.theme, room.lobby.is_timed) == ("food", True))
    phone.tap("Add bot")
    phone.tap("Remove Bot 1")
    assert phone.layout_flaws() == []
    phone.tap("Remove")
    phone.until_shown("Waiting for 1 more player.")
    phone.tap("Add bot")
    phone.tap("Start now")
    phone.until_shown("Your move")
    phone.tap("Leave")
    phone.tap("Leave game")
    phone.until_shown("You left the game")


def test_a_wrong_code_can_be_corrected_and_a_kick_is_explained(phone, open_room):
    room = open_room(Words)
    address, _, code = room.url.rpartition("/")
    phone.browser.open(address)
    phone.fill("Code", "bbbbbbb")
    phone.fill("Your name", "Ben")
    phone.tap("Join")
    phone.browser.until_text("#notice", "code")
    assert phone.layout_flaws() == []
    phone.fill("Code", code)
    phone.tap("Join")
    phone.until_shown("Lobby")
    until(room, lambda: len(room.lineup) == 2)
    room.kick("Ben").result()
    phone.until_shown("You were removed")
    phone.tap("Join again")
    phone.field("Code")


def test_a_full_room_is_explained(phone, open_room):
    room = open_room(Eights)
    for _ in range(3):
        room.add_bot().result()
    phone.browser.open(room.url)
    phone.fill("Your name", "Ben")
    phone.tap("Join")
    phone.browser.until_text("#notice", "full")


def test_a_pause_and_a_lost_connection_each_show_a_banner(phone, open_room):
    room = open_room(Words)
    phone.join(room.url, "Ben")
    phone.browser.run(  # a real pause needs a second computer that freezes
        "const json = Response.prototype.json; Response.prototype.json = async function () {"
        "return {...await json.call(this), is_paused: true, missing: ['Cleo'], interruption: window.why ?? ''} }"
    )
    room.ready()
    phone.browser.until_text("#banner", "Paused. Waiting for Cleo.")
    phone.browser.run("window.why = 'The game has split: <b>Cleo</b>'")
    phone.browser.until_text("#banner", "The game has split: <b>Cleo</b>")
    room.close()
    phone.browser.until_text("#banner", "Reconnecting")
    phone.browser.run("const now = performance.now.bind(performance); performance.now = () => now() + 60_000")
    phone.browser.until_text("#banner", "same Wi-Fi")


def test_a_waiting_tap_is_shown_and_is_not_repeated(phone, open_room):
    room = open_room(Words)
    start(phone, room)
    phone.until_shown("Knock")
    phone.browser.run(
        "const realFetch = fetch; const gate = new Promise((resolve) => (window.openGate = resolve));"
        "window.fetch = async (url, init) => { if (url.endsWith('call')) await gate; return realFetch(url, init)};"
        "for (const _ of [1, 2, 3]) document.querySelector('#actions > button').click()"
    )
    phone.browser.until_text("#actions [aria-busy]", "Knock")
    phone.browser.until_text("#banner", "Sending")
    phone.browser.run("openGate()")
    phone.fill("Word", "last")
    phone.fill("Cell", "1")
    phone.tap("Write")
    phone.until_shown("You wrote last.")
    assert phone.browser.text("#log").count("Ben knocked.") == 1


def test_a_join_that_waits_shows_why_and_the_focus_follows_it(phone, open_room):
    room = open_room(Words)
    phone.browser.open(room.url)
    phone.fill("Your name", "Ben")
    phone.browser.run(  # the responses of a member whose room is paused
        "window.realFetch = fetch; window.fetch = async (url) => url.endsWith('ping')"
        "? Response.json({is_paused: true, interruption: 'Paused for Cleo'}) : Response.json({}, {status: 503})"
    )
    phone.tap("Join")
    phone.browser.until_text("#notice", "Paused for Cleo")
    phone.browser.run("window.fetch = realFetch")
    phone.until_shown("Lobby")
    assert phone.browser.run("return [notice.textContent, document.activeElement.id]") == ["", "headline"]


@pytest.mark.long
def test_the_owner_sees_and_frees_the_seat_of_a_closed_tab(phone, open_room):
    class Hasty(Words):
        guest_away_s = 0

    room = open_room(Hasty, plays=False)
    phone.join(room.url, "Ben")
    phone.browser.run(
        "const body = JSON.stringify({token: 'c'.repeat(32), name: 'Cyn', code: location.pathname.slice(1)});"
        "return fetch('/api/join', {method: 'POST', body}).then(() => null)"
    )
    phone.browser.until_text("#players", "Disconnected")
    assert "(2 of 3)" in phone.browser.text("#players").lower()
    phone.tap("Remove Cyn")
    phone.tap("Remove")
    until(room, lambda: len(room.players) == 1)


def test_a_phone_without_its_token_is_approved_on_the_librarys_page(phone, open_room):
    room = open_room(Words)
    start(phone, room)
    phone.browser.run("localStorage.clear()")
    phone.browser.reload()
    phone.fill("Your name", "Ben")
    phone.tap("Join")
    phone.browser.until_text("#notice", "Ada's computer")
    phone.browser.open(re.search(r"http://\S+", phone.browser.text("#notice"))[0])
    phone.tap("Approve")
    phone.until_shown("The seat has moved")
    phone.browser.open(room.url)
    phone.until_shown("Your move")


def test_a_phone_pauses_a_loop_and_shows_a_failed_timer(phone, open_room):
    class Broken(Runner):
        guests = True

        @timer
        def ring(self, track, ctx):
            raise KeyError

    room = open_room(Broken)
    start(phone, room)
    room.send(Broken.set_alarm, 0).result()
    phone.browser.until_text("#log", "Broken.ring failed")
    phone.tap("Pause")
    phone.until_shown("The game is paused.")
    until(room, lambda: room.is_clock_stopped)
