"""The mine's server script. It takes moves over TCP, confirms each once it is saved, and sends views over UDP.

It records what the library gives it, for `match_checks`.
"""

import json
import os
import secrets
import socket
import threading
import time
from contextlib import suppress
from pathlib import Path

from failover.hosting import attach
from tests.system.torture.programs import mine
from tests.system.torture.programs.hosted_game import STATE_TYPES
from tests.system.torture.support.people import DELAY_FILE, POISON_FILE, SERVER_FILE
from tests.system.torture.support.records import Notes

FOLDER = Path(os.environ["FAILOVER_ROOMS"])
CARGO_SIZE = 500_000
"""This takes ten seconds on a weak signal."""


class Server:
    def __init__(self, host):
        self._host = host
        self._world = host.load() or mine.World(secrets.token_hex(4))
        self._notes = Notes(FOLDER / SERVER_FILE)
        self._record("loaded", match=self._world.match, options=host.options)
        self._view = self._world.summary()
        self._seats = None
        self._has_ended = False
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
                self._host.save_if_due(self._world)
                if self._world.is_over and not self._has_ended:
                    self._host.save(self._world)
                    self._end()
            self._record_seats()
            time.sleep(-time.monotonic() % (1 / mine.TICK_RATE))

    def _end(self):
        """The server goes on saving and answering, so only the library keeps the ended match from returning."""
        self._has_ended = True
        if not self._world.has_rematch:
            self._host.end(f"The mine has closed after {self._world.length} moves.")
            return
        text = self._world.result()
        self._record("ending", text=text, **self._world.dump())
        reply = self._host.end(text, rematch=True)
        threading.Thread(target=self._record_end, args=[reply, text], daemon=True).start()

    def _record_end(self, reply, text):
        reply.result()
        self._record("ended", text=text)

    def _record_seats(self):
        seats = [(each.name, each.seat) for each in self._host.seats]
        if seats != self._seats:
            self._seats = seats
            self._record("seats", seats=seats)

    def _record(self, kind, **values):
        self._notes.add(at=time.monotonic(), kind=kind, **values)

    def _send_views(self, udp):
        while True:
            with suppress(OSError):
                asked_at, address = udp.recvfrom(100)
                view = self._view | {"match": self._world.match, "asked_at": float(asked_at)}
                udp.sendto(json.dumps(view).encode(), address)

    def _serve(self, connection, address):
        with connection, connection.makefile() as lines, suppress(OSError):
            player = self._host.player_at(address)
            for line in lines:
                if not line.endswith("\n"):
                    return
                if answer := self._answer(player, line.strip()):
                    connection.sendall(json.dumps(answer).encode() + b"\n")

    def _answer(self, player, request):
        word, _, argument = request.partition(" ")
        match = self._world.match
        if word == "hello":
            return {"kind": "reached", "match": match, "seat": player.seat, "asked_at": float(argument)}
        with self._lock:
            if word == "rematch":
                if argument == match and not self._world.is_over:
                    self._world.is_over = True
                    self._world.has_rematch = True
                return None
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
        return {"kind": "confirmed", "entry": request, "position": position, "match": match}


def _crash_if_poisoned():
    with suppress(FileNotFoundError):
        os.write(os.open(FOLDER.with_name(POISON_FILE), os.O_WRONLY | os.O_APPEND), b"x")
        os._exit(1)


def main():
    with suppress(FileNotFoundError):
        time.sleep(float((FOLDER / DELAY_FILE).read_text() or 0))
    Server(attach(state_types=STATE_TYPES)).run()
