"""Chess in a pyglet window: `pip install chess`, and then `python window.py`.

To adjourn, close the window. Only the Leave button gives up the seat.
"""

import math
import sys
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import get_args

import pyglet
from pyglet.customtypes import AnchorX

try:
    import chess
except ModuleNotFoundError:
    sys.exit("This example needs python-chess: pip install chess")

from rules import TIME_CONTROLS, Chess, Club, Color, Match

from failover.rooms import GameEvent, Room
from failover.ui.pyglet import Overlay, start_screen

RGB = tuple[int, int, int]
Action = Callable[[], object]

WIDTH, HEIGHT = 940, 700
SQUARE, BOARD_X, BOARD_Y = 64, 36, 84
PANEL_X, PANEL_WIDTH = 576, 340
MOVE_ROWS = 12
CARD, BUTTON, GREEN = (48, 46, 43), (70, 67, 63), (92, 132, 56)
LIGHT, DARK, LIGHT_MARKED, DARK_MARKED = (240, 217, 181), (181, 136, 99), (205, 210, 106), (170, 162, 58)
WHITE, GRAY, GOLD, RED = (238, 236, 232), (160, 156, 150), (240, 196, 92), (224, 96, 80)
FONTS = ["Segoe UI", "Helvetica Neue", "DejaVu Sans"]
BACK, MIDDLE, FRONT = (pyglet.graphics.Group(order) for order in range(3))


