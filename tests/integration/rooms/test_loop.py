"""Ticks, timers and the clock in whole rooms, with slow links, slow rules and failing computers."""

import itertools
import random
from types import SimpleNamespace

import pytest
import trio

from failover import Member, NetSettings, Settings
from failover.rooms import (
    EventsMissed,
    Game,
    GameEvent,
    RulesFailed,
    Split,
    adapter,
    move,
    saved_rooms,
    static,
    tick,
    timer,
)
from failover.rooms.host import loop_times
from failover.rooms.host.backlog import IN_FLIGHT_MAX
from failover.testing import simulate
from tests.support.tiers import long, seeds_until
from tests.unit.rooms.support.loops import Idle, Runner, Track

PAIR = ("Ada", "Ben")


def compute_for(seconds):
    trio.lowlevel.current_clock().jump(seconds)


async def frames(laptop, seconds):
    """Return the tick that each frame shows."""
    shown = []
    for _ in range(round(59 * seconds)):
        await trio.sleep(1 / 59)
        laptop.seen()
        shown.append(laptop.room.view.ticks)
    return shown


def steps(shown):
    return {later - earlier for earlier, later in itertools.pairwise(shown)}


def separate(party):
    addresses = [each.transport.address for each in party.laptops]
    party.air.blocked = set(map(frozenset, itertools.combinations(addresses, 2)))


async def resume(party, game, laptop):
    saved = next(each for each in saved_rooms(game) if each.name == laptop.room.player.name)
    return await party.open(game, saved.name, saved, at=laptop.transport.address)


class TimerLoop(Idle):
    def setup(self, ctx):
        ctx.start_timer(self.step, 1 / 60)
        return Track()

    @timer
    def step(self, track, ctx):
        ctx.start_timer(self.step, 1 / 60)
        Runner.update(self, track, ctx, 1 / 60)


class Walker(Runner):
    """A cheaper loop for the tests in which the tick rate does not matter."""

    @tick(10)
    def update(self, track, ctx, dt):
        Runner.update(self, track, ctx, dt)


class Crowd(Runner):
    """Each tick needs three datagrams."""

    @tick(60)
    def update(self, track, ctx, dt):
        track.ticks += 1
        rng = random.Random(track.ticks)
        track.alarms = [rng.random() for _ in range(300)]


@pytest.mark.parametrize("game", [*long(TimerLoop), Runner, *long(Crowd)])
async def test_a_slow_link_delays_a_loop_but_keeps_its_rate(party, game):
    ada = await party.open(game, "Ada", settings=Settings(net=NetSettings.emulating("hotspot", seed=1)))
    ben = await party.open(
        game, "Ben", ada.room.ticket, settings=Settings(net=NetSettings.emulating("hotspot", seed=2))
    )
    await ada.room.start()
    await trio.sleep(2)
    shown = await frames(ben, 10)
    assert shown[-1] - shown[0] == pytest.approx(600, abs=12)
    assert len(set(shown)) > 400  # one state for each round trip would be about 200


async def test_a_migration_causes_no_burst_and_releases_the_old_hosts_keys(party, nursery):
    ada, ben, cyn = await party.match(Runner)
    ada.room.publish(1)
    ben.room.publish(2)
    await cyn.until(lambda room: room.view.held == {0: 1, 1: 2})
    assert cyn.room.host_name == "Ada"
    nursery.start_soon(ada.crash)
    shown = await frames(cyn, 5)
    assert steps(shown) <= {0, 1, 2, 3}
    assert shown[-1] - shown[0] > 200
    assert cyn.room.view.held == {1: 2}
    assert cyn.room.host_name == ("Cyn" if cyn.room.is_host else "Ben")

    await ada.closed.wait()
    party.air.blocked = set()
    await resume(party, Runner, ada)
    await cyn.until(lambda room: room.players[0].is_connected)
    await frames(cyn, 1)
    assert cyn.room.view.held == {1: 2}


async def test_a_host_that_is_cut_off_shows_nothing_new_and_does_not_run_far_ahead(party):
    ada, _ = await party.match(Runner, PAIR)
    separate(party)
    await trio.sleep(0.05)
    (stuck_at,) = set(await frames(ada, 3))
    party.air.blocked = set()
    await ada.until(lambda room: room.view.ticks > stuck_at)
    assert ada.room.view.ticks <= stuck_at + IN_FLIGHT_MAX + 2


