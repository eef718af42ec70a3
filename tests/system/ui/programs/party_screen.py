"""Runs `demo-game party`, and writes the text of each frame to a probe file.

python party_screen.py PROBE_FILE TITLE GUEST_PORT ARGUMENTS...
"""

import json
import sys
from pathlib import Path

import pyglet

from demo_game.cli import main
from demo_game.window.drawing.painter import Painter
from failover.rooms.guests import server

probe, title, show = Path(sys.argv[1]), sys.argv[2], Painter.show


def show_and_record(painter, page):
    show(painter, page)
    for window in pyglet.app.windows:
        window.set_caption(title)
    texts = [[item.text, width, item.room] for item, width in painter.widths()]
    probe.with_suffix(".part").write_text(json.dumps({"texts": texts}), encoding="utf-8")
    probe.with_suffix(".part").replace(probe)


Painter.show = show_and_record
server.PORTS = [int(sys.argv[3])]  # a parallel test could take the default port while this screen restarts
main(["party", *sys.argv[4:]])
