"""The games in the recorded transcripts. Any change to them needs a new recording.

`Logbook` uses only what release 0.2.0 has.
"""

import enum
from dataclasses import dataclass, field

from failover import rooms
from failover.rooms import Game, InvalidMove, move, timer


class Logbook(Game[list[str]]):
    """Records what each call sees. Every method sometimes fails."""

    id = "org.example.logbook"
    max_players = 3
    max_spectators = 2

    def note(self, lines, ctx, text):
        lines.append(f"{text} at {ctx.time} with {[each.name for each in ctx.players]}")
        outcome = ctx.random.randint(1, 10)
        if outcome == 1:
            raise InvalidMove("Not now.")
        if outcome == 2:
            raise KeyError(text)

    def setup(self, ctx):
        lines = []
        self.note(lines, ctx, "setup")
        return lines

    @move
    def write(self, lines, ctx, number: int) -> int:
        ctx.start_timer(self.ring, number, number)
        ctx.cancel_timer(self.ring, number + 1)
        self.note(lines, ctx, f"write {ctx.player.seat}")
        return len(lines)

    @move
    def finish(self, lines, ctx, number: int) -> None:
        ctx.end({"winner": number})

    @timer
    def ring(self, lines, ctx, number: int):
        self.note(lines, ctx, f"ring {number}")

    def on_join(self, lines, ctx):
        self.note(lines, ctx, f"join {ctx.player.seat}")

    def on_disconnect(self, lines, ctx):
        self.note(lines, ctx, f"disconnect {ctx.player.seat}")

    def on_reconnect(self, lines, ctx):
        self.note(lines, ctx, f"reconnect {ctx.player.seat}")

    def on_leave(self, lines, ctx):
        self.note(lines, ctx, f"leave {ctx.player.seat}")


class OpenLogbook(Logbook):
    join_in_progress = True


GAMES = [Logbook, OpenLogbook]

if hasattr(rooms, "lobby_move"):

    @dataclass
    class Table:
        lines: list[str] = field(default_factory=list)

    class PartyLogbook(OpenLogbook):
        lobby_type = Table
        guests = True

        def note(self, lines, ctx, text):
            ctx.emit(text)
            super().note(lines, ctx, text)

        @rooms.lobby_move
        def choose(self, table, ctx, number: int) -> int:
            self.note(table.lines, ctx, f"choose {ctx.player.seat}")
            return len(table.lines)

    GAMES.append(PartyLogbook)

if hasattr(rooms, "tick"):

    class PausingLogbook(PartyLogbook):
        @move
        def pause(self, lines, ctx, number: int) -> None:
            if ctx.is_clock_stopped:
                ctx.start_clock()
            else:
                ctx.stop_clock()

    class Heading(enum.Enum):
        LEFT = -1
        RIGHT = 1

    class Boat:
        def __init__(self, lake):
            self.lake = lake
            self.heading = Heading.RIGHT
            self.position = 0.0

    class Lake:
        def __init__(self):
            self.boats = [Boat(self) for _ in range(3)]
            self.leader = self.boats[0]
            self.rings = {}

    class Regatta(Game[Lake]):
        id = "org.example.regatta"
        max_players = 3
        max_spectators = 2
        state_types = (Boat, Heading)
        live_type = int
        finish = Logbook.finish
        pause = PausingLogbook.pause

        def setup(self, ctx):
            return Lake()

        @rooms.tick(2)
        def sail(self, lake, ctx, dt):
            for seat, speed in ctx.live.items():
                boat = lake.boats[seat]
                boat.position += boat.heading.value * speed * dt
            lake.leader = max(lake.boats, key=lambda boat: boat.position)

        @move
        def write(self, lake, ctx, number: int) -> None:
            lake.boats[ctx.player.seat].heading = ctx.random.choice(list(Heading))
            ctx.start_timer(self.ring, number, number)

        @timer
        def ring(self, lake, ctx, number: int):
            lake.rings[number] = (ctx.time, lake.leader)

    GAMES = [PausingLogbook, Regatta]

if hasattr(rooms, "static"):

    class Buoy:
        moved = 0

        def __init__(self, position):
            self.position = position

    START = Buoy(0)

    class CourseRegatta(Regatta):
        state_types = (
            Boat,
            Heading,
            Buoy,
            {"START": START},
            rooms.static(Lake, "course"),
            rooms.stored(Buoy, "moved"),
        )

        def setup(self, ctx):
            lake = Lake()
            lake.course = [Buoy(position) for position in range(1, 20)]
            lake.target = START
            return lake

        @move
        def choose(self, lake, ctx, number: int) -> int:
            Buoy.moved += 1
            lake.target = lake.course[number]
            lake.target.position += Buoy.moved
            return Buoy.moved

    GAMES.append(CourseRegatta)
