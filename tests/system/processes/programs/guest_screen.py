"""A shared screen for a game in which guests count their taps, controlled as a `Child`."""

import json
import os
import sys
from dataclasses import dataclass

from failover.rooms import Game, action, create_room, join_room, move
from tests.system.support.parentage import die_with_parent


@dataclass
class Table:
    taps: list[int]
    secrets: list[str]


class Taps(Game[Table]):
    id = "org.example.taps"
    guests, min_players, max_players = True, 1, 24

    def setup(self, ctx):
        return Table([0 for _ in ctx.players], [f"secret of {each.name}" for each in ctx.players])

    def view(self, table, player):
        return {
            "mine": f"{table.taps[player.seat]} taps",
            "total": sum(table.taps),
            "secret": table.secrets[player.seat],
        }

    def spectator_view(self, table):
        return table.taps

    def actions(self, table, player):
        return [action(Taps.tap)]

    @move
    def tap(self, table, ctx):
        table.taps[ctx.player.seat] += 1
        ctx.emit(table.secrets[ctx.player.seat], to=ctx.player)
        return table.secrets[ctx.player.seat]


def main(name, folder, ticket, **options):
    os.environ["FAILOVER_ROOMS"] = folder
    options |= {"name": name, "plays": False}
    with join_room(Taps, ticket, **options) if ticket else create_room(Taps, **options) as room:
        for request in map(json.loads, sys.stdin):
            match request["do"]:
                case "start" | "continue_alone" as method:
                    getattr(room, method)().result()
                case "kick":
                    room.kick(request["name"]).result()
            room.poll()
            names = ("url", "ticket", "view", "is_host", "is_paused", "survives_crash", "failures_survived")
            status = {each: getattr(room, each) for each in names}
            players = [each.name for each in room.players if each.is_connected]
            print(json.dumps({"number": request["number"], "connected": players, **status}), flush=True)


if __name__ == "__main__":
    die_with_parent()
    main(**json.loads(sys.argv[1]))
