"""A small real-time multiplayer game: collect coins and avoid the ghost.

This file contains the rules and the networking. Copy it together with one of the two renderers,
`pygame_window.py` or `pyglet_window.py`.
"""

import math
import struct

import trio

import failover
from failover.machines import PLAIN, Rules

WIDTH = 960
HEIGHT = 540
REACH = 22
SPEED = 4
POSITION = struct.Struct("<32shh")  # member ID, x, y; the ghost uses an all-zero ID
GHOST = bytes(32)
POSITIONS_MAX = 28  # the most that fit in one unreliable message


class Arena(Rules):
    """The replicated state, which survives a host migration: the players, their scores and the coins."""

    def first_state(self):
        return {"players": {}, "coins": [[x, 270] for x in range(100, WIDTH, 110)]}

    def play(self, state, move, context):
        players = state["players"]
        coins = state["coins"]
        match move:
            case ["join", str(name)]:
                players[context.sender] = {"name": name[:12], "coins": 0}
            case ["take", int(x), int(y)] if [x, y] in coins and context.sender in players:
                coins.remove([x, y])  # if two players reach a coin, the first command in the log wins
                new_x = context.random.randint(30, WIDTH - 30)
                new_y = context.random.randint(70, HEIGHT - 30)
                coins.append([new_x, new_y])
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
    positions = {}
    last_seen = {}
    ghost = (WIDTH / 2, 80)
    idle_until = host.time + 3
    while True:
        for item in host.poll_unreliable():
            if len(item.body) == POSITION.size:  # validate network input before unpacking it
                _, x, y = POSITION.unpack(item.body)
                positions[item.sender] = (x, y)
                last_seen[item.sender] = host.time
        positions = {member: pos for member, pos in positions.items() if host.time - last_seen[member] < 2}
        if positions and host.time > idle_until:
            prey = min(positions, key=lambda member: math.dist(positions[member], ghost))
            ghost = move_toward(ghost, positions[prey], 2)
            if math.dist(ghost, positions[prey]) < REACH:
                host.propose(PLAIN.encode(["caught", prey]))
                idle_until = host.time + 3
        records = [pack_position(GHOST, ghost)]
        records += [pack_position(member, position) for member, position in positions.items()]
        host.send_unreliable(b"".join(records[:POSITIONS_MAX]))
        await trio.sleep(1 / 60)


def pack_position(member, position):
    x, y = position
    return POSITION.pack(member, int(x), int(y))


def clamp(value, low, high):
    return min(max(value, low), high)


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
        self.status = ""
        self.requested = set()  # the coins that this player has tried to take

    def frame(self, right, down):
        """Advance by one frame. `right` and `down` are the player's input: -1, 0 or 1."""
        self._move(right, down)
        self._receive_positions()
        self._handle_events()
        self._take_coins()

    def _move(self, right, down):
        x, y = self.own
        x = clamp(x + right * SPEED, 20, WIDTH - 20)
        y = clamp(y + down * SPEED, 60, HEIGHT - 20)
        self.own = (x, y)
        self.member.send_unreliable(pack_position(self.member.id, self.own))

    def _receive_positions(self):
        for item in self.member.poll_unreliable():
            if not item.is_from_host or len(item.body) % POSITION.size != 0:
                continue
            previous = self.shown
            self.shown = {}
            for member, x, y in POSITION.iter_unpack(item.body):
                start = previous.get(member, (x, y))
                self.shown[member] = move_toward(start, (x, y), 2 * SPEED)
        self.shown[self.member.id] = self.own

    def _handle_events(self):
        for event in self.member.poll():
            if isinstance(event, failover.HostChanged) and event.cause != "founded":
                self.status = f"{event.name} is now the host: {event.silence_ms + event.election_ms:.0f} ms"
            if isinstance(event, failover.QuorumLost):
                self.status = f"Waiting for {' and '.join(event.missing) or 'the others'}"

    def _take_coins(self):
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
        code = "..."
        if self.code.done() and not self.code.exception():
            code = self.code.result()
        return f"{self.status or 'Use the arrow keys to move.'}   Friends on this network can join with {code}"
