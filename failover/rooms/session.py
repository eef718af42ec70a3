"""Runs the member behind a room: opens its storage file, reopens it when needed, and closes it."""

from __future__ import annotations

import re
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, NoReturn

import trio

import failover
from failover import BadTicket, Member, StorageInUse, Superseded
from failover.logs import player_logger
from failover.node.bootstrap.archives import archive_storage
from failover.node.runtime.trio_tools import ki_protected, open_unwrapping_nursery
from failover.rooms import codes, log_filter, saved
from failover.rooms.game import has_guests
from failover.rooms.host import serve
from failover.rooms.invitation import keep_invitation, report_reach
from failover.rooms.link import Call, Link
from failover.rooms.machine import CHANGES_VERSION, PROTOCOL_VERSION, RoomMachine, RoomView, version_refusal
from failover.rooms.reply import Reply
from failover.rooms.saved import SavedRoom, Summary
from failover.rooms.saved_check import check_saved
from failover.rooms.schema import Schema

if TYPE_CHECKING:
    from failover.rooms.guests.server import GatewayServer

log = player_logger()

DIGEST_EVERY = 16
BLOCKED_MAX_S = 30.0
"""How long the rules may block the host. A migration rarely helps, because the next host runs the same code."""
DISK_POLL_S = 1.0
LEAVE_TIMEOUT_S, LEAVE_RETRY_S = 3.0, 0.1
"""How long closing waits for the other players to confirm a departure."""
INVITATION_WAIT_S = 2.0
"""How long opening a room waits for its code. If it arrives later, `Room.code` is empty until then."""
NEW_CODE_WAIT_S = 8.0
"""The same limit for a room that may have to create its code, which first waits for the relay and the router."""
LOOKUP_S, LOOKUP_MAX_S = 2.0, 30.0
"""The first and the longest interval between lookups of a saved room's code while no other player responds.

The interval grows, because each lookup is a wrong guess for every other game on the LAN.
"""
_DAMAGED = (failover.StorageCorrupt, failover.StorageCopied)


def room_settings(settings: failover.Settings | None) -> failover.Settings:
    """Return an author's settings, with a room's defaults for the options that have the library's defaults.

    A room has few commands, so its members compare states often. The host also announces each commit at once,
    instead of waiting for another command to carry the news, because a player is waiting to see the move.
    """
    default = failover.Settings()
    settings = replace(settings or default, unreliable_across_hosts=True)
    if settings.digest_every == default.digest_every:
        settings = replace(settings, digest_every=DIGEST_EVERY)
    if settings.serve_hang_s == default.serve_hang_s:
        settings = replace(settings, serve_hang_s=BLOCKED_MAX_S)
    if settings.timing.notice_s == default.timing.notice_s:
        settings = replace(settings, timing=replace(settings.timing, notice_s=0.0))
    if settings.survivor_continues is None and settings.timing.voters_kept == 1:
        settings = replace(settings, survivor_continues=True)
    return settings


