"""Keeps the computer awake until it is killed."""

import threading

from demo_game.window.party.keep_awake import keeping_awake

with keeping_awake():
    threading.Event().wait()
