"""Opens a session's first member: on the saved room that the target leads to, or else on a new storage file.

A seat belongs to the key in a storage file, so finding the right file is what gives a player their seat back. A
saved room opens without waiting for the network, and `way_back` then finds the game that the player has asked for.
If that file is unusable, a new member takes over its seat in the running game; see `replacement`.
"""

from collections.abc import Collection
from contextlib import AsyncExitStack, suppress
from dataclasses import replace
from pathlib import Path

import trio

import failover
from failover import (
    BadTicket,
    FailoverError,
    Member,
    NotAdmitted,
    Storage,
    StorageCopied,
    StorageCorrupt,
    StorageInUse,
    StorageMissing,
    WrongVersion,
)
from failover.encoding.displayed_text import displayed_name
from failover.node.member_internals import MemberInternals
from failover.node.recovery.forks.game_search import renew_ticket
from failover.rooms import codes, progress_mark, salvage, saved
from failover.rooms.player.link import Link
from failover.rooms.protocol.versions import CHANGES_VERSION, OWN_SERVER_SUFFIX
from failover.rooms.protocol.view import RoomView
from failover.rooms.saved import SavedRoom, Summary
from failover.rooms.session.departure import leave
from failover.rooms.session.edits import Resumption, types_digest
from failover.rooms.session.members import open_room_member
from failover.rooms.session.opened import Opened
from failover.rooms.session.options import RoomOptions
from failover.rooms.session.replacement import Replacement
from failover.rooms.session.save_slot import SaveSlot
from failover.rooms.session.saved_check import check_saved

SECOND_ATTEMPT_WITHIN_S = 20.0
"""A join that takes longer to fail has reached the game, so other contacts would not help."""


