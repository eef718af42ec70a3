"""Starts the script's process, either for the supervisor or in advance, while a start screen is up."""

import os
import socket
import sys
import threading
from collections.abc import AsyncIterator, Awaitable, Callable
from concurrent.futures import Future
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path

import trio

from failover.hosting.children import output
from failover.hosting.children.command import Command
from failover.hosting.children.containment import open_contained
from failover.hosting.loopback import LOOPBACK
from failover.hosting.server import messages
from failover.node.warm_up import warm_up_before_opening
from failover.rooms import Reply
from failover.util.loop_thread import LoopThread

STARTUP_FOLDER = Path(messages.__file__).with_name("startup")
BREAKPOINT_HOOK = "failover.hosting.server.reports.skip_breakpoint"


@dataclass(frozen=True)
class Child:
    """A running script."""

    listener: socket.socket
    """The socket to which it connects. Its messages wait there until the connection is accepted."""
    wait: Callable[[], Awaitable[int]]
    """Returns its exit status."""


@asynccontextmanager
async def open_child(
    command: Command,
    setting: messages.Setting,
    is_terminal_taken: Callable[[], bool] | None,
    is_wanted: Future[bool] | None = None,
) -> AsyncIterator[Child]:
    """Run the script until the block exits. Raises OSError. See `open_pipes` for the last two arguments."""
    is_terminal_taken = is_terminal_taken or (lambda: False)
    with socket.create_server((LOOPBACK, 0)) as listener, output.open_pipes(is_terminal_taken, is_wanted) as pipes:
        environment = _environment(setting._replace(port=listener.getsockname()[1]), has_pipes=bool(pipes))
        async with open_contained(command.arguments, env=environment, **pipes) as process:
            yield Child(listener, process.wait)


def _environment(setting: messages.Setting, *, has_pipes: bool) -> dict[str, str]:
    search_path = [each for each in sys.path if isinstance(each, str)]
    environment = os.environ | {
        messages.VARIABLE: str(setting),
        "PYTHONPATH": os.pathsep.join([str(STARTUP_FOLDER), *search_path]),
        "PYTHONUNBUFFERED": "1",  # the process is killed, so its buffers would be lost
        "PYTHONBREAKPOINT": os.environ.get("PYTHONBREAKPOINT") or BREAKPOINT_HOOK,
    }
    if has_pipes:
        environment["PYTHONIOENCODING"] = output.PIPE_ENCODING
    return environment


class EarlyStandby:
    """Starts the script before a game is chosen. The supervisor of the first game that opens may `claim` it.

    No game's loop exists yet, so the process belongs to a thread of its own. Until the claim, its output reaches
    neither the terminal, where the player is typing, nor the log file. If it has ended by then, the supervisor
    starts another one, and so reports the failure as usual. The same applies if the script has been edited.
    """

    def __init__(self, command: Command, version: int) -> None:
        self.setting = messages.Setting(0, os.urandom(messages.SECRET_SIZE), version, printed_failure=0)
        self._command = command
        self._stamps = command.read_stamps()
        self._lock = threading.Lock()
        self._is_claimed: Future[bool] = Future()
        self._is_terminal_taken: Callable[[], bool] = lambda: False
        self._listener: Reply[socket.socket] = Reply()
        self._exit_status: Reply[int] = Reply()
        self._thread: LoopThread[None] = LoopThread("standby", self._run)
        self._thread.start()

    def claim(self, is_terminal_taken: Callable[[], bool] | None) -> bool:
        """Return whether the caller gets the process, in which case it must call `adopt`."""
        has_ended = self._exit_status.done() or self._thread.ended.done()
        is_usable = not has_ended and self._command.read_stamps() == self._stamps
        if not self._decide(is_claimed=is_usable):
            return False
        self._is_terminal_taken = is_terminal_taken or self._is_terminal_taken
        return is_usable

    @asynccontextmanager
    async def adopt(self) -> AsyncIterator[Child]:
        """Like `open_child`, after a successful `claim`."""

        async def wait() -> int:
            return await self._exit_status

        try:
            yield Child(await self._listener, wait)
        finally:
            self._thread.cancel()
            with trio.CancelScope(shield=True):
                await trio.to_thread.run_sync(self._thread.join)

    def close(self) -> None:
        """End the process, unless a supervisor has claimed it."""
        self._decide(is_claimed=False)
        if not self._is_claimed.result():
            self._thread.join()

    def _decide(self, *, is_claimed: bool) -> bool:
        """Return whether this is the first decision. A canceled attempt to open can race with the next one."""
        with self._lock:
            if self._is_claimed.done():
                return False
            self._is_claimed.set_result(is_claimed)
        if not is_claimed:
            self._thread.cancel()
        return True

    async def _run(self, on_open: Callable[[None], None]) -> None:
        on_open(None)
        try:
            async with open_child(self._command, self.setting, self._check_terminal, self._is_claimed) as child:
                self._listener.set_result(child.listener)
                await warm_up_before_opening()
                self._exit_status.set_result(await child.wait())
                await trio.sleep_forever()  # the supervisor may still be using the listener
        except OSError as error:
            self._listener.set_exception(error)

    def _check_terminal(self) -> bool:
        return self._is_terminal_taken()
