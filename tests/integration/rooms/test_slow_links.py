"""A game loop on links and disks that cannot carry all of its ticks."""

import random
import re
from collections import Counter

import pytest
import trio

from failover.net import message_log
from failover.raft.messages import AppendEntries
from failover.rooms import EventsMissed, Game, HostMigrated, Paused, PlayerChanged, move, tick
from tests.integration.rooms.support.links import limit_download, limit_upload
from tests.support.tiers import long

PAIR = ("Ada", "Ben")
DISRUPTIONS = (HostMigrated, Paused, PlayerChanged)


def loop(rate=10, size=5000, map_size=0, events=0):
    """Return a game whose ticks each change `size` bytes. By default, it sends 0.4 Mbit/s to each player."""

    class Noise(Game[dict]):
        id = "org.example.noise"

        def setup(self, ctx):
            return {"map": random.randbytes(map_size), "ticks": 0, "moves": 0, "at": trio.current_time()}

        @tick(rate)
        def update(self, state, ctx, dt):
            for number in range(events):
                ctx.emit(events * state["ticks"] + number)
            state.update(ticks=state["ticks"] + 1, at=trio.current_time(), noise=random.randbytes(size))

        @move
        def count(self, state, ctx) -> int:
            state["moves"] += 1
            return state["moves"]

    return Noise


async def start(party, game, *names):
    laptops = await party.match(game, *names)
    for each in laptops:
        each.events = [event for event in each.seen(object) if not isinstance(event, DISRUPTIONS)]
    return laptops


async def watch(laptop, seconds):
    """Return the ticks per second that a player sees, and the greatest age of the view."""
    laptop.seen()
    first = laptop.room.view["ticks"]
    age_s = 0.0
    for _ in range(10 * seconds):
        await trio.sleep(0.1)
        laptop.seen()
        age_s = max(age_s, trio.current_time() - laptop.room.view["at"])
    return (laptop.room.view["ticks"] - first) / seconds, age_s


def snapshots_received(laptop):
    return laptop.room._link.member._parts.snapshots.received_count


@pytest.mark.parametrize(
    ("rate", "mbit"),
    [(10, 0.6), pytest.param(10, 0.3, marks=pytest.mark.long), pytest.param(30, 0.4, marks=pytest.mark.long)],
)
async def test_a_slow_upload_slows_the_game_in_proportion(party, monkeypatch, rate, mbit):
    sends = Counter()

    def count(to, message):
        if isinstance(message, AppendEntries):
            # A snapshot cancels the queued appends, so the entries after it have to be queued again.
            (skips,) = (snapshots_received(each) for each in laptops if each.room._link.id == to)
            sends.update((to, skips, each.index) for each in message.entries)

    laptops = await start(party, loop(rate, size=50_000 // rate))
    monkeypatch.setattr(message_log, "sent", count)
    limit_upload(party, laptops[0], mbit)
    await trio.sleep(5)
    ticks_per_s, age_s = await watch(laptops[0], 6)
    assert ticks_per_s == pytest.approx(rate * mbit / 0.8, rel=0.3)
    assert age_s < 1.5
    assert sends.total() <= 1.05 * len(sends)
    assert [each.seen(*DISRUPTIONS) for each in laptops] == [[], [], []]


async def test_the_warning_names_a_slow_link_and_the_game_recovers_with_it(party, caplog):
    ada, ben = await start(party, loop(), PAIR)
    router = limit_download(party, ben, 0.25)
    await trio.sleep(8)
    (warning,) = caplog.messages
    assert re.search(r"the link to Ben is too slow for the 4[01]\d kbit/s", warning)
    router.mbit = 100
    await trio.sleep(1)
    assert (await watch(ada, 2))[0] == pytest.approx(10, abs=0.5)


@pytest.mark.parametrize(("slow", "owner"), [pytest.param(0, "this computer", marks=pytest.mark.long), (1, "Ben")])
async def test_the_warning_names_a_slow_disk(party, caplog, slow, owner):
    laptops = await start(party, loop(60, size=10), PAIR)
    with trio.move_on_after(8):
        await laptops[slow].disk.sync_every(0.8)
    (warning,) = caplog.messages
    assert f"{owner}'s disk is too slow" in warning


async def test_a_long_round_trip_and_an_ordinary_disk_do_not_slow_the_game(party):
    game = loop(60, size=10)
    ada, ben = await party.lobby(game, PAIR)
    for each in (ada, ben):
        limit_upload(party, each, 100, delay_s=0.15)
    async with trio.open_nursery() as disks:
        disks.start_soon(ben.disk.sync_every, 0.022)
        await ada.room.start()
        await trio.sleep(2)
        assert (await watch(ada, 3))[0] == pytest.approx(60, abs=1)
        disks.cancel_scope.cancel()


async def test_a_player_with_a_slow_download_skips_ahead_is_told_and_misses_nothing(party):
    game = loop(events=1)
    ada, ben, cyn = await start(party, game)
    limit_download(party, cyn, 0.2)
    for number in range(1, 5):
        reply = cyn.room.send(game.count)
        _, age_s = await watch(cyn, 3)
        assert age_s < 2.5
        assert await reply == number
    assert (await watch(ben, 2))[0] == pytest.approx(10, abs=0.5)
    assert cyn.emitted() == list(range(cyn.room.view["ticks"]))
    (event,) = cyn.seen(EventsMissed, *DISRUPTIONS)
    assert "connection to the host is too slow" in str(event)
    assert ada.seen(EventsMissed, *DISRUPTIONS) == ben.seen(EventsMissed, *DISRUPTIONS) == []


@pytest.mark.parametrize(
    "options", [*long({"map_size": 200_000}), {"events": 90, "size": 20_000}], ids=["map", "events"]
)
async def test_a_player_does_not_skip_if_that_takes_longer_or_loses_events(party, options):
    *_, cyn = await start(party, loop(**options))
    before = snapshots_received(cyn)
    router = limit_download(party, cyn, 0.15)
    assert (await watch(cyn, 3))[1] > 1.5
    router.mbit = 100
    await trio.sleep(1)
    assert (await watch(cyn, 1))[1] < 0.2
    assert snapshots_received(cyn) == before


@pytest.mark.long
async def test_a_return_from_an_outage_is_not_blamed_on_a_slow_link(party, short_log):
    *_, cyn = await start(party, loop(10, size=10))
    before = snapshots_received(cyn)
    cyn.turn_wifi_off()
    await trio.sleep(11)
    cyn.turn_wifi_on()
    await trio.sleep(4)
    assert snapshots_received(cyn) > before
    assert cyn.seen(EventsMissed) == []
