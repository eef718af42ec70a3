"""A port of pokerkit's Texas hold'em, whose state holds classes, functions and enum members."""

import pokerkit

from failover.rooms import Game, InvalidMove, action, move


class Rules(Game[pokerkit.State]):
    id = "org.example.poker"
    min_players = 3
    state_types = (pokerkit, pokerkit.divmod, pokerkit.rake)

    def setup(self, ctx):
        automations = tuple(pokerkit.Automation)
        return pokerkit.FixedLimitTexasHoldem.create_state(
            automations, True, 0, (1, 2), 2, 4, 200, len(ctx.players)
        )

    def actions(self, table, player):
        choices = [True, False] if table.can_complete_bet_or_raise_to() else [False]
        return [action(Rules.play, each) for each in choices if player.seat == table.actor_index]

    @move
    def play(self, table, ctx, raises: bool):
        if ctx.player.seat != table.actor_index or (raises and not table.can_complete_bet_or_raise_to()):
            raise InvalidMove("You cannot do that now.")
        if raises:
            table.complete_bet_or_raise_to()
        else:
            table.check_or_call()
        if not table.status:
            ctx.end(table.stacks)
