"""Whatever a call of the rules raises or leaves behind, only that call fails."""

import asyncio
import signal
import sys
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from typing import NamedTuple, Self

import pytest
import trio

from failover import WrongVersion
from failover.rooms import Game, HostMigrated, InvalidMove, LocalRoom, RoomClosed, move, saved_rooms, timer
from tests.integration.rooms.support.phones import Parlor
from tests.support.tiers import long
from tests.unit.rooms.support.driver import Driver


class Seconds(float):
    """Like NumPy's floats, this keeps its type in a sum."""

    def __radd__(self, other):
        return Seconds(other + float(self))


class Unprintable(Exception):
    def __str__(self):
        return self.missing


class Pair(NamedTuple):
    x: int
    y: int


class Square(Pair):
    def __new__(cls, side):
        return super().__new__(cls, side, side)


DEEP = Self
for _ in range(6):
    DEEP = list[DEEP] | int


@dataclass
class Nest:
    inner: DEEP


@dataclass
class World:
    steps: int = 0
    paths: set[Sequence[int]] = field(default_factory=set)
    square: Square | None = None
    nest: Nest | None = None
    extra: object = None


class Walk(Game[World]):
    id = "org.example.walk"
    min_players = 1
    join_in_progress = True

    def setup(self, ctx):
        return World()

    @move
    def step(self, world, ctx):
        world.steps += 1

    @move
    def light(self, world, ctx):
        ctx.start_timer(self.explode, 1)

    @timer
    def explode(self, world, ctx):
        world.extra = "exploded"


def walk_with(**methods):
    return type("Faulty", (Walk,), methods)


def walk_with_move(fault):
    @move
    def stumble(self, world, ctx):
        fault(world, ctx)

    return walk_with(stumble=stumble)


def raising(error):
    def fail(*args):
        raise error

    return fail


def recurse(*args):
    recurse()


def nest_annotated(world, ctx):
    world.nest = Nest([[[[[[]]]]]])
    for _ in range(30):
        world.nest = Nest([[[[[[world.nest]]]]]])


def nest_unannotated(world, ctx):
    for _ in range(5000):
        world.extra = [world.extra]


RAISING = {
    "exit": raising(SystemExit),
    "interrupt": raising(KeyboardInterrupt),
    "generator exit": raising(GeneratorExit),
    "asyncio": raising(asyncio.CancelledError),
    "group": raising(BaseExceptionGroup("", [SystemExit(), ValueError()])),
    "memory": raising(MemoryError),
    "unprintable": raising(Unprintable),
    "unprintable rejection": raising(InvalidMove(Unprintable())),
    "recursion": recurse,
}
UNSTORABLE = {
    "recipient": lambda world, ctx: ctx.emit("hello", to=replace(ctx.player, id="Ada")),
    "set item": lambda world, ctx: world.paths.add((1, 2)),
    "constructor": lambda world, ctx: setattr(world, "square", Square(3)),
    "annotated nesting": nest_annotated,
    "unannotated nesting": nest_unannotated,
}


def each_of(faults):
    return pytest.mark.parametrize("fault", faults.values(), ids=list(faults))


async def check_play_continues(laptops):
    await trio.sleep(3)
    for laptop in laptops:
        with trio.fail_after(5):
            await laptop.room.send(Walk.step)
        assert not laptop.seen(HostMigrated, RoomClosed)


@each_of(RAISING | UNSTORABLE)
async def test_a_move_that_fails_is_rejected_and_changes_nothing(fault):
    driver = Driver(walk_with_move(fault))
    assert driver.move("stumble")
    assert driver.move("step") is None
    assert driver.state == World(steps=1)


@each_of(RAISING)
@pytest.mark.parametrize("is_legacy", [False, True])
async def test_setup_and_hooks_may_fail(fault, is_legacy):
    driver = Driver(walk_with(setup=fault), starts=False, is_legacy=is_legacy)
    assert driver.apply(["start"])
    game = walk_with(on_join=fault, on_disconnect=fault, on_reconnect=fault, on_leave=fault)
    driver = Driver(game, is_legacy=is_legacy)
    driver.members("Ada", "Ben", away=["Ben"])
    driver.members("Ada", "Ben", "Cyn")
    driver.members("Ada")
    assert driver.move("step") is None


