"""Guests for tests in virtual time. Their requests pass through the real HTTP server, over in-memory streams."""

import itertools
import json
import math
from contextlib import suppress
from dataclasses import dataclass, field
from types import SimpleNamespace

import trio
import trio.testing

from failover import PortInUse
from failover.http.client_stream import ClientStream
from failover.rooms import Game, InvalidMove, action, lobby_move, move, tick, timer
from failover.rooms.guests import server


@dataclass
class Options:
    theme: str = ""


@dataclass
class Table:
    hands: list[str]
    words: list[str] = field(default_factory=list)
    hooks: list[str] = field(default_factory=list)


class Parlor(Game[Table]):
    id = "org.example.parlor"
    guests, lobby_type = True, Options
    min_players, max_players = 1, 4

    def setup(self, ctx):
        return Table([f"hand of {each.name}" for each in ctx.players])

    def view(self, table, player):
        return {"hand": table.hands[player.seat], "words": table.words}

    def spectator_view(self, table):
        return {"words": table.words, "hooks": table.hooks}

    def actions(self, table, player):
        return [action(Parlor.echo, ("pair", 2**60)), action(Parlor.say, label="Say it")]

    @lobby_move
    def choose_theme(self, lobby, ctx, theme: str):
        lobby.theme = theme

    @move
    def say(self, table, ctx, word: str):
        if word in ("", *table.words[:1]) or (word == "second" and not table.words):
            raise InvalidMove("Not that word.")
        table.words.append(word)
        ctx.emit(word)
        return len(table.words)

    @move
    def whisper(self, table, ctx):
        secret = table.hands[ctx.player.seat]
        ctx.emit(secret, to=ctx.player)
        ctx.start_timer(self.reveal, 30, secret)
        ctx.start_timer(self._bomb, 40)
        return secret

    @move
    def echo(self, table, ctx, value):
        return repr(value)

    @move
    def finish(self, table, ctx):
        ctx.end("done")

    @timer
    def reveal(self, table, ctx, secret: str):
        pass

    @timer
    def _bomb(self, table, ctx):
        pass

    def on_disconnect(self, table, ctx):
        table.hooks.append(f"{ctx.player.name} disconnected")

    def on_reconnect(self, table, ctx):
        table.hooks.append(f"{ctx.player.name} reconnected")

    def on_leave(self, table, ctx):
        table.hooks.append(f"{ctx.player.name} left")


class Runners(Game[list[list[int]]]):
    """A streamed game in which each player sees only their own position, and gets an event for each step."""

    id = "org.example.runners"
    guests = True
    min_players, max_players = 1, 28

    def setup(self, ctx):
        return [[0, 0] for _ in ctx.players]

    def view(self, runners, player):
        position, _ = runners[player.seat]
        return position

    @tick(60, stream=True)
    def update(self, runners, ctx, dt):
        for seat, (position, speed) in enumerate(runners):
            if speed:
                runners[seat] = [position + speed, speed]
                ctx.emit(position, to=ctx.players[seat])

    @move
    def run(self, runners, ctx, speed: int = 1):
        position, _ = runners[ctx.player.seat]
        runners[ctx.player.seat] = [position, speed]

    @move
    def shout(self, runners, ctx):
        ctx.emit("hey")

    @move
    def wind(self, runners, ctx):
        ctx.start_timer(self.ring, 30)

    @timer
    def ring(self, runners, ctx):
        pass


class Listener(trio.abc.Listener):
    def __init__(self, wifi, key):
        self.incoming, self._accepted = trio.open_memory_channel(math.inf)
        self.socket = SimpleNamespace(getsockname=lambda: key, close=lambda: wifi.listeners.pop(key, None))

    async def accept(self):
        return await self._accepted.receive()

    async def aclose(self):
        self.socket.close()


