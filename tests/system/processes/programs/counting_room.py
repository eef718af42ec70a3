"""A player who evaluates each line of input: `counting_room.py NAME [TICKET]`. It runs under every release."""

import os
import sys

from failover import NotAdmitted, WrongVersion
from failover.rooms import Game, create_room, join_room, move


class Counting(Game[list[int]]):
    id = "org.example.counting"
    version = int(os.environ.get("COUNTING_VERSION", "1"))
    min_players = 1
    join_in_progress = True

    def setup(self, ctx):
        return []

    @move
    def count(self, numbers, ctx):
        numbers.append(len(numbers) + 1)
        return numbers[-1]


def main(name, *ticket):
    open_room = join_room if ticket else create_room
    try:
        with open_room(Counting, *ticket, name=name, bind="127.0.0.1") as room:
            print("= open", flush=True)
            events = []
            for line in sys.stdin:
                events += room.poll()
                print("=", eval(line), flush=True)
    except (NotAdmitted, WrongVersion) as error:
        print("=", error, flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
