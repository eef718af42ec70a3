"""Runs `model.serve(load, save)` from the current folder as either kind of server. Usage: OPTIONS, as JSON.

The option `server` selects a script, which is this file without arguments. The player prints its ticket and each
event, and hands over to each name on its input.
"""

import json
import socket
import sys
import threading
from functools import partial

import model

from failover import BecomeHost, FailoverError
from failover.hosting import attach, saved_games, share_hosting

WORLD = {"state_types": [model, *getattr(model, "ENTRIES", ())], "migrate": getattr(model, "migrate", None)}


def report(*words):
    sys.stdout.write(" ".join(map(str, words)) + "\n")  # one call, because a script shares this stream
    sys.stdout.flush()


def serve(load, save):
    try:
        report("result:", model.serve(load, save))
    except FailoverError as error:
        report("raised:", error)


def follow(hosting):
    while not hosting.is_closed:
        for event in hosting.poll(timeout=0.05):
            report(f"{type(event).__name__}:", event)
            if isinstance(event, BecomeHost):
                save = partial(hosting.save, epoch=event.epoch)
                threading.Thread(target=serve, args=(hosting.load, save), daemon=True).start()


def play(game_id, code, **options):
    code = code or next(iter(saved_games(game_id, version=options["version"])), None)
    options |= {} if options["server"] else WORLD
    with share_hosting(game_id, code=code, bind="127.0.0.1", **options) as hosting:
        report("ticket:", hosting.ticket)
        threading.Thread(target=follow, args=[hosting], daemon=True).start()
        for name in sys.stdin:
            hosting.hand_over(name.strip())


if len(sys.argv) == 1:
    host = attach(**WORLD)
    with socket.create_server(host.address):
        serve(host.load, host.save)
        threading.Event().wait()
try:
    play(**json.loads(sys.argv[1]))
except FailoverError as error:
    sys.exit(f"refused: {error}")
