"""Runs a program, and describes what `failover.ui` shows in its window: `probed_screens.py FILE SCRIPT ...`.

FILE is replaced by JSON with the X window ID, and with each line of text, its position and whether a click works.
It also has the text of every card so far, because a notice may be gone before a test on a busy computer reads it.
"""

import json
import runpy
import sys
from pathlib import Path

from failover.ui.layout import Text
from failover.ui.overlay_view import OverlayView
from failover.ui.start_view import StartView


def describe(cards):
    for card in cards:
        for item in card.items:
            if isinstance(item, Text):
                x = item.x + 3
                y = item.baseline - 3
                is_clickable = any(rect.contains(x, y) and button.is_enabled for rect, button in card.targets)
                yield [item.text, card.rect.x + x, card.rect.y + y, is_clickable]


def window_id(view):
    if hasattr(view._toolkit, "_window") and sys.platform == "linux":  # pyglet
        return str(view._toolkit._window._window)
    return ""  # `get_wm_info` of pygame-ce 2.5.9 can crash under X11, so the test searches for the window


def probe(view_class, path):
    update = view_class.update
    written = None
    history = {}

    def describe_and_update(view, size, now):
        nonlocal written
        # Describe the previous frame, which is on the screen. pyglet can lose keys before its first one.
        if view.cards and view.cards != written:
            written = view.cards
            history.update(dict.fromkeys(" ".join(line[0] for line in describe([card])) for card in view.cards))
            frame = {"window": window_id(view), "lines": list(describe(view.cards)), "history": list(history)}
            path.with_suffix(".tmp").write_text(json.dumps(frame), encoding="utf-8")
            path.with_suffix(".tmp").replace(path)
        update(view, size, now)

    view_class.update = describe_and_update


probe(StartView, Path(sys.argv[1]))
probe(OverlayView, Path(sys.argv[1]))
del sys.argv[:2]
sys.path[0] = str(Path(sys.argv[0]).parent)
runpy.run_path(sys.argv[0], run_name="__main__")
