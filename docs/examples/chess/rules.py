"""The rules of a chess club for two players and their spectators. See window.py for the drawing.

The `chess` package knows how the pieces move. This file adds the colors, the clocks, draw offers and the score.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Literal

import chess

from failover.rooms import Game, GameContext, InvalidMove, Player, lobby_move, move, timer

Color = Literal["White", "Black"]
TIME_CONTROLS = {"1+0": (60, 0), "3+2": (180, 2), "10+5": (600, 5), "30+20": (1800, 20)}  # seconds, increment


@dataclass
class Club:
    """The lobby, which lasts as long as the room. It refers to players by ID, because seats change."""

    time_control: str = "10+5"
    colors: dict[bytes, Color] = field(default_factory=dict)  # for the next match
    points: dict[bytes, float] = field(default_factory=dict)

    def white_seat(self, lineup: Sequence[Player]) -> int:
        for player in lineup:
            if player.id in self.colors:
                return player.seat if self.colors[player.id] == "White" else 1 - player.seat
        return 0


@dataclass
class Match:
    white: int  # a seat
    clocks: list[float]  # by seat; while a clock runs, its current value is the time left on `flag_falls`
    moves: list[str] = field(default_factory=list)  # in algebraic notation, such as "Nf3"
    draw_offered_by: int | None = None

    @property
    def turn(self) -> int:
        return (self.white + len(self.moves)) % 2

    def board(self) -> chess.Board:
        board = chess.Board()
        for each in self.moves:
            board.push_san(each)
        return board


class Chess(Game[Match]):
    id = "org.example.chess"
    min_players, max_players, max_spectators = 2, 2, 8
    continue_after_s = 5
    lobby_type = Club
    event_type = str

    @lobby_move
    def choose_color(self, club: Club, ctx: GameContext[Club], color: Color) -> None:
        if ctx.player.is_spectator:
            raise InvalidMove("Take a seat first.")
        club.colors = {ctx.player.id: color}
        ctx.reset_ready()  # the opponent has agreed only to the earlier choices

    @lobby_move
    def choose_time_control(self, club: Club, ctx: GameContext[Club], name: str) -> None:
        if ctx.player.is_spectator:
            raise InvalidMove("Take a seat first.")
        if name not in TIME_CONTROLS:
            raise InvalidMove(f"Choose one of {', '.join(TIME_CONTROLS)}.")
        club.time_control = name
        ctx.reset_ready()

    def setup(self, ctx: GameContext[Club]) -> Match:
        seconds, _ = TIME_CONTROLS[ctx.lobby.time_control]
        match = Match(ctx.lobby.white_seat(ctx.players), [seconds, seconds])
        self.start_clock(match, ctx)
        return match

    @move
    def play(self, match: Match, ctx: GameContext[Club], uci: str) -> None:
        """Move a piece, as in "e2e4", or "e7e8q" for a promotion."""
        seat, board = ctx.player.seat, match.board()
        if seat != match.turn:
            raise InvalidMove("It is not your turn.")
        if uci not in (legal.uci() for legal in board.legal_moves):
            raise InvalidMove("That move is not legal.")
        self.stop_clock(match, ctx)
        match.clocks[seat] += TIME_CONTROLS[ctx.lobby.time_control][1]
        match.moves.append(board.san_and_push(chess.Move.from_uci(uci)))
        if match.draw_offered_by != seat:
            match.draw_offered_by = None  # moving declines the opponent's offer
        if board.is_checkmate():
            self.finish(match, ctx, seat, "by checkmate")
        elif board.is_stalemate():
            self.finish(match, ctx, None, "by stalemate")
        elif board.is_insufficient_material():
            self.finish(match, ctx, None, "by insufficient material")
        elif board.is_repetition():
            self.finish(match, ctx, None, "by repetition")
        elif board.is_fifty_moves():
            self.finish(match, ctx, None, "by the fifty-move rule")
        else:
            self.start_clock(match, ctx)

    @move
    def offer_draw(self, match: Match, ctx: GameContext[Club]) -> None:
        """Offer a draw, or accept the opponent's offer."""
        if match.draw_offered_by == 1 - ctx.player.seat:
            self.finish(match, ctx, None, "by agreement")
        else:
            match.draw_offered_by = ctx.player.seat
            ctx.emit(f"{ctx.player.name} offers a draw.")

    @move
    def decline_draw(self, match: Match, ctx: GameContext[Club]) -> None:
        if match.draw_offered_by != 1 - ctx.player.seat:
            raise InvalidMove("There is no offer to decline.")
        match.draw_offered_by = None
        ctx.emit(f"{ctx.player.name} declines the draw.")

    @move
    def resign(self, match: Match, ctx: GameContext[Club]) -> None:
        self.finish(match, ctx, 1 - ctx.player.seat, "by resignation")

    @timer
    def flag_falls(self, match: Match, ctx: GameContext[Club]) -> None:
        match.clocks[match.turn] = 0
        board = match.board()
        can_mate = not board.has_insufficient_material(not board.turn)
        self.finish(match, ctx, 1 - match.turn if can_mate else None, "on time")

    def on_disconnect(self, match: Match, ctx: GameContext[Club]) -> None:
        """Adjourn the match: no clock runs until both players are back."""
        self.stop_clock(match, ctx)

    def on_reconnect(self, match: Match, ctx: GameContext[Club]) -> None:
        self.start_clock(match, ctx)

    def on_leave(self, match: Match, ctx: GameContext[Club]) -> None:
        self.resign(match, ctx)

    def start_clock(self, match: Match, ctx: GameContext[Club]) -> None:
        if all(player.is_connected for player in ctx.players):
            ctx.start_timer(self.flag_falls, match.clocks[match.turn])

    def stop_clock(self, match: Match, ctx: GameContext[Club]) -> None:
        if (seconds := ctx.time_left(self.flag_falls)) is not None:
            match.clocks[match.turn] = seconds
            ctx.cancel_timer(self.flag_falls)

    def finish(self, match: Match, ctx: GameContext[Club], winner: int | None, reason: str) -> None:
        self.stop_clock(match, ctx)
        club = ctx.lobby
        for player in ctx.players:
            earned = 0.5 if winner is None else float(player.seat == winner)
            club.points[player.id] = club.points.get(player.id, 0) + earned
        club.colors = {player.id: "Black" if player.seat == match.white else "White" for player in ctx.players}
        ctx.end(f"Draw {reason}." if winner is None else f"{ctx.players[winner].name} wins {reason}.")
