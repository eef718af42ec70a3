"""A gateway refuses bad requests quickly and clearly, and the game is unaffected."""

import json
from collections import Counter

import pytest
import trio
import trio.testing

from failover.http.connection import SLICE_TIMEOUT_S
from failover.http.messages import Response
from failover.rooms.guests.limits import LIMITS
from failover.rooms.guests.pages import Pages
from failover.rooms.guests.server import ADDRESS_CONNECTIONS_MAX, TIMEOUT_S
from failover.worlds.annotated.conversion import encode

SAY = {"number": 1, "type": "move", "move": "say", "match": 1, "arguments": {"word": "hi"}}


@pytest.fixture
async def ann(wifi, caplog):
    ann = await wifi.guest(await wifi.screen("TV"), "Ann")
    await ann.laptop.room.start()
    yield ann
    assert [each.message for each in caplog.get_records("call")] == []


async def check_unaffected(ann):
    assert (await ann.move("say", word="fine"))["value"] == 1


async def test_each_bad_request_is_refused_at_once_with_its_cause(ann):
    def call(**changes):
        return "/api/call", json.dumps({"token": ann.token} | SAY | changes).encode()

    def join(**changes):
        fields = {"token": "x" * 32, "name": "Bob", "code": ann.laptop.url.rpartition("/")[2]}
        return "/api/join", json.dumps(fields | changes).encode()

    cases = [
        (("/api/call", b"{"), 400, "not valid JSON"),
        (("/api/call", b"\xff\xfe\xfd"), 400, "not valid JSON"),
        (("/api/call", b"[" * 60_000), 400, "not valid JSON"),
        (("/api/call", b"[]"), 400, "JSON object"),
        (("/api/call", b" " * 70_000), 413, "at most 65536 bytes"),
        (("/api/nothing", b"{}"), 404, "ping, hello"),
        (("/index.html", b"{}"), 405, "GET"),
        (call(move="cheat"), 400, "Unknown move 'cheat'"),
        (call(move="reveal"), 400, "Unknown move"),
        (call(type="gateway"), 400, "`type` must be"),
        (call(arguments={"word": 7}), 400, "say: word must be a str, got 7"),
        (call(arguments={"word": "\ud800"}), 400, "not valid Unicode"),
        (call(arguments={"word": "x" * 61_000}), 400, "too large"),
        (call(arguments={}), 400, "missing a required argument"),
        (call(arguments={"word": "a", "ctx": 1}), 400, "takes the arguments (word)"),
        (call(move="echo", arguments={"value": json.loads("[" * 200 + "]" * 200)}), 400, "nested"),
        (call(preset="zz"), 400, "`preset`"),
        (call(preset="a1"), 400, "invalid CBOR"),
        (call(move="echo", arguments={}, preset=encode({"value": 10**5000}).hex()), 400, "too many digits"),
        (call(match=None), 400, "`match`"),
        (call(number=True), 400, "`number`"),
        (call(number=2**64), 400, "`number`"),
        (call(id="\n"), 400, "`id`"),
        (call(token="short"), 400, "`token`"),
        (call(token="y" * 32), 410, "no longer in this room"),
        (join(code="wrong"), 403, "code is not valid"),
        (join(code=ann.laptop.room.ticket), 403, "code is not valid"),
        (join(code="\ud800é"), 403, "code is not valid"),
        (join(name=" \u200b\n"), 400, "Enter a name"),
        (join(name="n" * 65), 400, "too long"),
        (join(name=None), 400, "`name`"),
    ]
    for request, status, words in cases:
        with trio.fail_after(0.1):
            response = await ann.http(*request)
        assert response["status"] == status and words in response["error"], (request[1][:200], response)
    await check_unaffected(ann)


async def test_a_code_and_a_name_work_as_people_type_them(wifi):
    screen = await wifi.screen("TV")
    code, phone = screen.url.rpartition("/")[2], wifi.phone(screen)
    await phone.join("  Zoe\u0308 \t\u202eB ", f" {code[:3].upper()}-{code[3:]}\n")
    assert (await phone.look())["player"]["name"] == "Zoë B"