@pytest.mark.parametrize("base", [Runner, TimerLoop])
async def test_a_slow_loop_serves_moves_and_warns_once(party, caplog, base):
    calls = []
    name = "update" if base is Runner else "step"

    def slow(self, track, ctx, *dt):
        getattr(base, name)(self, track, ctx, *dt)
        calls.append(ctx.time)
        compute_for(0.025)

    def step(self, track, ctx):
        slow(self, track, ctx)

    game = type("Slow", (base,), {name: tick(60)(slow) if base is Runner else timer(step)})
    (ada,) = await party.match(game, ["Ada"])
    for _ in range(10):
        await trio.sleep(0.5)
        sent_at = len(calls)
        assert await ada.room.send(game.count) - sent_at <= 2
    (warning,) = caplog.messages
    assert f"skipped some calls of Slow.{name}: Slow.{name} takes 25 ms" in warning


async def test_the_warning_names_the_largest_attribute_of_a_slow_state(party, caplog, monkeypatch):
    class Tile:
        pass

    class Level(Runner):
        state_types = (adapter(Tile, dump=lambda tile: compute_for(0.001), load=lambda _: Tile()),)

        def setup(self, ctx):
            track = Track()
            track.tiles = [Tile() for _ in range(30)]
            return track

    clocks = SimpleNamespace(thread_time=trio.current_time, process_time=trio.current_time)
    monkeypatch.setattr(loop_times, "time", clocks)
    await party.match(Level, ["Ada"])
    await trio.sleep(5)
    (warning,) = caplog.messages
    assert "takes 30 ms each time; state.tiles makes up" in warning
    assert 'Track, "tiles") to state_types' in warning


async def test_the_warning_distinguishes_a_busy_computer_a_busy_thread_and_a_slow_move(party, caplog, monkeypatch):
    class Thinker(Runner):
        @move
        def think(self, track, ctx):
            compute_for(0.2)

    async def stall(times):
        for _ in range(times):
            compute_for(0.2)
            await trio.sleep(0.01)
        await trio.sleep(3)

    monkeypatch.setattr(loop_times, "_time_of_other_threads", lambda: 0.0)
    (ada,) = await party.match(Thinker, ["Ada"])
    await trio.sleep(2)
    await stall(1)
    assert not caplog.messages
    await stall(10)
    for _ in range(10):
        await ada.room.send(Thinker.think)
    await trio.sleep(3)
    monkeypatch.setattr(loop_times, "_time_of_other_threads", trio.current_time)
    await stall(10)
    computer, rules, thread = caplog.messages
    assert "this computer is too busy" in computer
    assert "Thinker.think takes 200 ms" in rules
    assert "the game's own thread" in thread


async def test_a_static_level_keeps_its_changes_through_a_migration(party):
    class Quarry(Runner):
        state_types = (static(Track, "alarms"),)

        @move
        def dig(self, track, ctx):
            track.alarms.append(1.0)

    ada, ben, cyn = await party.match(Quarry)
    await cyn.room.send(Quarry.dig)
    await ben.until(lambda room: room.view.alarms)
    before = ben.room.view
    await ada.crash()
    await frames(ben, 3)
    assert ben.room.view.ticks > before.ticks + 60 and ben.room.view.alarms is before.alarms
    await cyn.room.send(Quarry.dig)
    await ben.until(lambda room: room.view.alarms == [1.0, 1.0])
    assert before.alarms == [1.0]


async def test_a_long_tick_that_fits_its_period_keeps_its_rate(party):
    class Economy(Runner):
        @tick(2)
        def update(self, track, ctx, dt):
            track.ticks += 1
            compute_for(0.3)

    (ada,) = await party.match(Economy, ["Ada"])
    await trio.sleep(10)
    assert await ada.room.send(Economy.count) == pytest.approx(20, abs=1)


async def test_a_host_that_was_stalled_catches_up_by_a_few_ticks(party):
    (ada,) = await party.match(Runner, ["Ada"])
    before = await ada.room.send(Runner.count)
    compute_for(10)
    await trio.sleep(0.5)
    assert await ada.room.send(Runner.count) - before == pytest.approx(35, abs=1)