class Window(pyglet.window.Window):  # type: ignore[misc]  # pyglet picks this class at run time
    """Rebuilds its sprites and labels after each event or click. Only the clocks change in between."""

    def __init__(self, room: Room[Match, Club]) -> None:
        super().__init__(WIDTH, HEIGHT, f"Chess: {room.player.name}")
        pyglet.gl.glClearColor(0.14, 0.137, 0.13, 1)
        self.room = room
        self.overlay = Overlay(room, self, lobby=False)
        self.selected: chess.Square | None = None
        self.promotion = ""  # a pawn's move, such as "e7e8", while the player chooses the new piece
        self.scroll = 0  # how many rows of the move list are hidden at the bottom
        sheet = pyglet.image.load(str(Path(__file__).with_name("pieces.png")))
        self.pieces = dict(zip("pnbrqkPNBRQK", pyglet.image.ImageGrid(sheet, 2, 6), strict=True))
        self.build()
        pyglet.clock.schedule_interval(self.update, 1 / 30)

    def update(self, _: float) -> None:
        events = self.room.poll()
        for event in events:
            if isinstance(event, GameEvent):
                self.overlay.notify(str(event))
        if events:
            self.build()
        for label, read in self.changing:
            if label.text != (text := read()):
                label.text = text

    def on_draw(self) -> None:
        self.clear()
        self.batch.draw()

    def on_mouse_press(self, x: int, y: int, button: int, modifiers: int) -> None:
        for area, action in self.targets:
            if (x, y) in area:
                action()
                self.build()
                return

    def on_mouse_scroll(self, x: int, y: int, scroll_x: float, scroll_y: float) -> None:
        self.scroll += round(scroll_y)
        self.build()

    def click_square(self, board: chess.Board, square: chess.Square) -> None:
        moves = [
            each for each in board.legal_moves if (each.from_square, each.to_square) == (self.selected, square)
        ]
        self.selected = square if board.color_at(square) == board.turn else None
        self.promotion = moves[0].uci()[:4] if moves and moves[0].promotion else ""
        if moves and not self.promotion:
            self.play(moves[0].uci())

    def play(self, uci: str) -> None:
        self.room.send(Chess.play, uci)
        self.promotion, self.scroll = "", 0

    def leave(self) -> None:
        self.room.leave()
        pyglet.app.exit()

    # --- the screen ---

    def build(self) -> None:
        room, match = self.room, self.room.view
        self.batch = pyglet.graphics.Batch()
        self.drawn: list[object] = []  # pyglet draws an object only while something refers to it
        self.targets: list[tuple[pyglet.shapes.Rectangle, Action]] = []
        self.changing: list[tuple[pyglet.text.Label, Callable[[], str]]] = []
        is_my_turn = room.phase == "playing" and match is not None and match.turn == room.seat
        if not is_my_turn:
            self.selected, self.promotion = None, ""
        if match is None:
            board = chess.Board() if room.phase == "lobby" else chess.Board.empty()
            self.build_board(board, is_flipped=False, is_my_turn=False)
        else:
            bottom = match.white if room.seat is None else room.seat
            self.build_board(match.board(), is_flipped=bottom != match.white, is_my_turn=is_my_turn)
            self.build_player(match, bottom, 30)
            self.build_player(match, 1 - bottom, 608)
            self.build_moves(match.moves, MOVE_ROWS if room.phase == "playing" else 3)
        if room.phase == "connecting" or room.is_paused:
            self.headline("Waiting for the others.")
            self.buttons(BOARD_Y, {"Leave": self.leave})
        elif room.phase == "playing" and match is not None:
            self.build_match(match)
        else:
            self.build_lobby()
        if room.spectators and room.phase != "over":  # after a match, some of them may be in the next lineup
            self.text(f"Watching: {', '.join(room.spectators)}"[:44], PANEL_X, 48, GRAY, size=10)

    def build_board(self, board: chess.Board, is_flipped: bool, is_my_turn: bool) -> None:
        last = [board.peek().from_square, board.peek().to_square] if board.move_stack else []
        reachable = {each.to_square for each in board.legal_moves if each.from_square == self.selected}
        for square in chess.SQUARES:
            row, column = divmod(63 - square if is_flipped else square, 8)
            x, y = BOARD_X + column * SQUARE, BOARD_Y + row * SQUARE
            shades = (DARK_MARKED, LIGHT_MARKED) if square in (*last, self.selected) else (DARK, LIGHT)
            is_in_check = square == board.king(board.turn) and board.is_check()
            area = self.box(x, y, SQUARE, SQUARE, RED if is_in_check else shades[(row + column) % 2])
            if is_my_turn:
                self.targets.append((area, partial(self.click_square, board, square)))
            if piece := board.piece_at(square):
                sprite = pyglet.sprite.Sprite(self.pieces[piece.symbol()], x, y, batch=self.batch, group=MIDDLE)
                sprite.scale = SQUARE / sprite.width
                self.drawn.append(sprite)
            if square in reachable:
                self.drawn.append(
                    pyglet.shapes.Circle(x + 32, y + 32, 9, 32, GREEN, batch=self.batch, group=FRONT)
                )
            name = chess.square_name(square)
            if row == 0:
                self.text(name[0], x + 32, BOARD_Y - 9, GRAY, size=9, anchor="center")
            if column == 0:
                self.text(name[1], BOARD_X - 12, y + 32, GRAY, size=9, anchor="center")

    def build_player(self, match: Match, seat: int, y: int) -> None:
        room, player = self.room, self.room.players[seat]
        has_turn = room.phase == "playing" and seat == match.turn

        def read_clock() -> str:
            running = room.time_left(Chess.flag_falls) if has_turn else None
            minutes, seconds = divmod(math.ceil(match.clocks[seat] if running is None else running), 60)
            return f"{minutes}:{seconds:02}"

        score = room.lobby.points.get(player.id, 0)
        color = WHITE if player.is_connected else GRAY
        self.text(f"{player.name[:20]} ({score:g})", BOARD_X + 116, y + 18, color, 14)
        self.box(BOARD_X, y, 104, 36, GREEN if has_turn else CARD)  # on the left, where no notice covers it
        clock = self.text("", BOARD_X + 52, y + 18, size=17, anchor="center")
        self.changing.append((clock, read_clock))

    def build_moves(self, moves: list[str], rows: int) -> None:
        self.box(PANEL_X, 540 - 28 * rows, PANEL_WIDTH, 28 * rows + 12, CARD)
        hidden = max(0, math.ceil(len(moves) / 2) - rows)
        self.scroll = min(max(self.scroll, 0), hidden)
        first = hidden - self.scroll
        for index, san in enumerate(moves[2 * first : 2 * (first + rows)]):
            row, column = divmod(index, 2)
            if column == 0:
                self.text(f"{first + row + 1}.", PANEL_X + 16, 532 - 28 * row, GRAY)
            self.text(san, PANEL_X + 76 + 120 * column, 532 - 28 * row)

    def build_match(self, match: Match) -> None:
        room = self.room
        if not all(player.is_connected for player in room.players):
            self.headline("Adjourned: the clocks are stopped.")
        else:
            self.headline("Your move." if match.turn == room.seat else f"{room.players[match.turn].name} to move.")
        if room.seat is None:
            self.buttons(BOARD_Y, {"Leave": self.leave})
            return
        offer = partial(room.send, Chess.offer_draw)
        if self.promotion:
            self.text("Promote to", PANEL_X, 188, GOLD, size=10)
            pieces = {"Queen": "q", "Rook": "r", "Bishop": "b", "Knight": "n"}
            self.buttons(134, {name: partial(self.play, self.promotion + pieces[name]) for name in pieces})
        elif match.draw_offered_by is None:
            self.buttons(134, {"Offer a draw": offer})
        elif match.draw_offered_by == room.seat:
            self.text("You have offered a draw.", PANEL_X, 154, GRAY)
        else:
            self.buttons(134, {"Accept draw": offer, "Decline": partial(room.send, Chess.decline_draw)})
        self.buttons(BOARD_Y, {"Resign": partial(room.send, Chess.resign), "Adjourn": pyglet.app.exit})

    def build_lobby(self) -> None:
        room, club, me = self.room, self.room.lobby, self.room.player
        self.headline(room.result or "Welcome to the chess club.")
        white = club.white_seat(room.lineup)
        seated = {"White" if player.seat == white else "Black": player for player in room.lineup}
        self.text(f"Game {room.match + 1}", PANEL_X, 420, GRAY, size=10)
        for color, y in (("White", 392), ("Black", 364)):
            player = seated.get(color)
            self.text(f"{color}: {player.name[:16] if player else '(waiting)'}", PANEL_X, y)
            if player and player.is_ready:
                self.text("ready", PANEL_X + PANEL_WIDTH, y, GOLD, anchor="right")
        self.text("Minutes + seconds per move", PANEL_X, 326, GRAY, size=10)
        controls = {name: lambda name=name: room.send(Chess.choose_time_control, name) for name in TIME_CONTROLS}
        self.buttons(272, controls, chosen=club.time_control)
        if me.is_spectator:
            self.buttons(BOARD_Y, {"Take a seat": room.take_seat, "Leave": self.leave})
            return
        self.text("Your color", PANEL_X, 250, GRAY, size=10)
        colors = {color: lambda color=color: room.send(Chess.choose_color, color) for color in get_args(Color)}
        self.buttons(196, colors, chosen="White" if me.seat == white else "Black")
        ready = "Not ready" if me.is_ready else "Rematch" if room.match else "Ready"
        self.buttons(134, {ready: partial(room.ready, not me.is_ready)}, chosen="" if me.is_ready else ready)
        self.buttons(BOARD_Y, {"Watch": room.watch, "Leave": self.leave})

    # --- widgets ---

    def headline(self, text: str) -> None:
        self.text(text, PANEL_X, 580, GOLD, size=13)

    def buttons(self, y: int, actions: Mapping[str, Action], chosen: str = "") -> None:
        step = (PANEL_WIDTH + 8) // len(actions)
        for index, (name, action) in enumerate(actions.items()):
            x = PANEL_X + index * step
            self.targets.append((self.box(x, y, step - 8, 40, GREEN if name == chosen else BUTTON), action))
            self.text(name, x + (step - 8) // 2, y + 20, anchor="center")

    def box(self, x: int, y: int, width: int, height: int, color: RGB) -> pyglet.shapes.Rectangle:
        box = pyglet.shapes.Rectangle(x, y, width, height, color, batch=self.batch, group=BACK)
        self.drawn.append(box)
        return box

    def text(
        self, text: str, x: int, y: int, color: RGB = WHITE, size: int = 12, anchor: AnchorX = "left"
    ) -> pyglet.text.Label:
        label = pyglet.text.Label(
            text,
            x,
            y,
            anchor_x=anchor,
            anchor_y="center",
            font_name=FONTS,
            font_size=size,
            color=color,
            batch=self.batch,
            group=FRONT,
        )
        self.drawn.append(label)
        return label


if __name__ == "__main__":
    pyglet.options.dpi_scaling = "stretch"  # keeps the coordinates the same on high-DPI screens
    with suppress(KeyboardInterrupt), start_screen(Chess) as room:
        Window(room)
        pyglet.app.run(1 / 30)
