"""Plays the mine against `mine_server`, which the library runs and to which it carries the connections."""

import json
import os
import socket
import time
from contextlib import suppress
from pathlib import Path

from failover.ui import Launcher
from tests.system.torture.programs.line_connection import Connection, view_request
from tests.system.torture.programs.mine import MAX_PLAYERS

GAME_ID = "org.example.scripted-mine"
FOLDER = Path(os.environ.get("FAILOVER_ROOMS", ""))
OPTIONS = {
    "server": FOLDER / "server.py",
    "server_options": {"chosen_by": FOLDER.name},
    "max_players": MAX_PLAYERS,
    "continue_after_s": 5,
}
"""Each laptop has its own options, and its own copy of the script, which the driver can break."""
RETRY_S = 1.0
"""How long the client waits for an answer before it sends the move again."""
RECONNECT_EVERY = 3
"""Every third retry opens a new connection, while the server may still receive the move on the old one."""


class ScriptGame:
    launcher = Launcher(GAME_ID, **OPTIONS)

    def __init__(self, hosting, record):
        self._hosting = hosting
        self._record = record
        self._udp = socket.socket(type=socket.SOCK_DGRAM)
        self._udp.setblocking(False)
        self._connection = None
        self._view = None
        self._pending = None
        self._send_at = 0.0
        self._retries = 0

    @property
    def can_move(self):
        return self._pending is None

    def move(self, entry, number):
        self._pending = entry
        self._send_at = 0.0

    def dump(self):
        self.request("dump")

    def step(self):
        for event in self._hosting.poll():
            self._record(type(event).__name__, text=str(event))
        try:
            self._exchange_moves()
        except OSError:
            self._disconnect()
        with suppress(OSError):
            self._udp.sendto(view_request(), self._hosting.address)
            while True:
                self._view = json.loads(self._udp.recv(1000))

    def screen(self):
        return {"view": self._view, "pending": self._pending}

    def request(self, word):
        if self._connection:
            with suppress(OSError):
                self._connection.send(word)

    def _exchange_moves(self):
        if self._connection is None:
            self._connection = Connection(self._hosting.address)
        for answer in self._connection.receive():
            if answer["kind"] in ("world", "reached"):
                self._record(**answer)
            elif answer["entry"] == self._pending:
                self._record(**answer)
                self._pending = None
        if self._pending and time.monotonic() >= self._send_at:
            self._send_move()

    def _send_move(self):
        if self._send_at:
            self._retries += 1
            self._record("retried", entry=self._pending)
            if self._retries % RECONNECT_EVERY == 0:
                self._disconnect()
                return
        self._connection.send(self._pending)
        self._send_at = time.monotonic() + RETRY_S

    def _disconnect(self):
        if self._connection:
            self._connection.socket.close()
        self._connection = None
        self._send_at = 0.0
