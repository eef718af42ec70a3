"""Plays the mine with its own UDP server and `share_hosting`. The server confirms a move once it is saved."""

import json
import socket
from collections import deque
from contextlib import suppress

from failover import BecomeHost, HostChanged, StopHost
from failover.rooms import static
from failover.ui import Launcher
from tests.system.torture.programs import mine

PORT = 5555
STATE_TYPES = [mine, static(mine.World, "map")]


class Endpoint:
    def __init__(self, port=0):
        self.socket = socket.socket(type=socket.SOCK_DGRAM)
        self.socket.setblocking(False)
        self.socket.bind(("0.0.0.0", port))

    def send(self, address, **message):
        with suppress(OSError):  # the link is down or full
            self.socket.sendto(json.dumps(message).encode(), address)

    def receive(self):
        messages = []
        with suppress(BlockingIOError):
            while True:
                data, address = self.socket.recvfrom(2000)
                messages.append((json.loads(data), address))
        return messages


class Server:
    def __init__(self, hosting, epoch):
        self.world = hosting.load() or mine.World()
        self.endpoint = Endpoint(PORT)
        self._hosting = hosting
        self._epoch = epoch
        self._unsaved = deque()

    def step(self):
        self.world.step()
        view = self.world.summary()
        members = {each.player_id for each in self._hosting.computers}
        answers = []
        for message, address in self.endpoint.receive():
            if message["id"] in members:
                self.endpoint.send(address, view=view)
                if entry := message["entry"]:
                    answers.append((address, entry, self.world.add_once(entry)))
        reply = self._hosting.save(self.world, self._epoch)
        if answers:
            self._unsaved.append((reply, answers))
        self._confirm_saved()

    def _confirm_saved(self):
        while self._unsaved and self._unsaved[0][0].done():
            reply, answers = self._unsaved.popleft()
            if reply.exception() is None:
                for address, entry, position in answers:
                    self.endpoint.send(address, entry=entry, position=position)


class HostedGame:
    launcher = Launcher("org.example.hosted-mine", state_types=STATE_TYPES, continue_after_s=5)

    def __init__(self, hosting, record):
        self.handle = hosting
        self._record = record
        self._server = None
        self._client = Endpoint()
        self._server_address = None
        self._view = None
        self._pending = None

    @property
    def can_move(self):
        return self._pending is None

    def move(self, entry, number):
        self._pending = entry

    def dump(self):
        if self._server:
            self._record("world", **self._server.world.dump())

    def step(self):
        for event in self.handle.poll():
            self._on_event(event)
        if self._server_address:
            self._client.send(self._server_address, id=self.handle.player_id, entry=self._pending)
        if self._server:
            self._server.step()
        for message, address in self._client.receive():
            if address != self._server_address:
                continue
            if "view" in message:
                self._view = message["view"]
            elif message["entry"] == self._pending:
                self._record("confirmed", **message)
                self._pending = None

    def screen(self):
        return {"view": self._view, "pending": self._pending}

    def _on_event(self, event):
        self._record(type(event).__name__, text=str(event))
        match event:
            case BecomeHost():
                self._server = Server(self.handle, event.epoch)
            case StopHost():
                self._server.endpoint.socket.close()
                self._server = None
            case HostChanged():
                self._server_address = (self.handle.host_address, PORT)
