"""Writes sample saved rooms with a guest, a lobby, events, unions and named tuples, for the tests in `data/`.

Run `python -m tests.unit.api.programs.make_guest_rooms FOLDER` at the commit of each release. The game's types
must not change, because the tests open the rooms both with these types and with edited ones.
"""

import json
import os
import shutil
import sys
import tempfile
import time
from contextlib import closing
from dataclasses import dataclass, field
from http.client import HTTPConnection
from pathlib import Path
from typing import NamedTuple
from unittest import mock
from urllib.parse import urlsplit

import failover
from failover.rooms import Game, create_room, lobby_move, move, saved_rooms, timer

TOKEN = "g" * 32
TURNS = 60
DELAY_S = 60


@dataclass
class Attack:
    points: int


@dataclass
class Heal:
    points: int


class Hero(NamedTuple):
    health: int = 10
    gold: int = 0


def cards_game(card_type=Attack | Heal, hero_type=Hero, turns_type=int, **attributes):
    """Return the game. The arguments stand for the edits of a later version."""

    @dataclass
    class Table:
        hand: list[card_type]
        hero: hero_type
        turns: turns_type = 0

    @dataclass
    class Options:
        prizes: list[card_type] = field(default_factory=list)

    class Cards(Game[Table]):
        id = "org.example.cards"
        min_players = 1
        join_in_progress = True
        guests = True
        lobby_type = Options
        event_type = card_type

        def setup(self, ctx):
            return Table([Attack(2), Heal(5)], hero_type(health=7, gold=250))

        @lobby_move
        def add_prize(self, lobby, ctx):
            lobby.prizes.append(Heal(1))

        @move
        def wait(self, table, ctx):
            table.turns += 1

        @move
        def order(self, table, ctx) -> card_type:
            ctx.start_timer(self.deliver, DELAY_S, Heal(9))
            ctx.emit(Heal(9))
            return Heal(9)

        @timer
        def deliver(self, table, ctx, card: card_type):
            table.hand.append(card)

    return type("Cards", (Cards,), attributes)


def post(room, path: str, **body) -> None:
    """Send a request as the guest."""
    with closing(HTTPConnection(urlsplit(room.url).netloc)) as connection:
        connection.request("POST", f"/api/{path}", json.dumps({"token": TOKEN} | body))
        response = connection.getresponse()
        assert response.status == 200, response.read()


def write(folder: Path, timing: failover.Timing) -> None:
    """Save a match between Ada and the guest Gus as `room.db` and `room.json`."""
    os.environ["FAILOVER_ROOMS"] = tempfile.mkdtemp()
    game = cards_game()
    with create_room(game, name="Ada", bind="127.0.0.1", settings=failover.Settings(timing=timing)) as room:
        post(room, "join", name="Gus", code=room.url.rpartition("/")[2])
        room.send(game.add_prize)
        room.start().result()
        post(room, "call", number=1, type="move", move="order", match=1)
        for _ in range(TURNS):
            room.send(game.wait).result()
        time.sleep(1)  # the snapshot is written in the background
    copy_saved_room(game, folder)


def copy_saved_room(game, folder: Path) -> None:
    (saved,) = saved_rooms(game)
    copy_save(saved, folder)


def copy_save(saved, folder: Path) -> None:
    folder.mkdir(parents=True)
    for suffix in (".db", ".json"):
        shutil.copyfile(saved.path.with_suffix(suffix), folder / f"room{suffix}")


def write_both(folder: Path, write) -> None:
    """Write one room without a snapshot, and one with."""
    with mock.patch.dict(failover.SqliteStorage.__init__.__kwdefaults__, machine=lambda: None):  # any computer
        write(folder / "log", failover.Timing())
        write(folder / "snapshot", failover.Timing(snapshot_entries=50, kept_entries=5))


if __name__ == "__main__":
    write_both(Path(sys.argv[1]), write)
