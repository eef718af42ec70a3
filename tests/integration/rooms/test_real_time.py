"""Live values, and moves that are sent together."""

import itertools
import statistics

import pytest
import trio

from failover import NetSettings, Settings, UsageError
from failover.rooms import InvalidMove, LocalRoom, move
from failover.rooms.player import live
from failover.worlds.annotated.conversion import encode
from tests.unit.rooms.support.driver import Driver
from tests.unit.rooms.support.games import Diary, League, Position

FRAME_S = 1 / 60
TWO = ["Ada", "Ben"]


async def match_on(party, link, game=League):
    """Start a match of three players whose links have the delays of a profile."""
    laptops = []
    for seed, name in enumerate([*TWO, "Cyn"]):
        settings = Settings(net=NetSettings.emulating(link, seed=seed))
        laptops.append(
            await party.open(game, name, laptops[0].room.ticket if laptops else None, settings=settings)
        )
    await laptops[0].room.start()
    for laptop in laptops:
        await laptop.until(lambda room: room.phase == "playing" and room.failures_survived)
    return laptops


# --- live values ---


@pytest.mark.parametrize(
    ("game", "value", "message"),
    [
        (League, Position("1"), "live.x must be a float, got '1'"),
        (League, (1, 2), "live must be a Position, got tuple"),
        (League, Position(1, "x" * 500), r"live.label is too large: 52\d bytes, and the limit is 500"),
        (Diary, Position(1), r"live is a Position.*; set Diary.live_type"),
    ],
)
def test_a_faulty_live_value_is_explained(game, value, message):
    with pytest.raises(UsageError, match=message):
        LocalRoom(game, TWO).publish(0, value)


def test_publishing_the_whole_keyboard_suggests_what_works():
    pygame = pytest.importorskip("pygame")
    with pytest.raises(UsageError, match="pick the keys that the game uses"):
        LocalRoom(Diary, TWO).publish(0, pygame.key.ScancodeWrapper([False] * 512))


def test_only_connected_players_have_a_live_value():
    room = LocalRoom(Diary, [*TWO, "Cyn"])
    room.publish(0, (1, 2))
    room.publish(1, None)
    assert room.live == {0: (1, 2), 1: None}
    room.disconnect(0)
    assert room.live == {1: None}


async def test_the_latest_value_reaches_everyone_despite_loss_and_also_a_latecomer(party):
    ada, ben = await party.lobby(League, TWO)
    party.air.loss, party.air.doubled = 0.3, 0.3
    seen = []
    for x in range(100):
        ada.room.publish(Position(x))
        await trio.sleep(0.004)
        seen += [each.x for each in ben.room.live.values()]
    assert seen == sorted(seen) and len(set(seen)) > 10
    party.air.loss = 0
    cyn = await party.open(League, "Cyn", ada.room.code, plays=False)
    for laptop in (ada, ben, cyn):
        await laptop.until(lambda room: room.live == {0: Position(99)})


async def test_a_restarted_players_values_replace_the_old_ones(party):
    ada, ben, _ = await party.match(League)
    for x in range(20):
        ben.room.publish(Position(x))
        await trio.sleep(FRAME_S)
    await ben.crash()
    ben = await party.open(League, "Ben", ada.room.code, at=ben.transport.address)
    ben.room.publish(Position(-1))
    await trio.sleep(live.REPEAT_S / 2)
    assert ada.room.live == {1: Position(-1)}


async def test_an_uncapped_frame_rate_sends_at_most_a_hundred_values_a_second(party):
    ada, _ = await party.match(League, TWO)
    before = party.air.carried
    for x in range(1000):
        ada.room.publish(Position(x))
        await trio.sleep(0.001)
    assert 90 < party.air.carried - before < 200


async def test_a_malformed_live_value_is_ignored(party):
    ada, ben = await party.match(League, TWO)
    member = ben.room._link.member
    for body in (b"x", member.new_key(), member.new_key() + b"\xff", member.new_key() + encode({"x": "1"})):
        member.send_unreliable(body, "all")
        await trio.sleep(0.1)
        assert ada.room.live == {}


async def test_live_values_keep_arriving_while_the_host_changes(party):
    laptops = await match_on(party, "intercontinental")
    (host,) = [each for each in laptops if each.room.is_host]
    survivors = [each for each in laptops if each is not host]
    party.air.lose(host.transport.address)
    ages = []
    for frame in range(300):
        for laptop, other in itertools.permutations(survivors):
            laptop.room.publish(Position(frame))
            ages.append(frame - laptop.room.live.get(other.room.seat, Position(0)).x)
        await trio.sleep(FRAME_S)
    assert any(each.room.is_host for each in survivors)
    assert max(ages) <= statistics.median(ages) + 2


# --- batches ---


async def test_thirty_moves_a_second_build_no_backlog_on_a_hotspot(party):
    laptops = await match_on(party, "hotspot")
    replies = []
    for number in range(150):
        replies += [laptop.room.send(Diary.write, str(number)) for laptop in laptops]
        await trio.sleep(1 / 30)
        assert sum(not each.done() for each in replies) < 60
    positions = [await each for each in replies]
    assert sorted(positions) == list(range(4, 454))
    assert all(positions[seat::3] == sorted(positions[seat::3]) for seat in range(3))


class Bulky(Diary):
    @move
    def echo(self, journal, ctx, text: str, times: int) -> str:
        journal.lines.append(text[0])
        return text * times


async def test_each_move_of_a_batch_has_its_own_outcome_whatever_the_sizes(party):
    _, ben = await party.match(Bulky, TWO)
    calls = [("a", 40_000), ("b", 40_000), ("c" * 40_000, 1), ("d" * 40_000, 0), ("e", 1)]
    rejected = ben.room.send(Diary.write, "invalid")
    replies = [ben.room.send(Bulky.echo, *call) for call in calls]
    assert [await each for each in replies] == [text * times for text, times in calls]
    assert isinstance(rejected.exception(), InvalidMove)
    assert ben.room.view.lines == list("abcde")


def test_a_timer_that_is_due_at_once_fires_between_the_moves_of_a_batch():
    driver = Driver(Diary)
    alarm, write = (
        [1, "set_alarm", encode({"seconds": 0.0, "label": "now"})],
        [1, "write", encode({"text": "next"})],
    )
    driver.apply(["batch", [alarm, write, alarm, write]])
    assert driver.state.lines == ["ring now", "Ada: next"] * 2


@pytest.mark.parametrize("moves", [[], [None], [[1, "write"]], [["batch", []]], 7])
@pytest.mark.parametrize("is_legacy", [False, True])
def test_a_malformed_batch_changes_nothing(moves, is_legacy):
    driver = Driver(Diary, is_legacy=is_legacy)
    before = driver.room.revision
    driver.apply(["batch", moves])
    assert driver.room.revision == before


def test_a_player_cannot_enter_someone_else():
    driver = Driver(Diary, starts=False)
    assert driver.apply(["enter", b"Eve", "Eve", True]) == "The command is malformed."


class Slow(Diary):
    @move
    def think(self, journal, ctx) -> None:
        journal.lines.append("think")
        trio.lowlevel.current_clock().jump(0.002)


async def test_a_flood_is_cut_into_slices_between_which_the_others_move(party):
    _, ben, cyn = await party.match(Slow)
    flood = [ben.room.send(Slow.think) for _ in range(256)]
    positions = [await cyn.room.send(Diary.write, "mine") for _ in range(10)]
    assert not flood[-1].done()
    assert max(later - earlier for earlier, later in itertools.pairwise(positions[1:])) <= 5
    await flood[-1]
    assert ben.room.view.lines.count("think") == 256
