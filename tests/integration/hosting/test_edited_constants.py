"""Until a world is saved again, every opening reads its constants as the first one did."""

import pytest
import trio

from failover.hosting import saved_games
from tests.integration.hosting.support.programs import GAME_ID, host_among
from tests.support.waiting import until
from tests.unit.rooms.support.graphs import module_of

MODEL = """
class Weapon:
    def __init__(self, kind, damage):
        self.kind = kind
        self.damage = damage

WEAPONS = [Weapon(*each) for each in {!r}]
"""
BEFORE = [("sword", 3), ("sword", 9), ("bow", 7)]
SWAPPED = [("sword", 9), ("sword", 3), ("bow", 6)]
"""No labels have moved, so a peer takes the other sword."""


@pytest.fixture
def types(monkeypatch):
    def types(weapons):
        model = module_of(monkeypatch, MODEL.format(weapons))
        return [model, {"WEAPONS": model.WEAPONS}]

    return types


@pytest.fixture
async def ada(arena, types):
    """Hosts a world with the weaker sword, of which Ben has a saved copy."""
    entries = types(BEFORE)
    ada = await host_among(await arena.open("Ada", state_types=entries))
    await ada.save([entries[0].WEAPONS[0]])
    ben = await arena.open("Ben", ada.hosting.code, state_types=types(BEFORE))
    await trio.sleep(3)  # Ben becomes a voter
    await ben.laptop.close()
    return ada


async def return_as_ben(arena, entries):
    (game,) = [each for each in saved_games(GAME_ID) if each.name == "Ben"]
    ben = await arena.open("Ben", game, state_types=entries)
    await trio.sleep(3)
    return ben


async def damage_when_alone(ben):
    await until(lambda: ben.epoch or ben.choice("alone"), 60)
    if not ben.epoch:
        ben.choice("alone").choose()
    return (await host_among(ben)).world[0].damage


@pytest.mark.parametrize("edits", [[SWAPPED], [SWAPPED, SWAPPED], [[*SWAPPED, ("axe", 5)], SWAPPED]])
async def test_a_guest_that_has_only_looked_still_follows_its_edit(arena, types, ada, edits):
    for weapons in edits:
        ben = await return_as_ben(arena, types(weapons))
        await ben.laptop.close()
    await ada.laptop.close()
    assert await damage_when_alone(await return_as_ben(arena, types(SWAPPED))) == 3


async def test_a_guest_follows_its_edit_when_it_takes_over(arena, types, ada):
    ben = await return_as_ben(arena, types(SWAPPED))
    await ada.laptop.close()
    assert await damage_when_alone(ben) == 3


async def test_a_new_save_makes_an_edited_guest_a_peer_even_if_it_crashes(arena, types, ada, rooms_folder):
    ben = await return_as_ben(arena, types(SWAPPED))
    await ada.save([*ada.world, "again"])
    await trio.sleep(1)
    summaries = {path: path.read_bytes() for path in rooms_folder.rglob("*.json")}
    await ben.laptop.close()
    await ada.laptop.close()
    for path, contents in summaries.items():
        path.write_bytes(contents)
    assert await damage_when_alone(await return_as_ben(arena, types(SWAPPED))) == 9


def squares(*pixels):
    return [("square", each) for each in pixels]


async def test_an_edit_does_not_apply_to_what_another_screen_has_saved_meanwhile(arena, types):
    large = types(squares(20, 40, 60))
    ada = await host_among(await arena.open("Ada", state_types=large))
    await ada.save([large[0].WEAPONS[0]])
    ben = await arena.open("Ben", ada.hosting.code, state_types=large)
    await trio.sleep(3)  # Ben becomes a voter
    await ben.laptop.close()
    small = types(squares(10, 20, 30))
    cyn = await arena.open("Cyn", ada.hosting.code, state_types=small)
    await trio.sleep(3)  # Cyn becomes a voter
    await ada.laptop.close()
    await (await host_among(cyn)).save([small[0].WEAPONS[1]])
    ben = await return_as_ben(arena, types(squares(20, 40, 61)))
    await cyn.laptop.close()
    assert await damage_when_alone(ben) == 40


async def test_a_host_records_its_own_constants_even_if_the_world_keeps_its_bytes(arena, types):
    large = types(squares(20, 40, 60))
    ada = await host_among(await arena.open("Ada", state_types=large))
    await ada.save([large[0].WEAPONS[0]])
    ben = await arena.open("Ben", ada.hosting.code, state_types=types(squares(10, 20, 30)))
    await trio.sleep(3)  # Ben becomes a voter
    await ada.laptop.close()
    await host_among(ben)
    await ben.laptop.close()
    assert await damage_when_alone(await return_as_ben(arena, types(squares(10, 20, 31)))) == 10
