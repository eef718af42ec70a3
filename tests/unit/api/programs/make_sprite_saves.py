"""Saves a room and a server script's world that hold every storable class of `pygame.sprite`.

`data/sprites-d18da787` is the result with failover 0.6.0, Python 3.11 and plain pygame 2.6.1:

    python make_sprite_saves.py FOLDER
"""

import os
import shutil
import sys
import tempfile
from pathlib import Path
from unittest import mock

import pygame

import failover
from failover.rooms import Game, create_room, move, transient
from failover.worlds import Model, SavedWorld, World, new_codec, seal

GROUPS = (
    *("AbstractGroup", "Group", "RenderPlain", "RenderClear", "RenderUpdates", "OrderedUpdates"),
    *("LayeredUpdates", "LayeredDirty", "GroupSingle"),
)


class Ship(pygame.sprite.Sprite):
    def __init__(self, x):
        super().__init__()
        self.image = pygame.Surface((4, 4))
        self.rect = pygame.Rect(x, 0, 4, 4)


class Spark(pygame.sprite.DirtySprite):
    def __init__(self, x, layer):
        self._layer = layer
        super().__init__()
        self.image = pygame.Surface((4, 4))
        self.rect = pygame.Rect(x, 0, 4, 4)


class Wall(pygame.sprite.Sprite):
    rect = None  # hides the property of pygame-ce

    def __init__(self):
        super().__init__()
        self.rect = pygame.Rect(7, 0, 4, 4)
        self.image = "wall.png"


class Harbor:
    def __init__(self):
        self.sparks = [Spark(10, layer=3), Spark(20, layer=1), Spark(30, layer=2)]
        self.groups = {name: getattr(pygame.sprite, name)() for name in GROUPS}
        for group in self.groups.values():
            group.add(*self.sparks)
        self.groups["OrderedUpdates"]._spritelist.reverse()  # as a game sorts its sprites for drawing
        self.ship = Ship(5)
        self.wall = Wall()
        self.marker = pygame.sprite.Sprite()
        self.fleet = pygame.sprite.Group(self.ship, self.wall, self.marker)


ENTRIES = [
    *(Ship, Spark, Wall, Harbor, pygame.sprite),
    *(transient(each, "image", rebuild=lambda sprite: pygame.Surface((4, 4))) for each in (Ship, Spark)),
]


class Harbors(Game[Harbor]):
    id = "org.example.harbors"
    min_players = 1
    state_types = ENTRIES

    def setup(self, ctx):
        return Harbor()

    @move
    def sail(self, harbor, ctx):
        harbor.ship.rect.x += 30
        harbor.ship.kill()
        harbor.ship.add(harbor.fleet)


def main(folder):
    folder.mkdir(parents=True)
    with tempfile.TemporaryDirectory() as rooms:
        os.environ["FAILOVER_ROOMS"] = rooms
        with create_room(Harbors, name="Ada", bind="127.0.0.1") as room:
            room.start().result(20)
            room.send(Harbors.sail).result(20)
        for suffix in (".db", ".json"):
            (path,) = Path(rooms).glob(f"*/*{suffix}")
            shutil.copyfile(path, folder / f"room{suffix}")
    codec = new_codec(Model("attach", entries=ENTRIES, is_live=True))
    harbor = Harbor()
    harbor.ship.rect.x += 30
    data = codec.capture(World(harbor))
    (folder / "script.world").write_bytes(seal(SavedWorld(data, codec.shape, codec.record_constants(data))))


if __name__ == "__main__":
    with mock.patch.dict(failover.SqliteStorage.__init__.__kwdefaults__, machine=lambda: None):  # any computer
        main(Path(sys.argv[1]))
