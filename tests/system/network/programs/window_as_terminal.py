"""Runs a pygame program. It prints each text that appears in the window, and presses each key that is typed.

python window_as_terminal.py SCRIPT ARGUMENTS...

A window does not show when a move or a save has been committed, so this program also prints "Confirmed".
The line "close" closes the window, and "drag" blocks its event loop until "drop", as Windows does. In Bumpers,
"watch N" prints "Moved" once the balls have been drawn in N more positions.

Each card of `failover.ui` is printed as one line. "open NAME [CODE]" fills in the start screen, and "click LABEL"
waits for a button of the overlay whose label begins that way.
"""

import itertools
import queue
import runpy
import sys
import threading
import time
from pathlib import Path

import pygame

from failover.hosting import Hosting
from failover.rooms import Room
from failover.ui.layout import Text
from failover.ui.overlay_view import OverlayView
from failover.ui.pygame import _Toolkit
from failover.ui.start_view import StartView

del sys.argv[0]
folder = Path(sys.argv[0]).parent
sys.path.insert(0, str(folder))
previous_frame = []
frame = []
is_dropped = threading.Event()
is_dropped.set()
ball_positions = set()
forms = queue.SimpleQueue()
clicks = []


class RecordingFont(pygame.font.Font):
    def render(self, text, *arguments, **options):
        if len(text) > 1:  # `failover.ui` renders single characters to choose a font
            frame.append(text)
        return super().render(text, *arguments, **options)


def record_cards(toolkit, surface, cards):
    for card in cards:
        frame.append(" ".join(item.text for item in card.items if isinstance(item, Text) and item.text))


def fill_in(view, size, now, update=StartView.update):
    if not forms.empty():
        model = view._model
        model.name, _, model.code = forms.get().partition(" ")
        if model.code:
            model.join()
        else:
            model.host()
    update(view, size, now)


def click(view, size, now, update=OverlayView.update):
    update(view, size, now)
    if not clicks or view.dialog is None:
        return
    for rect, button in view.dialog.targets:
        if button.label.startswith(clicks[0]) and button.is_enabled:
            position = (view.dialog.rect.x + rect.x + 5, view.dialog.rect.y + rect.y + 5)
            for kind in (pygame.MOUSEBUTTONDOWN, pygame.MOUSEBUTTONUP):
                pygame.event.post(pygame.event.Event(kind, button=1, pos=position))
            del clicks[0]
            return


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
        elif line.startswith("open "):
            forms.put(line.removeprefix("open ").strip())
        elif line.startswith("click "):
            clicks.append(line.removeprefix("click ").strip())
        else:
            for kind in (pygame.KEYDOWN, pygame.KEYUP):
                pygame.event.post(pygame.event.Event(kind, key=pygame.key.key_code(line.strip())))


if folder.name == "bumpers":
    import drawing
    import model

    model.WINNING_SCORE = 10_000  # no match may end on a busy computer
    drawing.draw_world = recording_balls(drawing.draw_world)
    drawing.write = lambda screen, text, *_, **__: frame.append(text)  # its cache would hide texts from the font
else:
    pygame.font.Font = RecordingFont
_Toolkit.draw = record_cards
StartView.update = fill_in
OverlayView.update = click
Room.send = reporting(Room.send, every=1)
Hosting.save = reporting(Hosting.save, every=30)  # a save with a callback skips the usual batching
pygame.event.wait = wait_for_event
pygame.display.flip = print_new_texts
threading.Thread(target=press_keys, daemon=True).start()
runpy.run_path(sys.argv[0], run_name="__main__")
