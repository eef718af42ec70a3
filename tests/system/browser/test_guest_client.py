"""`failover.js` keeps its seat and its place in the game across reloads, tabs and bad links."""

from urllib.parse import urljoin

import pytest

from failover.rooms import create_room
from failover.rooms.protocol.answers import OUTDATED
from tests.integration.rooms.support.phones import Parlor, Runners
from tests.support.waiting import wait_for
from tests.system.support.ports import free_ports

pytestmark = [pytest.mark.xdist_group("browser"), pytest.mark.usefixtures("rooms_folder")]

SCRIPT = """
import { connect } from "./failover.js";
const realFetch = fetch;
Object.assign(window, { connect, requests: [], events: [] });
window.fetch = (url, options) => {
  const path = url.split("/").pop();
  requests.push({ path, ...JSON.parse(options.body) });
  if (sessionStorage.failOnce === path) {
    sessionStorage.removeItem("failOnce");
    return Promise.reject(new TypeError("Failed to fetch"));
  }
  const response = realFetch(url, options);
  response.catch(() => (window.hasTimedOut = true));
  return window.hanging === path ? response.then(() => new Promise(() => {})) : response;
};
window.room = connect();
room.on("event", (value) => events.push(value));
"""
LOSE_A_MOVE = """
const realFetch = fetch;
let releasePolls;
const callAnswered = new Promise((resolve) => (releasePolls = resolve));
window.fetch = async (url, options) => {
  if (options.body.includes('"one"')) return Response.json({ rejected: null }); // as if from another copy
  if (url.endsWith("poll")) await callAnswered;
  return realFetch(url, options).finally(releasePolls);
};
room.send("say", { word: "one" });
room.send("say", { word: "two" });
"""
REJECT_A_RETRY = """
const realFetch = fetch;
const replies = [Response.error(), Response.json({ rejected: arguments[0], is_other_copy: true })];
window.fetch = (url, options) => (url.endsWith("call") ? replies.shift() : realFetch(url, options));
return room.send("say", { word: "one" }).catch((error) => error.message);
"""
MISS_A_COMPUTER = """
const realFetch = fetch;
window.fetch = async (url, options) => {
  if (url.includes("missing.invalid")) return Response.error();
  const response = await realFetch(url, options);
  const body = await response.json();
  body.state?.members.push("missing.invalid");
  if (url.endsWith("ping")) body.is_other_copy = !window.hasMoves;
  if (body.state && !window.hasSplit) body.has_lost_moves = window.hasSplit = true;
  return Response.json(body, { status: response.status });
};
"""


@pytest.fixture
def game(tmp_path):
    (tmp_path / "index.html").write_text('<!doctype html><script type="module" src="page.js"></script>')
    (tmp_path / "page.js").write_text(SCRIPT)
    return type("Own", (Parlor,), {"guest_page": tmp_path})


def until(browser, condition):
    browser.until(condition, lambda: browser.run(f"return window.room && ({condition})"))


def visit(browser, url, status):
    browser.open("about:blank")
    browser.open(url)
    until(browser, f"room.status === '{status}'")


def play(browser, room):
    visit(browser, room.url, "joining")
    browser.run("return room.join('Ann').then(room.start)")


def test_a_page_shows_streamed_ticks_between_commits_and_gets_each_event_once(game, browser):
    streamed = type("Own", (Runners,), {"guest_page": game.guest_page})
    with create_room(streamed, name="TV", plays=False) as room:
        play(browser, room)
        browser.run("return room.send('run')")
        until(browser, "events.length > 30 && room.view > events.length")
        browser.run("return room.send('run', {speed: 0})")
        position, events = browser.run("return [room.view, events]")
        assert events == list(range(position))


def test_a_reload_repeats_the_pending_call_but_no_event_and_asks_for_no_older_view(game, browser):
    with create_room(game, name="TV", plays=False) as room:
        play(browser, room)
        browser.run(
            "room.send('say', {word: 'one'}).then(() => { hanging = 'call'; room.send('say', {word: 'two'}) })"
        )
        until(browser, "events.length === 2 && room.pending === 1 && requests.at(-1).path === 'poll'")
        revision = browser.run("return requests.at(-1).revision")
        browser.reload()
        until(browser, "room.status === 'connected'")
        assert browser.run("return room.send('say', {word: 'three'})") == 3
        assert browser.run("return [events, requests.find((each) => each.path === 'poll').revision]") == [
            ["three"],
            revision,
        ]


