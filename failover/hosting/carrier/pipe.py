"""Joins a local TCP socket to one connection of a tunnel.

Each read is written whole at the other end, because many games take one `recv` for one message. The sender stops
reading while `CREDIT_WINDOW` bytes have not been written there, so a slow reader slows its sender as in plain TCP.
"""

import socket
from collections import deque
from collections.abc import Callable
from contextlib import suppress

import trio

from failover.hosting.carrier.packets import CREDIT, Frame, Kind
from failover.hosting.loopback import READ_SIZE
from failover.util.signals import Signal

CONNECTIONS_MAX = 32
"""How many TCP connections one player can have at a time."""
CREDIT_WINDOW = 131_072
READ_COST = 64
"""Counts toward the window for each read, which thus also bounds the number of tiny ones."""
LAST_WRITES_S = 5.0
"""How long the data that has arrived before a reset waits for the local reader."""


class Pipe:
    """One end of a connection. It queues what arrives before `run` is called."""

    def __init__(self, connection: int, send: Callable[[Frame], None]) -> None:
        self.connection = connection
        self.scope = trio.CancelScope()
        """The pipe's task runs in this scope, so canceling it closes the connection."""
        self.is_accepted = False
        self.is_reset = False
        """Whether the other end has closed the connection."""
        self.has_read_all = False
        self.has_written_all = False
        """Whether the local socket has all of the other end's data, and its end."""
        self.has_peer_closed_first = False
        self.request_count = 0
        """How often the local program has begun to send: at first, and after each of the other end's answers."""
        self.on_data: Callable[[], None] = lambda: None
        """Called for each message from the other end."""
        self.on_end: Callable[[], None] = lambda: None
        """Called when either direction ends, and when the pipe is discarded."""
        self.is_answered = True
        """Whether the other end has sent anything since this one last did."""
        self._send = send
        self._socket: socket.socket | None = None
        self._reading = trio.CancelScope()
        self._answered = trio.Event()
        self._credit = CREDIT_WINDOW
        self._credited = Signal()

        self._parts = bytearray()
        self._backlog: deque[bytes] = deque()
        self._arrived = Signal()
        self._has_peer_finished = False
        self._uncredited = 0
        """The cost of the data that has arrived, and for which no credit has been sent."""
        self._written = 0
        """The part of that cost that has been written."""

    @property
    def has_ended_cleanly(self) -> bool:
        """Whether both directions have ended with `FIN`, so that the other end can take its time."""
        return self.has_read_all and self._has_peer_finished

    def on_frame_untrusted(self, frame: Frame) -> None:
        if frame.kind is Kind.DATA or frame.kind is Kind.PART:
            self._on_data(frame)
        elif frame.kind is Kind.CREDIT:
            self._credit = min(self._credit + CREDIT.unpack(frame.data)[0], CREDIT_WINDOW)
            self._credited.notify()
        elif frame.kind is Kind.ACCEPT:
            self.is_accepted = True
            self._answered.set()
        else:
            self.has_peer_closed_first |= not self.has_read_all
            self._has_peer_finished = True
            self.on_end()
            self._arrived.notify()
            if frame.kind is Kind.RESET:
                self.is_reset = True
                self._answered.set()
                delay_s = 0.0 if self.has_written_all else LAST_WRITES_S
                self.scope.deadline = min(self.scope.deadline, trio.current_time() + delay_s)

    async def wait_for_answer(self) -> None:
        """Wait until `is_accepted` or `is_reset` is true."""
        await self._answered.wait()

    async def run(self, sock: socket.socket, allows: Callable[[bytes], bool] = lambda data: True) -> None:
        """Copy in both directions until both have ended, or one has failed. The caller closes the socket.

        Args:
            allows: Receives each read before it is sent, and ends the connection by returning False.
        """
        with suppress(OSError):  # macOS refuses this once the peer has closed
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._socket = sock
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._write_backlog, sock)
            with suppress(OSError), self._reading:
                await self._read(sock, allows)
            if self._reading.cancel_called and not self.has_read_all:
                self._finish_reading()
            if not self.has_read_all:
                nursery.cancel_scope.cancel()

    def stop_reading_if_idle(self) -> None:
        """Act as if the local program had closed its side, unless some of its data has yet to be read."""
        if self._socket is not None:
            with suppress(OSError):  # there is none
                if self._socket.recv(1, socket.MSG_PEEK):
                    return
            self._reading.cancel()

    def _finish_reading(self) -> None:
        self.has_read_all = True
        self.on_end()
        self._send(Frame(Kind.FIN, self.connection))

    async def _read(self, sock: socket.socket, allows: Callable[[bytes], bool]) -> None:
        while True:
            while self._credit <= 0:
                await self._credited.wait()
            await trio.lowlevel.wait_readable(sock)
            try:
                data = sock.recv(READ_SIZE)
            except BlockingIOError:
                continue
            if not data:
                self._finish_reading()
                return
            if not allows(data):
                return
            self._credit -= READ_COST + len(data)
            self.request_count += self.is_answered
            self.is_answered = False
            self._send(Frame(Kind.DATA, self.connection, data))

    def _on_data(self, frame: Frame) -> None:
        self._uncredited += len(frame.data) + (READ_COST if frame.kind is Kind.DATA else 0)
        if self._has_peer_finished or self._uncredited > CREDIT_WINDOW + READ_COST + READ_SIZE:
            self.scope.cancel()  # no correct peer does this
            return
        if frame.kind is Kind.PART:
            self._parts += frame.data
            return
        data = bytes(self._parts) + frame.data
        self._parts.clear()
        self._backlog.append(data)
        self.is_answered = True
        self.on_data()
        if self._socket is not None and len(self._backlog) == 1:
            with suppress(OSError):  # `_write_backlog` gets the same error
                self._write_next(self._socket)  # writing at once saves waking a task
        if self._backlog:
            self._arrived.notify()

    def _write_next(self, sock: socket.socket) -> None:
        size = sock.send(self._backlog[0])
        self._written += size
        if size < len(self._backlog[0]):
            self._backlog[0] = self._backlog[0][size:]
        else:
            self._backlog.popleft()
            self._written += READ_COST
        if self._written >= CREDIT_WINDOW // 4:
            credit, self._written = self._written, 0
            self._uncredited -= credit
            self._send(Frame(Kind.CREDIT, self.connection, CREDIT.pack(credit)))

    async def _write_backlog(self, sock: socket.socket) -> None:
        """After an error, the program has closed its socket. Reading then ends by itself, after its last data."""
        with suppress(OSError):
            while self._backlog or not self._has_peer_finished:
                if self._backlog:
                    await trio.lowlevel.wait_writable(sock)
                    with suppress(BlockingIOError):
                        self._write_next(sock)
                else:
                    await self._arrived.wait()
            sock.shutdown(socket.SHUT_WR)
        self.has_written_all = True
        if self.is_reset:
            self.scope.cancel()
