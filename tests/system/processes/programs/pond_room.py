"""A player of a game with objects and a tick, for release 0.4.0 or later. It evaluates each line of its input."""

import sys

from failover import NotAdmitted, WrongVersion
from failover.rooms import Game, create_room, join_room, move, tick
from failover.rooms.rules.schema import schema_of


class Pond:
    def __init__(self):
        self.ticks = 0
        self.stones = 0


class Skipping(Game[Pond]):
    id = "org.example.skipping"
    min_players = 1
    join_in_progress = True
    state_types = (Pond,)

    def setup(self, ctx):
        return Pond()

    @tick(10)
    def ripple(self, pond, ctx, dt):
        pond.ticks += 1

    @move
    def throw(self, pond, ctx):
        pond.stones += 1
        return pond.stones


def main(edition, name, *ticket):
    if edition == "protocol 4":
        schema_of(Skipping).state.needs_new_format = True
    open_room = join_room if ticket else create_room
    try:
        with open_room(Skipping, *ticket, name=name, bind="127.0.0.1") as room:
            print("= open", flush=True)
            events = []
            for line in sys.stdin:
                events += room.poll()
                print("=", eval(line), flush=True)
    except (NotAdmitted, WrongVersion) as error:
        print("=", error, flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
