"""The sidecar's listener, over in-memory streams: WebSocket connections from wsproto's client, and token
checks.
"""

import json

import pytest
import trio
from trio.testing import lockstep_stream_pair, memory_stream_pair, wait_all_tasks_blocked
from wsproto import ConnectionType, WSConnection
from wsproto.events import AcceptConnection, BytesMessage, CloseConnection, Ping, Pong, Request, TextMessage

from failover.sidecar.connections import WebSocketConnection
from failover.sidecar.game_watch import GRACE_S, GameWatch
from failover.sidecar.listener import CONNECTIONS_MAX, HELLO_TIMEOUT_S, Listener
from failover.sidecar.sidecar import Sidecar, SidecarOptions

TOKEN = "0123456789abcdef"


class Socket:
    """A WebSocket client that stands in for a browser."""

    def __init__(self, stream):
        self._stream, self._ws = stream, WSConnection(ConnectionType.CLIENT)

    async def begin(self):
        await self.send(Request(host="127.0.0.1", target="/game"))
        assert isinstance(await self.next(), AcceptConnection)

    async def send(self, event, pause_every=None):
        data = self._ws.send(event)
        for at in range(0, len(data), pause_every or len(data)):
            await self._stream.send_all(data[at : at + (pause_every or len(data))])

    async def next(self):
        while not (events := list(self._ws.events())):
            self._ws.receive_data(await self._stream.receive_some() or None)
        assert len(events) == 1
        return events[0]

    async def hear(self):
        return json.loads((await self.next()).data)


async def on_connect(game, decides):
    await trio.lowlevel.checkpoint()


@pytest.fixture
async def socket(nursery):
    mine, its = memory_stream_pair()
    nursery.start_soon(Listener(TOKEN, on_connect, lambda: None).serve, its)
    socket = Socket(mine)
    await socket.begin()
    return socket


HELLO = json.dumps({"type": "hello", "id": 1, "token": TOKEN})
WELCOME = {"type": "answer", "id": 1, "value": {"protocol": 1}}


async def test_a_message_may_arrive_one_byte_at_a_time(socket):
    await socket.send(TextMessage(HELLO), pause_every=1)
    assert await socket.hear() == WELCOME


async def test_a_message_may_come_in_several_frames(socket):
    await socket.send(TextMessage(HELLO[:20], message_finished=False))
    await socket.send(TextMessage(HELLO[20:]))
    assert await socket.hear() == WELCOME


async def test_a_message_may_hold_several_lines(socket):
    await socket.send(TextMessage('{"type": "nothing"}\n\n' + HELLO))
    assert (await socket.hear())["error"] == "UsageError"
    assert await socket.hear() == WELCOME


async def test_a_ping_is_answered(socket):
    await socket.send(Ping(b"still there?"))
    assert await socket.next() == Pong(b"still there?")


async def test_binary_messages_are_rejected_with_an_explanation(socket):
    await socket.send(BytesMessage(HELLO.encode()))
    assert "text" in (await socket.hear())["words"]


async def test_a_close_frame_is_answered(socket):
    await socket.send(CloseConnection(1000))
    assert isinstance(await socket.next(), CloseConnection)


@pytest.mark.virtual_time
@pytest.mark.parametrize("said", [b"", b"{", b'{"type": "hello", "token": "guessed-guessed"}\n' * 3])
async def test_a_client_without_the_token_is_disconnected(nursery, said):
    mine, its = memory_stream_pair()
    nursery.start_soon(Listener(TOKEN, None, None).serve, its)
    if said:
        await mine.send_all(said)
    with trio.fail_after(HELLO_TIMEOUT_S + 1):
        while await mine.receive_some():
            pass


@pytest.mark.virtual_time
async def test_idle_http_connections_neither_lock_out_nor_displace_the_game(nursery):
    listener = Listener(TOKEN, on_connect, lambda: None)

    async def connect(data):
        mine, its = memory_stream_pair()
        nursery.start_soon(listener.serve, its)
        await mine.send_all(data)
        return await mine.receive_some()

    async def fill_with_idle_connections():
        for _ in range(CONNECTIONS_MAX):
            assert (await connect(b"GET /live HTTP/1.1\r\nhost: localhost\r\n\r\n")).startswith(b"HTTP/1.1 503 ")
        await trio.sleep(2)  # long enough to count as idle

    await fill_with_idle_connections()
    assert json.loads(await connect(HELLO.encode() + b"\n")) == WELCOME
    await trio.sleep(2)
    await fill_with_idle_connections()
    assert listener.game is not None


@pytest.mark.parametrize(
    "request_lines",
    [
        "GET /game HTTP/1.1\r\nhost: localhost",
        "GET /game HTTP/1.1\r\nhost: localhost\r\nconnection: upgrade\r\nupgrade: websocket",
        "POST /game HTTP/1.1\r\nhost: localhost\r\ncontent-length: 0",
    ],
)
async def test_an_http_request_that_is_not_a_valid_websocket_upgrade_gets_426(nursery, request_lines):
    mine, its = memory_stream_pair()
    nursery.start_soon(Listener(TOKEN, None, None).serve, its)
    await mine.send_all(f"{request_lines}\r\n\r\n".encode())
    assert (await mine.receive_some()).startswith(b"HTTP/1.1 426 ")


async def open_websocket(stream_pair):
    """Return a client and the sidecar's end of a WebSocket connection."""
    mine, its = stream_pair
    client, server = Socket(mine), WSConnection(ConnectionType.SERVER)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(client.begin)
        server.receive_data(await its.receive_some())
        list(server.events())
        await its.send_all(server.send(AcceptConnection()))
    return client, WebSocketConnection(its, server)


async def test_a_websocket_close_is_answered_after_the_messages_before_it():
    client, connection = await open_websocket(memory_stream_pair())
    await client.send(TextMessage("last words"))
    await client.send(CloseConnection(1000))
    assert await connection.receive_untrusted() == b"last words"
    await connection.send([b"too late"])
    assert await connection.receive_untrusted() is None
    with trio.fail_after(5):
        assert await client.next() == CloseConnection(1000, "")


async def test_a_ping_during_a_blocked_send_is_answered_afterwards(nursery):
    client, connection = await open_websocket(lockstep_stream_pair())
    nursery.start_soon(connection.send, [b"1"])
    nursery.start_soon(connection.receive_untrusted)
    await wait_all_tasks_blocked()
    await client.send(Ping(b"p"))
    await wait_all_tasks_blocked()
    assert await client.hear() == 1
    assert await client.next() == Pong(b"p")


async def test_a_close_that_arrives_together_with_hello_is_accepted(nursery):
    for _ in range(20):  # trio runs ready tasks in a random order
        sidecar = Sidecar(SidecarOptions(token=TOKEN))
        mine, its = memory_stream_pair()
        nursery.start_soon(sidecar._listener.serve, its)
        await mine.send_all(HELLO.encode() + b'\n{"type": "close"}\n')
        await wait_all_tasks_blocked()
        assert sidecar._watch.ending.is_set()


@pytest.mark.virtual_time
async def test_a_sidecar_at_a_terminal_exits_if_its_game_dies_before_connecting(nursery):
    is_running = True
    watch = GameWatch()
    watch.is_at_terminal = True
    nursery.start_soon(watch.watch)
    nursery.start_soon(watch.watch_parent, lambda: is_running)
    await trio.sleep(100)
    assert not watch.ending.is_set()
    is_running = False
    await trio.sleep(GRACE_S + 1)
    assert watch.ending.is_set()
