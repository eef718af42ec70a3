"""Bumpers before the port: `python socket_server.py 5555`. If this process stops, the match is lost."""

import contextlib
import json
import select
import socket
import sys
import time

import model
import pygame
from socket_protocol import MALFORMED, encode


class Server:
    def __init__(self, port: int, world: model.World, seats: dict[str, int]) -> None:
        self.world = world
        self.seats = seats  # by player ID
        self.addresses: dict[int, tuple[str, int]] = {}  # by seat
        self.received_at: dict[int, float] = {}
        self.socket = socket.socket(type=socket.SOCK_DGRAM)
        self.socket.setblocking(False)
        try:
            self.socket.bind(("0.0.0.0", port))
        except OSError:
            self.close()
            raise

    def step(self) -> None:
        while select.select([self.socket], [], [], 0)[0]:
            with contextlib.suppress(OSError, *MALFORMED):
                self.receive()
        if not self.world.winner:
            self.world.update(1 / 60)
        for seat, address in self.addresses.items():
            if time.monotonic() - self.received_at[seat] > 1:
                continue  # datagrams for a lost computer can fill the socket's buffer
            with contextlib.suppress(OSError):  # the network is down
                self.socket.sendto(encode(self.world, seat), address)

    def receive(self) -> None:
        data, address = self.socket.recvfrom(1024)
        message = json.loads(data)
        player = message["player"]
        if not self.admits(player):
            return
        if player not in self.seats:
            self.world.add_car(len(self.seats), str(message["name"]))
            self.seats[player] = len(self.seats)
        seat = self.seats[player]
        self.addresses[seat] = address
        self.received_at[seat] = time.monotonic()
        self.world.cars[seat].steer(*message["direction"])
        if message["dash"]:
            self.world.cars[seat].dash()

    def admits(self, player: str) -> bool:
        return True

    def close(self) -> None:
        self.socket.close()


def main(port: str) -> None:
    server = Server(int(port), model.World([]), {})
    clock = pygame.time.Clock()
    while True:
        server.step()
        clock.tick(60)


if __name__ == "__main__":
    main(*sys.argv[1:])
