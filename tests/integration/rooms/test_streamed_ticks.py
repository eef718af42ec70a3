"""What `@tick(60, stream=True)` shows early, what it commits, and what a new host continues from."""

import itertools
import random
from contextlib import suppress

import pytest
import trio

from failover import FailoverError, open_witness
from failover.rooms import EventsMissed, GameEvent, Split, move, saved_rooms, tick
from failover.worlds.annotated.conversion import encode
from tests.integration.rooms.support.links import limit_download, limit_upload
from tests.support.world import virtual_surroundings
from tests.unit.rooms.support.loops import Runner

PAIR = ("Ada", "Ben")


class Streamed(Runner):
    join_in_progress = True

    @tick(60, stream=True)
    def update(self, track, ctx, dt):
        Runner.update(self, track, ctx, dt)

    @move
    def mark(self, track, ctx):
        track.alarms.append(-1.0)
        ctx.emit("marked")


class Noisy(Streamed):
    @tick(60, stream=True)
    def update(self, track, ctx, dt):
        Runner.update(self, track, ctx, dt)
        ctx.emit(track.ticks)


def shown(laptop):
    laptop.seen()
    return laptop.room.view.ticks


def log_of(laptop):
    return laptop.room._link.member.state


def committed(laptop):
    return laptop.room._schema.load(log_of(laptop).room)


async def frames(laptop, seconds):
    ticks = []
    for _ in range(round(59 * seconds)):
        await trio.sleep(1 / 59)
        ticks.append(shown(laptop))
    return ticks


def steps(ticks):
    return {later - earlier for earlier, later in itertools.pairwise(ticks)}


async def until_unlogged(laptop, counts):
    while shown(laptop) - committed(laptop).ticks not in counts:  # noqa: ASYNC110
        await trio.sleep(0.005)


@pytest.mark.parametrize(
    ("game", "entries_per_s"), [pytest.param(Streamed, 3.3, marks=pytest.mark.long), (Noisy, 5)]
)
async def test_every_tick_is_shown_and_only_a_few_are_logged(party, game, entries_per_s):
    _, ben, _ = await party.match(game)
    await trio.sleep(1)
    index = log_of(ben).index
    assert len(set(await frames(ben, 4))) > 4 * 57
    assert log_of(ben).index - index == pytest.approx(4 * entries_per_s, abs=1.5)
    assert ben.room.view_time == ben.room.view.time


async def test_the_view_runs_a_second_ahead_of_replies_events_and_results(party):
    ada, ben = await party.match(Streamed, PAIR)
    await until_unlogged(ben, [2])
    ben.disk.hang()
    reply = ada.room.send(Streamed.mark)
    assert len(set(await frames(ben, 0.6))) > 32
    assert ben.room.view.alarms == [-1]
    await trio.sleep(1)
    assert 55 <= shown(ben) - committed(ada).ticks <= 63
    ada.room.send(Streamed.finish)
    await trio.sleep(0.1)
    assert not reply.done()
    assert ada.emitted() == ben.emitted() == []
    assert ada.room.phase == ben.room.phase == "playing"

    ben.disk.repair()
    await ben.until(lambda room: room.phase == "over")
    assert ben.emitted() == ["marked"]
    assert ben.room.view.alarms == [-1]


async def test_a_rare_event_does_not_wait_for_the_next_checkpoint(party):
    class Rare(Streamed):
        @tick(60, stream=True)
        def update(self, track, ctx, dt):
            track.ticks += 1
            if track.ticks % 50 in (20, 22):
                ctx.emit(track.ticks)

    _, ben, _ = await party.match(Rare)
    delays = []
    while len(delays) < 6:
        await trio.sleep(1 / 60)
        delays += [ben.room.view.ticks - each.value for each in ben.room.poll() if isinstance(each, GameEvent)]
    assert max(delays) <= 2


async def test_a_new_host_continues_from_the_newest_tick_and_its_time(party, nursery):
    ada, _, cyn = await party.match(Streamed)
    await until_unlogged(cyn, [12])
    nursery.start_soon(ada.crash)
    ticks, times = [], []
    for _ in range(300):
        ticks += await frames(cyn, 0.02)
        times.append(cyn.room.view_time)
    assert steps(ticks) <= {0, 1, 2, 3}
    assert ticks[-1] - ticks[0] > 200
    assert times == sorted(times)


