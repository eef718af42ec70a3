"""Adds host migration to the socket version of Bumpers, in a thread that a busy window cannot block."""

import queue
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Self

import model
import pygame
from socket_client import Client
from socket_server import Server

from failover import BecomeHost, Epoch, HostChanged, StopHost
from failover.hosting import Hosting

UNREACHABLE_S = 5


class HostedServer(Server):
    def __init__(self, hosting: Hosting, epoch: Epoch, port: int) -> None:
        saved = hosting.load()
        world, seats = (model.World([]), {}) if saved is None else saved
        self.hosting = hosting
        self.epoch = epoch
        self.reached_at = time.monotonic()
        super().__init__(port, world, seats)  # it calls `close` if the port is taken

    def admits(self, player: str) -> bool:
        if player not in {each.player_id for each in self.hosting.computers}:
            return False  # a kicked player, or a client of another game
        if player != self.hosting.player_id:
            self.reached_at = time.monotonic()
        return True

    def step(self) -> None:
        super().step()
        self.hosting.save_if_due((self.world, self.seats), self.epoch)
        if sum(each.is_connected for each in self.hosting.computers) < 2:
            self.reached_at = time.monotonic()
        if time.monotonic() - self.reached_at > UNREACHABLE_S:
            self.hosting.save((self.world, self.seats), self.epoch)
            self.hosting.resign("the other players cannot reach its port")

    def close(self) -> None:
        self.hosting.save((self.world, self.seats), self.epoch)  # after StopHost, this has no effect
        super().close()


class Network:
    """Runs the client, and the server while this computer is the host. Use it in a `with` block.

    The client is in the thread too, because a host that receives nothing from the other players resigns. It
    replaces its world instead of changing it, so the window can draw that world without a lock.
    """

    def __init__(self, hosting: Hosting, port: int) -> None:
        self.hosting = hosting
        self.port = port
        self.client = Client(hosting.name, hosting.player_id)
        self.server: HostedServer | None = None
        self.keys: queue.SimpleQueue[int] = queue.SimpleQueue()
        self.stopping = threading.Event()

    def __enter__(self) -> Self:
        self.task = ThreadPoolExecutor(1).submit(self.run)
        return self

    def __exit__(self, *_: object) -> None:
        self.stopping.set()
        self.task.result()

    def send(self, keys: list[int]) -> None:
        if self.task.done():
            self.task.result()  # raises the thread's exception, if any
        for key in keys:
            self.keys.put(key)

    def run(self) -> None:
        clock = pygame.time.Clock()
        try:
            while not self.stopping.is_set() and not self.hosting.is_closed:
                self.follow_host()
                if self.server:
                    self.server.step()
                self.client.step([self.keys.get() for _ in range(self.keys.qsize())])
                clock.tick(60)
        finally:
            self.client.close()
            self.stop_server()

    def follow_host(self) -> None:
        for event in self.hosting.poll():
            match event:
                case BecomeHost():
                    try:
                        self.server = HostedServer(self.hosting, event.epoch, self.port)
                    except OSError as error:  # the port is taken
                        self.hosting.resign(error)
                case StopHost():
                    self.stop_server()
                case HostChanged() if self.hosting.host_address:
                    self.client.connect(self.hosting.host_address, self.port)

    def stop_server(self) -> None:
        if self.server:
            self.server.close()
        self.server = None
