"""The game that drives a sidecar: what it says is carried out and answered, and it is told what it must know."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from typing import Any, Final

import trio

import failover
from failover.node.runtime.trio_tools import open_hidden_nursery
from failover.sidecar import json_text
from failover.sidecar.calls import Call, Object, is_id, read_untrusted
from failover.sidecar.connections import Connection

NONCE_SIZE = 8
UNDER_WAY_MAX = 256
"""Messages of the game that wait for their answers."""
ANSWERED: Final = object()
"""What a method returns where the game hears the answer anyway, as its command in the order of all."""


class Game:
    """One connection of a game that has shown the token."""

    def __init__(self, connection: Connection, nonce: bytes) -> None:
        """`nonce`: `NONCE_SIZE` random bytes, by which this game's requests are known in the log."""
        self.calls: Mapping[str, Call] = {}
        """What it may say at present, by the types of messages."""
        self.said = trio.Event()
        """Set, and replaced, with everything that comes from the game."""
        self._nonce = nonce
        self._connection = connection
        self._sending = trio.StrictFIFOLock()
        self._under_way = 0

    async def tell(self, *messages: Object) -> None:
        """Send messages; waits for a game that does not read. One that has gone hears nothing."""
        if messages:
            lines = [json_text.written(message) for message in messages]
            with suppress(trio.BrokenResourceError, trio.ClosedResourceError):
                async with self._sending:
                    await self._connection.send(lines)

    def tag(self, number: int) -> bytes:
        """What goes with this game's request of that id through the log."""
        return self._nonce + number.to_bytes(8, "big")

    def id_of(self, tag: bytes) -> int | None:
        """The id of this game's request that has the tag; None if it is not this game's."""
        is_own = len(tag) == NONCE_SIZE + 8 and tag.startswith(self._nonce)
        return int.from_bytes(tag[NONCE_SIZE:], "big") if is_own else None

    async def listen(self) -> None:
        """Carry out what the game says until it has gone.

        What waits runs beside the others; what does not wait, in the order in which it came. Raises MalformedBytes
        where nothing good can follow.
        """
        async with open_hidden_nursery() as nursery:
            while (line := await self._connection.receive_untrusted()) is not None:
                message: Any = None
                self.said.set()
                self.said = trio.Event()
                try:
                    message = json_text.read_untrusted(line)
                    call, fields = read_untrusted(self.calls, message)
                    if not call.waits:
                        await self._answer(message, call.function(**fields))
                        continue
                    if self._under_way >= UNDER_WAY_MAX:
                        raise failover.UsageError(f"{UNDER_WAY_MAX} messages wait for their answers, the most")
                except failover.FailoverError as error:
                    await self.refuse(message, error)
                    continue
                self._under_way += 1
                nursery.start_soon(self._carry_out, message, call, fields)
                await trio.lowlevel.checkpoint()  # it begins before what comes next
            nursery.cancel_scope.cancel()

    async def _carry_out(self, message: Object, call: Call, fields: dict[str, Any]) -> None:
        try:
            await self._answer(message, await call.function(**fields))
        except failover.FailoverError as error:
            await self.refuse(message, error)
        finally:
            self._under_way -= 1

    async def _answer(self, message: Object, value: object) -> None:
        if "id" in message and value is not ANSWERED:
            await self.tell({"type": "answer", "id": message["id"], "value": value})

    async def refuse(self, message: Any, error: failover.FailoverError) -> None:
        """Say what was wrong: to whom a message has an id, as its answer."""
        told = {"error": type(error).__name__, "words": str(error)}
        number = message.get("id") if isinstance(message, dict) else None
        await self.tell({"type": "answer", "id": number, **told} if is_id(number) else {"type": "error", **told})