async def test_events_from_every_tick_arrive_once_and_in_order_across_a_migration(party):
    ada, _, cyn = await party.match(Noisy)
    await until_unlogged(cyn, [8])
    await ada.crash()
    await cyn.until(lambda room: room.view.ticks > 200)
    emitted = cyn.emitted()
    assert len(emitted) > 180
    assert emitted == list(range(1, len(emitted) + 1))


@pytest.mark.parametrize("names", [["Ada"], PAIR])
async def test_a_host_that_quits_commits_the_last_tick_that_was_shown(party, names):
    ada, *others = await party.match(Noisy, names)
    await until_unlogged(ada, [6])
    last = shown(ada)
    await ada.close()
    successor = others[0] if others else await party.open(Noisy, "Ada", saved_rooms(Noisy)[0])
    assert committed(successor).ticks >= last
    assert max(ada.emitted()) >= last


async def test_the_last_tick_is_committed_when_the_world_goes_quiet(party):
    class Brief(Streamed):
        @tick(60, stream=True)
        def update(self, track, ctx, dt):
            track.ticks = min(track.ticks + 1, 25)

    _, ben = await party.match(Brief, PAIR)
    await trio.sleep(1)
    index = log_of(ben).index
    assert committed(ben).ticks == 25
    await trio.sleep(3)
    assert log_of(ben).index == index


async def test_a_view_never_has_a_seat_that_the_players_lack(party, nursery):
    class Counting(Streamed):
        @tick(60, stream=True)
        def update(self, track, ctx, dt):
            track.ticks += 1
            track.held = {each.seat: 0 for each in ctx.players}

    ada, ben = await party.match(Counting, PAIR)
    limit_upload(party, ada, 100, delay_s=0.08)
    await ben.until(lambda room: room.view.held)
    nursery.start_soon(party.open, Counting, "Cyn", ada.room.ticket)
    while len(party.laptops) < 3 or len(ben.room.players) < 3:
        await frames(ben, 0.02)
        assert len(ben.room.view.held) <= len(ben.room.players)


async def test_a_bot_sees_the_streamed_ticks(party):
    seen = []

    class WithBot(Streamed):
        async def run_on_host(self, host):
            while True:
                await host.sleep(0.05)
                seen.append(host.state.ticks)

    await party.match(WithBot, ["Ada"])
    await trio.sleep(1)
    assert min(steps(seen)) > 0


async def test_a_tick_without_the_option_is_committed_at_once_beside_a_streamed_one(party):
    class Mixed(Streamed):
        @tick(2)
        def pay(self, track, ctx, dt):
            track.alarms.append(ctx.time)

    (ada,) = await party.match(Mixed, ["Ada"])
    for _ in range(100):
        await frames(ada, 0.02)
        assert len(committed(ada).alarms) >= len(ada.room.view.alarms)
    assert ada.room.view.alarms


async def tap(laptop):
    """Press and release a key between two checkpoints."""
    await until_unlogged(laptop, [2])
    for value in (1, 0):
        laptop.room.publish(value)
        await trio.sleep(0.05)


@pytest.mark.parametrize("is_logged", [False, True])
async def test_a_tap_is_play_only_once_a_checkpoint_covers_it(party, is_logged):
    _, ben, cyn = await party.match(Streamed)
    cyn.room.publish(0)
    await trio.sleep(1)
    await tap(cyn)
    party.air.cut.add(cyn.transport.address)
    await cyn.until(lambda room: room.is_paused)
    await cyn.room.continue_alone()
    await trio.sleep(1)
    if is_logged:
        await tap(cyn)
    await ben.room.send(Streamed.mark)
    await trio.sleep(5)
    party.air.cut.clear()
    await cyn.until(lambda room: room.is_split or room.view.alarms)
    assert bool(cyn.seen(Split)) == is_logged


async def test_a_host_whose_rules_do_not_stream_ends_the_branch(party):
    ada = await party.open(Streamed, "Ada")
    await ada.room.start()
    assert log_of(ada).room.branch
    await ada.close()
    ada = await party.open(Runner, "Ada", saved_rooms(Runner)[0])
    assert not log_of(ada).room.branch


