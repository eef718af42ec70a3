"""Runs a pygame program as a player who is ready at once, and prints the game's code.

python without_start_screen.py NAME CODE SCRIPT ARGUMENTS...

An empty CODE creates the game.
"""

import runpy
import sys

from failover.rooms import Room
from failover.ui import Launcher
from failover.ui import pygame as screens

name, code = sys.argv[1:3]


def open_game(game, **options):
    opened = Launcher(game, **options).open(name, code or None)
    if isinstance(opened, Room) and opened.phase == "lobby":
        opened.ready()
    print("Code:", opened.code, flush=True)
    return opened


screens.start_screen = open_game
del sys.argv[:3]
runpy.run_path(sys.argv[0], run_name="__main__")
