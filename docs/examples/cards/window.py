"""Crazy Eights in a pygame window: `pip install pygame-ce`, and then `python window.py`."""

from contextlib import suppress

import pygame
from eights import Card, Eights, Seen

from failover.rooms import Room
from failover.ui.pygame import Overlay, start_screen

WIDTH, HEIGHT = 800, 640
PILE = pygame.Rect(470, 160, 90, 126)
DECK = pygame.Rect(600, 160, 90, 126)
RANKS = {1: "A", 11: "J", 12: "Q", 13: "K"}


def hand_layout(hand: list[Card]) -> list[tuple[Card, pygame.Rect]]:
    step = min(100, (WIDTH - 130) // max(1, len(hand) - 1))
    return [(card, pygame.Rect(20 + index * step, 330, 90, 126)) for index, card in enumerate(hand)]


class Window:
    def __init__(self, room: Room[Seen]) -> None:
        self.room = room
        self.screen = pygame.display.set_mode((WIDTH, HEIGHT))
        self.font = pygame.font.Font(None, 24)
        self.overlay = Overlay(room, bots=True)
        pygame.display.set_caption(f"Crazy Eights: {room.player.name}")

    def run(self) -> None:
        clock = pygame.time.Clock()
        while True:
            for event in self.overlay.filter():
                if event.type == pygame.QUIT:
                    return
                if event.type == pygame.MOUSEBUTTONDOWN and event.button == pygame.BUTTON_LEFT:
                    self.on_click(event.pos)
            self.room.poll()
            self.draw()
            clock.tick(30)

    def on_click(self, position: tuple[int, int]) -> None:
        if self.room.view is None:
            return
        clicked = [card for card, rect in hand_layout(self.room.view.hand) if rect.collidepoint(position)]
        if clicked:
            self.room.send(Eights.play, clicked[-1])
        elif DECK.collidepoint(position):
            self.room.send(Eights.draw)

    def draw(self) -> None:
        self.screen.fill("darkgreen")
        if self.room.view is not None:
            self.draw_table(self.room.view)
        self.write(self.advice(), 20, 470, "gold")
        self.write(self.protection(), 20, 610, "gray")
        self.overlay.draw()
        pygame.display.flip()

    def draw_table(self, view: Seen) -> None:
        for player in self.room.players:
            away = "" if player.is_connected else ", away"
            color = "gold" if self.room.phase == "playing" and view.turn == player.seat else "white"
            text = f"{player.name}   {view.hand_sizes[player.seat]} cards{away}"
            self.write(text, 20, 160 + 32 * player.seat, color)
        self.draw_card(view.top, PILE)
        pygame.draw.rect(self.screen, "navy", DECK, border_radius=8)
        self.write("Draw", DECK.x + 23, DECK.y + 54)
        for card, rect in hand_layout(view.hand):
            self.draw_card(card, rect)

    def protection(self) -> str:
        if self.room.failures_survived:
            return "Play continues if a game crashes, or if a computer or its connection is lost."
        if self.room.survives_crash:
            return "Play continues if a game crashes, but pauses briefly if a computer or its connection is lost."
        return ""

    def advice(self) -> str:
        room = self.room
        if room.phase == "over":
            return str(room.result)
        if room.phase != "playing" or room.is_paused:
            return ""
        if room.view is None:
            return "You will play in the next match."
        whose = "Your" if room.view.turn == room.seat else f"{room.players[room.view.turn].name}'s"
        return f"{whose} turn: {room.time_left(Eights.out_of_time) or 0:.0f} s"

    def draw_card(self, card: Card, rect: pygame.Rect) -> None:
        pygame.draw.rect(self.screen, "white", rect, border_radius=8)
        pygame.draw.rect(self.screen, "black", rect, width=1, border_radius=8)
        color = "red3" if card.suit in ("hearts", "diamonds") else "black"
        self.write(RANKS.get(card.rank, str(card.rank)), rect.x + 5, rect.y + 8, color)
        self.write(card.suit, rect.x + 3, rect.y + 54, color)

    def write(self, text: str, x: int, y: int, color: str = "white") -> None:
        self.screen.blit(self.font.render(text, True, color, wraplength=WIDTH - x), (x, y))


if __name__ == "__main__":
    pygame.init()
    with suppress(KeyboardInterrupt), start_screen(Eights, title="Crazy Eights") as room:
        Window(room).run()
