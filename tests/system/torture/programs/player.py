"""A player's program: keeps making moves, and records everything that it would show.

It reads these commands: `kick NAME`, `choose NAME`, `dump`, `close` and `leave`.
"""

from __future__ import annotations

import itertools
import json
import logging
import os
import sys
import time
from pathlib import Path

from failover import FailoverError
from tests.system.torture.programs import mine
from tests.system.torture.programs.hosted_game import HostedGame
from tests.system.torture.programs.room_game import RoomGame
from tests.system.torture.support.evening_bugs import BUGS
from tests.system.torture.support.records import Notes

GAMES = {"room": RoomGame, "hosting": HostedGame}
FRAME_S = 1 / mine.TICK_RATE
FRAMES_PER_MOVE = 13
FRAMES_PER_SCREEN = 6


class Player:
    def __init__(self, options):
        self._options = options
        self._notes = Notes(Path(options["records"]))
        self._numbers = itertools.count(1)

    def run(self):
        options = self._options
        try:
            game = GAMES[options["workload"]](options["name"], options["code"], self._record)
        except FailoverError as error:
            self._record("refused", error=type(error).__name__, text=str(error))
            return
        with game.handle:
            for frame in itertools.count():
                game.step()
                self._run_command(game, sys.stdin.buffer.readline().decode())
                if game.handle.is_closed:
                    break
                if frame % FRAMES_PER_MOVE == 0 and game.can_move:
                    self._move(game)
                if frame % FRAMES_PER_SCREEN == 0:
                    self._draw(game)
                time.sleep(-time.monotonic() % FRAME_S)
        game.step()  # for the last events and replies

    def _record(self, kind, **values):
        self._notes.add(at=time.monotonic(), kind=kind, **values)

    def _move(self, game):
        number = next(self._numbers)
        entry = f"{self._options['process']}.{number}"
        self._record("sent", entry=entry)
        game.move(entry, number)

    def _draw(self, game):
        prompt = game.handle.prompt
        text = prompt.text if prompt else ""
        choices = [each.name for each in prompt.choices] if prompt else []
        self._record("screen", prompt=text, choices=choices, code=game.handle.code, **game.screen())

    def _run_command(self, game, line):
        handle = game.handle
        match line.split():
            case ["kick", name]:
                handle.kick(name)
            case ["choose", name]:
                if handle.prompt and (choice := handle.prompt.find(name)):
                    self._record("chose", choice=name)
                    choice.choose()
            case ["dump"]:
                if world := game.world:
                    self._record("world", history=world.history, depths=[tile.depth for tile in world.map])
            case ["close"]:
                handle.close()
            case ["leave"]:
                handle.leave()


def main():
    options = json.loads(sys.argv[1])
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(name)s: %(message)s")
    os.set_blocking(sys.stdin.fileno(), False)
    if options["planted"]:
        BUGS[options["planted"]].plant()
    Player(options).run()


if __name__ == "__main__":
    main()
