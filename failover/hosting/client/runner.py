"""Runs the client of `launch` once for each server, and decides what its exit means.

Many clients exit in the same way when the player closes them and when their connection closes. An exit is
therefore a quit only if its status is 0, the client has connected, and its server has neither stalled nor closed
its connection, and answers a probe promptly afterward. If the server is gone, the client starts again with the
next one. In any other case, the player decides.

A wrapper may exit normally before the game that it has started. The client then lasts as long as that game.
"""

import enum
import io
import math
import signal
import subprocess
import sys
from collections.abc import Callable
from contextlib import suppress
from typing import Any, NoReturn, cast

import trio

from failover import Choice, Prompt
from failover.hosting.carrier.client_end import ClientEnd
from failover.hosting.carrier.tunnel import PROBE, Tunnel
from failover.hosting.children import output
from failover.hosting.children.containment import open_contained
from failover.hosting.children.reaper import Family
from failover.hosting.client.command import ClientCommand
from failover.hosting.client.connections import Connections
from failover.hosting.client.terminal_modes import discard_typing, restoring_terminal
from failover.hosting.restarts import RESTART
from failover.rooms import Reply
from failover.util.signals import Signal
from failover.util.trio_tools import ki_protected, open_unwrapping_nursery

PROBE_TIMEOUT_S = 2.0
SHORT_STALL_MEMORY_S = 1.0
"""Wi-Fi has many short stalls, so one counts only if the client exits this soon after it."""
WRAPPER_POLL_S = 0.25
SAME_MOMENT_S = 3 * WRAPPER_POLL_S
LEFTOVER_S = 2.0
"""How long the other processes get to connect, once the one that has had the connection has exited."""
CTRL_C_STATUSES = (-signal.SIGINT, 128 + signal.SIGINT, 0xC000013A)
"""How a process that Ctrl+C has ended appears on POSIX, under a shell script or Java, and on Windows."""


def has_plain_input() -> bool:
    """Return whether a client can inherit the input. In Thonny, its descriptor carries the IDE's own messages."""
    return isinstance(sys.__stdin__, io.TextIOWrapper)  # a debugger wraps `sys.stdin`, but keeps the stream


class Permission(enum.Enum):
    """What the screens allow the client to do."""

    RUN = enum.auto()
    CONTINUE = enum.auto()
    """It keeps running, but does not start, because its new window would cover a question."""
    NOTHING = enum.auto()


