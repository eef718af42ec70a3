"""A game for simulated phones, whose short matches let players quit and return in every phase."""

from dataclasses import dataclass, field

from failover.rooms import Game, InvalidMove, action, move, tick, timer


@dataclass
class Score:
    taps: dict[bytes, int] = field(default_factory=dict)


class Taps(Game[Score]):
    id = "org.example.taps"
    guests = True
    min_players = 1
    max_players = 5
    join_in_progress = True

    def setup(self, ctx):
        ctx.start_timer(self.finish, ctx.random.choice([2, 8]))
        return Score()

    def actions(self, score, player):
        return [action(Taps.tap, range(1, 6))]

    @move
    def tap(self, score, ctx, strength: int) -> int:
        if strength == 5:
            raise InvalidMove("That is too hard.")
        score.taps[ctx.player.id] = score.taps.get(ctx.player.id, 0) + strength
        ctx.emit(strength)
        return score.taps[ctx.player.id]

    def view(self, score, player):
        return score.taps.get(player.id, 0)

    @timer
    def finish(self, score, ctx):
        ctx.end()


class StreamedTaps(Taps):
    @tick(30, stream=True)
    def fade(self, score, ctx, dt):
        score.taps = {key: each - 1 for key, each in score.taps.items()}
