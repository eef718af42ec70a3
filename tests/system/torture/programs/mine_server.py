"""The mine's server script. It takes moves over TCP, confirms each once it is saved, and sends views over UDP."""

import json
import os
import socket
import threading
import time
from contextlib import suppress
from pathlib import Path

from failover.hosting import attach
from tests.system.torture.programs import mine
from tests.system.torture.programs.hosted_game import STATE_TYPES
from tests.system.torture.support.people import DELAY_FILE, POISON_FILE

FOLDER = Path(os.environ["FAILOVER_ROOMS"])
CARGO_SIZE = 500_000
"""This takes ten seconds on a weak signal."""


class Server:
    def __init__(self, host):
        self._host = host
        self._world = host.load() or mine.World()
        self._view = self._world.summary()
        self._lock = threading.Lock()

    def run(self):
        udp = socket.socket(type=socket.SOCK_DGRAM)
        udp.bind(self._host.address)
        threading.Thread(target=self._send_views, args=[udp], daemon=True).start()
        threading.Thread(target=self._tick, daemon=True).start()
        listener = socket.create_server(self._host.address)
        while True:
            threading.Thread(target=self._serve, args=listener.accept(), daemon=True).start()

    def _tick(self):
        while True:
            with self._lock:
                self._world.step()
                self._view = self._world.summary()
                self._host.save(self._world)
                if self._world.is_over:
                    self._host.end(f"The mine has closed after {self._world.length} moves.")
            time.sleep(-time.monotonic() % (1 / mine.TICK_RATE))

    def _send_views(self, udp):
        while True:
            with suppress(OSError):
                _, address = udp.recvfrom(100)
                udp.sendto(json.dumps(self._view).encode(), address)

    def _serve(self, connection, address):
        with connection, connection.makefile() as lines, suppress(OSError):
            player = self._host.player_at(address)
            for line in lines:
                if not line.endswith("\n"):
                    return
                if answer := self._answer(player, line.strip()):
                    connection.sendall(json.dumps(answer).encode() + b"\n")

    def _answer(self, player, request):
        with self._lock:
            if request == "dump":
                return {"kind": "world", **self._world.dump()}
            if request in ("load", "unload"):
                self._world.cargo = os.urandom(CARGO_SIZE) if request == "load" else b""
                return None
            self._world.is_over |= request == "end"
            if self._world.is_over:
                return None
            assert request.startswith(f"{player.name}-"), f"{request} arrived on a connection of {player.name}"
            _crash_if_poisoned()
            position = self._world.add_once(request)
            reply = self._host.save(self._world)
        reply.result()
        return {"kind": "confirmed", "entry": request, "position": position}


def _crash_if_poisoned():
    with suppress(FileNotFoundError):
        os.write(os.open(FOLDER.with_name(POISON_FILE), os.O_WRONLY | os.O_APPEND), b"x")
        os._exit(1)


def main():
    with suppress(FileNotFoundError):
        time.sleep(float((FOLDER / DELAY_FILE).read_text() or 0))
    Server(attach(state_types=STATE_TYPES)).run()