class Wifi:
    """Replaces TCP for the gateways of a `Party`."""

    def __init__(self, party, monkeypatch):
        self.party, self.listeners = party, {}
        self._numbers = itertools.count(1)
        self._ips = {}
        initialize = ClientStream.__init__

        def initialize_with_address(client, stream):
            initialize(client, stream)
            client.address = stream.send_stream.peer

        monkeypatch.setattr(server, "listen", self._listen)
        monkeypatch.setattr(ClientStream, "__init__", initialize_with_address)

    async def _listen(self, bind, port):
        if (bind, port) in self.listeners:
            raise PortInUse(f"port {port} is in use")
        self.listeners[bind, port] = Listener(self, (bind, port))
        return [self.listeners[bind, port]]

    async def screen(self, name, code=None, game=Parlor, plays=False, **options):
        ip = self._ips.setdefault(name, f"10.0.0.{len(self._ips) + 1}")
        laptop = await self.party.open(game, name, code, plays=plays, **{"guest_bind": ip} | options)
        laptop.url = laptop.room.url
        return laptop

    async def screens(self, count, game=Parlor):
        first = await self.screen("TV1", game=game)
        others = [await self.screen(f"TV{number + 2}", first.room.ticket, game) for number in range(count - 1)]
        await trio.sleep(3)  # the members become voters
        return [first, *others]

    def phone(self, laptop, ip=None):
        number = next(self._numbers)
        return Phone(self, laptop, f"{number:032}", ip or f"10.0.1.{number}")

    async def guest(self, laptop, name, *, stays_awake=True):
        phone = self.phone(laptop)
        assert (response := await phone.join(name))["status"] == 200, response
        await phone.poll(wait=False)
        if stays_awake:
            self.party.nursery.start_soon(phone.stay_awake)
        return phone

    def connect(self, url, ip, pair=trio.testing.memory_stream_pair):
        """Return a stream to the gateway. Raises ConnectionRefusedError if that has stopped."""
        host, port = url.split("/")[2].split(":")
        if (listener := self.listeners.get((host, int(port)))) is None:
            raise ConnectionRefusedError
        ours, theirs = pair()
        theirs.send_stream.peer = ip
        listener.incoming.send_nowait(theirs)
        return ours


class Phone:
    """A minimal client of the guest protocol. Set `laptop` to switch to another member."""

    def __init__(self, wifi, laptop, token, ip):
        self.wifi, self.laptop, self.token, self.ip = wifi, laptop, token, ip
        self.number, self.is_locked = 0, False
        self.state, self.revision, self.event = None, None, 0
        self.events, self.received = [], b""

    async def http(self, path, body, host="10.0.0.1"):
        """Return the response's fields and its `status`, which is 0 if there was no response."""
        head = f"POST {path} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\nContent-Length: {len(body)}\r\n\r\n"
        data = b""
        with suppress(ConnectionRefusedError, trio.BrokenResourceError):
            async with self.wifi.connect(self.laptop.url, self.ip) as stream:
                await stream.send_all(head.encode() + body)
                async for chunk in stream:
                    data += chunk
        self.received += data
        return json.loads(data.partition(b"\r\n\r\n")[2]) | {"status": int(data[9:12])} if data else {"status": 0}

    async def post(self, path, **body):
        return await self.http(f"/api/{path}", json.dumps({"token": self.token} | body).encode())

    async def join(self, name, code=None):
        return await self.post("join", name=name, code=code or self.laptop.url.rpartition("/")[2])

    async def poll(self, wait=True):
        response = await self.post("poll", revision=self.revision, event=self.event, wait=wait)
        if "state" in response and response["revision"] >= (self.revision or 0):
            self.events += response["events"] if response["event"] > self.event else []
            self.state, self.revision, self.event = response["state"], response["revision"], response["event"]
        return response

    async def stay_awake(self):
        while True:
            await trio.sleep(1)
            if not self.is_locked:
                await self.post("poll", wait=False)

    async def call(self, kind, **fields):
        self.number += 1
        return await self.post("call", **{"number": self.number, "type": kind} | fields)

    async def move(self, name, **arguments):
        return await self.call("move", move=name, match=1, arguments=arguments)

    async def repeat(self, name, **arguments):
        self.number -= 1
        return await self.move(name, **arguments)

    async def look(self):
        """Return the current state."""
        await self.post("ping")
        await self.poll(wait=False)
        return self.state
