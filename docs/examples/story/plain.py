"""Players take turns adding a line to a story, over WebSockets. If the first player quits, the story is lost.

python plain.py Ada 5555            runs the server, and plays
python plain.py Ben 5555 ADDRESS    joins
"""

import asyncio
import json
import sys
import threading
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

from websockets.asyncio.client import ClientConnection, connect
from websockets.asyncio.server import ServerConnection, broadcast, serve
from websockets.exceptions import WebSocketException


@dataclass
class World:
    lines: list[str] = field(default_factory=list)
    last_author: str = ""

    def add(self, player: str, line: str) -> str:
        if player == self.last_author:
            return "It is another player's turn."
        self.lines.append(line)
        self.last_author = player
        return f"You wrote line {len(self.lines)}."


class Server:
    def __init__(self) -> None:
        self.world = World()

    async def handle(self, connection: ServerConnection) -> None:
        with suppress(WebSocketException):
            await self.publish(connection)
            async for message in connection:
                answer = self.apply(json.loads(message))
                await self.publish(connection)
                await connection.send(json.dumps({"answer": answer}))

    def apply(self, move: dict[str, Any]) -> str:
        return self.world.add(move["player"], str(move["line"]))

    async def publish(self, connection: ServerConnection) -> None:
        update = json.dumps({"story": self.world.lines})
        broadcast(connection.server.connections, update)


class Client:
    def __init__(self, player_id: str) -> None:
        self.player_id = player_id
        self.pending: str | None = None  # the move that has no answer yet
        self.connection: ClientConnection | None = None

    def on_line(self, line: str) -> None:
        if self.pending:
            print("Wait for the answer to your last line.")
            return
        self.pending = json.dumps({"player": self.player_id, "line": line})
        self.send_pending()

    def send_pending(self) -> None:
        if self.pending and self.connection:
            broadcast([self.connection], self.pending)  # unlike `send`, this neither waits nor raises

    async def run(self, url: str) -> None:
        async with connect(url, proxy=None) as connection:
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


def read_keyboard(on_line: Callable[[str], None]) -> None:
    loop = asyncio.get_running_loop()

    def read() -> None:
        for line in sys.stdin:
            loop.call_soon_threadsafe(on_line, line.strip())

    threading.Thread(target=read, daemon=True).start()


async def main(name: str, port: str, address: str | None = None) -> None:
    client = Client(name)
    read_keyboard(client.on_line)
    if address is None:
        await serve(Server().handle, "0.0.0.0", int(port))
    await client.run(f"ws://{address or '127.0.0.1'}:{port}")


if __name__ == "__main__":
    with suppress(KeyboardInterrupt):
        asyncio.run(main(*sys.argv[1:]))
