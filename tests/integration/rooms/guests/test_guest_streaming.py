"""In a streamed game, a phone follows the ticks, and is answered only when there is something new for it."""

import itertools

import pytest
import trio

from failover.rooms.guests.report import Reporter
from tests.integration.rooms.support.phones import Runners
from tests.support.tiers import long


class Page:
    """Polls as `failover.js` does, and keeps the responses."""

    def __init__(self, phone):
        self.phone = phone
        self.responses = []

    async def follow(self):
        phone = self.phone
        while True:
            response = await phone.post("poll", revision=phone.revision, event=phone.event)
            self.responses.append(response)
            if response["status"] != 200:
                return
            assert "state" in response or response["revision"] == phone.revision
            phone.revision = response["revision"]
            phone.event = response.get("event", phone.event)
            phone.state = response.get("state", phone.state)

    async def during(self, seconds):
        self.responses = []
        await trio.sleep(seconds)
        return self.responses

    async def await_heartbeat(self):
        while not await self.during(0.01):
            pass


async def start(wifi, laptop, count=2):
    """Start a match in which only the first phone's view changes."""
    pages = [Page(await wifi.guest(laptop, f"Guest {each}", stays_awake=False)) for each in range(count)]
    await laptop.room.start()
    await pages[0].phone.move("run")
    for page in pages:
        wifi.party.nursery.start_soon(page.follow)
    await trio.sleep(0.3)
    return pages


@pytest.mark.parametrize("gateway", [*long(0), 1], ids=["host", "follower"])
async def test_a_phone_follows_the_ticks_and_one_whose_view_is_still_gets_only_heartbeats(wifi, gateway):
    runner, idler = await start(wifi, (await wifi.screens(2, Runners))[gateway])
    idler.responses.clear()
    views = [each["state"]["view"] for each in await runner.during(3)]
    assert 80 <= len(views) <= 91
    assert all(before < after for before, after in itertools.pairwise(views))
    assert 2 <= len(idler.responses) <= 3
    assert not any(each["has_missed_events"] for each in idler.responses)


async def test_a_quiet_room_sends_heartbeats_without_a_state(wifi):
    [tv] = await wifi.screens(1, Runners)
    runner, _ = await start(wifi, tv)
    await runner.phone.move("run", speed=0)
    await trio.sleep(2)
    assert {"state" in each for each in await runner.during(3)} == {False}


@pytest.mark.parametrize("change", ["event", "timer", "player", "kick"])
async def test_a_change_outside_the_view_does_not_wait_for_the_heartbeat(wifi, change):
    [tv] = await wifi.screens(1, Runners)
    runner, idler = await start(wifi, tv)
    await idler.await_heartbeat()
    idler.responses.clear()
    match change:
        case "event":
            await runner.phone.move("shout")
        case "timer":
            await runner.phone.move("wind")
        case "player":
            await runner.phone.call("leave")
        case "kick":
            await tv.room.kick("Guest 1")
    await trio.sleep(0.1)
    assert len(idler.responses) == 1


async def test_a_pause_does_not_wait_for_the_heartbeat(wifi):
    host, other = await wifi.screens(2, Runners)
    _, idler = await start(wifi, other)
    host.turn_wifi_off()
    await other.until(lambda room: room.is_paused)
    await trio.sleep(0.01)
    assert idler.responses[-1]["is_paused"]


async def test_a_poll_reaches_the_revision_of_a_repeated_call_at_once(wifi):
    [tv] = await wifi.screens(1, Runners)
    _, idler = await start(wifi, tv)
    await idler.phone.move("run", speed=0)
    await trio.sleep(0.6)
    known = idler.phone.revision
    response = await idler.phone.repeat("run", speed=0)
    await trio.sleep(0.01)
    assert idler.phone.revision >= response["revision"] > known


async def test_a_phone_whose_view_is_undone_continues_on_another_gateway_with_its_move(wifi):
    host, other, _ = await wifi.screens(3, Runners)
    phone = await wifi.guest(host, "Ann", stays_awake=False)
    await host.room.start()
    await phone.move("run")
    await trio.sleep(1)
    before = (await phone.look())["view"]
    host.turn_wifi_off()
    await trio.sleep(0.15)
    undone = await phone.poll(wait=False)
    assert undone["state"]["view"] > before + 3
    phone.laptop = other
    response = await phone.post("poll", revision=phone.revision, confirmed=phone.number)
    assert response["state"]["view"] < undone["state"]["view"]
    assert "has_lost_moves" not in response
    assert (await phone.call("move", move="shout", match=1, basis=undone["basis"]))["rejected"] is None
    page = Page(phone)
    wifi.party.nursery.start_soon(page.follow)
    assert len(await page.during(1)) > 20


@pytest.mark.parametrize(("view_s", "views_max"), [(0, 140), (0.005, 50)])
async def test_many_phones_share_a_bounded_number_of_views(wifi, monkeypatch, view_s, views_max):
    [tv] = await wifi.screens(1, Runners)
    runner, *_ = await start(wifi, tv, 12)
    private_part = Reporter._private_part
    computed = []

    def compute(reporter, room, guest):
        computed.append(guest.id)
        trio.lowlevel.current_clock().jump(view_s)
        return private_part(reporter, room, guest)

    monkeypatch.setattr(Reporter, "_private_part", compute)
    assert len(await runner.during(2)) >= 4
    assert len(computed) <= 2 * views_max
    assert len(set(computed)) == 12
