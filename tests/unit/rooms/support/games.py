"""Small games for the tests of `failover.rooms`."""

from __future__ import annotations

from dataclasses import dataclass, field

from failover.rooms import Game, GameContext, InvalidMove, move, timer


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
