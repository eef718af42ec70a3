"""Prints transcripts as JSON. It runs under a released library, and therefore uses that library's module names."""

import json
import sys
from random import Random

from cbor2 import dumps as encode

from failover import Context, Epoch, rooms
from failover.rooms import machine
from tests.tools.room_transcripts.games import GAMES
from tests.tools.room_transcripts.steps import STEP_S, Step, fingerprint

NAMES = ["Ada", "Ben", "Cyn", "Dev", "Eve"]
STEPS = 250


class Commands:
    """Draws well-formed commands, most of which make sense in the current room."""

    moves = ("write", "write", "write", "finish", "choose")

    def __init__(self, rng, protocol):
        self.rng = rng
        self.protocol = protocol
        self.members = {}

    def draw(self, room):
        """Return a sender's name, or None for the host, and a command."""
        if not room.people or self.rng.random() < 0.3:
            return None, self.from_host(room)
        sender = self.rng.choice([*(each.name for each in room.people * 4), "Zoe"])
        if self.protocol >= 3 and self.rng.random() < 0.3:
            return sender, self.from_gateway(room)
        return sender, self.from_player(room)

    def from_host(self, room):
        rng = self.rng
        name = rng.choice(NAMES)
        if rng.random() < 0.4:
            choices = [["tick"], ["bot", rng.randrange(4), *self.move(room)]]
            if self.protocol >= 3:
                choices += [["absent", rng.randrange(3)], ["enter", name.encode(), name, rng.random() < 0.6]]
            return rng.choice(choices)
        self.members[name] = rng.random() < 0.7
        if rng.random() < 0.35:
            del self.members[name]
        members = [[name.encode(), name, is_connected] for name, is_connected in self.members.items()]
        guests = [[each.id, each.name, rng.random() < 0.6] for each in room.people if each.name not in NAMES]
        return ["members", members + guests]

    def from_player(self, room):
        rng = self.rng
        if rng.random() < 0.35:
            return ["move", *self.move(room)] if room.phase == "playing" else ["ready", True]
        target = rng.choice([*room.players, *room.spectators]).id
        return rng.choice(
            [
                ["move", *self.move(room)],
                ["batch", [self.move(room) for _ in range(3)]],
                ["ready", rng.random() < 0.5],
                ["watch", rng.random() < 0.4],
                ["start"],
                ["add bot", "Bot"],
                ["remove bot", target],
                rng.choice([["list"], ["ban", target], ["tick", "watch"]]),
            ]
        )

    def from_gateway(self, room):
        rng = self.rng
        caller = [b"token %d" % rng.randrange(3), f"10.0.0.{rng.randrange(2)}", 10 * room.time]
        if not room.guest_code:
            return ["gateway", ["10.0.0.9:8350"], "id", f"code {room.revision}"]
        if rng.random() < 0.3:
            code = rng.choice([room.guest_code] * 4 + ["wrong"])
            return ["join", *caller, code, rng.choice(["Gil", "GIL", "Hal"])]
        call = rng.choice([self.from_player(room)] * 10 + [["leave"]])
        return ["guest", *caller, 1 + room.revision // 4, f"call {rng.randrange(2)}", call]

    def move(self, room):
        # There is no move for a future match, because the releases word that rejection differently.
        match = self.rng.choice([room.match] * 9 + [0])
        name = self.rng.choice(self.moves)
        return [match, name, encode({"number": self.rng.choice([0, 0, 1, 2, 3, 4, "five"])})]


class LoopCommands(Commands):
    """Adds what release 0.4.0 has introduced."""

    moves = (*Commands.moves, "pause", "pause")

    def draw(self, room):
        rng = self.rng
        owners = [each.name for each in room.people if each.is_owner and not each.is_guest]
        if owners and room.claims and rng.random() < 0.2:
            return owners[0], ["answer claim", room.claims[0].token_hash, rng.random() < 0.8]
        if owners and room.phase != "playing" and rng.random() < 0.2:
            return owners[0], ["start"]
        if room.away and rng.random() < 0.2:
            return None, ["expire", rng.choice(room.away)]
        return super().draw(room)


def protocol_1(game, epoch, commands):
    from failover.rooms.schema import schema_of

    member = machine.RoomMachine(schema_of(game), lambda name, error: None)
    for index in range(1, STEPS):
        name, plain = commands.draw(member.room)
        command = encode(plain)
        reply = member.apply(command, Context(index, epoch, name and name.encode(), index * STEP_S, 1))
        yield Step(name, command.hex(), fingerprint(reply), fingerprint(*member.snapshot()))


def protocol_3(game, epoch, commands):
    from failover.rooms.guest_referee import GuestReferee
    from failover.rooms.proposer import _moves_in
    from failover.rooms.schema import schema_of
    from failover.rooms.state import RoomState

    from failover.rooms.game import RoomRandom

    referee = GuestReferee(schema_of(game), lambda name, error: None)
    room = RoomState(version=1)
    for index in range(1, STEPS):
        name, plain = commands.draw(room)
        command = encode(plain)
        before = room
        room, reply = referee.run(room, command, name and name.encode(), index * STEP_S, RoomRandom(epoch, index))
        encodings = machine.encode_room(before), machine.encode_room(room)
        entries = machine.encode_change(before.revision, *encodings, reply, _moves_in(command, reply))
        yield Step(name, command.hex(), fingerprint(reply), fingerprint(*entries))


def protocol_3_with_loop(game, epoch, commands):
    from tests.tools.room_transcripts.loop_host import LoopHost

    return run_steps(LoopHost(game, epoch), commands)


def protocol_4(game, epoch, commands):
    from tests.tools.room_transcripts.loop_host import LoopHost, encode_for_protocol_4

    return run_steps(LoopHost(game, epoch, encode_for_protocol_4), commands)


def run_steps(host, commands):
    for index in range(1, STEPS):
        name, plain = commands.draw(host.room)
        yield host.run(index, name, encode(plain))


def main(seeds):
    source = Commands
    recorders = {1: protocol_1}
    if hasattr(machine, "encode_change"):
        recorders[3] = protocol_3
    if hasattr(rooms, "tick"):
        source = LoopCommands
        recorders = {3: protocol_3_with_loop}
    if hasattr(rooms, "static"):
        recorders[4] = protocol_4
    for protocol, record in recorders.items():
        for seed in range(seeds):
            game = GAMES[seed % len(GAMES)]
            commands = source(Random(f"{len(GAMES)} {seed}"), protocol)
            steps = list(record(game, Epoch(bytes(16), seed), commands))
            print(json.dumps({"protocol": protocol, "game": game.__name__, "seed": seed, "steps": steps}))


if __name__ == "__main__":
    main(int(sys.argv[1]))
