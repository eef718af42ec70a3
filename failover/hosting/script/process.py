"""One run of the server's script, as the player's process sees it."""

from __future__ import annotations

import hmac
import os
import socket
import sys
from collections.abc import Callable
from contextlib import suppress
from typing import NoReturn

import trio

from failover.hosting.addresses import LOOPBACK
from failover.hosting.script import messages
from failover.hosting.script.command import Command
from failover.hosting.script.containment import open_contained
from failover.util.signals import Signal
from failover.util.trio_tools import ki_protected, open_unwrapping_nursery

SECRET_TIMEOUT_S = 10.0
LAST_MESSAGES_S = 0.2
"""How long the messages of a process that has exited are read, if a descendant keeps its connection open."""


@ki_protected
class ScriptProcess:
    """Starts as a standby. `run` must be running.

    Args:
        on_failure: Called once if the process ends, or reports `Failed`, before `kill` is called. It receives a
            sentence without a period.
    """

    def __init__(
        self, command: Command, version: int, secret: bytes, changed: Signal, on_failure: Callable[[str], None]
    ) -> None:
        self.attached: messages.Attached | None = None
        self.is_over = False
        """Once this is true, none of the process's messages has any effect."""
        self.on_message: Callable[[messages.Message], None] = lambda message: None
        self.sent_count = 0
        self.answered_count = 0
        self._command = command
        self._version = version
        self._secret = secret
        self._changed = changed
        self._on_failure = on_failure
        self._scope = trio.CancelScope()
        self._socket: socket.socket | None = None
        self._unsent = bytearray()
        self._has_unsent = Signal()
        self._answered = Signal()

    def send(self, message: messages.ToChild) -> None:
        """Queue a message."""
        self.sent_count += messages.is_answered(message)
        self._unsent += messages.encode(message)
        if self._socket is not None:
            self._write_some(self._socket)  # writing at once saves waking a task
        if self._unsent:
            self._has_unsent.notify()

    async def request(self, message: messages.ToChild) -> None:
        """Send a message, and wait until the process has handled it or is over."""
        self.send(message)
        number = self.sent_count
        while self.answered_count < number and not self.is_over:
            await self._answered.wait()

    def kill(self) -> None:
        """End the process and its descendants."""
        self.is_over = True
        self._scope.cancel()
        self._answered.notify()
        self._changed.notify()

    def fail(self, problem: str) -> None:
        """End the process because of a problem, which completes a sentence that starts with the script's name."""
        if not self.is_over:
            self.kill()
            self._on_failure(f"{self._command.name} {problem}")

    async def run(self) -> None:
        """Start the process, and exchange messages with it until it is over."""
        with self._scope:
            try:
                with socket.create_server((LOOPBACK, 0)) as listener:
                    status = await self._run_process(listener)
            except OSError as error:
                self.fail(f"cannot be started: {error.strerror or error}")
                return
            ending = f"was killed by signal {-status}" if status < 0 else f"exited with status {status}"
            self.fail(ending if self.attached else f"{ending} before it called attach()")

    async def _run_process(self, listener: socket.socket) -> int:
        environment = os.environ | {
            messages.VARIABLE: f"{listener.getsockname()[1]} {self._secret.hex()} {self._version}",
            "PYTHONPATH": os.pathsep.join(each for each in sys.path if isinstance(each, str)),
            "PYTHONUNBUFFERED": "1",  # the process is killed, so its buffers would be lost
        }
        async with open_contained(self._command.arguments, environment) as process:
            async with open_unwrapping_nursery() as nursery:
                nursery.start_soon(self._converse, listener)
                status = await process.wait()
                nursery.cancel_scope.relative_deadline = LAST_MESSAGES_S
            return status

    async def _converse(self, listener: socket.socket) -> None:
        with await self._accept(listener) as sock:
            with suppress(OSError):  # macOS refuses this once the peer has closed
                sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self._socket = sock
            buffer = bytearray()
            async with open_unwrapping_nursery() as nursery:
                nursery.start_soon(self._write, sock)
                while data := await _receive(sock, messages.RECEIVE_SIZE):
                    buffer += data
                    for message in messages.take_messages(buffer):
                        self._on_message(message)
                nursery.cancel_scope.cancel()

    async def _accept(self, listener: socket.socket) -> socket.socket:
        """Return the first connection that presents the secret. Any local program can connect."""
        found: list[socket.socket] = []

        async def check(sock: socket.socket) -> None:
            received = b""
            try:
                with trio.move_on_after(SECRET_TIMEOUT_S):
                    while len(received) < len(self._secret):
                        data = await _receive(sock, len(self._secret) - len(received))
                        if not data:
                            return
                        received += data
                    if not found and hmac.compare_digest(received, self._secret):
                        found.append(sock)
                        nursery.cancel_scope.cancel()
            finally:
                if sock not in found:
                    sock.close()

        listener.setblocking(False)
        async with open_unwrapping_nursery() as nursery:
            while True:
                await trio.lowlevel.wait_readable(listener)
                with suppress(OSError):  # the caller has given up
                    sock, _ = listener.accept()
                    sock.setblocking(False)
                    nursery.start_soon(check, sock)
        listener.close()
        return found[0]

    async def _write(self, sock: socket.socket) -> NoReturn:
        while True:
            while not self._unsent:
                await self._has_unsent.wait()
            await trio.lowlevel.wait_writable(sock)
            self._write_some(sock)

    def _write_some(self, sock: socket.socket) -> None:
        try:
            del self._unsent[: sock.send(self._unsent)]
        except BlockingIOError:
            pass
        except OSError:  # the reader notices that too
            self._unsent.clear()

    def _on_message(self, message: messages.Message) -> None:
        if self.is_over:
            return
        match message:
            case messages.Done():
                self.answered_count += 1
                self._answered.notify()
            case messages.Attached():
                self.attached = message
                self._changed.notify()
            case messages.Failed():
                self.fail(message.problem)
            case _:
                self.on_message(message)


async def _receive(sock: socket.socket, size: int) -> bytes:
    """Return some bytes, or none once the connection has ended or failed."""
    with suppress(OSError):
        while True:
            await trio.lowlevel.wait_readable(sock)
            with suppress(BlockingIOError):
                return sock.recv(size)
    return b""
