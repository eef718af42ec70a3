"""Runs a pygame program. It prints each text that appears in the window, and presses each key that is typed.

python window_as_terminal.py SCRIPT ARGUMENTS...

A window does not show when a move or a save has been committed, so this program also prints "Confirmed".
The line "close" closes the window, and "drag" blocks its event loop until "drop", as Windows does. In Bumpers,
"watch N" prints "Moved" once the balls have been drawn in N more positions.
"""

import itertools
import runpy
import sys
import threading
import time
from pathlib import Path

import pygame

from failover.hosting import Hosting
from failover.rooms import Room

del sys.argv[0]
folder = Path(sys.argv[0]).parent
sys.path.insert(0, str(folder))
previous_frame = []
frame = []
is_dropped = threading.Event()
is_dropped.set()
ball_positions = set()


class RecordingFont(pygame.font.Font):
    def render(self, text, *arguments, **options):
        frame.append(text)
        return super().render(text, *arguments, **options)


def print_new_texts():
    for text in frame:
        if text and text not in previous_frame:
            sys.stdout.write(f"{text}\n")  # one write, because another thread prints too
    previous_frame[:] = frame
    frame.clear()


def print_if_confirmed(reply):
    if reply.exception() is None:
        sys.stdout.write("Confirmed\n")


def reporting(method, every):
    calls = itertools.count()

    def call(*arguments):
        reply = method(*arguments)
        if next(calls) % every == 0:
            reply.add_done_callback(print_if_confirmed)
        return reply

    return call


def wait_for_event(timeout, wait=pygame.event.wait):
    if not is_dropped.is_set():
        sys.stdout.write("Dragging\n")
        is_dropped.wait()
    return wait(timeout)


def watch_balls(count):
    ball_positions.clear()
    while len(ball_positions) < count:
        time.sleep(0.05)
    sys.stdout.write("Moved\n")


def recording_balls(draw_world):
    def draw(screen, world, me):
        ball_positions.add(tuple(tuple(each.position) for each in world.balls))
        draw_world(screen, world, me)

    return draw


def press_keys():
    for line in sys.stdin:
        if line == "close\n":
            pygame.event.post(pygame.event.Event(pygame.QUIT))
        elif line == "drag\n":
            is_dropped.clear()
        elif line == "drop\n":
            is_dropped.set()
        elif line.startswith("watch "):
            watch_balls(int(line.split()[1]))
        else:
            pygame.event.post(pygame.event.Event(pygame.KEYDOWN, key=pygame.key.key_code(line.strip())))


if folder.name == "bumpers":
    import drawing
    import model

    model.WINNING_SCORE = 10_000  # no match may end on a busy computer
    drawing.draw_world = recording_balls(drawing.draw_world)
    drawing.write = lambda screen, text, *_, **__: frame.append(text)  # its cache would hide texts from the font
else:
    pygame.font.Font = RecordingFont
Room.send = reporting(Room.send, every=1)
Hosting.save = reporting(Hosting.save, every=30)  # a save with a callback skips the usual batching
pygame.event.wait = wait_for_event
pygame.display.flip = print_new_texts
threading.Thread(target=press_keys, daemon=True).start()
runpy.run_path(sys.argv[0], run_name="__main__")
