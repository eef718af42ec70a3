"""The socket version of Bumpers with host migration: `python socket_hosted.py Ada 5555 [CODE]`."""

import sys

import drawing
import model
import pygame
from socket_client import Client
from socket_server import Server

from failover import BecomeHost, HostChanged, StopHost
from failover.hosting import Hosting, share_hosting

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
                    world, seats = hosting.load() or (model.World([]), {})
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
            status = f"Code {hosting.code}"
            drawing.draw(screen, client.world, client.seat, status=status, banner=banner, notice=notice)
            clock.tick(60)
        client.close()
        if server:
            server.close()


def handle_prompt(hosting: Hosting, keys: list[int], banner: str) -> tuple[str, str]:
    """Make the choice whose initial was pressed. Return the banner, and the small notice below the field."""
    if hosting.is_closed:
        return "You are no longer in this game.", ""
    prompt = hosting.prompt
    if prompt is None:
        return banner, ""
    text = prompt.text
    for choice in prompt.choices:
        text += f"\n{choice.name[0].upper()}: {choice}"
        if ord(choice.name[0]) in keys:
            choice.choose()
    return (text, "") if prompt.is_urgent else (banner, text)


if __name__ == "__main__":
    main(*sys.argv[1:])
