"""A port of meadow.py. Its collisions use the sprites' images, so the host must rebuild them too."""

import pygame

from failover.rooms import Game, InvalidMove, action, move, transient
from tests.system.processes.programs.engines import meadow


class Rules(Game[meadow.Meadow]):
    id = "org.example.sheep"
    min_players = 3
    state_types = (meadow, pygame.sprite, transient(meadow.Entity, "image", rebuild=meadow.Entity.paint))

    def setup(self, ctx):
        return meadow.Meadow(len(ctx.players))

    def actions(self, world, player):
        return [action(Rules.play, each) for each in (40, 20) if world.flock[player.seat] is world.current]

    @move
    def play(self, world, ctx, distance: int):
        if world.flock[ctx.player.seat] is not world.current:
            raise InvalidMove("It is not your turn.")
        world.current.run(min(distance, 40))
        world.current = world.current.next
        if not world.clover:
            ctx.end([sheep.eaten for sheep in world.flock])
