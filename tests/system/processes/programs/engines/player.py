"""Plays one of the ports: `player.py PORT NAME [CODE]`. It evaluates and prints each line of input."""

import importlib
import random
import sys

from failover.rooms import create_room, join_room

port, name, *code = sys.argv[1:]
Rules = importlib.import_module(f"tests.system.processes.programs.engines.{port}").Rules


class Seeded(Rules):
    def setup(self, ctx):
        random.seed(1)  # pokerkit shuffles with the global generator
        return super().setup(ctx)


with join_room(Seeded, code[0], name=name) if code else create_room(Seeded, name=name) as room:
    print("Room code:", room.code, flush=True)
    for line in sys.stdin:
        room.poll()
        print("=", eval(line), flush=True)
