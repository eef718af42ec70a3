"""Runs the member behind a room: opens its storage file, reopens it when needed, and closes it."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

import trio

import failover
from failover import BadTicket, Member, StorageInUse, Superseded
from failover.node.runtime.trio_tools import ki_protected, open_unwrapping_nursery
from failover.rooms import saved
from failover.rooms.conversion import encode
from failover.rooms.host import serve
from failover.rooms.invitation import keep_invitation
from failover.rooms.link import Call, Link
from failover.rooms.machine import RoomMachine, RoomView
from failover.rooms.reply import Reply
from failover.rooms.saved import SavedRoom
from failover.rooms.schema import Schema

DIGEST_EVERY = 16
SUMMARY_POLL_S = 0.25
CODE_LETTERS = 8
"""The last characters of an internet code are the room's code on the LAN."""
_LOOKALIKES = str.maketrans("OIL", "011")
"""Codes contain no O, I or L, and the library reads these letters as digits."""
INVITATION_WAIT_S = 2.0
"""How long opening a room waits for its code. If it arrives later, `Room.code` is empty until then."""
NEW_CODE_WAIT_S = 8.0
"""The same limit for a room that may have to create its code, which first waits for the relay and the router."""
_NOT_RESUMABLE = (BadTicket, failover.NotAdmitted, StorageInUse, failover.StorageCorrupt, failover.StorageCopied)
"""A saved room with one of these errors is another room, or the player was kicked from it, or it is unusable."""


def default_settings() -> failover.Settings:
    """Return settings for a cluster with few commands.

    Its members compare states often. The host also announces each commit at once, instead of waiting for another
    command to carry the news, because a player is waiting to see the move.
    """
    settings = failover.Settings(digest_every=DIGEST_EVERY)
    return replace(settings, timing=replace(settings.timing, notice_s=0.0))


