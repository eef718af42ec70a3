"""A player of a game whose newer copies have the field `gold`. It evaluates each line of its input."""

import sys
from dataclasses import make_dataclass

from failover import WrongVersion
from failover.rooms import Game, create_room, join_room, move, resume_room, saved_rooms

EDITION, NAME, *TARGET = sys.argv[1:]
FIELDS = ["turns", "gold"] if "gold" in EDITION else ["turns"]
Mine = make_dataclass("Mine", [(name, int, 0) for name in FIELDS])


class Digging(Game[Mine]):
    id = "org.example.digging"
    min_players = 1
    join_in_progress = True

    def setup(self, ctx):
        return Mine()

    @move
    def dig(self, mine, ctx):
        for name in FIELDS:
            setattr(mine, name, getattr(mine, name) + 1)


def open_room():
    if TARGET == ["earlier"]:
        return resume_room(Digging, saved_rooms(Digging, given_up=True)[0], bind="127.0.0.1")
    return (join_room if TARGET else create_room)(Digging, *TARGET, name=NAME, bind="127.0.0.1")


try:
    with open_room() as room:
        print("= open", flush=True)
        events = []
        for line in sys.stdin:
            events += room.poll()
            print("=", eval(line), flush=True)
except WrongVersion as error:
    print("=", error, flush=True)
