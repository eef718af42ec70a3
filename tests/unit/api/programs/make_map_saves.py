"""Writes sample saves with a map, constants and a stored counter, for each way to run a game.

Run `python -m tests.unit.api.programs.make_map_saves FOLDER` at the commit of each release.
"""

import json
import os
import socket
import sys
import tempfile
from functools import partial
from pathlib import Path

import failover
from failover.hosting import Hosting, saved_games, share_hosting
from failover.rooms import create_room
from tests.support.waiting import DEADLINE_S, wait_for
from tests.unit.api.programs.make_guest_rooms import copy_save, copy_saved_room, write_both
from tests.unit.api.programs.mine import DIGS, HOSTED_ID, HOSTED_TYPES, Mine, Mining, Tile

OPTIONS = {"depth": 3}


def write_room(folder: Path, timing: failover.Timing) -> None:
    os.environ["FAILOVER_ROOMS"] = tempfile.mkdtemp()
    with create_room(Mining, name="Ada", bind="127.0.0.1", settings=failover.Settings(timing=timing)) as room:
        room.start().result()
        for _ in range(DIGS):
            room.send(Mining.dig).result()
    copy_saved_room(Mining, folder)


def write_hosted_game(folder: Path, timing: failover.Timing) -> None:
    os.environ["FAILOVER_ROOMS"] = tempfile.mkdtemp()
    options = {"bind": "127.0.0.1", "settings": failover.Settings(timing=timing)}
    with share_hosting(HOSTED_ID, name="Ada", state_types=HOSTED_TYPES, **options) as hosting:
        (event,) = wait_for(lambda: [each for each in hosting.poll() if isinstance(each, failover.BecomeHost)])
        Tile.dug = 0
        mine = Mine()
        for _ in range(DIGS):
            mine.dig()
            hosting.save(mine, event.epoch).result()
            hosting.poll()
    (saved,) = saved_games(HOSTED_ID)
    copy_save(saved, folder)


def open_script_game(**options) -> Hosting:
    server = "tests.unit.api.programs.mine_server"
    return share_hosting(HOSTED_ID, name="Ada", server=server, bind="127.0.0.1", **options)


def dig_through(hosting: Hosting, then: str = "") -> list[int]:
    """Make the server script dig, and return the numbers of all tiles that have been dug."""
    with socket.create_connection(hosting.address, DEADLINE_S) as connection, connection.makefile() as answer:
        connection.sendall(f"{then}\n".encode())
        return json.load(answer)


def write_script_game(folder: Path, timing: failover.Timing, *, ends: bool = False) -> None:
    os.environ["FAILOVER_ROOMS"] = tempfile.mkdtemp()
    with open_script_game(settings=failover.Settings(timing=timing)) as hosting:
        for _ in range(DIGS):
            dig_through(hosting)
        if ends:
            dig_through(hosting, then="end")
            wait_for(lambda: hosting.has_ended, "the end")
    (saved,) = saved_games(HOSTED_ID)
    copy_save(saved, folder)


def choose(hosting: Hosting, name: str) -> None:
    def find_choice():
        hosting.poll()
        prompt = hosting.prompt
        return prompt and prompt.find(name)

    wait_for(find_choice, f"the choice {name}").choose().result()


def write_finished_match(folder: Path, timing: failover.Timing, *, plays_again: bool = False) -> None:
    """Save a script's game at the result of its first match, or in the lobby of its second."""
    os.environ["FAILOVER_ROOMS"] = tempfile.mkdtemp()
    with open_script_game(settings=failover.Settings(timing=timing), server_options=OPTIONS) as hosting:
        for _ in range(DIGS):
            dig_through(hosting)
        dig_through(hosting, then="rematch")
        choose(hosting, "again" if plays_again else "quit")
    (saved,) = saved_games(HOSTED_ID)
    copy_save(saved, folder)


if __name__ == "__main__":
    write_both(Path(sys.argv[1], "room"), write_room)
    write_both(Path(sys.argv[1], "hosted"), write_hosted_game)
    write_both(Path(sys.argv[1], "script"), write_script_game)
    write_both(Path(sys.argv[1], "ended"), partial(write_script_game, ends=True))
    write_both(Path(sys.argv[1], "result"), write_finished_match)
    write_both(Path(sys.argv[1], "lobby"), partial(write_finished_match, plays_again=True))