@ki_protected
class Session:
    """One stay of a player in a room. `target` is a code, a ticket, a saved room, or None for a new room."""

    def __init__(
        self, schema: Schema, target: str | SavedRoom | None, name: str, listed: bool, options: dict[str, Any]
    ) -> None:
        self._schema, self._target, self._listed = schema, target, listed
        self._name = target.name if isinstance(target, SavedRoom) else name
        self._options = {"settings": default_settings(), **options}
        self._surroundings = options.get("surroundings") or failover.Surroundings()
        self._path: Path | None = None
        self._summary: tuple[list[str], str] | None = None
        self._closing = trio.Event()
        self._is_leaving = self._has_left = False
        self.link = Link(self._surroundings.clock)

    def request_close(self, is_leaving: bool) -> None:
        """Start closing the room. Any thread may call this."""
        self._is_leaving |= is_leaving
        self.link.run_soon(self._closing.set)

    @asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        """Open the room, keep it running during the `async with` block, and then close it."""
        link = self.link
        async with open_unwrapping_nursery() as nursery:
            await nursery.start(self._run, nursery)
            try:
                await link.wait_until(lambda: link.latest or link.paused)
                with trio.move_on_after(INVITATION_WAIT_S if isinstance(self._target, str) else NEW_CODE_WAIT_S):
                    await link.wait_until(lambda: link.ticket or link.paused)
                self._save_summary()
                yield
            finally:
                self._closing.set()

    async def _run(self, nursery: trio.Nursery, task_status: trio.TaskStatus[None]) -> None:
        @asynccontextmanager
        async def opener() -> AsyncIterator[Member[RoomView]]:
            async with AsyncExitStack() as stack:
                if self._path is not None:
                    yield await self._open(stack, self._path)
                    return
                member = await self._open_first(stack)
                scope.shield = True  # a canceled block must still send its last moves and leave
                task_status.started()
                if self._listed:
                    self.link.send(Call("list", encode(["list"]), Reply(), lambda _: None))
                yield member

        stopped_by: BaseException | None = None

        def on_event(event: failover.Event) -> None:
            nonlocal stopped_by
            self.link.on_event(event)
            if isinstance(event, failover.Stopped):
                stopped_by = event.error
                if isinstance(stopped_by, Superseded):
                    nursery.start_soon(self.link.pause_unless_reopened)

        reason = "The room was closed."
        try:
            with trio.CancelScope() as scope:
                await failover.run_member(opener, self._serve, on_event)
            if not self._closing.is_set():
                reason, self._has_left = "You were removed from the room.", True
            elif self._has_left:
                reason = "You left the room."
        except Exception as error:
            is_expected = isinstance(error, failover.FailoverError) or error is stopped_by
            if not (is_expected and scope.shield):  # without the shield, the room has not opened yet
                raise
            reason = f"The room was closed by an error: {error}"
        finally:
            if self._has_left and self._path is not None:
                saved.delete(self._path)
                self._path = None
            self._save_summary()
            self.link.close(reason)

    async def _open_first(self, stack: AsyncExitStack) -> Member[RoomView]:
        """Open the member. A player who already has a seat in the target room gets that seat back."""
        target, game = self._target, type(self._schema.game)
        if isinstance(target, SavedRoom):
            if not target.path.exists():
                raise failover.StorageMissing("the saved room has been deleted; call saved_rooms() again")
            return await self._open(stack, target.path)
        if target is not None:
            mine = [room for room in saved.saved_rooms(game) if _folded(room.name) == _folded(self._name)]
            for room in mine:  # a paused room does not answer to its code, so compare the codes first
                if room.code and _letters(room.code)[-CODE_LETTERS:] == _letters(target)[-CODE_LETTERS:]:
                    with suppress(*_NOT_RESUMABLE):
                        return await self._open(stack, room.path)
            with suppress(BadTicket):  # the target is not a short code, so it is a ticket
                target = await failover.ticket_by_code(target, **self._discovery_options())
            for room in mine:
                with suppress(*_NOT_RESUMABLE):
                    return await self._open(stack, room.path, ticket=target)
        path = saved.new_path(game)
        try:
            return await self._open(stack, path, ticket=target, create=target is None)
        except BaseException:
            saved.delete(path)
            raise

    def _discovery_options(self) -> dict[str, Any]:
        bind = self._options.get("bind", "::")
        relay = self._options.get("relay")
        if relay is None and self._options.get("transport") is not None:
            relay = ""  # like `open_member`, ignore FAILOVER_RELAY if there is a custom transport
        shared = {"surroundings": self._surroundings, "relay": relay}
        return shared | ({} if ":" in bind else {"bind": bind})

    async def _open(self, stack: AsyncExitStack, path: Path | None, **how: Any) -> Member[RoomView]:
        machine, server = RoomMachine(self._schema), partial(serve, self._schema)
        member = await stack.enter_async_context(
            failover.open_member(machine, storage=path, serve=server, name=self._name, **how, **self._options)
        )
        self._path = path
        self.link.attach(member)
        return member

    async def _serve(self, member: Member[RoomView]) -> None:
        """Run until the room is closed, or until the member stops and `run_member` cancels this task."""
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._keep_summary)
            nursery.start_soon(keep_invitation, self._schema.game, member, self.link, self._listed)
            nursery.start_soon(self.link.run, member)
            await self._closing.wait()
            with trio.CancelScope(shield=True):  # leaving stops the member, which cancels this task
                self._has_left = await self.link.finish(member, is_leaving=self._is_leaving)
            nursery.cancel_scope.cancel()

    async def _keep_summary(self) -> None:
        while True:
            await trio.sleep(SUMMARY_POLL_S)
            self._save_summary()

    def _save_summary(self) -> None:
        if self.link.latest is not None and self._path is not None:
            summary = [each.name for each in self.link.latest[0].players], self.link.code
            if summary != self._summary:
                saved.write_summary(self._path, self._schema.game, self._name, *summary)
                self._summary = summary


def _folded(name: str) -> str:
    return str(name).strip().casefold()


def _letters(code: str) -> str:
    return "".join(filter(str.isalnum, code)).upper().translate(_LOOKALIKES)
