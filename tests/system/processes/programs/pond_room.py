"""A player of a game with objects and a tick, for release 0.4.0 or later. It evaluates each line of its input."""

import sys

from failover import NotAdmitted, WrongVersion, rooms
from failover.rooms import Game, create_room, join_room, move, tick


class Stone:
    def __init__(self, name):
        self.name = name


STONES = [Stone("flat"), Stone("round")]


class Pond:
    splashes = 0

    def __init__(self):
        self.ticks = 0
        self.stones = 0
        self.favorite = STONES[1]


class Skipping(Game[Pond]):
    id = "org.example.skipping"
    min_players = 1
    join_in_progress = True
    state_types = (Pond, Stone, {"STONES": STONES})

    def setup(self, ctx):
        return Pond()

    @tick(10)
    def ripple(self, pond, ctx, dt):
        pond.ticks += 1

    @move
    def throw(self, pond, ctx):
        assert pond.favorite is STONES[1]
        Pond.splashes += 1
        pond.stones += 1
        return pond.stones


def main(edition, name, *ticket):
    if edition == "protocol 4":
        Skipping.state_types += (rooms.stored(Pond, "splashes"),)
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
