"""The `failover sidecar` client for asyncio. Copy this file into your game; it only needs Python 3.9+.

See docs/engines/sidecar-protocol.md for all messages and their guarantees.
"""

from __future__ import annotations

import asyncio
import json
import traceback
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from typing import Any

PART_SIZE = 30_000

Message = dict[str, Any]


class SidecarError(Exception):
    """Raised when a sidecar operation fails.

    If the `error` attribute is "OutcomeUnknown", the operation might still have taken effect. Any other value
    means that the operation had no effect.
    """

    def __init__(self, error: str, words: str) -> None:
        """Create the exception from an error name (see docs/engines/sidecar-protocol.md) and a message."""
        super().__init__(words)
        self.error = error


class SidecarGame:
    """The base class for your game.

    Override `restore` and `apply`, and optionally `snapshot`, `digest`, `decide` and `on_message`. Call the other
    public methods to communicate with the sidecar.
    """

    # --- Methods to override. `restore` and `apply` are called in the same order in every player's game ---

    def restore(self, state: Any) -> None:
        """Replace the game state with `state`. If `state` is None, reset the game to its initial state.

        `state` is a value that `snapshot` returned earlier, possibly on another player's computer.
        """

    def apply(self, command: Message) -> Any:
        """Apply `command["body"]`, sent by member `command["from"]`, and return the result for the sender.

        Must be deterministic: use only the state and the command, never a clock, an RNG or local settings.
        """

    def snapshot(self) -> Any:
        """Return the whole game state as JSON data, so that the sidecar can discard older commands.

        You do not need to override this method if a whole match takes at most a few thousand commands.
        """
        return NotImplemented

    def digest(self) -> str | None:
        """Return a checksum of the game state. Equal states must give equal strings.

        Overriding this method is optional. If the players' checksums differ, the sidecar sends the game a
        `diverged` message.
        """
        return None

    def decide(self, request: Message) -> None:
        """Accept or refuse a player's request.

        To accept the request, send the sidecar a `propose` message. To refuse it, send a `refuse` message.

        This method is called only on the host, and only if you passed `decides=True` to `start`.
        """

    def on_message(self, message: Message) -> None:
        """Handle any other message from the sidecar, such as `ready`, `host_changed` or `closed`.

        Messages that are passed to a dedicated method, such as `apply`, do not arrive here.
        """

    # --- Methods and fields for your game to use ---

    def __init__(self) -> None:
        self.me = ""
        """This player's member ID."""
        self.name = ""
        self.members: list[Message] = []
        self.keys: Message = {}
        """A local copy of the key-value store that all players share.

        To change a key, call `await ask("write", write={"key": value})`.
        """
        self.epoch: str | None = None
        """The current epoch if this player is the host, or None otherwise.

        An epoch is an ID that changes each time a player becomes the host.
        """
        self._process: asyncio.subprocess.Process | None = None
        self._writer: asyncio.StreamWriter | None = None
        self._pending_responses: dict[int, asyncio.Future[Any]] = {}
        self._last_message_id = 0
        self._close_calls = 0
        self._is_launching = False
        """Whether `_process` has been started, but is not connected yet."""
        self._restore_parts: list[str] = []

    async def start(self, *arguments: str, program: Sequence[str] = ("failover",), decides: bool = False) -> None:
        """Start a sidecar process and connect to it.

        `arguments` are the sidecar's command-line arguments, as in `start("--create", "--name", "ada")`.
        """
        pipe = asyncio.subprocess.PIPE
        command = (*program, "sidecar", "--log-level=warning", *arguments)
        try:
            with self._failing_if_closed():
                self._process = await asyncio.create_subprocess_exec(*command, stdin=pipe, stdout=pipe)
                self._is_launching = True
            assert self._process.stdout is not None
            with self._failing_if_closed():
                line = await self._process.stdout.readline()
            if not line:
                self._is_launching = False
                raise SidecarError("Stopped", "the sidecar exited; see its standard error output")
            endpoint = json.loads(line)
            await self.connect(endpoint["port"], endpoint["token"], decides=decides)
        except BaseException as error:
            if self._is_launching or isinstance(error, asyncio.CancelledError):
                await self._stop_sidecar()
            raise

    async def connect(self, port: int, token: str, *, decides: bool = False) -> None:
        """Connect to a sidecar that is already running."""
        close_calls = self._close_calls
        with self._failing_if_closed():
            reader, writer = await asyncio.open_connection("127.0.0.1", port, limit=2**20)
            if close_calls != self._close_calls:
                writer.close()
        self._writer, self._is_launching = writer, False
        self._listening = asyncio.ensure_future(self._listen(reader, writer))
        with self._failing_if_closed():
            await self.ask("hello", token=token, decides=decides)

    async def request(self, body: Any) -> Any:
        """Submit `body` as a command, which every player's game then applies.

        Returns the value that this game's `apply` method returned for the command. Waits through a pause.
        """
        return await self.ask("request", body=body, wait=True)

    async def ask(self, kind: str, **fields: Any) -> Any:
        """Send the sidecar a message of type `kind`, and return the sidecar's response."""
        self._last_message_id += 1
        number = self._last_message_id
        answer = self._pending_responses[number] = asyncio.get_running_loop().create_future()
        try:
            self.notify(kind, id=number, **fields)
            return await answer
        finally:
            del self._pending_responses[number]

    def notify(self, kind: str, **fields: Any) -> None:
        """Send a message to the sidecar without waiting for a response.

        For example, a game can call `notify("send", body=[x, y])` in every frame to broadcast a position.
        """
        if self._writer is None or self._writer.is_closing():
            raise SidecarError("Closed", "not connected to a sidecar; nothing was sent")
        self._writer.write(json.dumps({"type": kind, **fields}).encode() + b"\n")

    async def close(self) -> None:
        """Shut down the sidecar, which hands over first if this player is the host. A pending `start` fails."""
        await asyncio.sleep(0)  # a task that was just created for `start` must begin before it can be stopped
        self._close_calls += 1
        await self._stop_sidecar()

    # --- Internals ---

    async def _stop_sidecar(self) -> None:
        if self._is_launching and self._process is not None:
            self._is_launching = False
            with suppress(ProcessLookupError):
                self._process.terminate()
        if self._writer is not None and not self._writer.is_closing():
            self.notify("close")
            await self._listening
        if self._process is not None:
            await self._process.wait()

    @contextmanager
    def _failing_if_closed(self) -> Iterator[None]:
        """Replace the outcome of a startup step with a "Closed" error if `close` is called during the step."""
        close_calls = self._close_calls
        try:
            yield
        except (OSError, SidecarError):
            if close_calls == self._close_calls:
                raise
        if close_calls != self._close_calls:
            raise SidecarError("Closed", "the game was closed during startup")

    async def _listen(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            while line := await reader.readline():
                self._dispatch_message(json.loads(line))
        except ConnectionError:
            pass
        finally:
            writer.close()
            for answer in self._pending_responses.values():
                if not answer.done():
                    answer.set_exception(
                        SidecarError("OutcomeUnknown", "the sidecar disconnected; the outcome is unknown")
                    )
            self.on_message({"type": "closed"})

    def _dispatch_message(self, message: Message) -> None:
        kind = message["type"]
        if kind == "command":
            self._apply(message)
        elif kind == "answer":
            self._resolve(message, message.get("value"))
        elif kind == "restore":
            self._restore_parts.append(message["part"])
            if not message["more"]:
                text, self._restore_parts = "".join(self._restore_parts), []
                self.restore(json.loads(text) if text else None)
        elif kind == "snapshot":
            self._send_snapshot(message["index"])
        elif kind == "digest":
            digest = self.digest()
            if digest is not None:
                self.notify("digest", index=message["index"], digest=digest)
        elif kind == "ping":
            self.notify("pong")
        elif kind == "request":
            self.decide(message)
        else:
            self._update_cached_fields(kind, message)
            self.on_message(message)

    def _apply(self, message: Message) -> None:
        """Call `apply` for a command. If this game sent the command, make its `request` call return the result.

        If `apply` raises an exception, the sender's request fails, but the game keeps running. `apply` is
        deterministic, so it fails in the same way for every player, and their states stay identical.
        """
        value = None
        try:
            value = self.apply(message)
        except Exception as error:
            traceback.print_exc()
            message = {**message, "error": "ApplyFailed", "words": repr(error)}
        self._resolve(message, value)

    def _update_cached_fields(self, kind: str, message: Message) -> None:
        if kind == "opened":
            self.me, self.name, self.keys = message["member"], message["name"], {}
        elif kind == "members":
            self.members = message["members"]
        elif kind == "keys":
            new = {**self.keys, **message["keys"]}
            self.keys = {key: value for key, value in new.items() if value is not None}
        elif kind in ("become_host", "stop_host"):
            self.epoch = message["epoch"] if kind == "become_host" else None

    def _resolve(self, message: Message, value: Any) -> None:
        answer = self._pending_responses.get(message.get("id", 0))
        if answer is None or answer.done():
            return
        if "error" in message:
            answer.set_exception(SidecarError(message["error"], message["words"]))
        else:
            answer.set_result(value)

    def _send_snapshot(self, index: int) -> None:
        state = self.snapshot()
        if state is not NotImplemented:
            text = json.dumps(state)
            for at in range(0, len(text), PART_SIZE):
                more = at + PART_SIZE < len(text)
                self.notify("snapshot", index=index, part=text[at : at + PART_SIZE], more=more)
