"""Renders the arena with pygame-ce.

python pygame_window.py ada               creates the game and shows a short code
python pygame_window.py ben K7QF-3MDA     joins the game with that code
"""

import sys

import pygame
from arena import GHOST, HEIGHT, WIDTH, Game

BACKGROUND = (16, 20, 30)
GOLD = (240, 190, 60)
WHITE = (235, 238, 245)
GRAY = (150, 160, 180)
OWN = (90, 200, 250)
OTHERS = (250, 130, 110)


def draw(screen, font, game):
    screen.fill(BACKGROUND)
    for x, y in game.member.state["coins"]:
        pygame.draw.circle(screen, GOLD, (x, y), 8)
    for name, coins, position, is_own in game.players():
        pygame.draw.circle(screen, OWN if is_own else OTHERS, position, 14)
        draw_text(screen, font, f"{name} {coins}", position[0], position[1] - 28, WHITE)
    if GHOST in game.shown:
        pygame.draw.circle(screen, WHITE, game.shown[GHOST], 18, width=4)
    draw_text(screen, font, game.title(), WIDTH / 2, 24, GRAY)
    pygame.display.flip()


def draw_text(screen, font, text, x, y, color):
    surface = font.render(text, True, color)
    screen.blit(surface, surface.get_rect(center=(x, y)))


def main(name, ticket=None):
    game = Game(name, ticket)
    pygame.init()
    screen = pygame.display.set_mode((WIDTH, HEIGHT))
    clock = pygame.time.Clock()
    pygame.display.set_caption(f"Arena: {name}")
    font = pygame.font.Font(None, 24)
    with game.member:  # if this member is the host, leaving the block hands over the role
        while not pygame.event.get(pygame.QUIT):
            pygame.event.pump()
            keys = pygame.key.get_pressed()
            right = keys[pygame.K_RIGHT] - keys[pygame.K_LEFT]
            down = keys[pygame.K_DOWN] - keys[pygame.K_UP]
            game.frame(right, down)
            draw(screen, font, game)
            clock.tick(60)


if __name__ == "__main__":
    main(*sys.argv[1:3])