def test_a_move_that_the_room_lacks_is_announced_once(game, browser):
    with create_room(game, name="TV", plays=False) as room:
        play(browser, room)
        browser.run("return room.send('say', {word: 'one'})")
        until(browser, "requests.at(-1).confirmed === 2")
        token = browser.run("return requests.at(-1).token")
        visit(browser, f"{room.url}#token={token}&confirmed=3", "connected")  # as if from another copy's computer
        until(browser, "room.notice.includes('moves were discarded') && requests.at(-1).confirmed === 0")


def test_a_call_that_overtakes_the_poll_does_not_hide_a_lost_move(game, browser):
    with create_room(game, name="TV", plays=False) as room:
        play(browser, room)
        browser.run(LOSE_A_MOVE)
        until(browser, "room.notice.includes('moves were discarded') && String(events) === 'two'")


def test_the_notice_about_discarded_moves_survives_a_reload(game, browser):
    with create_room(game, name="TV", plays=False) as room:
        play(browser, room)
        token = browser.run("return requests.at(-1).token")
        visit(browser, f"{room.url}#token={token}&former={'a' * 32}-1", "connected")
        until(browser, "room.notice.includes('moves were discarded')")
        browser.run("return room.ready().catch(() => {})")  # saves the tab's state
        browser.reload()
        until(browser, "room.notice.includes('moves were discarded')")


@pytest.mark.long
def test_a_notice_about_another_copy_ends_when_it_is_no_longer_true(game, browser):
    with create_room(game, name="TV", plays=False) as room:
        play(browser, room)
        browser.run(MISS_A_COMPUTER)
        browser.run("return room.send('say', {word: 'one'})")
        browser.run("window.hasSplit = false; sessionStorage.failOnce = 'poll'")
        until(browser, "!sessionStorage.failOnce && hasSplit && room.notice.includes('Wait')")
        browser.run("window.hasMoves = true")
        until(browser, "room.notice.includes('You are back')")
        browser.run("window.hasMoves = false")
        until(browser, "room.notice.includes('Wait')")
        assert "You are back" not in browser.run("return room.notice")
        room.poll()
        room.kick("Ann").result()
        until(browser, "room.status === 'removed'")
        assert browser.run("return room.notice") == ""


@pytest.mark.parametrize("fragment", ["confirmed=9", "token=other&confirmed=9", "token={token}&former=%"])
def test_a_page_ignores_a_fragment_that_is_malformed_or_for_another_seat(game, browser, fragment):
    with create_room(game, name="TV", plays=False) as room:
        play(browser, room)
        token = browser.run("return requests.at(-1).token")
        visit(browser, f"{room.url}#{fragment.format(token=token)}", "connected")
        assert browser.run("return requests.filter((each) => each.confirmed || each.basis === '%')") == []


def test_a_retry_that_another_copy_rejects_may_have_counted(game, browser):
    with create_room(game, name="TV", plays=False) as room:
        play(browser, room)
        assert "may have counted" in browser.run(REJECT_A_RETRY, OUTDATED)


@pytest.mark.long
def test_a_page_shows_that_it_is_reconnecting_if_its_member_answers_only_pings(game, browser):
    with create_room(game, name="TV", plays=False) as room:
        play(browser, room)
        browser.run("""
            window.workingFetch = fetch;
            window.fetch = (url, options) => url.endsWith("poll") ? Promise.reject() : workingFetch(url, options);
        """)
        until(browser, "room.status === 'reconnecting'")
        browser.run("window.fetch = workingFetch")
        until(browser, "room.status === 'connected'")


def test_a_link_with_another_token_does_not_cost_the_seat(game, browser):
    with create_room(game, name="TV", plays=False) as room:
        play(browser, room)
        visit(browser, f"{room.url}#token={'a' * 32}", "connected")
        visit(browser, room.url, "connected")


def test_a_seat_in_an_earlier_room_is_not_mistaken_for_one_in_this_room(game, browser):
    (port,) = free_ports(1)
    with create_room(game, name="TV", plays=False, guest_port=port) as room:
        play(browser, room)
        browser.run("sessionStorage.failOnce = 'ping'")
        browser.open("about:blank")
    with create_room(game, name="TV", plays=False, guest_port=port) as room:
        visit(browser, room.url, "joining")


