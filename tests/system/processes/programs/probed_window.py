"""Runs a pyglet example, and prints the labels in its window as a line of JSON when they change.

python probed_window.py WINDOW_PY ARGUMENTS...
"""

import json
import os
import runpy
import sys
import weakref
from pathlib import Path

import pyglet
from pyglet.text import Label

script = Path(sys.argv[1])
alive = weakref.WeakSet()
printed = []


def track(kind):
    create, delete = kind.__init__, kind.delete

    def tracked_create(self, *args, **kwargs):
        create(self, *args, **kwargs)
        alive.add(self)

    def tracked_delete(self):
        alive.discard(self)
        delete(self)

    kind.__init__, kind.delete = tracked_create, tracked_delete


def print_items(_):
    for window in pyglet.app.windows:
        if not hasattr(window, "batch"):  # the start screen
            continue
        shown = [each for each in alive if each.batch is window.batch and each.visible]
        items = [[each.text, each.x, window.height - each.y] for each in shown]
        if items != printed:
            printed[:] = items
            print(json.dumps(items), flush=True)


track(Label)
pyglet.clock.schedule_interval(print_items, 0.05)
if "LP_NO_RAST" in os.environ:  # the window is blank, so draw just often enough to exercise the code
    pyglet.app.run = lambda _, run=pyglet.app.run: run(1)
sys.argv, sys.path[0] = sys.argv[1:], str(script.parent)
runpy.run_path(str(script), run_name="__main__")
