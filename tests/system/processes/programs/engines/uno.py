"""A port of rlcard's Uno, whose players, dealer and round share their cards and a NumPy generator."""

import rlcard.games.uno as engine

from failover.rooms import Game, InvalidMove, action, move


class Rules(Game[engine.Game]):
    id = "org.example.uno"
    min_players = 3
    state_types = (engine,)

    def setup(self, ctx):
        game = engine.Game(num_players=len(ctx.players))
        game.np_random.seed(7)
        game.init_game()
        return game

    def actions(self, game, player):
        if player.seat != game.get_player_id():
            return []
        return [action(Rules.play, card) for card in game.get_legal_actions()]

    @move
    def play(self, game, ctx, card: str):
        if ctx.player.seat != game.get_player_id() or card not in game.get_legal_actions():
            raise InvalidMove("You cannot play that now.")
        game.step(card)
        if game.is_over():
            ctx.end(game.get_payoffs())
