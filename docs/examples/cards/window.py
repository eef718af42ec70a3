"""Crazy Eights in a pygame window (`pip install pygame-ce`).

python window.py Ada          creates a room, or returns to Ada's unfinished match
python window.py Ben CODE     joins a room
"""

import sys

import pygame
from eights import Card, Eights, Seen

from failover import FailoverError
from failover.rooms import Paused, Room, Split, StateChanged, create_room, join_room, resume_room, saved_rooms

WIDTH, HEIGHT = 800, 640
PILE = pygame.Rect(470, 110, 90, 126)
DECK = pygame.Rect(600, 110, 90, 126)
RANKS = {1: "A", 11: "J", 12: "Q", 13: "K"}
CHOICE_KEYS = {"wait": "W", "alone": "C", "keep": "K", "rejoin": "J"}


def hand_layout(hand: list[Card]) -> list[tuple[Card, pygame.Rect]]:
    step = min(100, (WIDTH - 130) // max(1, len(hand) - 1))
    return [(card, pygame.Rect(20 + index * step, 330, 90, 126)) for index, card in enumerate(hand)]


class Window:
    def __init__(self, room: Room[Seen], name: str) -> None:
        self.room = room
        self.message = ""
        self.screen = pygame.display.set_mode((WIDTH, HEIGHT))
        self.font = pygame.font.Font(None, 24)
        pygame.display.set_caption(f"Crazy Eights: {name}")

    def run(self) -> None:
        clock = pygame.time.Clock()
        while True:
            # Unlike a plain get(), wait() lets the room run while the window is dragged on Windows.
            for event in [pygame.event.wait(1), *pygame.event.get(pump=False)]:
                if event.type == pygame.QUIT:
                    return
                if event.type == pygame.KEYDOWN:
                    self.on_key(event.key)
                elif event.type == pygame.MOUSEBUTTONDOWN and event.button == pygame.BUTTON_LEFT:
                    self.on_click(event.pos)
            for room_event in self.room.poll():
                if not isinstance(room_event, StateChanged):
                    self.message = "" if isinstance(room_event, Paused | Split) else str(room_event)
                    print(room_event)
            self.draw()
            clock.tick(30)

    def on_key(self, key: int) -> None:
        if key == pygame.K_r:
            self.room.ready()
        elif key == pygame.K_b:
            self.room.add_bot()
        elif self.room.prompt:
            for choice in self.room.prompt.choices:
                if key == pygame.key.key_code(CHOICE_KEYS[choice.name]):
                    choice.choose()

    def on_click(self, position: tuple[int, int]) -> None:
        if self.room.view is None:
            return
        self.message = ""
        clicked = [card for card, rect in hand_layout(self.room.view.hand) if rect.collidepoint(position)]
        if clicked:
            self.room.send(Eights.play, clicked[-1])
        elif DECK.collidepoint(position):
            self.room.send(Eights.draw)

    def draw(self) -> None:
        room, view = self.room, self.room.view
        self.screen.fill("darkgreen")
        self.write(f"Room code: {room.code}    Host: {room.host_name or 'none'}", 20, 20)
        self.write(self.protection(), 20, 50, "gray")
        for player in room.players:
            details = [f"{view.hand_sizes[player.seat]} cards"] if view else []
            details += ["ready"] if player.is_ready else []
            details += [] if player.is_connected else ["away"]
            has_turn = view is not None and room.phase == "playing" and view.turn == player.seat
            color = "gold" if has_turn else "white"
            self.write(f"{player.name}   {', '.join(details)}", 20, 110 + 32 * player.seat, color)
        if view is not None:
            self.draw_card(view.top, PILE)
            pygame.draw.rect(self.screen, "navy", DECK, border_radius=8)
            self.write("Draw", DECK.x + 23, DECK.y + 54)
            for card, rect in hand_layout(view.hand):
                self.draw_card(card, rect)
        self.write(self.advice(), 20, 470, "gold")
        self.write(self.message, 20, 495)
        if room.prompt:
            choices = [f"{CHOICE_KEYS[choice.name]}: {choice}" for choice in room.prompt.choices]
            self.write("\n".join([room.prompt.text, *choices]), 20, 535, "orange")
        pygame.display.flip()

    def protection(self) -> str:
        if self.room.failures_survived:
            return "Play continues if a game crashes, or if a computer or its connection is lost."
        if self.room.survives_crash:
            return "Play continues if a game crashes, but pauses briefly if a computer or its connection is lost."
        return ""

    def advice(self) -> str:
        room = self.room
        if room.is_paused:
            return ""
        if room.phase == "over":
            return f"{room.result} Press R for a rematch."
        if room.phase != "playing":
            return "Press R when you are ready, or B to add a bot."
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


def enter_room(name: str, code: str) -> Room[Seen]:
    if code:
        return join_room(Eights, code, name=name)
    for saved in saved_rooms(Eights):
        if saved.name == name:
            return resume_room(Eights, saved)
    return create_room(Eights, name=name)


def main(name: str, code: str = "") -> None:
    room = enter_room(name, code)
    with room:
        print("Room code:", room.code)
        pygame.init()
        Window(room, name).run()


if __name__ == "__main__":
    if len(sys.argv) not in (2, 3):
        sys.exit("Usage: python window.py NAME [CODE]")
    try:
        main(*sys.argv[1:])
    except (FailoverError, KeyboardInterrupt) as error:  # such as a mistyped code
        sys.exit(str(error) or "Stopped.")
