"""Bumpers before the port: `python socket_client.py Ada 5555`.

Like many such games, it unpickles what the server sends, which can run any code. It therefore stays on loopback.
"""

import contextlib
import json
import pickle
import socket
import sys

import drawing
import pygame

name, port = sys.argv[1:]
server = socket.socket(type=socket.SOCK_DGRAM)
server.connect(("127.0.0.1", int(port)))
server.setblocking(False)
screen = drawing.open_window(name)
clock = pygame.time.Clock()
world = seat = None

while not pygame.event.get(pygame.QUIT):
    keys = [event.key for event in pygame.event.get(pump=False) if event.type == pygame.KEYDOWN]
    message = {"name": name, "direction": drawing.held_direction(), "dash": pygame.K_SPACE in keys}
    with contextlib.suppress(BlockingIOError, ConnectionError):
        server.send(json.dumps(message).encode())
        while True:
            world, seat = pickle.loads(server.recv(65536))
    banner = "Waiting for the server" if world is None else world.winner and f"{world.winner} wins!"
    drawing.draw(screen, world, seat, status=f"Server port {port}", banner=banner)
    clock.tick(60)
