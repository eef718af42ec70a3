"""Plays Bumpers with guests at 60 frames a second, controlled as a `Child`.

The test copies this file beside the example's model and rules, and edits the copies between sessions.
"""

import json
import queue
import sys
import threading

import rules

from failover.rooms import StateChanged, action, create_room, join_room, move
from tests.system.support.parentage import die_with_parent

FIELDS = ("code", "url", "is_host", "is_paused", "is_split", "is_clock_stopped", "seat")


class Bumpers(rules.Bumpers):
    guests = True

    def view(self, world, player):
        return {
            "mine": f"{player.name} has honked {world.cars[player.seat].honks} times",
            "honks": {car.name: car.honks for car in world.cars.values()},
            "steering": {car.name: car.steering.x for car in world.cars.values()},
            "balls": [list(ball.position) for ball in world.balls],
        }

    def actions(self, world, player):
        return [action(Bumpers.honk)]

    @move
    def honk(self, world, ctx):
        world.cars[ctx.player.seat].honks += 1


def read_requests(requests):
    for line in sys.stdin:
        requests.put(json.loads(line))
    requests.put(None)


def play(room, requests):
    direction = 0
    events = []
    while True:
        room.publish((direction, 0))
        events += [type(each).__name__ for each in room.poll() if not isinstance(each, StateChanged)]
        try:
            request = requests.get(timeout=1 / 60)
        except queue.Empty:
            continue
        match request:
            case None:
                return
            case {"do": "start"}:
                room.start()
            case {"do": "steer"}:
                direction = request["direction"]
            case {"do": "honk"}:
                room.send(Bumpers.honk)
            case {"do": "unpause"}:
                room.send(Bumpers.pause, False)
        status = {name: getattr(room, name) for name in FIELDS} | (room.view or {})
        print(json.dumps({"number": request["number"], "events": events, **status}), flush=True)


def main(name, code):
    requests = queue.SimpleQueue()
    threading.Thread(target=read_requests, args=(requests,), daemon=True).start()
    with join_room(Bumpers, code, name=name) if code else create_room(Bumpers, name=name) as room:
        play(room, requests)


if __name__ == "__main__":
    die_with_parent()
    main(**json.loads(sys.argv[1]))
