"""A room game for the version tests: `tally_room.py NAME [CODE]`. It also runs under failover 0.2.0.

Each line of input names a move, or is "ready". The program prints the move's result.
"""

import random
import sys
import time

from failover import FailoverError, Settings
from failover.rooms import Game, OutOfSync, create_room, join_room, move


class Tally(Game[dict]):
    id = "org.example.tally"
    min_players, join_in_progress = 1, True

    def setup(self, ctx):
        return {"rolls": [], "words": {"ant", "bee", "cow", "doe", "elk"}, "noise": []}

    @move
    def roll(self, state, ctx):
        state["rolls"].append(ctx.random.randint(1, 6))
        return f"roll {len(state['rolls'])}"

    @move
    def scramble(self, state, ctx):
        state["noise"].append([random.random(), time.time(), *state["words"]])
        return f"scramble {len(state['noise'])}"

    @move
    def dawdle(self, state, ctx):
        time.sleep(Settings().serve_hang_s + 2)
        return "dawdle 1"

    @move
    def show(self, state, ctx):
        return "shown"


def main(name, code=None):
    try:
        room = (
            join_room(Tally, code, name=name, bind="127.0.0.1")
            if code
            else create_room(Tally, name=name, bind="127.0.0.1")
        )
    except FailoverError as error:
        print(f"Refused: {error}")
        return
    with room:
        print(f"Room code: {room.ticket}")
        for line in map(str.strip, sys.stdin):
            print((room.ready() if line == "ready" else room.send(getattr(Tally, line))).result())
            if line == "show":
                is_in_sync = not any(isinstance(event, OutOfSync) for event in room.poll())
                print(f"State: {is_in_sync} {room.view['rolls']} {room.view['noise']}")


if __name__ == "__main__":
    main(*sys.argv[1:])
