"""Writes sample saves with a map, constants and a stored counter: of a streamed room, and of `share_hosting`.

Run `python -m tests.unit.api.programs.make_map_saves FOLDER` at the commit of each release.
"""

import os
import sys
import tempfile
from pathlib import Path

import failover
from failover.hosting import saved_games, share_hosting
from failover.rooms import create_room
from tests.support.waiting import wait_for
from tests.unit.api.programs.make_guest_rooms import copy_save, copy_saved_room, write_both
from tests.unit.api.programs.mine import DIGS, HOSTED_ID, HOSTED_TYPES, Mine, Mining, Tile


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


if __name__ == "__main__":
    write_both(Path(sys.argv[1], "room"), write_room)
    write_both(Path(sys.argv[1], "hosted"), write_hosted_game)
