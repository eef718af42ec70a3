"""Bumpers before the port: `python socket_client.py Ada 5555 [ADDRESS]`."""

import contextlib
import json
import socket
import sys
import time

import drawing
import model
import pygame
from socket_protocol import MALFORMED, decode


class Client:
    def __init__(self, name: str, player_id: str) -> None:
        self.identity = {"name": name, "player": player_id}
        self.socket: socket.socket | None = None
        self.world: model.World | None = None
        self.seat: int | None = None
        self.received_at = time.monotonic()

    def connect(self, address: str, port: int) -> None:
        self.close()
        self.server_address = (address, port)
        self.socket = socket.socket(type=socket.SOCK_DGRAM)
        self.socket.setblocking(False)

    def step(self, keys: list[int]) -> None:
        if self.socket is None:
            return
        message = {**self.identity, "direction": drawing.held_direction(), "dash": pygame.K_SPACE in keys}
        with contextlib.suppress(OSError, *MALFORMED):
            self.socket.sendto(json.dumps(message).encode(), self.server_address)
            while True:  # until there is nothing left to read
                self.world, self.seat = decode(self.socket.recv(65536))
                self.received_at = time.monotonic()

    def banner(self) -> str:
        if time.monotonic() - self.received_at > 2:
            return "The server is not responding"
        if self.world is None:
            return "Waiting for the server"
        return self.world.winner and f"{self.world.winner} wins!"

    def close(self) -> None:
        if self.socket:
            self.socket.close()


def main(name: str, port: str, address: str = "127.0.0.1") -> None:
    client = Client(name, player_id=name)
    client.connect(address, int(port))
    screen = drawing.open_window(name)
    clock = pygame.time.Clock()
    while (keys := drawing.pressed_keys()) is not None:
        client.step(keys)
        banner = client.banner()
        drawing.draw(screen, client.world, client.seat, status=f"Server port {port}", banner=banner)
        clock.tick(60)
    client.close()


if __name__ == "__main__":
    main(*sys.argv[1:])
