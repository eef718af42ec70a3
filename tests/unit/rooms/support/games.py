"""Small games for the tests of `failover.rooms`."""

from dataclasses import dataclass, field

from failover.rooms import Game, GameContext, InvalidMove, lobby_move, move, timer


@dataclass
class Journal:
    secrets: list[int]
    lines: list[str] = field(default_factory=list)


class Diary(Game[Journal]):
    """Records every move, timer and hook in the state."""

    id = "org.example.diary"
    min_players, max_players = 2, 4

    def setup(self, ctx):
        return Journal(ctx.random.sample(range(100), len(ctx.players)))

    @move
    def write(self, journal, ctx, text: str) -> int:
        journal.lines.append(f"{ctx.player.name}: {text}")
        if text == "invalid":
            raise InvalidMove("That is not allowed.")
        if text == "bug":
            ctx.start_timer(self.ring, 1, "from a failed move")
            ctx.end("failed")
            raise IndexError(f"no such card in {object()}")
        return len(journal.lines)

    @move
    def set_alarm(self, journal, ctx, seconds: float, label: str = "alarm") -> None:
        ctx.start_timer(self.ring, seconds, label)

    @move
    def cancel_alarm(self, journal, ctx, label: str = "alarm") -> None:
        ctx.cancel_timer(self.ring, label)

    @move
    def finish(self, journal, ctx) -> None:
        ctx.end({"winner": ctx.player.seat})

    @timer
    def ring(self, journal, ctx: GameContext, label: str) -> None:
        journal.lines.append(f"ring {label}")
        if label == "bug":
            raise ZeroDivisionError

    def on_join(self, journal, ctx):
        journal.lines.append(f"join {ctx.player.name}")

    def on_disconnect(self, journal, ctx):
        journal.lines.append(f"disconnect {ctx.player.name}")

    def on_reconnect(self, journal, ctx):
        journal.lines.append(f"reconnect {ctx.player.name}")

    def on_leave(self, journal, ctx):
        journal.lines.append(f"leave {ctx.player.name}")


class OpenDiary(Diary):
    join_in_progress = True


class SecretDiary(Diary):
    max_players, max_spectators = 2, 1

    def view(self, journal, player):
        return journal.secrets[player.seat]


@dataclass
class Club:
    teams: dict[bytes, str] = field(default_factory=dict)
    chat: list[str] = field(default_factory=list)
    wins: int = 0


@dataclass
class Said:
    speaker: str
    text: str


@dataclass
class Position:
    x: float
    label: str = ""


class League(Diary):
    """A diary with a lobby, events, live values and places for spectators."""

    max_players, max_spectators = 3, 1
    lobby_type, event_type, live_type = Club, Said | str, Position

    def setup(self, ctx):
        teams = [ctx.lobby.teams.get(player.id, "") for player in ctx.players]
        if set(teams) == {"red"}:
            raise InvalidMove("Someone must play blue.")
        ctx.emit(f"match {ctx.match}")
        return Journal([], teams)

    @lobby_move
    def choose(self, club, ctx, team: str) -> int:
        club.teams[ctx.player.id] = team
        if team == "invalid":
            raise InvalidMove("There is no such team.")
        return ctx.player.seat

    @lobby_move(during_match=True)
    def chat(self, club, ctx, text: str, to: int | None = None) -> None:
        club.chat = [*club.chat[-9:], text]
        ctx.emit(Said(ctx.player.name, text), to=to)

    @move
    def announce(self, journal, ctx, text: str, count: int = 1) -> None:
        for number in range(count):
            ctx.emit(f"{text} {number}")
        journal.lines = [text]
        if text == "invalid":
            raise InvalidMove("That is not allowed.")

    @move
    def win(self, journal, ctx) -> None:
        ctx.lobby.wins += 1
        ctx.end()
        ctx.emit("won")