def test_a_move_is_rejected_if_the_class_of_an_argument_fails():
    @move
    def place(self, world, ctx, square: Square):
        pass

    assert "square cannot be restored: TypeError" in Driver(walk_with(place=place)).move("place", square=[1, 1])


async def test_the_duration_of_a_timer_can_be_a_subclass_of_float(party):
    game = walk_with_move(lambda world, ctx: ctx.start_timer(Walk.explode, Seconds(1)))
    laptops = await party.match(game)
    laptops[1].room.send(game.stumble)
    await check_play_continues(laptops)
    assert laptops[1].room.view.extra == "exploded"


async def test_an_exit_in_a_timer_is_logged_and_the_host_stays(party, caplog):
    @timer
    def explode(self, world, ctx):
        sys.exit("game over")

    laptops = await party.match(walk_with(explode=explode))
    await laptops[0].room.send(Walk.light)
    await check_play_continues(laptops)
    assert 'sys.exit("game over")' in caplog.text


@each_of({name: RAISING[name] for name in ("exit", "interrupt", "generator exit", "group")})
async def test_run_on_host_is_restarted_after_any_exception(party, fault):
    async def run_on_host(self, host):
        await host.send(0, Walk.step)
        fault()

    laptops = await party.match(walk_with(run_on_host=run_on_host), ["Ada"])
    await check_play_continues(laptops)
    assert laptops[0].room.view.steps > 2


@pytest.mark.parametrize("call", [*long(("send", 0, Walk.step)), ("sleep", 0.001)], ids=["send", "sleep"])
async def test_recursion_in_run_on_host_does_not_overflow_inside_the_library(party, caplog, call):
    async def run_on_host(self, host, depth=0):
        if depth > sys.getrecursionlimit() - 300:
            await getattr(host, call[0])(*call[1:])
        await run_on_host(self, host, depth + 1)

    await check_play_continues(await party.match(walk_with(run_on_host=run_on_host), ["Ada", "Ben"]))
    failures = {(each.args, each.exc_info[0]) for each in caplog.records if each.exc_info}
    assert failures == {(("Faulty.run_on_host",), RecursionError)}


async def test_canceling_run_on_host_is_not_a_failure(party, caplog):
    async def run_on_host(self, host):
        async with trio.open_nursery() as nursery:
            nursery.start_soon(trio.sleep_forever)

    (ada,) = await party.match(walk_with(run_on_host=run_on_host), ["Ada"])
    await ada.close()
    assert "raised" not in caplog.text


@pytest.mark.parametrize("method", ["view", "actions"])
async def test_an_exit_while_serving_a_guest_only_causes_a_notice(wifi, method):
    screen = await wifi.screen("TV", game=type("Faulty", (Parlor,), {method: RAISING["exit"]}))
    phone = await wifi.guest(screen, "Gus")
    await screen.room.start()
    assert (await phone.look())["notice"].startswith(f"Bug in Faulty.{method}")
    assert (await phone.move("say", word="hello"))["value"] == 1


@each_of({name: RAISING[name] for name in ("exit", "unprintable")})
async def test_any_failure_of_migrate_leaves_the_saved_room_usable(party, fault):
    (ada,) = await party.match(Walk, ["Ada"])
    await ada.close()
    with trio.fail_after(60), pytest.raises(WrongVersion, match=r"Faulty\.migrate raised"):
        await party.open(walk_with(version=2, migrate=fault), "Ada", saved_rooms(Walk)[0])
    assert (await party.open(Walk, "Ada", saved_rooms(Walk)[0])).room.view == World()


def test_a_local_room_raises_an_exit_to_the_test():
    game = walk_with_move(RAISING["exit"])
    with pytest.raises(SystemExit):
        LocalRoom(game, ["Ada"]).send(0, game.stumble)


@pytest.mark.parametrize("is_in_trio", [False, True])
@pytest.mark.parametrize(
    ("handler", "expected"), [(signal.default_int_handler, KeyboardInterrupt), (lambda *_: sys.exit(), SystemExit)]
)
def test_a_signal_during_a_move_still_stops_the_program(handler, expected, is_in_trio):
    driver = Driver(walk_with_move(lambda world, ctx: signal.raise_signal(signal.SIGINT)))

    async def main():
        driver.move("stumble")

    previous = signal.signal(signal.SIGINT, handler)
    try:
        with pytest.raises(expected):
            trio.run(main) if is_in_trio else driver.move("stumble")
    finally:
        signal.signal(signal.SIGINT, previous)
