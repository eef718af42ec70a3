"""Every value in a saved room keeps its meaning when the library or the game's types are updated."""

from dataclasses import dataclass
from typing import NamedTuple

import pytest
import trio

from failover import WrongVersion
from failover.rooms import saved_rooms
from failover.rooms.rules.schema import schema_of
from failover.rooms.session.saved_check import check_saved
from tests.integration.rooms.support.released import install_save
from tests.support.paths import RELEASED_DATA
from tests.support.tiers import grid, long
from tests.unit.api.programs.make_guest_rooms import DELAY_S, TOKEN, TURNS, Attack, Heal, cards_game
from tests.unit.api.programs.make_loop_rooms import LAP_TICKS, Laps, Runner, Sprinter

Cards = cards_game()
ORDERED = {"_type": "Heal", "points": 9}

RELEASED_ROOMS = {f"{path.parent.name}-{path.name}": path for path in sorted(RELEASED_DATA.glob("guests-*/*"))}


async def resume(wifi, game):
    return await wifi.screen("Ada", saved_rooms(game)[0], game, plays=True)


def phone_of_gus(wifi, laptop):
    phone = wifi.phone(laptop)
    phone.token = TOKEN
    return phone


async def check_whole(wifi, game):
    """Resume the saved room, check every value in it, and return the response to the guest's first poll."""
    ada = await resume(wifi, game)
    table = ada.room.view
    assert [(each.name, each.is_guest) for each in ada.room.players] == [("Ada", False), ("Gus", True)]
    assert table.hand == [Attack(2), Heal(5)]
    assert (table.hero.health, table.hero.gold, table.turns) == (7, 250, TURNS)
    assert ada.room.lobby.prizes == [Heal(1)]
    assert 0 < ada.room.time_left(game.deliver, Heal(9)) <= DELAY_S
    gus = phone_of_gus(wifi, ada)
    assert (await gus.move("order"))["value"] == ORDERED  # a retry, which gets the saved reply
    response = await gus.poll(wait=False)
    await trio.sleep(DELAY_S)
    await ada.until(lambda room: room.view.hand == [Attack(2), Heal(5), Heal(9)])
    return response


@pytest.mark.parametrize("folder", RELEASED_ROOMS.values(), ids=list(RELEASED_ROOMS))
@pytest.mark.parametrize("version", [1, *long(2)])
async def test_a_released_room_with_a_guest_and_a_lobby_opens_whole(wifi, folder, version):
    install_save(folder, Cards)
    response = await check_whole(wifi, cards_game(version=version))
    assert response["events"] == [ORDERED]
    assert response["state"]["seat"] == 1


@dataclass
class Curse:
    points: int


class Armored(NamedTuple):
    health: int = 10
    armor: int = 0
    gold: int = 0


class Swapped(NamedTuple):
    gold: int
    health: int


Armored.__name__ = Swapped.__name__ = "Hero"

EDITS = {
    "inserted card": {"card_type": Attack | Curse | Heal},
    "swapped cards": {"card_type": Heal | Attack},
    "inserted field": {"hero_type": Armored},
    "swapped fields": {"hero_type": Swapped},
}
UPDATES = {"edited": {}, "migrated": {"version": 2, "migrate": lambda self, state, version: state}}
NAMELESS = RELEASED_DATA / "guests-454c94c2" / "snapshot"


async def save_with_names(wifi):
    install_save(NAMELESS, Cards)
    await (await resume(wifi, Cards)).close()


async def check_refused(wifi, game, message):
    path = saved_rooms(Cards)[0].path
    check_saved(schema_of(Cards), path)  # the first use ties a fixture to this computer
    before = path.read_bytes()
    with pytest.raises(WrongVersion, match=message):
        await resume(wifi, game)
    assert path.read_bytes() == before


@pytest.mark.parametrize(
    ("update", "edit"), grid(UPDATES, EDITS, in_ci=[("edited", "inserted card"), ("migrated", "swapped fields")])
)
async def test_values_are_matched_by_name(wifi, edit, update):
    await save_with_names(wifi)
    response = await check_whole(wifi, cards_game(**EDITS[edit], turns_type=float, **UPDATES[update]))
    expected = ([], True) if "card_type" in EDITS[edit] else ([ORDERED], False)
    assert (response["events"], response["has_missed_events"]) == expected


@pytest.mark.parametrize(
    ("edit", "room"),
    grid(
        EDITS,
        RELEASED_ROOMS,
        in_ci=[
            ("inserted card", "guests-454c94c2-log"),
            ("swapped cards", "guests-3dde5ab4-snapshot"),
            ("inserted field", "guests-a41e69a5-log"),
            ("swapped fields", "guests-454c94c2-snapshot"),
        ],
    ),
)
async def test_a_released_room_survives_a_simple_edit(wifi, room, edit):
    install_save(RELEASED_ROOMS[room], Cards)
    await check_whole(wifi, cards_game(**EDITS[edit], version=2))


async def test_a_value_with_several_readings_is_refused_until_migrate_resolves_it(wifi, caplog):
    def migrate(self, state, version):
        health, gold = state["hero"]
        state["hero"] = Armored(health=health, gold=gold)
        state["hand"] = [(Attack, Heal)[index](**fields) for index, fields in state["hand"]]

    install_save(NAMELESS, Cards)
    edits = {"card_type": Attack | Curse | Heal, "hero_type": Armored, "turns_type": float, "version": 2}
    await check_refused(wifi, cards_game(**edits), r"state.hand\[0\] is ambiguous.* Define Cards.migrate")
    table = (await resume(wifi, cards_game(**edits, migrate=migrate))).room.view
    assert (table.hand, table.hero) == ([Attack(2), Heal(5)], (7, 0, 250))
    assert "deliver: card is ambiguous" in caplog.text


async def test_a_class_that_takes_the_place_of_another_does_not_get_its_values(wifi):
    await save_with_names(wifi)
    await check_refused(wifi, cards_game(Attack | Curse), r"state.hand\[1\] was saved as Heal")
    deliver = cards_game(Attack | Curse).deliver
    await check_refused(wifi, cards_game(deliver=deliver), "timer .* deliver: card was saved as Heal")


async def test_a_type_that_changes_only_in_a_timer_is_matched_by_name(wifi):
    await save_with_names(wifi)
    await check_whole(wifi, cards_game(deliver=cards_game(Heal | Attack).deliver))


@pytest.mark.parametrize(
    "folder", sorted(RELEASED_DATA.glob("loop-*/*")), ids=lambda path: f"{path.parent.name}-{path.name}"
)
async def test_a_released_room_keeps_its_objects_and_its_stopped_loop(party, folder):
    install_save(folder, Laps)
    ada = await party.open(Laps, "Ada", saved_rooms(Laps)[0])
    await trio.sleep(5)
    ada.room.poll()
    track = ada.room.view
    assert [(type(each), each.position) for each in track.runners] == [(Runner, 0), (Sprinter, LAP_TICKS)]
    assert track.leader is track.runners[1]
    assert track.leader.track is track

    await ada.room.send(Laps.next_lap)
    await ada.until(lambda room: room.view.leader.position == 2 * LAP_TICKS)
