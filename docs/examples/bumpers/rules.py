"""Bumpers after the port. This class replaces socket_server.py, and runs on whichever computer is the host."""

import model

from failover.rooms import Game, GameContext, move, tick


class Bumpers(Game[model.World]):
    id = "org.example.bumpers"
    min_players = 1
    max_players = 6
    continue_after_s = 5
    join_in_progress = True
    stop_clock_on_resume = True
    state_types = (model,)
    live_type = tuple[int, int]

    def setup(self, ctx: GameContext) -> model.World:
        return model.World([player.name for player in ctx.players])

    def on_join(self, world: model.World, ctx: GameContext) -> None:
        world.add_car(ctx.player.seat, ctx.player.name)

    @tick(60, stream=True)
    def update(self, world: model.World, ctx: GameContext, dt: float) -> None:
        for seat, car in world.cars.items():
            car.steer(*ctx.live.get(seat, (0, 0)))
        world.update(dt)
        if world.winner:
            ctx.end(world.winner)

    @move
    def dash(self, world: model.World, ctx: GameContext) -> None:
        if not ctx.is_clock_stopped:
            world.cars[ctx.player.seat].dash()

    @move
    def pause(self, world: model.World, ctx: GameContext, is_paused: bool) -> None:
        if is_paused:
            ctx.stop_clock()
        else:
            ctx.start_clock()
