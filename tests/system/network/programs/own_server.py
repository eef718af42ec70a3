"""A game with its own TCP server and client, which keeps its world in memory. Usage: NAME [CODE].

The client has no read timeout, so only `HostChanged` frees it from a lost host. It reads these commands:

    move WORD       make one move, and print the world that the server confirms
    autoplay        keep making moves, so that a fault finds some in flight
    choose NAME     answer the prompt
    freeze [WORD]   on the host, add the word to the world, and stop the process just before the save
"""

import asyncio
import json
import os
import signal
import socket
import sys
import time
from collections import deque
from contextlib import closing, suppress
from dataclasses import dataclass, field

from failover import BecomeHost, HostChanged, NotHost, OutcomeUnknown, StopHost
from failover.hosting import share_hosting

PORT = 5555
FRAME_S = 0.02
RETRY_S = 0.1
CONTINUE_AFTER_S = 3.0
LINE_SIZE_MAX = 1 << 24


@dataclass
class World:
    moves: list[str] = field(default_factory=list)
    latest: dict[str, int] = field(default_factory=dict)
    """The number of each player's latest move, by which the server recognizes a retry."""


class Server:
    def __init__(self, hosting, epoch):
        self._hosting = hosting
        self._epoch = epoch
        self._world = hosting.load() or World()
        self._writers = []

    async def listen(self):
        self._listener = await asyncio.start_server(self._serve, "0.0.0.0", PORT)

    def close(self):
        self._listener.close()
        for writer in self._writers:
            writer.close()

    def freeze(self, words):
        self._world.moves += words
        os.kill(os.getpid(), signal.SIGSTOP)
        error = self._hosting.save(self._world, self._epoch).exception()
        report("late save:", type(error).__name__ if error else "confirmed")

    async def _serve(self, reader, writer):
        self._writers.append(writer)
        with closing(writer), suppress(OSError, EOFError, NotHost, OutcomeUnknown):
            while True:
                player, number, word = json.loads(await reader.readuntil())
                if number > self._world.latest.get(player, 0):
                    self._world.latest[player] = number
                    self._world.moves.append(word)
                answer = encode(self._world.moves)
                await self._hosting.save(self._world, self._epoch)
                writer.write(answer)


class Client:
    def __init__(self, player_id):
        self._player_id = player_id
        self._pending = deque()
        self._task = None
        self.is_automatic = False

    def move(self, word=""):
        number = time.monotonic_ns()  # unlike a counter, this keeps increasing after a restart
        self._pending.append((number, word or str(number)))

    def connect(self, address):
        if self._task:
            self._task.cancel()
        self._task = asyncio.create_task(self._run(address))

    async def _run(self, address):
        while True:
            with suppress(OSError, EOFError):
                reader, writer = await asyncio.open_connection(
                    address, PORT, family=socket.AF_INET, limit=LINE_SIZE_MAX
                )
                with closing(writer):
                    await self._play(reader, writer)
            await asyncio.sleep(RETRY_S)

    async def _play(self, reader, writer):
        while True:
            while self._pending:
                number, word = self._pending[0]
                writer.write(encode([self._player_id, number, word]))
                moves = json.loads(await reader.readuntil())
                self._pending.popleft()
                report("confirmed:", word, moves.index(word))
                if not word.isdigit():
                    report(f"world after {word}:", *moves)
            await asyncio.sleep(2 * FRAME_S)
            if self.is_automatic:
                self.move()


def encode(message):
    return json.dumps(message).encode() + b"\n"


def report(*words):
    """Print a line in one write, so that neither a kill nor another thread's log can split it."""
    sys.stdout.write(" ".join(map(str, words)) + "\n")


def run_command(line, hosting, server, client):
    match line.split():
        case ["move", word]:
            client.move(word)
        case ["autoplay"]:
            client.is_automatic = True
        case ["choose", name]:
            hosting.prompt.find(name).choose().result()
        case ["freeze", *words]:
            server.freeze(words)


async def play(hosting):
    server = None
    client = Client(hosting.player_id)
    shown = None
    os.set_blocking(sys.stdin.fileno(), False)
    while not hosting.is_closed:
        for event in hosting.poll():
            if isinstance(event, BecomeHost):
                server = Server(hosting, event.epoch)
                await server.listen()
                report("BecomeHost:", event.epoch)
            elif isinstance(event, StopHost):
                server.close()
                server = None
                report("StopHost:", event.epoch)
            elif isinstance(event, HostChanged):
                client.connect(hosting.host_address)
                report("HostChanged:", event.name, hosting.host_address)
            else:
                report(f"{type(event).__name__}:", event)
        status = f"host_address: {hosting.host_address}, prompt: {hosting.prompt}"
        if status != shown:
            shown = status
            report(status)
        run_command(sys.stdin.buffer.readline().decode(), hosting, server, client)
        await asyncio.sleep(FRAME_S)


def main(name, code=None):
    with share_hosting(
        "org.example.words", name=name, code=code, state_types=[World], continue_after_s=CONTINUE_AFTER_S
    ) as hosting:
        report("code:", hosting.code)
        report("ticket:", hosting.ticket)
        asyncio.run(play(hosting))


if __name__ == "__main__":
    main(*sys.argv[1:])
