"""Writes sample saved rooms with this version of the library, for the compatibility tests in `data/`.

Run `python -m tests.unit.api.programs.make_rooms FOLDER` at the commit of each release. The game must not
change, because rooms that b3402e4a saved replay their moves.
"""

import enum
import os
import shutil
import sys
import tempfile
import time
from collections import Counter
from dataclasses import dataclass, field
from pathlib import Path
from typing import TypedDict
from unittest import mock

import failover
from failover.rooms import Game, InvalidMove, create_room, move, saved_rooms, timer

ROLLS = 40


class Suit(enum.Enum):
    RED = 1
    BLACK = 2


class Options(TypedDict):
    size: tuple[int, int]
    title: str | int


@dataclass
class Table:
    options: Options
    deck: list[Suit]
    rolls: list[int] = field(default_factory=list)
    seen: set[int] = field(default_factory=set)
    turns: Counter[str] = field(default_factory=Counter)
    rings: list[str] = field(default_factory=list)


class Dice(Game[Table]):
    id = "org.example.dice"
    min_players, max_players, join_in_progress = 1, 4, True

    def setup(self, ctx):
        ctx.start_timer(self.ring, 3600, "öß")
        return Table({"size": (8, 8), "title": "öß"}, [ctx.random.choice(list(Suit)) for _ in range(5)])

    @move
    def roll(self, table, ctx, sides: int) -> int:
        if sides < 1:
            raise InvalidMove("A die needs a side.")
        table.rolls.append(ctx.random.randint(1, sides))
        table.seen.add(table.rolls[-1])
        table.turns[ctx.player.name] += 1
        return len(table.rolls)

    @move
    def finish(self, table, ctx) -> None:
        ctx.end(table.rolls)

    @timer
    def ring(self, table, ctx, label: str) -> None:
        table.rings.append(label)


def describe(room) -> str:
    """Return everything that a player sees of the room."""
    table = {**vars(room.view), "seen": sorted(room.view.seen)}
    return f"{room.phase} {[(each.name, each.is_bot) for each in room.players]} {table}\n"


def write(folder: Path, timing: failover.Timing) -> None:
    """Save a room in its second match as `room.db` and `room.json`, and describe it in `room.txt`."""
    os.environ["FAILOVER_ROOMS"] = tempfile.mkdtemp()
    settings = failover.Settings(timing=timing)
    with create_room(Dice, name="Ada", bind="127.0.0.1", settings=settings) as room:
        room.add_bot("Robo")
        room.start()
        room.send(Dice.finish).result()
        room.start().result()
        for count in range(ROLLS):
            room.send(Dice.roll, 0)
            room.send(Dice.roll, 6).result()
            if count == ROLLS - 5:
                time.sleep(1)  # the snapshot is written in the background
        folder.mkdir(parents=True)
        (folder / "room.txt").write_text(describe(room), encoding="utf-8")
    (saved,) = saved_rooms(Dice)
    for suffix in (".db", ".json"):
        shutil.copyfile(saved.path.with_suffix(suffix), folder / f"room{suffix}")


if __name__ == "__main__":
    with mock.patch.dict(failover.SqliteStorage.__init__.__kwdefaults__, machine=lambda: None):  # any computer
        write(Path(sys.argv[1], "log"), failover.Timing())
        write(Path(sys.argv[1], "snapshot"), failover.Timing(snapshot_entries=50, kept_entries=5))
