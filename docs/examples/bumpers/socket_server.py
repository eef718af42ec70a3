"""Bumpers before the port: `python socket_server.py 5555`. If this process stops, the match is lost."""

import json
import pickle
import select
import socket
import sys

import model
import pygame

server = socket.socket(type=socket.SOCK_DGRAM)
server.bind(("127.0.0.1", int(sys.argv[1])))
seats: dict[tuple[str, int], int] = {}
world = model.World([])
clock = pygame.time.Clock()

while not world.winner:
    while select.select([server], [], [], 0)[0]:
        try:
            data, address = server.recvfrom(1024)
        except ConnectionError:  # on Windows, after a client has quit
            continue
        message = json.loads(data)
        if address not in seats:
            seats[address] = len(seats)
            world.add_car(seats[address], message["name"])
        car = world.cars[seats[address]]
        car.steer(*message["direction"])
        if message["dash"]:
            car.dash()
    world.update(1 / 60)
    for address, seat in seats.items():
        server.sendto(pickle.dumps((world, seat)), address)
    clock.tick(60)
