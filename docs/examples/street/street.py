"""A small multiplayer game that uses the sidecar. Start it with `python street.py --create --name ada`.

Players walk on a circular street and cannot step onto an occupied cell. Type a or d and press Enter to step left
or right. The first player's program prints a ticket, and the others join with `--ticket TICKET`. With `--bot`, the
player moves automatically. All other arguments are passed to `failover sidecar`. The versions of this game in
other languages can join the same session.
"""

import asyncio
import random
import sys
import threading
import time

from failover_client import SidecarError, SidecarGame

CELLS = 24
DIRECTIONS = {"a": -1, "d": 1}


class Street(SidecarGame):
    """The game rules, which must be identical for every player."""

    def restore(self, state):
        self.players = state or {}  # keyed by member ID

    def snapshot(self):
        return self.players

    def digest(self):
        return " ".join(f"{key} {each['cell']} {each['steps']}" for key, each in sorted(self.players.items()))

    def apply(self, command):
        sender = command["from"]
        body = command["body"] if isinstance(command["body"], dict) else {}  # the body can be any JSON value
        step = body.get("step")
        taken = [each["cell"] for each in self.players.values()]
        if "name" in body:
            free = min(set(range(CELLS)) - set(taken), default=0)
            self.players.setdefault(sender, {"name": str(body["name"]), "cell": free, "steps": 0})
        if sender not in self.players or type(step) is not int or abs(step) != 1:
            return "type a or d, and Enter"
        player = self.players[sender]
        cell = (player["cell"] + step) % CELLS
        if cell in taken:
            return "that cell is occupied"
        player["cell"] = cell
        player["steps"] += 1
        return f"step {player['steps']}"

    # --- display ---

    def on_message(self, message):
        if message["type"] != "host_changed":
            return
        if message["reason"] == "founded":
            print(f"{message['name']} hosts", flush=True)
        else:
            duration_ms = message["silence_ms"] + message["election_ms"]
            print(f"{message['name']} hosts: {duration_ms:.0f} ms", flush=True)

    def show(self):
        cells = {each["cell"]: each["name"][:1] for each in self.players.values()}
        scores = "".join(f"  {each['name']} {each['steps']}" for each in self.players.values())
        street = "".join(cells.get(cell, ".") for cell in range(CELLS))
        print(street + scores, flush=True)

    async def step(self, step):
        started = time.monotonic()
        try:
            answer = await self.request({"step": step})
        except SidecarError as error:
            answer = str(error)
        elapsed_ms = 1000 * (time.monotonic() - started)
        print(f"{answer}, {elapsed_ms:.0f} ms", flush=True)


def read_keyboard():
    """Return a queue of the typed lines, which ends with "". `asyncio.to_thread` would block Ctrl+C."""
    loop = asyncio.get_running_loop()
    lines = asyncio.Queue()

    def read():
        for line in sys.stdin:
            loop.call_soon_threadsafe(lines.put_nowait, line)
        loop.call_soon_threadsafe(lines.put_nowait, "")

    threading.Thread(target=read, daemon=True).start()
    return lines


async def play(game, arguments):
    sidecar_arguments = [each for each in arguments if each != "--bot"]
    await game.start(*sidecar_arguments)
    await game.request({"name": game.name})
    if "--create" in arguments:
        print("ticket:", await game.ask("invite", uses=8), flush=True)
    if "--bot" in arguments:
        while True:
            await game.step(random.choice((-1, 1)))
            await asyncio.sleep(0.02)
    lines = read_keyboard()
    while key := await lines.get():
        await game.step(DIRECTIONS.get(key.strip(), 0))
        game.show()


async def main(*arguments):
    game = Street()
    try:
        await play(game, arguments)
    finally:
        await game.close()


try:
    asyncio.run(main(*sys.argv[1:]))
except (SidecarError, KeyboardInterrupt) as error:  # such as a mistyped ticket
    sys.exit(str(error) or "Stopped.")