async def test_a_streamed_move_that_the_cluster_skips_is_not_kept(party):
    """The library skips Cyn's last moves, because her removal is ahead of them in the log."""
    ada, ben, cyn, _ = await party.match(Noisy, ["Ada", "Ben", "Cyn", "Dev"])
    limit_upload(party, ada, 100, delay_s=0.04)
    member = cyn.room._link.member

    async def keep_marking():
        with suppress(FailoverError):
            while True:
                await member.request(encode(["move", 1, "mark", encode({})]))

    async with trio.open_nursery() as nursery:
        for _ in range(4):
            nursery.start_soon(keep_marking)
            await trio.sleep(0.01)
        await ada.room.kick("Cyn")
    await ben.room.send(Noisy.finish)
    assert log_of(ben).last_rejected
    emitted = ben.emitted()
    assert len(ben.room.view.alarms) == emitted.count("marked")
    assert [each for each in emitted if each != "marked"] == list(range(1, shown(ben) + 1))


class Bulky(Streamed):
    @tick(60, stream=True)
    def update(self, track, ctx, dt):
        track.ticks += 1
        ctx.emit(random.Random(track.ticks).randbytes(2000))


async def test_events_that_exceed_the_upload_slow_the_game_without_long_freezes(party):
    ada, _ = await party.match(Bulky, PAIR)
    limit_upload(party, ada, 0.5)
    await trio.sleep(4)
    ticks = await frames(ada, 5)
    assert max(map(ticks.count, ticks)) < 45
    assert ticks[-1] - ticks[0] > 5 * 15


async def test_a_view_does_not_run_away_from_a_slow_players_events(party):
    _, _, cyn = await party.match(Bulky)
    limit_download(party, cyn, 0.6)
    for _ in range(7):
        await trio.sleep(1)
        assert shown(cyn) - len(cyn.emitted()) < 110
    assert cyn.seen(EventsMissed) == [EventsMissed(is_link_slow=True)]


async def test_the_view_and_its_time_restart_together(party):
    ada, ben = await party.match(Streamed, PAIR)
    limit_upload(party, ada, 100, delay_s=0.1)
    await ben.room.send(Streamed.pause)
    ada.room.send(Streamed.unpause)
    for _ in range(30):
        await frames(ben, 0.02)
        assert ben.room.view_time >= ben.room.view.time
    assert not ben.room.is_clock_stopped


async def test_a_new_hosts_ticks_are_shown_before_its_first_change_is_committed(party):
    ada, ben, cyn = await party.match(Streamed)
    for each in (ben, cyn):
        limit_upload(party, each, 100, delay_s=0.04)
    await trio.sleep(2)
    party.air.lose(ada.transport.address)
    *_, last = await frames(cyn, 0.05)
    branch = log_of(cyn).room.branch
    while shown(cyn) <= last:
        await frames(cyn, 0.02)
    assert log_of(cyn).room.branch == branch


@pytest.mark.parametrize("has_hook", [False, True])
async def test_a_disconnection_holds_the_view_only_if_a_hook_changes_the_state(party, has_hook):
    class Hooked(Streamed):
        def on_disconnect(self, track, ctx):
            track.alarms.append(ctx.time)

    ada, _, cyn = await party.match(Hooked if has_hook else Streamed)
    limit_upload(party, ada, 100, delay_s=0.1)
    party.air.lose(cyn.transport.address)
    ticks = []
    while ada.room.players[2].is_connected:
        assert not ada.room.view.alarms
        ticks += await frames(ada, 0.02)
    assert (max(steps(ticks)) > 3) == has_hook


async def test_a_former_host_whose_disk_is_full_is_not_told_that_its_link_is_slow(party):
    ada, _ = await party.match(Streamed, PAIR)
    network = {"transport": party.air.transport(), "surroundings": virtual_surroundings()}
    async with open_witness(storage=None, ticket=ada.room.ticket, **network):
        await ada.until(lambda room: room.failures_survived == 1)
        ada.disk.fill()
        await trio.sleep(9)
        last = shown(ada)
        assert ada.room.is_paused
        ada.disk.repair()
        await trio.sleep(3)
        assert shown(ada) > last
        assert ada.seen(EventsMissed) == []
