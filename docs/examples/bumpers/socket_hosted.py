"""The socket version of Bumpers with host migration: `python socket_hosted.py Ada 5555 [CODE]`."""

import sys

import drawing
import model
import pygame
from prompts import handle_prompt
from socket_client import Client
from socket_server import Server

from failover import BecomeHost, FailoverError, HostChanged, StopHost
from failover.hosting import share_hosting

GAME_ID = "org.example.bumpers"


def main(name: str, port: str, code: str | None = None) -> None:
    with share_hosting(GAME_ID, name=name, code=code, state_types=[model], continue_after_s=5) as hosting:
        client = Client(name, player_id=hosting.player_id)
        server = epoch = None
        screen = drawing.open_window(name)
        clock = pygame.time.Clock()
        while (keys := drawing.pressed_keys()) is not None:
            for change in hosting.poll():
                if isinstance(change, BecomeHost):
                    epoch = change.epoch
                    saved = hosting.load()
                    world, seats = (model.World([]), {}) if saved is None else saved
                    try:
                        server = Server(int(port), world, seats)
                    except OSError as error:  # the port is taken
                        hosting.resign(error)
                elif isinstance(change, StopHost) and server:
                    server.close()
                    server = None
                elif isinstance(change, HostChanged) and hosting.host_address:
                    client.connect(hosting.host_address, int(port))
            if server and epoch:
                server.step()
                hosting.save((server.world, server.seats), epoch)
            client.step(keys)
            banner, notice = handle_prompt(hosting, keys, client.banner())
            status = f"Code {hosting.code}    Host: {hosting.host_name[:12] or 'none'}"
            drawing.draw(screen, client.world, client.seat, status=status, banner=banner, notice=notice)
            clock.tick(60)
        client.close()
        if server:
            server.close()


if __name__ == "__main__":
    if len(sys.argv) not in (3, 4) or not sys.argv[2].isdecimal():
        sys.exit("Usage: python socket_hosted.py NAME PORT [CODE]")
    try:
        main(*sys.argv[1:])
    except (FailoverError, KeyboardInterrupt) as error:  # such as a mistyped code
        sys.exit(str(error) or "Stopped.")
