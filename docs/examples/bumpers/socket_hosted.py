"""The socket version of Bumpers with host migration: `python socket_hosted.py [PORT]`."""

import sys
from contextlib import suppress

import drawing
import model
import pygame
from socket_network import Network

from failover.hosting import Hosting
from failover.ui.pygame import Overlay, start_screen

GAME_ID = "org.example.bumpers"


def play(hosting: Hosting, port: int) -> None:
    screen = drawing.open_window(hosting.name)
    overlay = Overlay(hosting)
    clock = pygame.time.Clock()
    with Network(hosting, port) as network:
        client = network.client
        while (keys := drawing.pressed_keys(overlay.filter)) is not None:
            network.send(keys)
            drawing.draw_game(screen, client.world, client.seat, banner=client.banner())
            overlay.draw()
            pygame.display.flip()
            clock.tick(60)


if __name__ == "__main__":
    port = sys.argv[1] if len(sys.argv) > 1 else "5555"
    if not port.isdecimal():
        sys.exit("Usage: python socket_hosted.py [PORT]")
    with suppress(KeyboardInterrupt), start_screen(GAME_ID, state_types=[model], continue_after_s=5) as hosting:
        play(hosting, int(port))
