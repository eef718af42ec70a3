"""The game of plain.py with host migration. Each line is added exactly once, even if the host fails meanwhile.

Each player runs `python hosted.py [PORT]`, with the same port. The default is 5555.
"""

import asyncio
import json
import math
import sys
import time
import uuid
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

from websockets.asyncio.client import ClientConnection, connect
from websockets.asyncio.server import Server as Listener
from websockets.asyncio.server import ServerConnection, broadcast, serve
from websockets.exceptions import WebSocketException

from failover import BecomeHost, Epoch, HostChanged, NotHost, OutcomeUnknown, StopHost
from failover.hosting import Hosting
from failover.ui.terminal import Overlay, start_screen

GAME_ID = "org.example.story"
UNREACHABLE_S = 5
TIMEOUTS: dict[str, Any] = {"open_timeout": 2, "ping_interval": 1, "ping_timeout": 2, "close_timeout": 1}
"""With the defaults, a dead connection would go unnoticed for most of a minute."""


@dataclass
class World:
    lines: list[str] = field(default_factory=list)
    last_author: str = ""
    last_moves: dict[str, tuple[int, str]] = field(default_factory=dict)  # number and answer, by session

    def add(self, player: str, line: str) -> str:
        if player == self.last_author:
            return "It is another player's turn."
        self.lines.append(line)
        self.last_author = player
        return f"You wrote line {len(self.lines)}."


def player_of(connection: ServerConnection) -> str:
    return connection.request.path.removeprefix("/") if connection.request else ""


class Server:
    def __init__(self, hosting: Hosting, epoch: Epoch) -> None:
        self.hosting = hosting
        self.epoch = epoch
        saved = hosting.load()
        self.world: World = World() if saved is None else saved
        self.listener: Listener | None = None

    async def listen(self, port: int) -> None:
        try:
            self.listener = await serve(self.handle, "0.0.0.0", port, **TIMEOUTS)
        except OSError as error:  # the port is taken
            self.hosting.resign(error)
        else:
            self.watchdog = asyncio.create_task(self.resign_if_unreachable(self.listener))

    def close(self) -> None:
        if self.listener:
            self.watchdog.cancel()
            self.listener.close()

    async def resign_if_unreachable(self, listener: Listener) -> None:
        reached_at = time.monotonic()
        while time.monotonic() - reached_at < UNREACHABLE_S:
            await asyncio.sleep(0.25)
            others = {each.player_id for each in self.hosting.computers if each.is_connected}
            others.discard(self.hosting.player_id)
            if not others or any(player_of(each) in others for each in listener.connections):
                reached_at = time.monotonic()
        self.hosting.resign("the other players cannot reach its port")

    def admits(self, connection: ServerConnection) -> bool:
        """Return False for a kicked player, and for a client of another game."""
        return player_of(connection) in {each.player_id for each in self.hosting.computers}

    async def handle(self, connection: ServerConnection) -> None:
        if not self.admits(connection):
            return
        with suppress(WebSocketException, NotHost, OutcomeUnknown):  # the client retries on the next host
            await self.publish(connection)
            async for message in connection:
                if not self.admits(connection):  # the player has been kicked
                    return
                answer = self.apply(json.loads(message))
                await self.publish(connection)
                await connection.send(json.dumps({"answer": answer}))

    def apply(self, move: dict[str, Any]) -> str:
        number, answer = self.world.last_moves.get(move["session"], (0, ""))
        if move["number"] > number:
            answer = self.world.add(move["player"], str(move["line"]))
            self.world.last_moves[move["session"]] = (move["number"], answer)
        return answer

    async def publish(self, connection: ServerConnection) -> None:
        update = json.dumps({"story": self.world.lines})
        await self.hosting.save(self.world, self.epoch)
        broadcast([each for each in connection.server.connections if self.admits(each)], update)


class Client:
    def __init__(self, player_id: str) -> None:
        self.player_id = player_id
        self.session = uuid.uuid4().hex  # a restarted client numbers its moves from 1 again
        self.number = 0
        self.pending: str | None = None  # the move that has no answer yet
        self.connection: ClientConnection | None = None

    async def send_lines(self, overlay: Overlay) -> None:
        while (line := await overlay.read_line()) is not None:
            self.on_line(line)

    def on_line(self, line: str) -> None:
        if self.pending:
            print("Wait for the answer to your last line.")
            return
        self.number += 1
        move = {"player": self.player_id, "line": line, "session": self.session, "number": self.number}
        self.pending = json.dumps(move)
        self.send_pending()

    def send_pending(self) -> None:
        if self.pending and self.connection:
            broadcast([self.connection], self.pending)  # unlike `send`, this neither waits nor raises

    async def keep_connected(self, url: str) -> None:
        warn_at = time.monotonic() + 2
        while True:
            self.connection = None
            with suppress(OSError, WebSocketException):
                await self.run(url)
            if self.connection:
                warn_at = time.monotonic() + 2
            elif time.monotonic() >= warn_at:
                warn_at = math.inf
                print("The server is not responding.")
            await asyncio.sleep(0.1)

    async def run(self, url: str) -> None:
        async with connect(f"{url}/{self.player_id}", proxy=None, **TIMEOUTS) as connection:
            self.connection = connection
            self.send_pending()
            async for message in connection:
                self.show(json.loads(message))

    def show(self, message: dict[str, Any]) -> None:
        if "answer" in message:
            self.pending = None
            print(message["answer"])
        else:
            print("Story:", *message["story"])


async def play(hosting: Hosting, port: int) -> None:
    client = Client(hosting.player_id)
    sender = asyncio.create_task(client.send_lines(Overlay(hosting)))
    server = client_task = None
    try:
        async for event in hosting.events():
            if isinstance(event, BecomeHost):
                server = Server(hosting, event.epoch)
                await server.listen(port)
            elif isinstance(event, StopHost):
                if server:
                    server.close()
            elif isinstance(event, HostChanged):
                if client_task:
                    client_task.cancel()
                client_task = asyncio.create_task(client.keep_connected(f"ws://{hosting.host_address}:{port}"))
    finally:
        sender.cancel()
        if server:
            server.close()


def main(port: str = "5555") -> None:
    with suppress(KeyboardInterrupt), start_screen(GAME_ID, state_types=[World], continue_after_s=5) as hosting:
        asyncio.run(play(hosting, int(port)))


if __name__ == "__main__":
    if len(sys.argv) > 2 or not all(each.isdecimal() for each in sys.argv[1:]):
        sys.exit("Usage: python hosted.py [PORT]")
    main(*sys.argv[1:])
