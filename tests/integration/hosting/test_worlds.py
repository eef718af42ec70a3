"""A world of the game's own objects, with stored variables, a clock and new versions."""

import pytest
import trio

from failover import NotAdmitted, UsageError, WrongVersion
from failover.rooms import adapter, room_clock, saved_rooms, static, stored, transient
from tests.integration.hosting.support.programs import GAME_ID, host_among
from tests.unit.rooms.support.games import Diary
from tests.unit.rooms.support.graphs import module_of

MODEL = """
    import time

    class Bullet:
        count = 0

        def __init__(self):
            Bullet.count += 1
            self.fired_at = time.time()

    TEMPLATE = Bullet()
    latest = Bullet()
"""


@pytest.fixture
def model(monkeypatch):
    return module_of(monkeypatch, MODEL)


async def test_the_next_host_continues_the_objects_the_counters_and_the_clock(arena, model):
    ada, ben = await arena.gather(2, state_types=[model, stored(model.Bullet, "count"), room_clock(model)])
    bullet = model.Bullet()
    await ada.save([bullet, bullet, model.TEMPLATE])
    model.Bullet.count = 0
    await ada.laptop.close()
    first, second, template = (await host_among(ben)).world
    assert first is second is not bullet
    assert template is model.TEMPLATE
    assert model.Bullet.count == 3
    await trio.sleep(10)
    assert 10 <= model.Bullet().fired_at - first.fired_at < 13


@pytest.mark.parametrize("kind", [dict, list, set])
async def test_a_stored_container_keeps_the_references_that_were_taken_before_loading(arena, model, kind):
    held = model.scores = kind()
    model.shared = []
    ada, ben = await arena.gather(2, state_types=[model, stored(model, "scores", "shared")])
    model.scores = kind({"Ada": 5})
    await ada.save({"shared": model.shared})
    model.scores = held
    await ada.laptop.close()
    world = (await host_among(ben)).world
    assert held == kind({"Ada": 5})
    assert model.scores is held
    assert world["shared"] is model.shared


async def test_a_change_inside_a_static_part_reaches_the_next_host(arena, model):
    ada, ben = await arena.gather(2, state_types=[model, static(dict, "map")])
    world = {"map": [[model.Bullet()]], "frame": 0}
    world["target"] = world["map"][0][0]
    world["target"].world = world
    with pytest.raises(UsageError, match=r"map\[0\]\[0\]\.world refers back"):
        ada.save(world)
    del world["target"].world
    await ada.save(world)
    world["target"].fired_at = 5
    await ada.save(world)
    await ada.save(world | {"frame": 1})
    await ada.laptop.close()
    loaded = (await host_among(ben)).world
    assert loaded["target"] is loaded["map"][0][0]
    assert (loaded["target"].fired_at, loaded["frame"]) == (5, 1)


async def test_a_static_part_that_cannot_be_loaded_fails_every_save(arena, model):
    broken = adapter(model.Bullet, dump=lambda bullet: 0, load=lambda number: 1 / number)
    (ada,) = await arena.gather(1, state_types=[broken, static(dict, "map")])
    world = {"map": []}
    await ada.save(world)
    world["map"].append(model.Bullet())
    for _ in range(2):
        with pytest.raises(UsageError, match="cannot be loaded"):
            ada.save(world)


async def test_a_changed_constant_is_refused_because_only_its_name_is_saved(arena, model):
    (ada,) = await arena.gather(1, state_types=[model])
    model.TEMPLATE.fired_at = 1
    with pytest.raises(UsageError, match=r"constant .*TEMPLATE"):
        ada.save(model.TEMPLATE)


async def test_a_constant_that_a_client_has_changed_does_not_make_the_save_unreadable(arena, model):
    ada, ben = await arena.gather(2, state_types=[model])
    await ada.save([model.TEMPLATE])
    model.TEMPLATE.frame = 1
    await ada.laptop.close()
    assert (await host_among(ben)).world == [model.TEMPLATE]
    await ben.save([model.TEMPLATE, "next"])


async def test_a_variable_that_stored_misses_causes_a_warning(arena, model, caplog):
    (ada,) = await arena.gather(1, state_types=[model, stored(model), stored(model.Bullet, "cuont")])
    await ada.save({})
    model.started_at = 5
    await ada.save({})
    misspelled, late = [each.message for each in caplog.records if each.levelname == "WARNING"]
    assert "Bullet.cuont, which does not exist" in misspelled
    assert "model.started_at is not saved" in late


