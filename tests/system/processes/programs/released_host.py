"""Takes over an encoded room with release 0.3.0 or 0.4.0, makes one move, and prints the result as JSON."""

import dataclasses
import json
import sys

import cbor2

import failover
from failover.rooms import Game, move
from failover.rooms.game import RoomRandom
from failover.rooms.machine import RoomMachine, encode_room

CLUSTER_TIME = 10.0


class Stopwatch(Game[list[float]]):
    id = "org.example.stopwatch"

    def setup(self, ctx):
        return []

    @move
    def read(self, readings, ctx):
        readings.append(ctx.time)


def take_over(encoded):
    command = cbor2.dumps(["move", 1, "read", cbor2.dumps({})])
    if failover.__version__ == "0.3.0":
        from failover.rooms.guest_referee import GuestReferee as Referee
        from failover.rooms.migration import migrated
        from failover.rooms.schema import schema_of
    else:
        from failover.rooms.host.referee import Referee
        from failover.rooms.protocol.commands import parse_command_untrusted
        from failover.rooms.rules.migration import migrated
        from failover.rooms.rules.schema import schema_of

        command = parse_command_untrusted(command)
    schema = schema_of(Stopwatch)
    machine = RoomMachine(schema)
    machine.restore([cbor2.dumps([2, encoded, CLUSTER_TIME, b""])])
    try:
        room = migrated(schema, machine.room)
    except failover.WrongVersion as error:
        return {"refusal": str(error)}
    random = RoomRandom(failover.Epoch(bytes(16), 1), 0)
    room, _ = Referee(schema).run(room, command, b"Ada", CLUSTER_TIME, random)
    return {"room": encode_room(room).hex(), "known": [each.name for each in dataclasses.fields(room)]}


if __name__ == "__main__":
    print(json.dumps([take_over(bytes.fromhex(each)) for each in sys.argv[1:]]))
