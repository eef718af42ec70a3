"""The game of plain.py with host migration. Each line is added exactly once, even if the host fails meanwhile.

python hosted.py Ada 5555         creates a game
python hosted.py Ben 5555 CODE    joins it, or returns to it
"""

import asyncio
import json
import sys
import threading
import uuid
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

from websockets.asyncio.client import ClientConnection, connect
from websockets.asyncio.server import ServerConnection, broadcast, serve
from websockets.exceptions import WebSocketException

from failover import BecomeHost, Epoch, FailoverError, HostChanged, NotHost, OutcomeUnknown, StopHost
from failover.hosting import Hosting, open_hosting

GAME_ID = "org.example.story"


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


class Server:
    def __init__(self, hosting: Hosting, epoch: Epoch) -> None:
        self.hosting = hosting
        self.epoch = epoch
        saved = hosting.load()
        self.world: World = World() if saved is None else saved

    async def handle(self, connection: ServerConnection) -> None:
        with suppress(WebSocketException, NotHost, OutcomeUnknown):  # the client retries on the next host
            await self.publish(connection)
            async for message in connection:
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
        broadcast(connection.server.connections, update)


class Client:
    def __init__(self, player_id: str) -> None:
        self.player_id = player_id
        self.session = uuid.uuid4().hex  # a restarted client numbers its moves from 1 again
        self.number = 0
        self.pending: str | None = None  # the move that has no answer yet
        self.connection: ClientConnection | None = None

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
        while True:
            with suppress(OSError, WebSocketException):
                await self.run(url)
            await asyncio.sleep(0.1)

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


def dispatch(line: str, hosting: Hosting, client: Client) -> None:
    prompt = hosting.prompt
    if prompt and (choice := prompt.find(line)):
        choice.choose()
    else:
        client.on_line(line)


async def main(name: str, port: str, code: str | None = None) -> None:
    async with open_hosting(GAME_ID, name=name, code=code, state_types=[World], continue_after_s=5) as hosting:
        print("Code:", hosting.code)
        client = Client(hosting.player_id)
        read_keyboard(lambda line: dispatch(line, hosting, client))
        listener = client_task = None
        try:
            async for event in hosting.events():
                if isinstance(event, BecomeHost):
                    try:
                        listener = await serve(Server(hosting, event.epoch).handle, "0.0.0.0", int(port))
                    except OSError as error:
                        hosting.resign(error)
                elif isinstance(event, StopHost):
                    if listener:
                        listener.close()
                elif isinstance(event, HostChanged):
                    print("The host is", event.name)
                    if client_task:
                        client_task.cancel()
                    client_task = asyncio.create_task(client.keep_connected(f"ws://{hosting.host_address}:{port}"))
                else:
                    print(hosting.prompt or event)
        finally:
            if listener:
                listener.close()


if __name__ == "__main__":
    if len(sys.argv) not in (3, 4) or not sys.argv[2].isdecimal():
        sys.exit("Usage: python hosted.py NAME PORT [CODE]")
    try:
        asyncio.run(main(*sys.argv[1:]))
    except (FailoverError, KeyboardInterrupt) as error:  # such as a mistyped code
        sys.exit(str(error) or "Stopped.")
