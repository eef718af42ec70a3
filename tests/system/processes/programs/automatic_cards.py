"""Runs the card game, and prints its events. After a line of input, it clicks on a suitable card in each turn.

python automatic_cards.py WINDOW_PY
"""

import os
import runpy
import sys
import threading
from pathlib import Path

import pygame

from failover.rooms import StateChanged
from failover.rooms.host.bots import _MatchHost
from failover.ui.pygame import Overlay

del sys.argv[0]
sys.path.insert(0, str(Path(sys.argv[0]).parent))
import window  # noqa: E402  # needs the path above

is_automatic = threading.Event()
initialize = Overlay.__init__
sleep = _MatchHost.sleep


def initialize_and_play(overlay, room, **options):
    played = None

    def on_events(events):
        nonlocal played
        for event in events:
            if not isinstance(event, StateChanged):
                print(event, flush=True)
        view = room.view
        if is_automatic.is_set() and room.phase == "playing" and view.turn == room.seat and view is not played:
            played = view
            fitting = [rect for card, rect in window.hand_layout(view.hand) if card.fits(view.top)]
            target = [*fitting, window.DECK][0]
            pygame.event.post(pygame.event.Event(pygame.MOUSEBUTTONDOWN, button=1, pos=target.topleft))

    initialize(overlay, room, **options)
    room.add_listener(on_events)


def wait_for_input():
    os.read(0, 1)  # a buffered read would hold a lock when the program exits
    is_automatic.set()


Overlay.__init__ = initialize_and_play
_MatchHost.sleep = lambda host, seconds: sleep(host, 0.05)  # a quick bot
threading.Thread(target=wait_for_input, daemon=True).start()
runpy.run_path(sys.argv[0], run_name="__main__")
