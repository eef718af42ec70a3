"""What plain pygame has saved opens with pygame-ce, and its sprites and groups work."""

import time

import pygame

from failover.hosting.world import Keeper
from failover.rooms import saved_rooms
from failover.worlds import SavedWorld
from tests.integration.rooms.support.released import install_save
from tests.support.paths import RELEASED_DATA
from tests.unit.api.programs.make_sprite_saves import ENTRIES, GROUPS, Harbors

FOLDER = RELEASED_DATA / "sprites-d18da787"


def assert_works(harbor, ship_x):
    orders = {name: [each.rect.x for each in group] for name, group in harbor.groups.items()}
    assert orders == {name: [10, 20, 30] for name in GROUPS} | {
        "OrderedUpdates": [30, 20, 10],
        "LayeredUpdates": [20, 30, 10],
        "LayeredDirty": [20, 30, 10],
        "GroupSingle": [30],
    }
    assert (harbor.ship.rect.x, harbor.ship.image.get_size()) == (ship_x, (4, 4))
    assert (harbor.wall.rect.x, harbor.wall.image) == (7, "wall.png")
    assert (harbor.marker.rect, harbor.marker.image, harbor.marker.groups()) == (None, None, [harbor.fleet])
    assert "rect" not in vars(harbor.ship)
    assert "_spritelist" not in vars(harbor.groups["OrderedUpdates"])

    last = harbor.sparks[-1]
    assert set(last.groups()) == set(harbor.groups.values())
    for group in harbor.groups.values():
        group.draw(pygame.Surface((50, 50)))
        group.remove(last)
        assert last not in group
        group.add(last)
    last.kill()
    assert not any(last in group for group in harbor.groups.values())


async def test_a_room_opens_and_goes_on(party):
    install_save(FOLDER, Harbors)
    ada = await party.open(Harbors, "Ada", saved_rooms(Harbors)[0])
    await ada.room.send(Harbors.sail)
    assert_works(ada.room.view, ship_x=65)


def test_a_server_loads_its_world():
    keeper = Keeper("attach", ENTRIES, 1, None, time.monotonic)
    data, _ = keeper.fit((FOLDER / "script.world").read_bytes(), is_from_peer=False, is_droppable=False)
    assert_works(keeper.codec.restore(SavedWorld(data, keeper.codec.shape)).state, ship_x=35)