class Arrival:
    """Opens one member, which stays open until `stack` is closed. Its errors are worded for the player.

    Args:
        seatless: The saved rooms whose keys the target has already turned away.
    """

    def __init__(
        self, stack: AsyncExitStack, options: RoomOptions, link: Link, seatless: Collection[Path]
    ) -> None:
        self._seatless = seatless
        self._stack = stack
        self._options = options
        self._noun = options.schema.noun
        self._link = link
        self._game = type(options.schema.game)
        self._replacement = Replacement(options, link, self._join_as_replacement, self._resume)

    async def open(self) -> Opened:
        """Resume, join or create the room."""
        options = self._options
        if isinstance(options.target, SavedRoom):
            return await self._resume(options.target)
        if options.code is not None:
            return await self._join(options.code)
        return await self._open_new(None)

    async def _resume(self, room: SavedRoom) -> Opened:
        if not room.path.exists():
            raise StorageMissing(f"the saved {self._noun} has been deleted; call saved_rooms() again")
        if saved.archive_of(room) is not None:  # one that cannot be resumed must stay an archive
            await self._check_saved(room.path)
        path = saved.unarchived(self._game, room)
        summary = saved.read_summary(path) or Summary(self._game.version, room.name)
        return await self._open_or_replace(path, summary, summary.code)

    async def _join(self, code: str) -> Opened:
        own_rooms = self._own_rooms()
        if codes.is_ticket(code):
            return await self._join_with_ticket(code, own_rooms)
        for path, summary in own_rooms.items():  # a paused room does not answer to its code, so check these first
            if codes.key_of(code) in summary.keys:
                return await self._open_or_replace(path, summary, code)
        ticket = await self._look_up(code, own_rooms)
        return await self._join_with_ticket(ticket, own_rooms)

    def _own_rooms(self) -> dict[Path, Summary]:
        """Return the rooms that were saved under this name, with the closest spellings and the newest first.

        Two people on one computer may have seats in the same game under similar names. Only the closer one is
        returned, because the other may know a code that it lacks.
        """
        name = self._options.name
        found = [
            (codes.name_distance(name, summary.name), path, summary)
            for _, path, summary in saved.all_rooms(self._game, self._options.runtime.rooms_folder)
            if codes.is_same_name(summary.name, name) and path not in self._seatless and not summary.is_damaged
        ]
        own_rooms = {}
        for distance, path, summary in sorted(found, key=lambda each: each[0]):
            if not any(closer < distance and other.keys & summary.keys for closer, _, other in found):
                own_rooms[path] = summary
        return own_rooms

    async def _look_up(self, code: str, own_rooms: dict[Path, Summary]) -> str:
        try:
            return await failover.ticket_by_code(code, **self._options.for_lookup())
        except BadTicket:
            return code  # opening the member reports this
        except failover.Unreachable as error:
            saved_codes = [each.code for each in own_rooms.values() if each.code]
            if not saved_codes:
                raise
            raise failover.Unreachable(
                f"{str(error).rstrip('.')}. To resume your last saved {self._noun} instead, use {saved_codes[0]}.",
                cause=error.cause,
                player_text=f"{error.player_text} To resume your last saved game instead, use {saved_codes[0]}.",
            ) from None

    async def _join_with_ticket(self, ticket: str, own_rooms: dict[Path, Summary]) -> Opened:
        for path, summary in own_rooms.items():
            is_target = codes.key_of(ticket) in summary.keys
            # Older summaries do not identify the room, so only opening it shows whether it is the right one.
            may_be_target = not summary.identifies_room and summary.version <= self._game.version
            if not is_target and not may_be_target:
                continue
            try:
                return await self._open_saved(path, summary, ticket)
            except NotAdmitted:
                pass  # an unfinished join or rejoin was refused, which a new key may not be
            except BadTicket:
                pass  # the ticket is for another room
            except (StorageCorrupt, StorageCopied, WrongVersion) as error:
                if is_target or isinstance(error, WrongVersion):
                    return await self._replacement.open(path, summary, ticket, error)
            except StorageInUse:
                if is_target:
                    raise
        lost = saved.find_unusable(self._game, codes.key_of(ticket), self._options.runtime.rooms_folder)
        if lost is not None and (left_over := saved.read_summary(lost)) is not None:
            is_own = codes.is_same_name(left_over.name, self._options.name)
            if is_own and left_over.private_key and not left_over.is_damaged:
                return await self._replacement.open_damaged(lost, left_over, ticket, StorageMissing)
        try:
            return await self._join_as_newcomer(ticket)
        except NotAdmitted as error:
            if lost is None:
                raise
            raise NotAdmitted(
                f"{error} The saved game {lost} is damaged or missing. If it had your seat in this game, ask the "
                "game's owner to remove that seat, and join again."
            ) from error

    async def _open_or_replace(self, path: Path, summary: Summary, code: str) -> Opened:
        try:
            return await self._open_saved(path, summary, None)
        except (StorageCorrupt, StorageCopied, WrongVersion) as error:
            return await self._replacement.open(path, summary, code, error)

    async def _join_as_replacement(self, ticket: str) -> Opened:
        """Continue an interrupted attempt to get the seat back, because its member may have been admitted."""
        for path, summary in self._own_rooms().items():
            if summary.former_key == self._link.former_key.hex() and codes.key_of(ticket) in summary.keys:
                with suppress(NotAdmitted, StorageCorrupt, StorageCopied, WrongVersion):
                    return await self._open_saved(path, summary, ticket)
        return await self._join_as_newcomer(ticket)

    async def _join_as_newcomer(self, ticket: str) -> Opened:
        deadline = trio.current_time() + SECOND_ATTEMPT_WITHIN_S
        try:
            return await self._open_new(ticket)
        except failover.Unreachable as error:
            if error.cause == "game_paused" or ticket != self._options.code or trio.current_time() > deadline:
                raise
            # The players that a shared ticket names may all have left, while the others still serve its code.
            try:
                ticket = await renew_ticket(ticket, **self._options.for_lookup())
            except FailoverError:
                raise error from None
        return await self._open_new(ticket)

    async def _open_new(self, ticket: str | None) -> Opened:
        """Join as a new player, or create a room if there is no ticket. A failure leaves no file behind."""
        self._link.name = _newcomer_name(self._options.name)
        path = saved.new_path(self._game, self._options.runtime.rooms_folder)
        version = self._game.version
        try:
            async with AsyncExitStack() as attempt:
                member = await open_room_member(
                    attempt, self._options, self._link, path, ticket, create=ticket is None
                )
                # A 0.2.0 host admits older versions of the game, whose rules must never convert its room.
                if version < member.status().version < CHANGES_VERSION:
                    await leave(member)
                    raise NotAdmitted("The other players have a newer version of the game. You must update.")
                self._stack.push_async_exit(attempt.pop_all())
        except BaseException as error:
            saved.delete(path)
            if isinstance(error, NotAdmitted):  # the refusal may name the other game's id
                error.args = (str(error).replace(f"{OWN_SERVER_SUFFIX})", ")"),)
            raise
        summary = Summary(version, self._link.name, constants=self._options.schema.codec.constants_digest)
        summary = summary.with_keys(codes.key_of(self._options.code or ""))
        summary = replace(summary, former_key=self._link.former_key.hex())
        return Opened(member, self._new_slot(member, path, summary, ticket), was_saved=False, ticket=ticket)

    async def _open_saved(self, path: Path, summary: Summary, ticket: str | None) -> Opened:
        room = summary.describe(self._noun)
        if summary.version > self._game.version:
            raise WrongVersion(
                f"{room} was last played with version {summary.version} of the game, but this is version "
                f"{self._game.version}. Update the game to resume it."
            )
        self._link.name = displayed_name(summary.name)
        with suppress(OSError, ValueError):
            summary = replace(summary, played_at=summary.played_at or saved.last_use(path))
        salvage.keep_damaged_log(path)
        try:
            if summary.is_damaged or salvage.is_emptied(self._options.runtime.storage_at(path)):
                raise StorageCorrupt(f"{path} has lost its contents")
            self._check_log(path, summary)
            resumption = await self._check_saved(path, ticket, self._options.runtime.storage_at(path))
            if resumption is not None:
                summary = resumption.accept(path, summary)
            self._link.droppable = summary.droppable
            self._link.drops.reported_index = summary.reported_drop
            progress_mark.clear(path)
            member = await open_room_member(self._stack, self._options, self._link, path, ticket)
            self._link.drops.saved = resumption.view if resumption else None
        except StorageInUse as error:
            raise StorageInUse(
                f"This {self._noun} is already open on this computer, as {summary.name}. Switch to that game, "
                "close it first, or play under another name."
            ) from error
        saved.set_left(path, False)
        self._link.former_key = bytes.fromhex(summary.former_key)
        self._link.connectivity.set_ending(summary.ending)
        # The typed code is not recorded, because its game may yet turn this key away.
        slot = self._new_slot(member, path, summary, ticket)
        return Opened(member, slot, was_saved=True, ticket=ticket, resumption=resumption)

    def _check_log(self, path: Path, summary: Summary) -> None:
        """Raise StorageCorrupt if the log has lost its end. The rest can still be played as a separate game."""
        if (last_index := progress_mark.shortened_end(path)) is not None:
            if last_index and not progress_mark.is_rolled_back(path):
                saved.keep_earlier(path, path, summary, self._options.surroundings.entropy)
                progress_mark.set_rolled_back(path)
            raise StorageCorrupt(f"{path} has lost its latest entries")

    async def _check_saved(
        self, path: Path, ticket: str | None = None, storage: Storage | Path | None = None
    ) -> Resumption | None:
        checked = check_saved(self._options.schema, path, ticket, storage)
        if checked is None:
            return None
        summary = saved.read_summary(path)
        loss = None
        if checked.world is not None:
            may_predate = summary is not None and summary.may_predate_constants
            loss = await self._options.extension.check_saved(checked.world, may_predate_constants=may_predate)
        return Resumption(self._options, summary, checked._replace(loss=loss or checked.loss))

    def _new_slot(self, member: Member[RoomView], path: Path, summary: Summary, ticket: str | None) -> SaveSlot:
        summary = replace(summary, private_key=MemberInternals(member).private_key.hex())
        summary = replace(summary, types=types_digest(self._options.schema) or summary.types)
        summary = summary.with_keys(codes.key_of(ticket or ""))
        return SaveSlot(path, summary, self._link, self._options)


def _newcomer_name(typed: object) -> str:
    if not isinstance(typed, str) or not typed:
        raise failover.UsageError(f"name must be a string that is not empty, got {typed!r:.80}")
    return displayed_name(codes.cleaned_name(typed)) or " "  # a blank name has always been accepted