async def test_an_exception_undoes_one_tick_and_only_a_lasting_one_reaches_the_players(party, caplog):
    class Fragile(Runner):
        state_types = (Track,)

        @tick(60)
        def update(self, track, ctx, dt):
            track.ticks += 1
            if ctx.live.get(1):
                track.alarms.append(0.0)
                raise SystemExit

    ada, ben = await party.match(Fragile, PAIR)
    for seconds, events in ((0.2, []), (3, [RulesFailed("Fragile.update")])):
        ben.room.publish(1)
        await trio.sleep(seconds)
        ben.room.publish(0)
        assert len(set(await frames(ben, 0.5))) > 20
        assert ben.room.view.alarms == []
        assert ada.seen(RulesFailed) == ben.seen(RulesFailed) == events
    assert caplog.messages == ["Fragile.update raised an exception; the room stays open"]


@pytest.mark.parametrize("types", [None, [Track]])
async def test_a_tick_that_changes_nothing_costs_no_log_entry(party, types):
    seen = []

    class Still(Runner):
        state_types = types

        @tick(60)
        def update(self, track, ctx, dt):
            seen.append(ctx.live.get(0))

    (ada,) = await party.match(Still, ["Ada"])
    before = ada.room._link.member.state.index
    ada.room.publish(3)
    await trio.sleep(3)
    assert seen.count(3) == pytest.approx(180, abs=1)
    assert ada.room._link.member.state.index == before


async def test_a_migration_does_not_restart_a_fuse_that_an_idle_tick_is_watching(party):
    class Fuse(Runner):
        def setup(self, ctx):
            return Track(time=ctx.time + 10)

        @tick(20)
        def update(self, track, ctx, dt):
            if ctx.time >= track.time:
                ctx.end()

    ada, ben, _ = await party.match(Fuse)
    await trio.sleep(8)
    party.air.lose(ada.transport.address)
    await trio.sleep(5)
    ben.seen()
    assert ben.room.phase == "over"


async def test_a_loop_keeps_a_short_log(party):
    (ada,) = await party.match(Runner, ["Ada"])
    await trio.sleep(30)
    log = ada.room._link.member._node.parts.engine.with_core(lambda core, now: core.log)
    assert log.last_index - log.base_index <= 610 < log.base_index


async def test_a_slow_setup_does_not_use_up_the_turn_that_it_starts(party):
    class Generated(Idle):
        def setup(self, ctx):
            ctx.start_timer(self.ring, 5)
            compute_for(6)
            return Track()

    (ada,) = await party.match(Generated, ["Ada"])
    await trio.sleep(4)
    assert ada.room.time_left(Generated.ring) == pytest.approx(1, abs=0.1)
    await ada.until(lambda room: room.view.alarms)


async def test_a_stopped_clock_stays_stopped_through_a_migration(party):
    ada, ben, _ = await party.match(Runner)
    await ben.room.send(Runner.set_alarm, 2)
    await ben.room.send(Runner.pause)
    ticks = ben.room.view.ticks
    left = ben.room.time_left(Runner.ring)
    await ada.crash()
    await trio.sleep(6)
    assert await ben.room.send(Runner.count) == ticks
    assert ben.room.is_clock_stopped and ben.room.time_left(Runner.ring) == left
    await ben.room.send(Runner.unpause)
    await trio.sleep(2.1)
    assert await ben.room.send(Runner.count) - ticks == pytest.approx(126, abs=2)
    assert len(ben.room.view.alarms) == 1


class Patient(Runner):
    stop_clock_on_resume = True


@pytest.mark.parametrize("game", [Patient, Runner])
async def test_a_resumed_match_waits_if_the_game_asks_for_it(party, game):
    ada, ben = await party.match(game, PAIR)
    await ada.close()
    assert len(set(await frames(ben, 1))) > 50  # a migration is not a resume
    await ben.close()
    ben = await resume(party, game, ben)
    await ben.until(lambda room: room.view)
    assert (len(set(await frames(ben, 1))) == 1) == ben.room.is_clock_stopped == (game is Patient)
    await ben.room.send(game.unpause)
    assert len(set(await frames(ben, 1))) > 50