async def test_a_host_name_that_a_website_could_control_is_refused(ann):
    for host, status in (("evil.example", 421), ("10.0.0.1.evil.example:80", 421), ("Adas-Mac.local:8350", 200)):
        assert (await ann.http("/api/ping", b"{}", host))["status"] == status


async def test_guessing_is_limited_for_each_address_and_in_all_without_affecting_those_who_have_joined(ann, wifi):
    guesser, code = wifi.phone(ann.laptop), ann.laptop.url.rpartition("/")[2]
    statuses = [(await guesser.post("hello", code="wrong"))["status"] for _ in range(30)]
    assert statuses.count(403) == LIMITS["guess"][1]
    assert (await guesser.post("hello", code=code))["status"] == 429
    assert (await wifi.phone(ann.laptop).post("hello", code=code))["status"] == 200
    many = [(await wifi.phone(ann.laptop).post("hello", code="wrong"))["status"] for _ in range(150)]
    assert many.count(403) == LIMITS["all guesses"][1] - LIMITS["guess"][1]
    await check_unaffected(ann)
    await trio.sleep(2)
    assert (await guesser.post("hello", code=code))["status"] == 200


async def test_a_flood_of_calls_is_cut_to_the_rate_limit(ann):
    statuses, (rate, burst) = Counter(), LIMITS["call"]

    async def flood():
        while True:
            statuses[(await ann.call("ready"))["status"]] += 1

    with trio.move_on_after(2):
        async with trio.open_nursery() as nursery:
            for _ in range(20):
                nursery.start_soon(flood)
    assert statuses[429] and statuses[200] + statuses[409] <= burst + 2 * rate
    await trio.sleep(1)
    await check_unaffected(ann)


@pytest.mark.parametrize(("sent", "answer"), [(b"", b""), (b"POST /api/poll HTTP/1.1\r\n", b"HTTP/1.1 408")])
async def test_an_idle_or_slow_connection_is_closed(ann, wifi, sent, answer):
    stream = wifi.connect(ann.laptop.url, "10.0.2.1")
    await stream.send_all(sent)
    with trio.fail_after(TIMEOUT_S + 0.1):
        assert (await stream.receive_some())[:12] == answer


async def test_large_bodies_are_limited_before_they_are_parsed(ann, wifi):
    stranger = wifi.phone(ann.laptop)
    statuses = [(await stranger.http("/api/poll", b"[" * 60_000))["status"] for _ in range(4)]
    assert statuses == [400, 400, 400, 429]
    await check_unaffected(ann)


async def test_a_download_survives_a_slow_link_but_is_closed_if_it_is_not_read(ann, wifi, monkeypatch):
    async def respond(pages, path):
        return Response(body=bytes(1_000_000))

    monkeypatch.setattr(Pages, "respond", respond)
    stream = wifi.connect(ann.laptop.url, "10.0.2.1", trio.testing.lockstep_stream_pair)
    await stream.send_all(b"GET /big.png HTTP/1.1\r\nHost: 10.0.0.1\r\n\r\n")
    assert b"content-length: 1000000" in await stream.receive_some()
    for _ in range(3):
        await trio.sleep(2 * TIMEOUT_S)
        assert await stream.receive_some()
    await trio.sleep(SLICE_TIMEOUT_S + 0.1)
    assert sum([len(chunk) async for chunk in stream]) < 100_000


async def test_one_address_cannot_take_all_connections(ann, wifi):
    streams = [wifi.connect(ann.laptop.url, "10.0.2.1") for _ in range(4 * ADDRESS_CONNECTIONS_MAX)]
    await trio.sleep(0.1)
    assert (await wifi.phone(ann.laptop, "10.0.2.1").post("ping"))["status"] == 503
    await check_unaffected(ann)
    assert streams
