"""Real sidecars, and a plain game of the protocol: lines of JSON over TCP, nothing else."""

from __future__ import annotations

import json
import os
import socket
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

from tests.waiting import DEADLINE_S

FAILOVER = (sys.executable, "-W", "error", "-c", "from failover.cli.main import main; main()")
Message = dict[str, Any]


def game_environment() -> dict[str, str]:
    """Return an environment in which games in other languages find the `failover` command."""
    return {**os.environ, "PATH": f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"}


class Sidecar:
    """A process of `failover sidecar`."""

    def __init__(self, *arguments: str) -> None:
        command = [*FAILOVER, "sidecar", *arguments]
        pipe = subprocess.PIPE
        self.process = subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=pipe, text=True)
        self.games: list[Game] = []
        line = self.process.stdout.readline()
        assert line, self.process.stderr.read()
        self.said = json.loads(line)

    def connect(self) -> Game:
        """A game that has yet to say hello."""
        game = Game(self.said["port"])
        self.games.append(game)
        return game

    def play(self, **hello: Any) -> Game:
        """A game that has said hello."""
        game = self.connect()
        game.ask("hello", token=self.said["token"], **hello)
        return game

    def wait(self) -> tuple[int, str]:
        """Its exit status, and what it has written on the standard error."""
        words = self.process.communicate(timeout=DEADLINE_S)[1]
        return self.process.returncode, words

    def close(self) -> None:
        """At once."""
        for game in self.games:
            game.close()
        self.process.kill()
        self.process.wait()
        for pipe in (self.process.stdin, self.process.stdout, self.process.stderr):
            with suppress(BrokenPipeError):
                pipe.close()


class Game:
    """What it hears is kept in `heard`, in order."""

    def __init__(self, port: int) -> None:
        self._socket = socket.create_connection(("127.0.0.1", port), timeout=DEADLINE_S)
        self._file = self._socket.makefile("rwb")
        self.heard: list[Message] = []
        self._last = 100

    def say(self, kind: str, **fields: Any) -> None:
        """One message."""
        self.send(json.dumps({"type": kind, **fields}).encode())

    def send(self, line: bytes) -> None:
        """Whatever it is."""
        self._file.write(line + b"\n")
        self._file.flush()

    def ask(self, kind: str, **fields: Any) -> Message:
        """One message, and its answer."""
        self._last += 1
        self.say(kind, id=self._last, **fields)
        return self.hear(lambda message: message.get("id") == self._last)

    def hear(self, wanted: str | Callable[[Message], object], since: int = 0) -> Message:
        """The first message that is wanted, from `heard[since]` on; waits for it."""
        is_it = wanted if callable(wanted) else lambda message: message["type"] == wanted
        while True:
            for message in self.heard[since:]:
                if is_it(message):
                    return message
            since = len(self.heard)
            line = self._file.readline()
            assert line, f"the connection was closed; heard: {self.heard[-5:]}"
            self.heard.append(json.loads(line))

    def lines(self) -> Iterator[bytes]:
        """All that comes, for who wants it as it is; until the end."""
        with suppress(OSError, ValueError):  # it was closed here
            yield from self._file

    def is_closed(self) -> bool:
        """Wait for the end of the connection."""
        while line := self._file.readline():
            self.heard.append(json.loads(line))
        return True

    def close(self) -> None:
        """As when its process ends."""
        self._file.close()
        self._socket.close()


@contextmanager
def sidecars() -> Iterator[Callable[..., Sidecar]]:
    """Start any number of them; none is left at the end of the block."""
    running: list[Sidecar] = []

    def start(*arguments: str) -> Sidecar:
        running.append(Sidecar(*arguments))
        return running[-1]

    try:
        yield start
    finally:
        for each in running:
            each.close()
