"""A small real-time multiplayer game: collect coins and avoid the ghost.

This file contains the rules and the networking. Copy it together with one of the two renderers,
`pygame_window.py` or `pyglet_window.py`.
"""

import math
import struct

import trio

import failover
from failover.machines import PLAIN, Rules

WIDTH, HEIGHT = 960, 540
REACH = 22
SPEED = 4
POSITION = struct.Struct("<32shh")  # member ID, x, y; the ghost uses an all-zero ID
GHOST = bytes(32)


class Arena(Rules):
    """The replicated state, which survives a host migration: the players, their scores and the coins."""

    def first_state(self):
        return {"players": {}, "coins": [[x, 270] for x in range(100, WIDTH, 110)]}

    def play(self, state, move, context):
        players, coins = state["players"], state["coins"]
        match move:
            case ["join", str(name)]:
                players[context.sender] = {"name": name[:12], "coins": 0}
            case ["take", int(x), int(y)] if [x, y] in coins and context.sender in players:
                coins.remove([x, y])  # if two players reach a coin, the first command in the log wins
                coins.append([context.random.randint(30, WIDTH - 30), context.random.randint(70, HEIGHT - 30)])
                players[context.sender]["coins"] += 1
            case ["caught", bytes(player)] if context.sender is None and player in players:  # host only
                players[player]["coins"] //= 2
            case _:
                return False
        return True


async def serve(host):
    """Run the host's logic: propose the players' moves, move the ghost and broadcast all positions."""
    async with trio.open_nursery() as nursery:
        nursery.start_soon(run_ghost, host)
        async for request in host.requests():
            await request.propose()


async def run_ghost(host):
    positions, last_seen, ghost, idle_until = {}, {}, (WIDTH / 2, 80), host.time + 3
    while True:
        for item in host.poll_unreliable():
            if len(item.body) == POSITION.size:  # validate network input before unpacking it
                positions[item.sender], last_seen[item.sender] = POSITION.unpack(item.body)[1:], host.time
        positions = {member: pos for member, pos in positions.items() if host.time - last_seen[member] < 2}
        if positions and host.time > idle_until:
            prey = min(positions, key=lambda member: math.dist(positions[member], ghost))
            ghost = move_toward(ghost, positions[prey], 2)
            if math.dist(ghost, positions[prey]) < REACH:
                host.propose(PLAIN.encode(["caught", prey]))
                idle_until = host.time + 3
        entities = [(GHOST, *map(int, ghost)), *((member, *pos) for member, pos in positions.items())]
        host.send_unreliable(b"".join(POSITION.pack(*each) for each in entities[:28]))
        await trio.sleep(1 / 60)


def move_toward(position, target, step):
    """Return the position that is at most `step` pixels closer to `target`."""
    distance = max(math.dist(position, target), step)
    return tuple(a + (b - a) * step / distance for a, b in zip(position, target, strict=True))


class Game:
    """One player's client. The renderer calls `frame` once per frame, and that call never blocks."""

    def __init__(self, name, ticket=None, **options):
        self.member = failover.start_member(
            Arena(), serve=serve, name=name, ticket=ticket, create=ticket is None, **options
        )
        self.member.request(PLAIN.encode(["join", name]))
        self.code = self.member.short_code(uses=8)
        self.own = (WIDTH / 2, HEIGHT / 2)
        self.shown = {}  # drawn positions, which move smoothly toward the last positions received
        self.status, self.requested = "", set()

    def frame(self, right, down):
        """Advance by one frame. `right` and `down` are the player's input: -1, 0 or 1."""
        self.own = (
            min(max(self.own[0] + right * SPEED, 20), WIDTH - 20),
            min(max(self.own[1] + down * SPEED, 60), HEIGHT - 20),
        )
        self.member.send_unreliable(POSITION.pack(self.member.id, *map(int, self.own)))
        for item in self.member.poll_unreliable():
            if item.is_from_host and len(item.body) % POSITION.size == 0:
                positions = {member: position for member, *position in POSITION.iter_unpack(item.body)}
                self.shown = {m: move_toward(self.shown.get(m, p), p, 2 * SPEED) for m, p in positions.items()}
        self.shown[self.member.id] = self.own
        for event in self.member.poll():
            if isinstance(event, failover.HostChanged) and event.reason != "founded":
                self.status = f"{event.name} is now the host: {event.silence_ms + event.election_ms:.0f} ms"
            if isinstance(event, failover.QuorumLost):
                self.status = f"Waiting for {' and '.join(event.missing) or 'the others'}"
        for x, y in self.member.state["coins"]:
            if math.dist(self.own, (x, y)) < REACH and (x, y) not in self.requested:
                self.requested.add((x, y))  # request each coin once; the rules decide which player gets it
                self.member.request(PLAIN.encode(["take", x, y]))

    def players(self):
        """Yield (name, coins, position, is_local_player) for each visible player."""
        for member, player in self.member.state["players"].items():
            if member in self.shown:
                yield player["name"], player["coins"], self.shown[member], member == self.member.id

    def title(self):
        """Return the status line for the top of the window."""
        code = self.code.result() if self.code.done() and not self.code.exception() else "..."
        return f"{self.status or 'Use the arrow keys to move.'}   Friends on this network can join with {code}"