@pytest.mark.parametrize("steering", [(), (0,), (1,), (0, 1)])
async def test_ticks_are_play_only_if_they_use_changed_input(party, short_log, steering):
    class Logged(Runner):
        @tick(10)
        def update(self, track, ctx, dt):
            super().update(track, ctx, dt)
            track.alarms = sorted({*track.alarms, *ctx.live.values()})

    laptops = await party.match(Logged, PAIR)
    if not steering:
        await trio.sleep(11)  # the log is compacted before the last shared input
    for laptop in laptops:
        laptop.room.publish(1)
    await trio.sleep(1)
    separate(party)
    for seat, laptop in enumerate(laptops):
        await laptop.until(lambda room: room.is_paused)
        if seat in steering:
            laptop.room.publish(2)
        await laptop.room.continue_alone()
    await trio.sleep(1)
    for laptop in laptops:
        laptop.room.publish(1)
    await trio.sleep(12)  # the input is now only in a snapshot
    party.air.blocked = set()
    for laptop in laptops:
        await laptop.until(lambda room: room.is_split or len(room.view.held) == 2)
        assert bool(laptop.seen(Split)) == (len(steering) == 2)
        assert (2 in laptop.room.view.alarms) == bool(steering)


@pytest.mark.parametrize("restarts", [*long(False), True])
async def test_ticks_alone_cause_no_split_after_the_term_of_the_fork_was_compacted(party, short_log, restarts):
    ada, *others = await party.match(Walker)
    party.air.cut.add(ada.transport.address)
    await ada.until(lambda room: room.is_paused)
    await ada.room.continue_alone()
    await trio.sleep(12)
    if restarts:
        for number, laptop in enumerate(others):
            await laptop.close()
            others[number] = await resume(party, Walker, laptop)
            await trio.sleep(2)
    party.air.cut.clear()
    for laptop in (ada, *others):
        await laptop.until(lambda room: room.is_split or all(each.is_connected for each in room.players))
        assert not laptop.seen(Split)


async def test_a_quick_restart_releases_a_key_even_if_the_first_message_is_lost(party, monkeypatch):
    ada, _, cyn = await party.match(Walker)
    cyn.room.publish(1)
    await ada.until(lambda room: room.view.held)
    await cyn.crash()
    with monkeypatch.context() as patch:
        patch.setattr(Member, "send_unreliable", lambda *arguments: None)
        await resume(party, Walker, cyn)
        await trio.sleep(0.1)
    await ada.until(lambda room: room.players[2].is_connected and not room.view.held)


async def test_a_phone_sees_a_stopped_clock_and_a_failed_timer(wifi):
    class Broken(Idle):
        guests = True

        @timer
        def ring(self, track, ctx):
            raise KeyError("secret")

    ann = await wifi.guest(await wifi.screen("TV", game=Broken), "Ann", stays_awake=False)
    await ann.laptop.room.start()
    await ann.poll(wait=False)
    await ann.move("set_alarm", seconds=0)
    await ann.move("pause")
    news = await ann.poll(wait=False)
    assert news["state"]["is_clock_stopped"]
    assert (news["events"], news["failures"]) == ([], [str(RulesFailed("Broken.ring"))])


class Chain(Game[list[int]]):
    """Each tick has a number and a random mark, so a tick that is run again cannot pass for the first one."""

    id = "org.example.chain"

    def setup(self, ctx):
        return [0, 0, 0]

    @tick(30)
    def update(self, state, ctx, dt):
        number, previous, _ = state
        state[:] = number + 1, ctx.random.getrandbits(40), sum(ctx.live.values())
        ctx.emit([state[0], state[1], previous])


def check_chain(seed, **options):
    marks = {0: 0}
    shown = {}
    announced = {}

    def play(room, rng):
        room.publish(rng.randrange(3))
        for event in room.poll():
            if isinstance(event, EventsMissed):
                announced.pop(room, None)
            elif isinstance(event, GameEvent):
                number, mark, previous = event.value
                assert announced.get(room, number - 1) == number - 1, "a tick was skipped or repeated"
                assert (marks.setdefault(number - 1, previous), marks.setdefault(number, mark)) == (previous, mark)
                announced[room] = number
        number, mark, _ = room.view
        assert number >= shown.get(room.player.name, 0) and marks.setdefault(number, mark) == mark, "undone"
        shown[room.player.name] = number

    simulate(Chain, play=play, seeds=[seed], **options)
    return max(marks)


@pytest.mark.parametrize(
    ("members", "runs"),
    [(2, 1), pytest.param(2, 3, marks=pytest.mark.long), pytest.param(3, 3, marks=pytest.mark.long)],
)
def test_under_faults_no_player_sees_a_tick_undone_or_applied_twice(members, runs):
    ticks = {}
    for seed in seeds_until(lambda: sum(ticks.values()) > 200, range(3), at_least=runs):
        ticks[seed] = check_chain(seed, members=members)
    assert sum(ticks.values()) > 200