@ki_protected
class LaunchedClient:
    """`run` must be running in the member's loop. Any thread may read the attributes, and call `permit`.

    Args:
        arguments: Returns the command line. The game's code can change between two starts.
        changed: Notified of each new tunnel and answered probe, and at least at each of the supervisor's steps.
        is_stalled: Returns whether the traffic of an open tunnel is being held up.
        restart_server: See `Hosting`.
        late_s: An answer that takes this long reveals a shorter stall, on which the client may have timed out.
    """

    def __init__(
        self,
        command: ClientCommand,
        arguments: Callable[[], list[str]],
        client_end: ClientEnd,
        changed: Signal,
        token: trio.lowlevel.TrioToken,
        *,
        reconnects: bool,
        is_stalled: Callable[[], bool],
        restart_server: Callable[[], Reply[None]],
        late_s: float,
    ) -> None:
        self.is_running = False
        self.has_quit = False
        self.offer: Prompt[Reply[None]] | None = None
        """Asks whether to reopen the client or to quit."""
        self._command = command
        self._arguments = arguments
        self._client_end = client_end
        self._changed = changed
        self._token = token
        self._reconnects = reconnects
        self._is_stalled = is_stalled
        self._restart_server = restart_server
        self._late_s = late_s
        self._permission = Permission.NOTHING
        self._is_new_match = False

        # These describe the latest process and its latest server.
        self._tunnel: Tunnel
        self._earlier_contacts = 0
        self._connections = Connections()
        self._has_connected = False
        self._has_stalled = False
        self._short_stall_at = -math.inf

    def permit(self, permission: Permission) -> None:
        """Let the client start, or end it. `is_running` follows a moment later."""
        if permission is not self._permission:
            self._permission = permission
            with suppress(trio.RunFinishedError):
                self._token.run_sync_soon(self._changed.notify)

    def ask_before_quitting(self) -> None:
        """Make an offer for a client that Ctrl+C has ended. While it runs, a terminal can offer no restart."""
        text = f"{self._command.name} has closed. Press Ctrl+C again to quit, or choose how to continue."
        restart = Choice("restart", RESTART.label, RESTART.loss, 0, self._on_choice)
        self.offer = Prompt(text, (restart, *self._choices()), seconds_left=None, is_urgent=True)

    def on_intermission(self) -> None:
        """Forget why the client has closed, because its match is over."""
        self._is_new_match = True
        if self.offer is not None:
            self.has_quit = False
            self.offer = None

    async def run(self) -> NoReturn:
        """Start the client whenever it is needed. An offer keeps the game open even if `has_quit` is true."""
        while True:
            tunnel = self._client_end.tunnel
            is_wanted = self._permission is Permission.RUN and not self.offer and not self.has_quit
            if tunnel is None or tunnel.is_closed or not is_wanted:
                await self._changed.wait()
                continue
            self._on_server(tunnel, self._client_end.contact_count)
            if self._is_new_match:  # what was typed beside a lobby's window must not become the first moves
                self._is_new_match = False
                discard_typing()
            self.is_running = True
            try:
                status = await self._run_process()
            except OSError as error:
                self._make_offer(f"cannot be started: {error.strerror or error}")
                continue
            finally:
                self.is_running = False
            if status is not None:
                await self._on_exit(status)

    def _on_server(self, tunnel: Tunnel, earlier_contacts: int) -> None:
        self._tunnel = tunnel
        self._earlier_contacts = earlier_contacts
        self._connections = Connections()
        self._client_end.on_accepted = self._connections.add
        self._has_stalled = False

    async def _run_process(self) -> int | None:
        """Return the exit status, or None if the process had to be ended."""
        status = None
        with restoring_terminal(), output.open_pipes() as pipes:
            family = Family()
            environment = self._command.environment | family.mark
            environment |= {"PYTHONIOENCODING": output.PIPE_ENCODING} if pipes else {}
            streams = pipes if has_plain_input() else pipes | {"stdin": subprocess.DEVNULL}
            async with (
                open_contained(self._arguments(), shares_terminal=True, env=environment, **streams) as process,
                open_unwrapping_nursery() as nursery,
            ):
                nursery.start_soon(self._follow_server, nursery.cancel_scope)
                own_status = await process.wait()
                if own_status == 0:
                    await self._wait_for_descendants(family)
                status = own_status
                self._has_connected = self._client_end.contact_count > self._earlier_contacts
                nursery.cancel_scope.cancel()
        return status

    async def _wait_for_descendants(self, family: Family) -> None:
        """Return once they have ended, or once one has exited just as the client's last connection closed."""
        exited_at = trio.current_time()
        earlier_count = 0
        while (count := await trio.to_thread.run_sync(family.count)) or self._connections.has_open:
            if count < earlier_count:
                exited_at = trio.current_time()
            earlier_count = count
            left_at = self._connections.left_at
            if abs(left_at - exited_at) < SAME_MOMENT_S and trio.current_time() >= left_at + LEFTOVER_S:
                return
            await trio.sleep(WRAPPER_POLL_S)

    async def _follow_server(self, process_scope: trio.CancelScope) -> None:
        while self._permission is not Permission.NOTHING:
            tunnel = self._client_end.tunnel
            if tunnel is not None and tunnel is not self._tunnel:
                if not self._reconnects:
                    break
                self._on_server(tunnel, 0)
            self._has_stalled |= self._is_stalled()
            if trio.current_time() >= self._tunnel.unacknowledged_since + self._late_s:
                self._short_stall_at = trio.current_time()
            await self._changed.wait()
        process_scope.cancel()

    async def _on_exit(self, status: int) -> None:
        if status in CTRL_C_STATUSES:
            self.has_quit = True
            return
        self._has_stalled |= trio.current_time() < self._short_stall_at + SHORT_STALL_MEMORY_S
        exited_at = trio.current_time()
        has_answer = await self._probe()
        if self._tunnel.is_closed:
            return
        if self._has_stalled or not has_answer:
            self._make_offer("has closed, possibly because the connection was interrupted")
        elif status != 0:
            self._make_offer(f"has failed with exit status {status}" if status > 0 else "has crashed")
        elif not self._has_connected:
            self._make_offer("has closed without connecting")
        elif self._connections.has_lost_one(exited_at):
            self._make_offer("has closed after the server ended its connection")
        else:
            self.has_quit = True

    async def _probe(self) -> bool:
        """Return whether the server answers promptly. A tunnel can outlast its server by seconds."""
        tunnel = self._tunnel
        earlier_count = tunnel.probe_count

        def is_pending() -> bool:
            return tunnel.probe_count == earlier_count and not tunnel.is_closed

        tunnel.send(PROBE)
        late_at = trio.current_time() + self._late_s
        with trio.move_on_after(PROBE_TIMEOUT_S):
            while is_pending():
                await self._changed.wait()
        has_answer = tunnel.probe_count > earlier_count and trio.current_time() < late_at
        # Wait for the outcome of an outage, which the prompt explains meanwhile.
        while is_pending() and self._is_stalled():
            await self._changed.wait()
        return has_answer

    def _make_offer(self, problem: str) -> None:
        text = f"You are still in the game, but its program, {self._command.name}, {problem}."
        self.offer = self.offer or Prompt(text, self._choices(), seconds_left=None, is_urgent=True)

    def _choices(self) -> tuple[Choice[Reply[None]], ...]:
        labels = {"reopen": "Reopen it", "quit": "Quit the game"}
        return tuple(Choice(cast("Any", name), label, "", 0, self._on_choice) for name, label in labels.items())

    def _on_choice(self, choice: Choice[Reply[None]]) -> Reply[None]:
        self.has_quit = choice.name == "quit"
        self.offer = None
        if choice.name == "restart":
            return self._restart_server()
        reply: Reply[None] = Reply()
        reply.set_result(None)
        return reply
