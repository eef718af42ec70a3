"""Handles one connection from a game: dispatches its messages, and sends it responses and events."""

import logging
from collections import deque
from collections.abc import Mapping
from contextlib import suppress
from typing import Any, Final

import trio

import failover
from failover.sidecar import json_text
from failover.sidecar.calls import Call, Object, error_message, read_untrusted
from failover.sidecar.connections import Connection
from failover.sidecar.pending_calls import PendingCalls
from failover.util.trio_tools import open_unwrapping_nursery

log = logging.getLogger("failover")

NONCE_SIZE = 8
IN_FLIGHT_MAX = 256
"""Maximum number of messages from one game that the sidecar has received but not yet answered."""
ANSWERED: Final = object()
"""A sentinel that a message handler returns so that no `answer` message is sent to the game.

Handlers that submit a command return this value. They add the call to `Game.pending`, which provides the
response later.
"""


class Game:
    """One connection from a game."""

    def __init__(self, connection: Connection, nonce: bytes) -> None:
        """Wrap a game's connection.

        `nonce` must be `NONCE_SIZE` random bytes. It is stored with each command from this connection, so that the
        connection can recognize its own commands in the Raft log.
        """
        self.calls: Mapping[str, Call] = {}
        """The handlers for the messages that the game may currently send, keyed by message type."""
        self.received = trio.Event()
        """An event that is set when the game's next message arrives, and is then replaced with a new one."""
        self.pong = trio.Event()
        """Set when a `pong` arrives. Replace it before sending the `ping`."""
        self.has_given_up = False
        """Whether the game has sent `rejoin`, and has not been attached to the reopened member yet."""
        self.pending = PendingCalls(nonce)
        self._connection = connection
        self._outbox: deque[tuple[list[bytes], trio.Event]] = deque()
        """The batches of lines that have not been written yet, each with the event that is set afterward."""
        self._idle_writer = trio.lowlevel.ParkingLot()
        self._is_closed = False
        self._in_flight = 0

    async def send(self, *messages: Object) -> None:
        """Send messages to the game, waiting if the game is slow to read. Does nothing if it has disconnected.

        The messages are sent even if the caller is canceled. The connection outlives the tasks of a host or a
        member, and an interrupted write would lose responses or leave half a line.
        """
        if messages:
            self.send_nowait(*messages)
            await self.flush()

    def send_nowait(self, *messages: Object) -> None:
        """Queue messages for the game."""
        if messages and not self._is_closed:
            lines = [json_text.encode(message) for message in messages]
            self._outbox.append((lines, trio.Event()))
            self._idle_writer.unpark()

    async def flush(self) -> None:
        """Wait until the messages that are queued now have been written, or the game has disconnected."""
        if self._outbox:
            _, written = self._outbox[-1]
            await written.wait()
        else:
            await trio.lowlevel.checkpoint()

    async def _write_outbox(self) -> None:
        try:
            while True:
                if not self._outbox:
                    await self._idle_writer.park()
                lines, written = self._outbox[0]
                with suppress(trio.BrokenResourceError, trio.ClosedResourceError):
                    await self._connection.send(lines)
                self._outbox.popleft()
                written.set()
        finally:
            self._is_closed = True
            for _, written in self._outbox:
                written.set()

    async def listen(self) -> None:
        """Handle the game's messages until it disconnects.

        Synchronous handlers run in arrival order. Asynchronous handlers start in that order and run concurrently.
        A protocol violation that makes the connection unusable is reported to the game, and raises MalformedBytes.
        """
        async with open_unwrapping_nursery() as nursery:
            nursery.start_soon(self._write_outbox)
            try:
                while (line := await self._connection.receive_untrusted()) is not None:
                    self.received.set()
                    self.received = trio.Event()
                    await self._dispatch(line, nursery)
            except failover.MalformedBytes as error:
                await self.send(error_message(None, error))
                raise
            nursery.cancel_scope.cancel()

    async def _dispatch(self, line: bytes, nursery: trio.Nursery) -> None:
        try:
            message = json_text.read_untrusted(line)
        except failover.MalformedBytes as error:
            await self.send(error_message(json_text.find_id_untrusted(line), error))
            return
        try:
            call, fields = read_untrusted(self.calls, message)
            if message["type"] == "pong":
                self.pong.set()
            if not call.is_async:
                await self._answer(message, call.function(**fields))
                return
            # Requests that wait through a pause must not block the message that ends the pause.
            reserve = 1 if message["type"] == "continue_alone" else 0
            if self._in_flight >= IN_FLIGHT_MAX + reserve:
                raise failover.UsageError(
                    f"too many messages are awaiting a response from the sidecar (the limit is {IN_FLIGHT_MAX})"
                )
        except Exception as error:
            await self._send_error(message, error)
            return
        self._in_flight += 1
        # The handler runs up to its first checkpoint before the next message is read. For example, `hello` has
        # then enabled a `close` that arrived together with it.
        await nursery.start(self._run_handler, message, call, fields)

    async def _run_handler(
        self, message: Object, call: Call, fields: dict[str, Any], task_status: trio.TaskStatus[None]
    ) -> None:
        task_status.started()
        try:
            await self._answer(message, await call.function(**fields))
        except Exception as error:
            await self._send_error(message, error)
        finally:
            self._in_flight -= 1

    async def _answer(self, message: Object, value: object) -> None:
        if "id" in message and value is not ANSWERED:
            await self.send({"type": "answer", "id": message["id"], "value": value})

    async def _send_error(self, message: Any, error: Exception) -> None:
        """Report to the game that handling `message` failed with `error`."""
        if not isinstance(error, failover.FailoverError):
            log.error("unexpected error while handling a message from the game", exc_info=error)
            error = failover.OutcomeUnknown(f"unexpected error in the sidecar: {error!r:.200}; see its log")
        number = message.get("id") if isinstance(message, dict) else None
        await self.send(error_message(number, error))
