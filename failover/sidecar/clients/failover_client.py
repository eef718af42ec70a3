"""A game's side of `failover sidecar`, for asyncio. Copy this file into your game; it needs Python 3.9 alone.

docs/reference/sidecar.md has every message, and says what each of them promises.
"""

from __future__ import annotations

import asyncio
import json
import traceback
from collections.abc import Sequence
from typing import Any

PART_SIZE = 30_000

Message = dict[str, Any]


class SidecarError(Exception):
    """Something did not happen; or nobody knows whether it did, if `error` is "OutcomeUnknown"."""

    def __init__(self, error: str, words: str) -> None:
        """`error`: its name on the page."""
        super().__init__(words)
        self.error = error


class SidecarGame:
    """Derive your game from this: write the methods of the first part, call those of the second."""

    # --- what a game writes; `restore` and `apply` are called in the same order in every player's game ---

    def restore(self, state: Any) -> None:
        """Begin from what `snapshot` returned, here or elsewhere; None = from the very beginning."""

    def apply(self, command: Message) -> Any:
        """Carry out `command["body"]`, which `command["from"]` asked for, and return the answer for who did.

        Nothing but the state and the command may count: no clock, no dice, no setting of this player.
        """

    def snapshot(self) -> Any:
        """Return the whole state, as JSON has it. A game of some thousand commands can do without."""
        return NotImplemented

    def digest(self) -> str | None:
        """Return a text that is equal where states are equal: then `diverged` is heard if they are not."""
        return None

    def decide(self, request: Message) -> None:
        """On the host, after `start(..., decides=True)`: propose or refuse what a player asks for."""

    def hear(self, message: Message) -> None:
        """Take note of anything else: `ready`, `host_changed`, `members`, `quorum_lost`, `closed`, ..."""

    # --- what a game calls ---

    def __init__(self) -> None:
        self.me = ""
        """This player's member."""
        self.name = ""
        self.members: list[Message] = []
        self.keys: Message = {}
        """Keys and values that all share; `await ask("write", write={"key": value})` changes them."""
        self.epoch: str | None = None
        """Set while this player's machine hosts."""
        self._process: asyncio.subprocess.Process | None = None
        self._writer: asyncio.StreamWriter | None = None
        self._answers: dict[int, asyncio.Future[Any]] = {}
        self._last = 0
        self._parts: list[str] = []

    async def start(self, *arguments: str, program: Sequence[str] = ("failover",), decides: bool = False) -> None:
        """Start a sidecar, with arguments such as "--found", "--name", "ada", and connect."""
        pipe = asyncio.subprocess.PIPE
        command = (*program, "sidecar", *arguments)
        self._process = await asyncio.create_subprocess_exec(*command, stdin=pipe, stdout=pipe)
        assert self._process.stdout is not None
        line = await self._process.stdout.readline()
        if not line:
            raise SidecarError("Stopped", "the sidecar has ended; its standard error says why")
        said = json.loads(line)
        await self.connect(said["port"], said["token"], decides=decides)

    async def connect(self, port: int, token: str, *, decides: bool = False) -> None:
        """Connect to a sidecar that runs already."""
        reader, self._writer = await asyncio.open_connection("127.0.0.1", port, limit=2**20)
        self._listening = asyncio.ensure_future(self._listen(reader, self._writer))
        await self.ask("hello", token=token, decides=decides)

    async def request(self, body: Any) -> Any:
        """Have every game apply this, and return what this one answered."""
        return await self.ask("request", body=body)

    async def ask(self, kind: str, **fields: Any) -> Any:
        """Say something that gets an answer, and return that."""
        self._last += 1
        number = self._last
        answer = self._answers[number] = asyncio.get_running_loop().create_future()
        try:
            self.say(kind, id=number, **fields)
            return await answer
        finally:
            del self._answers[number]

    def say(self, kind: str, **fields: Any) -> None:
        """Say something and go on, such as `say("send", body=[x, y])`, 60 times a second."""
        if self._writer is None or self._writer.is_closing():
            raise SidecarError("Closed", "there is no connection to a sidecar; nothing happened")
        self._writer.write(json.dumps({"type": kind, **fields}).encode() + b"\n")

    async def close(self) -> None:
        """Hand over, and end the sidecar."""
        if self._writer is not None and not self._writer.is_closing():
            self.say("close")
            await self._listening
        if self._process is not None:
            await self._process.wait()

    # --- the rest is between this file and the sidecar ---

    async def _listen(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            while line := await reader.readline():
                self._take(json.loads(line))
        except ConnectionError:
            pass
        finally:
            writer.close()
            for answer in self._answers.values():
                if not answer.done():
                    answer.set_exception(
                        SidecarError("OutcomeUnknown", "the sidecar has gone; it may have happened")
                    )
            self.hear({"type": "closed"})

    def _take(self, message: Message) -> None:
        kind = message["type"]
        if kind == "command":
            self._apply(message)
        elif kind == "answer":
            self._resolve(message, message.get("value"))
        elif kind == "restore":
            self._parts.append(message["part"])
            if not message["more"]:
                text, self._parts = "".join(self._parts), []
                self.restore(json.loads(text) if text else None)
        elif kind == "snapshot":
            self._give_snapshot(message["index"])
        elif kind == "digest":
            digest = self.digest()
            if digest is not None:
                self.say("digest", index=message["index"], digest=digest)
        elif kind == "ping":
            self.say("pong")
        elif kind == "request":
            self.decide(message)
        else:
            self._keep(kind, message)
            self.hear(message)

    def _apply(self, message: Message) -> None:
        """What fails here fails in every player's game: all go on, and the one that asked hears of it."""
        value = None
        try:
            value = self.apply(message)
        except Exception as error:
            traceback.print_exc()
            message = {**message, "error": "ApplyFailed", "words": repr(error)}
        self._resolve(message, value)

    def _keep(self, kind: str, message: Message) -> None:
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
        answer = self._answers.get(message.get("id", 0))
        if answer is None or answer.done():
            return
        if "error" in message:
            answer.set_exception(SidecarError(message["error"], message["words"]))
        else:
            answer.set_result(value)

    def _give_snapshot(self, index: int) -> None:
        state = self.snapshot()
        if state is not NotImplemented:
            text = json.dumps(state)
            for at in range(0, len(text), PART_SIZE):
                more = at + PART_SIZE < len(text)
                self.say("snapshot", index=index, part=text[at : at + PART_SIZE], more=more)
