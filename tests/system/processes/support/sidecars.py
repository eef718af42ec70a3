"""Starts real sidecars, and provides a minimal client that speaks their protocol of JSON lines over TCP."""

import json
import os
import socket
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

from tests.support.waiting import DEADLINE_S

FAILOVER = (sys.executable, "-W", "error", "-c", "from failover.cli.main import main; main()")
Message = dict[str, Any]


def game_environment() -> dict[str, str]:
    """Return an environment in which games in other languages find the `failover` command."""
    return {**os.environ, "PATH": f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"}


class Sidecar:
    """A `failover sidecar` process. `said` holds the port and token that it printed at startup."""

    def __init__(self, *arguments: str) -> None:
        command = [*FAILOVER, "sidecar", *arguments]
        pipe = subprocess.PIPE
        self.process = subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=pipe, text=True)
        self.games: list[Game] = []
        line = self.process.stdout.readline()
        assert line, self.process.stderr.read()
        self.said = json.loads(line)

    def connect(self) -> Game:
        """Return a connected game that has not sent `hello` yet."""
        game = Game(self.said["port"])
        self.games.append(game)
        return game

    def play(self, **hello: Any) -> Game:
        """Return a connected game that has authenticated with `hello`."""
        game = self.connect()
        game.ask("hello", token=self.said["token"], **hello)
        return game

    def wait(self) -> tuple[int, str]:
        """Wait for the process to exit, and return its exit status and standard error."""
        words = self.process.communicate(timeout=DEADLINE_S)[1]
        return self.process.returncode, words

    def close(self) -> None:
        """Disconnect all games and kill the process."""
        for game in self.games:
            game.close()
        self.process.kill()
        self.process.wait()
        for pipe in (self.process.stdin, self.process.stdout, self.process.stderr):
            with suppress(BrokenPipeError):
                pipe.close()


class Game:
    """A client connection to a sidecar. `heard` lists the messages received so far, in order."""

    def __init__(self, port: int) -> None:
        self._socket = socket.create_connection(("127.0.0.1", port), timeout=DEADLINE_S)
        self._file = self._socket.makefile("rwb")
        self.heard: list[Message] = []
        self._last = 100

    def say(self, kind: str, **fields: Any) -> None:
        """Send a message without waiting for a response."""
        self.send(json.dumps({"type": kind, **fields}).encode())

    def send(self, line: bytes) -> None:
        """Send a raw line, which need not be valid JSON."""
        self._file.write(line + b"\n")
        self._file.flush()

    def ask(self, kind: str, **fields: Any) -> Message:
        """Send a message with a new id, and return the response with that id."""
        self._last += 1
        self.say(kind, id=self._last, **fields)
        return self.hear(lambda message: message.get("id") == self._last)

    def hear(self, wanted: str | Callable[[Message], object], since: int = 0) -> Message:
        """Wait for the first message in `heard[since:]` that has the type, or satisfies the predicate,
        `wanted`.
        """
        is_it = wanted if callable(wanted) else lambda message: message["type"] == wanted
        while True:
            for message in self.heard[since:]:
                if is_it(message):
                    return message
            since = len(self.heard)
            line = self._file.readline()
            assert line, f"the connection was closed; last messages: {self.heard[-5:]}"
            self.heard.append(json.loads(line))

    def lines(self) -> Iterator[bytes]:
        """Yield incoming lines without parsing them, until the connection closes."""
        with suppress(OSError, ValueError):  # another thread closed the connection
            yield from self._file

    def is_closed(self) -> bool:
        """Read until the sidecar closes the connection, then return True."""
        while line := self._file.readline():
            self.heard.append(json.loads(line))
        return True

    def close(self) -> None:
        """Close the connection, as if the game had exited."""
        self._file.close()
        self._socket.close()


@contextmanager
def sidecars() -> Iterator[Callable[..., Sidecar]]:
    """Yield a function that starts sidecars. All of them are killed at the end of the block."""
    running: list[Sidecar] = []

    def start(*arguments: str) -> Sidecar:
        running.append(Sidecar(*arguments))
        return running[-1]

    try:
        yield start
    finally:
        for each in running:
            each.close()