def lose_token_and_ask(browser, room):
    browser.run("localStorage.clear()")
    visit(browser, room.url, "joining")
    assert browser.run("return room.formerNames") == []
    error = browser.run("return room.join('Ann').catch((error) => error.message)")
    (request,) = wait_for(lambda: (room.poll(), room.seat_requests)[1])
    assert f"get your seat back: show request {request.number}" in error
    return request


def test_a_phone_without_its_token_waits_for_approval_even_across_a_reload(game, browser):
    with create_room(game, name="TV", plays=False) as room:
        play(browser, room)
        request = lose_token_and_ask(browser, room)
        room.decline(request).result()
        until(browser, "room.status === 'joining' && room.notice.includes('not approved')")
        request = lose_token_and_ask(browser, room)
        browser.reload()
        until(browser, f"room.status === 'joining' && room.notice.includes('request {request.number}')")
        room.approve(request).result()
        until(browser, "room.view?.hand === 'hand of Ann' && room.notice === 'Your seat has moved to this phone.'")


def test_a_phone_whose_seat_has_moved_can_take_it_back(game, browser):
    with create_room(game, name="TV", plays=False) as room:
        play(browser, room)
        browser.run("localStorage.clear(); window.other = connect()")
        until(browser, "other.status === 'joining'")
        browser.run("other.join('ann').catch(() => {})")
        room.approve(*wait_for(lambda: (room.poll(), room.seat_requests)[1])).result()
        until(browser, "other.view && room.status === 'joining' && room.view === null")
        assert browser.run("return [room.formerNames, room.notice.includes('take it back')]") == [["Ann"], True]
        assert browser.run("return room.join('Ann').then(() => room.send('say', {word: 'mine'}))") == 1
        until(
            browser,
            "other.status === 'joining' && !other.formerNames.length && other.notice.includes('has moved')",
        )


def test_a_page_that_moves_to_the_origin_of_its_former_token_repeats_no_notice_and_keeps_its_seat(game, browser):
    with create_room(game, name="TV", plays=False) as room:
        play(browser, room)
        former_storage = browser.run("return [{...localStorage}, {...sessionStorage}]")
        room.approve(lose_token_and_ask(browser, room)).result()
        until(browser, "room.notice.includes('moved to this phone') && requests.at(-1).event > 0")
        last = browser.run("return requests.at(-1)")
        browser.open(urljoin(room.url, "/failover.js"))  # the same origin, without a page that writes to storage
        browser.run(
            "[localStorage, sessionStorage].forEach((each, i) => Object.assign(each, arguments[i]))",
            *former_storage,
        )
        browser.open(f"{room.url}#token={last['token']}&event={last['event']}")
        until(browser, "room.status === 'connected'")
        assert browser.run("return room.notice") == ""
        browser.reload()
        until(browser, "room.status === 'connected'")


def test_neither_a_request_nor_a_new_seat_gets_its_token_from_a_link(game, browser):
    with create_room(game, name="TV", plays=False) as room:
        play(browser, room)
        lose_token_and_ask(browser, room)
        planted = browser.run("return requests.find((each) => each.path === 'join').token")
        browser.run("localStorage.clear()")
        visit(browser, f"{room.url}#token={planted}", "joining")
        browser.reload()
        until(browser, "room.status === 'joining'")
        assert browser.run("return room.notice") == ""
        browser.run("return room.join('Bob').catch(() => {})")
        assert browser.run("return requests.find((each) => each.path === 'join').token") != planted


def test_two_tabs_can_share_a_seat_even_at_the_rate_limit(game, browser):
    with create_room(game, name="TV", plays=False) as room:
        play(browser, room)
        browser.run("window.other = connect()")
        until(browser, "other.status === 'connected'")
        words = [f"{tab}{number:02}" for tab in "ab" for number in range(30)]
        script = """
        const send = (word) => (word[0] === "a" ? room : other).send("say", {word}).catch(() => null);
        return Promise.all(arguments[0].map(send));
        """
        positions = [each for each in browser.run(script, words) if each]
        assert len(set(positions)) == len(positions)
        # Only after a timeout, which a busy computer can cause, may a tab be unable to tell a call's outcome.
        assert len(positions) == len(words) or browser.run("return window.hasTimedOut")
