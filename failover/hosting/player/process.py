"""One run of the server's script, as the player's process sees it."""

import hmac
import socket
from collections.abc import Callable
from contextlib import suppress
from typing import NoReturn

import trio

from failover.hosting.children.command import Command
from failover.hosting.player.child import Child, EarlyStandby, open_child
from failover.hosting.server import messages
from failover.util.signals import Signal
from failover.util.trio_tools import ki_protected, open_unwrapping_nursery
from failover.worlds import Loss

SECRET_TIMEOUT_S = 10.0
ACCEPT_RETRY_S = 0.01
LAST_MESSAGES_S = 2.0
"""How long the messages of a process that has exited are read, if a descendant keeps its connection open."""


@ki_protected
class ScriptProcess:
    """Starts as a standby. `run` must be running.

    Args:
        setting: Lacks the port, which `run` opens.
        on_failure: Called once if the process ends, or reports `Failed`, before `kill` is called.
        is_terminal_taken: See `open_pipes`.
    """

    def __init__(
        self,
        command: Command,
        setting: messages.Setting,
        changed: Signal,
        on_failure: Callable[[messages.Failed], None],
        is_terminal_taken: Callable[[], bool] | None = None,
    ) -> None:
        self.stamps = command.read_stamps()
        self.source_digest = command.read_digest()
        self.attached: messages.Attached | None = None
        self.mistakes: dict[str, messages.Mistake] = {}
        """The first of each kind."""
        self.misfit = ""
        """The answer to the latest `Check`, or "" if that world fits."""
        self.loss = Loss()
        """What the script would lose of the latest world that has fitted."""
        self.exit_status: int | None = None
        """None unless the process has ended by itself."""
        self.is_over = False
        """Once this is true, none of the process's messages has any effect."""
        self.on_message: Callable[[messages.Message], None] = lambda message: None
        self.sent_count = 0
        self.answered_count = 0
        self.awaits_save = False
        """See `messages.Done`."""
        self._command = command
        self._setting = setting
        self._changed = changed
        self._on_failure = on_failure
        self._is_terminal_taken = is_terminal_taken
        self._scope = trio.CancelScope()
        self._socket: socket.socket | None = None
        self._disconnected = trio.Event()
        self._reported_misfit = ""
        self._unsent = bytearray()
        self._has_unsent = Signal()
        self._answered = Signal()

    def send(self, message: messages.ToChild) -> None:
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

    @property
    def constants_digest(self) -> str:
        """The script's `WorldCodec.constants_digest`, or "" until it has attached."""
        return self.attached.constants_digest if self.attached else ""

    async def wait_until_attached(self) -> None:
        """Wait until the script has called `attach`, or the process is over."""
        while not self.attached and not self.is_over:
            await self._changed.wait()

    async def check(self, world: bytes, *, is_from_peer: bool, is_droppable: bool) -> None:
        """Update `misfit` and `loss` for a sealed world."""
        self._reported_misfit = ""
        await self.request(messages.Check(world, is_from_peer, is_droppable))
        self.misfit = self._reported_misfit

    def kill(self) -> None:
        """End the process and its descendants."""
        self.is_over = True
        self._scope.cancel()
        self._answered.notify()
        self._changed.notify()

    def fail(self, failed: messages.Failed) -> None:
        """End the process because of a problem."""
        if not self.is_over:
            self.kill()
            self._on_failure(failed)

    async def run(self, early: EarlyStandby | None = None) -> None:
        """Start the process, or adopt a claimed one, and exchange messages with it until it is over."""
        opening = early.adopt() if early else open_child(self._command, self._setting, self._is_terminal_taken)
        with self._scope:
            try:
                async with opening as child:
                    status = await self._follow(child)
            except OSError as error:
                self.fail(messages.Failed(f"cannot be started: {error.strerror or error}"))
                return
            self.exit_status = status
            ending = f"was killed by signal {-status}" if status < 0 else f"exited with status {status}"
            self.fail(messages.Failed(ending if self.attached else f"{ending} before it called attach()"))

    async def _follow(self, child: Child) -> int:
        async with open_unwrapping_nursery() as nursery:
            nursery.start_soon(self._accept, child.listener, nursery)
            status = await child.wait()
            if self.attached:
                with trio.move_on_after(LAST_MESSAGES_S):
                    await self._disconnected.wait()
            nursery.cancel_scope.cancel()
        return status

    async def _accept(self, listener: socket.socket, nursery: trio.Nursery) -> NoReturn:
        listener.setblocking(False)
        while True:
            await trio.lowlevel.wait_readable(listener)
            try:
                sock, _ = listener.accept()
            except OSError:  # the caller has given up, or this process has too many files
                await trio.sleep(ACCEPT_RETRY_S)
            else:
                nursery.start_soon(self._converse, sock)

    async def _converse(self, sock: socket.socket) -> None:
        with sock:
            sock.setblocking(False)
            if not await self._has_secret(sock):
                return
            with suppress(OSError):  # macOS refuses this once the peer has closed
                sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            buffer = bytearray()
            async with open_unwrapping_nursery() as nursery:
                while data := await _receive(sock, messages.RECEIVE_SIZE):
                    buffer += data
                    for message in messages.take_messages(buffer):
                        if isinstance(message, messages.Attached) and self._socket is None:
                            self._socket = sock
                            nursery.start_soon(self._write, sock)
                        if sock is self._socket or isinstance(message, messages.Failed):
                            self._on_message(message)
                        else:
                            nursery.cancel_scope.cancel()
                nursery.cancel_scope.cancel()
            if sock is self._socket:
                self._disconnected.set()

    async def _has_secret(self, sock: socket.socket) -> bool:
        """Any local program can connect."""
        secret = self._setting.secret
        received = b""
        with trio.move_on_after(SECRET_TIMEOUT_S):
            while len(received) < len(secret) and (data := await _receive(sock, len(secret) - len(received))):
                received += data
        return hmac.compare_digest(received, secret)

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
                self.awaits_save = message.awaits_save
                self.answered_count += 1
                self._answered.notify()
            case messages.Attached():
                self.attached = message
                self._changed.notify()
            case messages.Failed():
                self.fail(message)
            case messages.Misfit():
                self._reported_misfit = message.reason
            case Loss():
                self.loss = message
            case messages.Mistake():
                self.mistakes.setdefault(message.kind, message)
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
