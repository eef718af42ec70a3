"""Runs a window of the Bumpers example, and describes its latest frame for each line of the standard input."""

import itertools
import json
import os
import runpy
import sys
import threading
from pathlib import Path

import pygame

del sys.argv[0]
sys.path.insert(0, str(Path(sys.argv[0]).parent))
import drawing  # noqa: E402  # needs the path above
import model  # noqa: E402  # needs the path above

model.WINNING_SCORE = 10_000  # no match may end on a busy computer
draw = drawing.draw
draw_game = drawing.draw_game
flip = pygame.display.flip
latest = {}
frames = itertools.count()
has_drawn = threading.Event()


def record_status(*arguments, status, banner):
    latest["status"] = status
    draw(*arguments, status=status, banner=banner)


def draw_and_record(screen, world, me, **texts):
    if next(frames) % 10 == 0 or os.environ.get("SCREENSHOTS"):  # only screenshots need the pixels
        draw_game(screen, world, me, **texts)
        pygame.display.flip = flip
    else:
        pygame.display.flip = lambda: None
    balls = [list(each.position) for each in world.balls] if world else []
    cars = {each.name: [each.position.x, each.steering.x] for each in world.cars.values()} if world else {}
    latest.update(texts, balls=balls, cars=cars)
    has_drawn.set()


def answer():
    has_drawn.wait()
    while byte := os.read(0, 1):  # a buffered read would hold a lock when the program exits
        if byte == b"\n":
            print("Frame:", json.dumps(latest), flush=True)


drawing.draw = record_status
drawing.draw_game = draw_and_record
threading.Thread(target=answer, daemon=True).start()
runpy.run_path(sys.argv[0], run_name="__main__")
