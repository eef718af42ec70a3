"""The players learn once whose rules differ from the host's, and that computer is the last to take over."""

import sys
from itertools import count
from types import ModuleType

import pytest
import trio

from failover.rooms import RulesDiffer, saved_rooms
from failover.ui import OverlayModel
from failover.util.sources import module_digest

RULES = """
from failover.rooms import Game, move

class Mine(Game[dict]):
    id, min_players, max_players, join_in_progress = "org.example.mine", 1, 5, True

    def setup(self, ctx):
        return {"gold": 0}

    @move
    def dig(self, mine, ctx):
        mine["gold"] += STEP
"""


@pytest.fixture
def copy(tmp_path, monkeypatch):
    numbers = count()

    def copy(step, *, has_source=True):
        module = ModuleType(f"mine_{next(numbers)}")
        monkeypatch.setitem(sys.modules, module.__name__, module)
        path = tmp_path / f"{module.__name__}.py"
        path.write_text(RULES.replace("STEP", str(step)))
        if has_source:
            module.__file__ = str(path)
        exec(path.read_text(), vars(module))
        return module.Mine

    return copy


async def gather(party, games):
    """Ben has by far the fittest computer."""
    ada = await party.open(games[0], "Ada", fitness=lambda: 200)
    laptops = [ada]
    for game, name, score in zip(games[1:], ("Ben", "Cyn", "Dev"), (255, 100, 100), strict=False):
        laptops.append(await party.open(game, name, ada.room.code, fitness=lambda score=score: score))
    await ada.room.start()
    await trio.sleep(5)
    return laptops


@pytest.mark.parametrize(("step", "successor"), [(1, "Cyn"), (10, "Ben")])
@pytest.mark.parametrize("how", ["crash", "close"])
async def test_a_copy_that_differs_is_named_and_is_the_last_to_take_over(party, copy, step, successor, how):
    bens_game = copy(step)
    ada, ben, cyn = await gather(party, [copy(10), bens_game, copy(10)])
    assert ada.room.next_host_name == successor
    await getattr(ada, how)()
    await ben.room.send(bens_game.dig)
    await cyn.until(lambda room: room.view == {"gold": 10})
    assert cyn.room.host_name == successor
    await trio.sleep(60)
    expected = [RulesDiffer("Ben", "Ada")] if step == 1 else []
    assert ben.seen(RulesDiffer) == cyn.seen(RulesDiffer) == expected


@pytest.mark.parametrize("is_edited_everywhere", [True, False])
async def test_computers_that_reload_an_edit_in_turn_do_not_differ(party, copy, is_edited_everywhere):
    laptops = await gather(party, [copy(10), copy(10), copy(10)])
    for laptop in laptops[: 3 if is_edited_everywhere else 2]:
        laptop.room._link.copies.set_digest(b"edited")
        await trio.sleep(1)
    await trio.sleep(10)
    expected = [] if is_edited_everywhere else [RulesDiffer("Cyn", "Ada")]
    assert [each.seen(RulesDiffer) for each in laptops] == 3 * [expected]


async def test_the_list_of_players_marks_a_copy_that_differs(party, copy):
    ada, *_ = await gather(party, [copy(10), copy(1), copy(10)])
    ada.seen()
    rows = OverlayModel(ada.room).state().players
    assert [each.name for each in rows if "Different copy" in each.notes] == ["Ben"]


async def test_a_handover_to_a_copy_that_differs_is_obeyed_and_lasts(party, copy):
    laptops = ada, ben, *_ = await gather(party, [copy(10), copy(1), copy(10), copy(10)])
    await trio.sleep(60)  # Ben loses his vote
    await ada.room.hand_over("Ben")
    await trio.sleep(120)
    assert ben.room.is_host
    assert [each.seen(RulesDiffer) for each in laptops] == 4 * [[RulesDiffer("Ben", "Ada")]]


async def test_a_copy_that_differs_still_takes_over_if_no_other_can(party, copy):
    ada, ben = await gather(party, [copy(10), copy(1)])
    await ada.close()
    await ben.until(lambda room: room.is_host)


async def test_an_unknown_source_is_no_difference(party, copy):
    laptops = await gather(party, [copy(10), copy(1, has_source=False), copy(10)])
    assert laptops[0].room.next_host_name == "Ben"
    assert not any(each.seen(RulesDiffer) for each in laptops)


async def test_an_edit_between_two_sessions_is_no_difference(party, copy):
    laptops = await gather(party, [copy(10), copy(10)])
    for laptop in laptops:
        await laptop.close()
    game = copy(20)
    rooms = {each.name: each for each in saved_rooms(game)}
    ben = await party.open(game, "Ben", rooms["Ben"], at=laptops[1].transport.address)
    ada = await party.open(game, "Ada", rooms["Ada"], at=laptops[0].transport.address)
    await ada.room.send(game.dig)
    await trio.sleep(10)
    assert not ada.seen(RulesDiffer) + ben.seen(RulesDiffer)


async def test_a_player_who_returns_with_the_hosts_copy_is_ranked_as_before(party, copy):
    ada, ben, _ = await gather(party, [copy(10), copy(1), copy(10)])
    await ben.crash()
    await party.open(copy(10), "Ben", ada.room.code, fitness=lambda: 255)
    await ada.until(lambda room: room.next_host_name == "Ben")
    assert ada.seen(RulesDiffer) == [RulesDiffer("Ben", "Ada")]


async def test_a_player_who_has_updated_while_absent_is_not_reported(party, copy):
    ada, ben = await gather(party, [copy(1), copy(1)])
    await ben.close()
    await trio.sleep(5)
    updated = copy(10)
    ada.room._link.copies.set_digest(module_digest(sys.modules[updated.__module__]))  # as after a script's restart
    await trio.sleep(5)
    assert not ada.room._link.copies.differing
    await party.open(updated, "Ben", ada.room.code)
    await trio.sleep(5)
    assert ada.seen(RulesDiffer) == []
