"""Prints transcripts as JSON. It runs under the library of a release."""

import json
import sys
from random import Random

from cbor2 import dumps as encode

from failover import Epoch
from tests.tools.room_transcripts.games import GAMES
from tests.tools.room_transcripts.loop_host import LoopHost

NAMES = ["Ada", "Ben", "Cyn", "Dev", "Eve"]
STEPS = 250


class Commands:
    """Draws well-formed commands, most of which make sense in the current room."""

    moves = ("write", "write", "write", "finish", "choose", "pause", "pause")

    def __init__(self, rng):
        self.rng = rng
        self.members = {}

    def draw(self, room):
        """Return a sender's name, or None for the host, and a command."""
        rng = self.rng
        owners = [each.name for each in room.people if each.is_owner and not each.is_guest]
        if owners and room.claims and rng.random() < 0.2:
            return owners[0], ["answer claim", room.claims[0].token_hash, rng.random() < 0.8]
        if owners and room.phase != "playing" and rng.random() < 0.2:
            return owners[0], ["start"]
        if room.away and rng.random() < 0.2:
            return None, ["expire", rng.choice(room.away)]
        if not room.people or self.rng.random() < 0.3:
            return None, self.from_host(room)
        sender = self.rng.choice([*(each.name for each in room.people * 4), "Zoe"])
        if self.rng.random() < 0.3:
            return sender, self.from_gateway(room)
        return sender, self.from_player(room)

    def from_host(self, room):
        rng = self.rng
        name = rng.choice(NAMES)
        if rng.random() < 0.4:
            choices = [["tick"], ["bot", rng.randrange(4), *self.move(room)]]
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


def run_steps(host, commands):
    for index in range(1, STEPS):
        name, plain = commands.draw(host.room)
        yield host.run(index, name, encode(plain))


def main(seeds):
    for seed in range(seeds):
        game = GAMES[seed % len(GAMES)]
        commands = Commands(Random(f"{len(GAMES)} {seed}"))
        steps = list(run_steps(LoopHost(game, Epoch(bytes(16), seed)), commands))
        print(json.dumps({"protocol": 4, "game": game.__name__, "seed": seed, "steps": steps}))


if __name__ == "__main__":
    main(int(sys.argv[1]))
