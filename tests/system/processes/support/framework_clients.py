"""Clients for the servers in `programs/frameworks`.

Each protocol is a context manager that connects to an address. It yields a function that sends the ID of a move,
and returns the server's count. Both raise ConnectionError if the server does not answer. The packages of the
`frameworks` extra are imported late, so that the tests can be collected without them.
"""

import socket
import uuid
from contextlib import ExitStack, closing, contextmanager

import httpx

from tests.support.waiting import DEADLINE_S, wait_for
from tests.system.support.script_game import Client


@contextmanager
def _as_connection_error(*kinds):
    try:
        yield
    except kinds as error:
        raise ConnectionError(repr(error)) from error


@contextmanager
def over_http(ip, port):
    def send(move_id):
        with _as_connection_error(httpx.HTTPError):
            return client.put(f"/moves/{move_id}").raise_for_status().json()["count"]

    with httpx.Client(base_url=f"http://{ip}:{port}", timeout=DEADLINE_S, trust_env=False) as client:
        yield send


@contextmanager
def over_socketio(ip, port):
    """Like a browser, this starts with long polling, and then upgrades to a WebSocket."""
    import socketio

    def wait_while_connected(condition):
        """The client's own waits continue until their timeouts, even if the connection has closed."""
        wait_for(lambda: condition() or client.eio.state != "connected", "the Socket.IO server")
        if not condition():
            raise ConnectionResetError("the session has ended")

    def send(move_id):
        with _as_connection_error(socketio.exceptions.SocketIOError):
            client.emit("move", move_id)
        wait_while_connected(lambda: counts)
        return counts.pop()

    counts = []
    client = socketio.Client(reconnection=False, handle_sigint=False, request_timeout=DEADLINE_S)
    client.on("count", counts.append)
    try:
        with _as_connection_error(socketio.exceptions.SocketIOError):
            client.connect(f"http://{ip}:{port}", wait=False)
        wait_while_connected(lambda: client.namespaces)
        yield send
    finally:
        client.disconnect()


@contextmanager
def over_websocket(ip, port):
    from websockets.exceptions import WebSocketException
    from websockets.sync.client import connect

    def send(move_id):
        with _as_connection_error(WebSocketException):
            websocket.send(move_id)
            return int(websocket.recv(DEADLINE_S))

    with ExitStack() as stack:
        with _as_connection_error(WebSocketException):
            websocket = stack.enter_context(connect(f"ws://{ip}:{port}", open_timeout=DEADLINE_S, proxy=None))
        yield send


@contextmanager
def over_lines(ip, port):
    with closing(Client(socket.create_connection((ip, port), DEADLINE_S))) as client:
        yield client.ask


class GameClient(ExitStack):
    """A player's client, which keeps its connection until that fails, and then retries the unanswered move."""

    def __init__(self, player, protocol):
        super().__init__()
        self.player = player
        self.counts = []
        """The server's answer to each confirmed move."""
        self._protocol = protocol
        self._send = None
        self._move_id = uuid.uuid4().hex
        self._error = None

    def try_move(self):
        """Send the next move once, and return whether the server has confirmed it."""
        try:
            if self._send is None:
                self._send = self.enter_context(self._protocol(*self.player.address))
            self.counts.append(self._send(self._move_id))
        except ConnectionError as error:
            self._error = error
            self._send = None
            self.close()
            return False
        self._move_id = uuid.uuid4().hex
        return True

    def move(self):
        wait_for(self.try_move, lambda: f"a confirmed move, after {self._error}:\n{self.player.output[-3000:]}")