async def test_saves_that_slow_the_game_cause_one_warning(arena, model, caplog):
    def dump_slowly(bullet):
        ada.laptop.asleep_s += 0.02

    entry = adapter(model.Bullet, dump=dump_slowly, load=lambda _: model.Bullet())
    (ada,) = await arena.gather(1, state_types=[entry])
    for pause_s, warnings in [(0.03, 0), (0.001, 1), (0.001, 1)]:
        for _ in range(110):
            await ada.save({"map": [model.Bullet()]})
            await trio.sleep(pause_s)
        assert caplog.text.count("each save takes 20 ms") == warnings
    assert 'add static(dict, "map") to state_types' in caplog.text


async def test_a_world_in_a_global_causes_no_warning(arena, model, caplog):
    (ada,) = await arena.gather(1, state_types=[model])
    await ada.save({"bullet": model.latest})
    assert "stored as a copy" not in caplog.text


async def test_the_room_builds_no_objects_when_players_come_and_go(arena, model):
    rebuilt = []
    entries = [model, transient(model.Bullet, "image", rebuild=rebuilt.append)]
    (ada,) = await arena.gather(1, state_types=entries)
    await ada.save(model.Bullet())
    rebuilt.clear()
    ben = await arena.open("Ben", ada.hosting.code, state_types=entries)
    await ada.save(model.Bullet())
    await ben.laptop.close()
    await trio.sleep(3)
    assert rebuilt == []


async def test_an_unreadable_save_raises_and_cannot_be_overwritten(arena, model):
    files = {"level": model.Bullet()}
    entries = [adapter(model.Bullet, dump=lambda _: "level", load=files.__getitem__)]
    ada, ben = await arena.gather(2, state_types=entries)
    await ada.save([model.Bullet()])
    ben.start_server = files.clear
    await ada.laptop.close()
    with pytest.raises(WrongVersion, match="KeyError"):
        (await host_among(ben)).hosting.load()
    with pytest.raises(UsageError, match="would erase"):
        ben.save([])


async def test_a_program_that_cannot_read_the_world_does_not_join(arena, model):
    (ada,) = await arena.gather(1, state_types=[model])
    await ada.save(model.Bullet())
    with pytest.raises(WrongVersion, match="Bullet"):
        await arena.open("Ben", ada.hosting.code)


async def test_a_new_version_migrates_the_world_once(arena):
    (ada,) = await arena.gather(1)
    await ada.save(["old"])
    for _ in range(2):
        await ada.laptop.close()
        ada = await arena.open("Ada", ada.hosting.code, version=2, migrate=lambda world, old: [*world, old])
        assert (await host_among(ada)).world == ["old", 1]
    with pytest.raises(NotAdmitted, match="version"):
        await arena.open("Ben", ada.hosting.code)


async def test_an_ordinary_room_with_the_same_id_has_its_own_saves(arena):
    class Namesake(Diary):
        id = GAME_ID

    (ada,) = await arena.gather(1)
    await ada.save("world")
    assert saved_rooms(Namesake) == []


@pytest.mark.parametrize(
    "option",
    [
        {"state_types": trio},
        {"state_types": ["model"]},
        {"fitness": 200},
        {"migrate": 2},
        {"poll_timeout_s": 0},
        {"version": "1.0"},
        {"continue_after_s": 1},
        {"max_players": 100},
    ],
    ids=lambda option: next(iter(option)),
)
async def test_a_wrong_argument_is_named(arena, option):
    with pytest.raises(UsageError, match=f"^{next(iter(option))} must"):
        await arena.open("Ada", **option)


async def test_a_computer_whose_constants_depend_on_its_screen_returns_and_takes_over(arena, model):
    def types_for(size):
        return [model, {"SQUARES": [(size,), (2 * size,)]}]

    small = types_for(10)
    ada = await host_among(await arena.open("Ada", state_types=small))
    await ada.save([small[1]["SQUARES"][1]])
    ben = await arena.open("Ben", ada.hosting.code, state_types=types_for(20))
    await ben.laptop.close()
    ben = await arena.open("Ben", ada.hosting.code, state_types=types_for(20))
    await trio.sleep(3)
    await ada.laptop.close()
    assert (await host_among(ben)).world == [(40,)]
