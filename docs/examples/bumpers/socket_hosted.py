"""The socket version of Bumpers with host migration: `python socket_hosted.py Ada 5555 [CODE]`."""

import sys

import drawing
import model
import pygame
from prompts import handle_prompt
from socket_network import Network

from failover import FailoverError
from failover.hosting import Hosting, share_hosting

GAME_ID = "org.example.bumpers"


def play(hosting: Hosting, port: int) -> None:
    screen = drawing.open_window(hosting.name)
    clock = pygame.time.Clock()
    with Network(hosting, port) as network:
        client = network.client
        while (keys := drawing.pressed_keys()) is not None:
            network.send(keys)
            banner, notice = handle_prompt(hosting, keys, client.banner())
            status = f"Code {hosting.code}    Host: {hosting.host_name[:12] or 'none'}"
            drawing.draw(screen, client.world, client.seat, status=status, banner=banner, notice=notice)
            clock.tick(60)


def main(name: str, port: str, code: str | None = None) -> None:
    with share_hosting(GAME_ID, name=name, code=code, state_types=[model], continue_after_s=5) as hosting:
        play(hosting, int(port))


if __name__ == "__main__":
    if len(sys.argv) not in (3, 4) or not sys.argv[2].isdecimal():
        sys.exit("Usage: python socket_hosted.py NAME PORT [CODE]")
    try:
        main(*sys.argv[1:])
    except (FailoverError, KeyboardInterrupt) as error:  # such as a mistyped code
        sys.exit(str(error) or "Stopped.")