@ki_protected
class Session:
    """One stay of a player in a room. `target` is a code, a ticket, a saved room, or None for a new room."""

    def __init__(
        self, schema: Schema, target: str | SavedRoom | None, name: str, listed: bool, options: dict[str, Any]
    ) -> None:
        self._schema, self._listed = schema, listed
        self._target = codes.cleaned(target) if isinstance(target, str) else target
        self._name = target.name if isinstance(target, SavedRoom) else name
        self._options = {**options, "settings": room_settings(options.get("settings"))}
        self._plays = bool(self._options.pop("plays", True))
        if not self._plays and not schema.game.max_spectators and not has_guests(schema.game):
            raise failover.UsageError(
                f"plays=False needs a place for a spectator; set {schema.qualified('max_spectators')}"
            )
        self._surroundings = options.get("surroundings") or failover.Surroundings()
        self._gateway: GatewayServer | None = None
        bind, port = (
            self._options.pop("guest_bind", options.get("bind", "::")),
            self._options.pop("guest_port", None),
        )
        if has_guests(schema.game):
            from failover.rooms.guests import server  # noqa: PLC0415  # other games must not import HTTP code

            self._gateway = server.GatewayServer(schema, self._surroundings, bind, port)
        self._path: Path | None = None
        self._summary: Summary | None = None
        """What was last saved about the room, or None until the room has opened."""
        self._fresh_ticket: str | None = None
        """A ticket with which the member must be reopened, because its stored secrets may be too old."""
        self._has_looked_up = False
        self._closing = trio.Event()
        self._is_leaving = self._has_left = False
        self.link = Link(schema, self._surroundings.clock, self._name, self._plays)

    def request_close(self, is_leaving: bool) -> None:
        """Start closing the room. Any thread may call this."""
        self._is_leaving |= is_leaving
        self.link.run_soon(self._closing.set)

    @asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        """Open the room, keep it running during the `async with` block, and then close it."""
        async with open_unwrapping_nursery() as nursery:
            try:
                await self._connect(nursery)
                link = self.link
                with trio.move_on_after(INVITATION_WAIT_S if isinstance(self._target, str) else NEW_CODE_WAIT_S):
                    await link.wait_until(lambda: link.ticket or link.paused)
                if self._gateway is not None:
                    with trio.move_on_after(INVITATION_WAIT_S):
                        await link.wait_until(lambda: link.url or link.gateway == "" or link.paused)
                if link.misfit is not None:
                    raise link.misfit
                self._save_summary()
                yield
            finally:
                self._closing.set()

    async def _connect(self, nursery: trio.Nursery) -> None:
        """Start `_run`, and wait until the room is connected, paused or closed."""
        link = self.link
        await nursery.start(self._run, nursery)
        await link.wait_until(lambda: link.latest or link.paused)
        if self._has_left and link.latest is None and isinstance(self._target, str):
            # The saved room has just learned that its player left or was kicked, so join as a new player.
            link = self.link = Link(self._schema, self._surroundings.clock, self._name, self._plays)
            self._has_left = False
            try:
                await nursery.start(self._run, nursery)
            except failover.Unreachable as error:
                raise failover.NotAdmitted("You are no longer in this room. Ask for a new code.") from error
            await link.wait_until(lambda: link.latest or link.paused)

    async def _run(self, nursery: trio.Nursery, task_status: trio.TaskStatus[None]) -> None:
        log_filter.filter_below(trio.lowlevel.current_task())

        @asynccontextmanager
        async def opener() -> AsyncIterator[Member[RoomView]]:
            async with AsyncExitStack() as stack:
                if self._path is not None:
                    ticket, self._fresh_ticket = self._fresh_ticket, None
                    yield await self._open(stack, self._path, ticket=ticket)
                    return
                member = await self._open_first(stack)
                scope.shield = True  # a canceled block must still send its last moves and leave
                task_status.started()
                if self._listed:
                    self.link.send(Call("list", ["list"], Reply(), lambda _: None))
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
                if self._fresh_ticket is not None and not self._closing.is_set():
                    await failover.run_member(opener, self._serve, on_event)
            if not self._closing.is_set():
                reason, self._has_left = "You were removed from the room.", True
            elif self._has_left:
                reason = "You left the room."
        except Exception as error:
            is_expected = isinstance(error, failover.FailoverError) or error is stopped_by
            if not (is_expected and scope.shield):  # without the shield, the room has not opened yet
                raise
            problem = error.__cause__ if isinstance(error, failover.MachineFailed) else None
            reason = f"The room was closed by an error: {problem or error}"
            log.error("%s", reason, exc_info=problem)
        finally:
            if self._has_left and self._path is not None:
                saved.delete(self._path)
                self._path = None
            elif self._is_leaving and self._path is not None:
                saved.set_hidden(self._path, True)
            self._save_summary()
            self.link.close(reason)

    async def _open_first(self, stack: AsyncExitStack) -> Member[RoomView]:
        """Open the member. A player who already has a seat in the target room gets that seat back."""
        target = self._target
        if isinstance(target, SavedRoom):
            if not target.path.exists():
                raise failover.StorageMissing("the saved room has been deleted; call saved_rooms() again")
            if target.path.suffix == ".archive":  # one that cannot be resumed must stay an archive
                check_saved(self._schema, target.path)
            path = saved.unarchived(type(self._schema.game), target)
            known = saved.read_summary(path) or Summary(self._schema.game.version, self._name)
            return await self._reopen(stack, path, known)
        if target is None:
            return await self._open_new(stack, None)
        rooms = saved.all_rooms(type(self._schema.game))
        mine = {path: summary for _, path, summary in rooms if codes.is_same_name(summary.name, self._name)}
        if not (key := codes.key_of(target)).startswith(codes.TICKET_PREFIX):
            for path, summary in mine.items():  # a paused room does not answer to its code, so look here first
                if key in summary.keys:
                    return await self._reopen(stack, path, summary)
            try:
                with suppress(BadTicket):  # opening the member reports this
                    target = await failover.ticket_by_code(target, **self._discovery_options())
            except failover.Unreachable as error:
                if code := next((each.code for each in mine.values() if each.code), None):
                    error.args = (
                        f"{str(error).rstrip('.')}. To resume your last saved room instead, use {code}.",
                    )
                raise
        return await self._open_with_ticket(stack, target, mine)

    async def _open_with_ticket(
        self, stack: AsyncExitStack, ticket: str, mine: dict[Path, Summary]
    ) -> Member[RoomView]:
        removed_from = []
        for path, summary in mine.items():
            is_target = codes.key_of(ticket) in summary.keys
            # Older summaries do not identify the room, so only opening it shows whether it is the right one.
            if is_target or (not _identifies_room(summary) and summary.version <= self._schema.game.version):
                with suppress(BadTicket, *(() if is_target else (StorageInUse, *_DAMAGED))):
                    try:
                        return await self._reopen(stack, path, summary, ticket=ticket)
                    except failover.NotAdmitted:
                        removed_from.append(path)
        member = await self._open_new(stack, ticket)
        for path in removed_from:  # the new copy takes over the codes, which would otherwise lead to a dead end
            self._save_summary(*mine[path].keys)
            # The player may have been removed by another copy of the game, which lacks this one's moves.
            with suppress(failover.FailoverError):
                archive_storage(path, self._surroundings.entropy)
                saved.delete(path)
        return member

    async def _open_new(self, stack: AsyncExitStack, ticket: str | None) -> Member[RoomView]:
        path = saved.new_path(type(self._schema.game))
        version = self._schema.game.version
        try:
            async with AsyncExitStack() as attempt:
                member = await self._open(attempt, path, ticket=ticket, create=ticket is None)
                # A host with failover 0.2.0 takes the range of protocols for a range of game versions.
                if 0 < (theirs := member.status().version) < CHANGES_VERSION and theirs != version:
                    await _leave(member)
                    raise failover.NotAdmitted(version_refusal(theirs, version))
                stack.push_async_exit(attempt.pop_all())
        except BaseException as error:
            saved.delete(path)
            self._path = None
            if found := re.search(rf"uses rules version (\d+), .* to {PROTOCOL_VERSION}", str(error)):
                raise failover.NotAdmitted(version_refusal(int(found[1]), version)) from error
            raise
        self._remember(Summary(version, self._name), ticket)
        return member

    async def _reopen(
        self, stack: AsyncExitStack, path: Path, summary: Summary, ticket: str | None = None
    ) -> Member[RoomView]:
        """Open a saved room, and explain a failure in the player's terms."""
        room = f"{summary.name}'s saved room {summary.code}".strip()
        if summary.version > (version := self._schema.game.version):
            raise failover.WrongVersion(
                f"{room} was last played with version {summary.version} of the game, but this is version "
                f"{version}. Update the game to resume it."
            )
        try:
            member = await self._open(stack, path, ticket=ticket)
        except StorageInUse as error:
            raise StorageInUse(
                f"This room is already open on this computer, as {summary.name}. Switch to that game, or close "
                "it first."
            ) from error
        except _DAMAGED as error:
            problem = "is damaged" if isinstance(error, failover.StorageCorrupt) else "is a copy or an old backup"
            raise type(error)(f"{room} {problem}. To join as a new player, delete {path}") from error
        saved.set_hidden(path, False)
        self._remember(summary, ticket)
        return member

    def _discovery_options(self) -> dict[str, Any]:
        bind = self._options.get("bind", "::")
        relay = self._options.get("relay")
        if relay is None and self._options.get("transport") is not None:
            relay = ""  # like `open_member`, ignore FAILOVER_RELAY if there is a custom transport
        shared = {"surroundings": self._surroundings, "relay": relay}
        return shared | ({} if ":" in bind else {"bind": bind})

    async def _open(self, stack: AsyncExitStack, path: Path | None, **how: Any) -> Member[RoomView]:
        if self._path is None and path is not None:
            check_saved(self._schema, path, how.get("ticket"))
        machine, server = RoomMachine(self._schema), partial(serve, self._schema, self.link.on_misfit)
        member = await stack.enter_async_context(
            failover.open_member(machine, storage=path, serve=server, name=self._name, **how, **self._options)
        )
        self._path = path
        self.link.attach(member)
        return member

    async def _serve(self, member: Member[RoomView]) -> None:
        """Run until the room is closed or must be reopened, or until `run_member` cancels this task."""

        async def run_link() -> None:
            await self.link.run(member)
            if self.link.misfit is not None:
                self.link.close(str(self.link.misfit))
                self._closing.set()

        async def reopen_if_locked_out() -> None:
            self._fresh_ticket = await self._look_up_ticket(member)
            if self._fresh_ticket is not None:
                self._has_looked_up = True
                nursery.cancel_scope.cancel()

        async with trio.open_nursery() as nursery:
            if not self._has_looked_up:
                nursery.start_soon(reopen_if_locked_out)
            nursery.start_soon(self._keep_summary)
            nursery.start_soon(_report_disk_errors, member)
            nursery.start_soon(keep_invitation, self._schema.game, member, self.link, self._listed)
            nursery.start_soon(report_reach, member, self.link)
            nursery.start_soon(self.link.report_missing, member)
            nursery.start_soon(run_link)
            if self._gateway is not None:
                nursery.start_soon(self._gateway.run, member, self.link)
            await self._closing.wait()
            with trio.CancelScope(shield=True):  # leaving stops the member, which cancels this task
                await self.link.flush()
                self._has_left = self._should_leave() and await _leave(member)
            nursery.cancel_scope.cancel()

    async def _look_up_ticket(self, member: Member[RoomView]) -> str | None:
        """Return a ticket if a resumed room answers to its code, but none of its members responds to this one.

        Each departure rotates the cluster's secrets, and the others ignore a member that has missed too many
        rotations. A current ticket lets it back in. Returns None once the room has connected.
        """

        def is_isolated() -> bool:
            has_peer = any(each.is_connected for each in member.members if each.id != member.id)
            return self.link.paused is not None and self.link.latest is None and not has_peer

        interval_s = LOOKUP_S
        while self.link.latest is None:
            await trio.sleep(interval_s)
            if is_isolated() and (summary := self._summary) is not None and summary.code:
                interval_s = min(2 * interval_s, LOOKUP_MAX_S)
                with suppress(failover.FailoverError):
                    ticket = await failover.ticket_by_code(summary.code, **self._discovery_options())
                    if is_isolated() and (codes.key_of(ticket) in summary.keys or not _identifies_room(summary)):
                        return ticket
        return None

    def _should_leave(self) -> bool:
        """Return whether to ask the others for a departure.

        A player who closes the room keeps the seat if there is something to resume: a running match, or a lobby
        that holds the results of earlier ones. A screen stays for its guests, because they store nothing.
        """
        if isinstance(self.link.misfit, failover.NotAdmitted):
            return True
        if self.link.paused or self.link.latest is None or self.link.misfit:
            return False
        room = self.link.latest[0]
        can_resume = room.phase == "playing" or (room.phase == "over" and self._schema.lobby is not None)
        holders = room.seat_holders(self._schema.game)
        is_needed = any(each.id == self.link.id or each.is_guest for each in holders)
        return self._is_leaving or not can_resume or not is_needed

    async def _keep_summary(self) -> NoReturn:
        link, saved_for = self.link, None
        while True:
            if (current := (link.code, link.ticket, link.latest and link.latest[0].players)) != saved_for:
                saved_for = current  # most changes are moves, which must not pay for the summary
                self._save_summary()
            await link.changed.wait()

    def _remember(self, summary: Summary, ticket: str | None) -> None:
        """Record how the room was reached. The others may need this copy even if it never gets their state."""
        typed = self._target if isinstance(self._target, str) else ""
        keys = {codes.key_of(typed), codes.key_of(ticket or "")} - {""}
        self._summary = replace(summary, keys=summary.keys | keys)
        assert self._path is not None
        saved.write_summary(self._path, self._summary)

    def _save_summary(self, *more_keys: str) -> None:
        """Add what this session has learned to the summary. What it does not know yet stays as it was."""
        link, summary = self.link, self._summary
        if summary is None or self._path is None:
            return
        keys = summary.keys | {*more_keys, codes.key_of(link.code), codes.key_of(link.ticket)} - {""}
        summary = replace(summary, code=link.code or summary.code, keys=keys)
        if link.latest is not None:
            players = tuple(each.name for each in link.latest[0].players)
            summary = replace(summary, version=self._schema.game.version, players=players)
        if summary != self._summary:
            saved.write_summary(self._path, summary)
            self._summary = summary


def _identifies_room(summary: Summary) -> bool:
    return any(key.startswith(codes.TICKET_PREFIX) for key in summary.keys)


async def _leave(member: Member[RoomView]) -> bool:
    """Try to leave the cluster. Return whether it is certain that no other player needs this member's storage."""
    with trio.move_on_after(LEAVE_TIMEOUT_S):
        while True:
            try:
                await member.leave()
            except failover.Refused:  # this member is the only voter, so the others cannot resume without it
                others = [each for each in member.members if each.id != member.id and not each.is_witness]
                if not any(each.is_connected for each in others):
                    return not others
                await trio.sleep(LEAVE_RETRY_S)  # they are about to get a vote, or to leave as well
            except failover.FailoverError:
                return False
            else:
                return True
    return False


async def _report_disk_errors(member: Member[RoomView]) -> NoReturn:
    reported = ""
    while True:
        await trio.sleep(DISK_POLL_S)
        if (problem := member.status().storage_error) and not reported:
            log.warning("cannot save the room, so the game may stall until this is fixed: %s", problem)
        reported = problem
