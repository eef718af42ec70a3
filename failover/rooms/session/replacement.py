"""Gives the seat of a saved room that cannot be opened to a new member of the running game; see `salvage`."""

from collections.abc import Awaitable, Callable
from contextlib import ExitStack, suppress
from dataclasses import replace
from pathlib import Path

import failover
from failover import BadTicket, FailoverError, NotAdmitted, StorageCopied, StorageMissing, WrongVersion
from failover.rooms import codes, progress_mark, salvage, saved
from failover.rooms.events import MoveRejected
from failover.rooms.player.link import Link
from failover.rooms.saved import SavedRoom, Summary
from failover.rooms.session.edits import types_digest
from failover.rooms.session.opened import Opened
from failover.rooms.session.options import RoomOptions

NEW_COPY = "You now have a new copy from the other players."
TRY_THEIR_CODE = "If the others are playing this release, check your connection, and enter their code."
USED_KEY = "A saved game can get its seat back only once. Ask the owner to remove your old seat, and join again."


class Replacement:
    """Its errors and notices are worded for the player.

    Args:
        join: Opens the member that is to get the seat, with a ticket.
        resume: Opens a saved room.
    """

    def __init__(
        self,
        options: RoomOptions,
        link: Link,
        join: Callable[[str], Awaitable[Opened]],
        resume: Callable[[SavedRoom], Awaitable[Opened]],
    ) -> None:
        self._options = options
        self._noun = options.schema.noun
        self._version = options.schema.game.version
        self._link = link
        self._join = join
        self._resume = resume

    async def open(self, path: Path, summary: Summary, code: str, error: FailoverError) -> Opened:
        """Join the game to which a code or ticket leads, after opening the saved room has raised `error`."""
        if isinstance(error, StorageCopied):
            return await self._open_copy(path, summary, code)
        if isinstance(error, WrongVersion):
            return await self._open_outdated(path, summary, code, error)
        return await self.open_damaged(path, summary, code, type(error))

    async def open_damaged(self, path: Path, summary: Summary, code: str, fault: type[FailoverError]) -> Opened:
        """Like `open`, for a file that is damaged or missing."""
        room = summary.describe(self._noun)
        if fault is StorageMissing:
            problem = f"{room} has lost its file, {path}."
        else:
            problem = f"{room} is damaged. Its file is kept as {path}."
            if progress_mark.is_rolled_back(path):
                problem += " An earlier copy, without the latest moves, is among all saved games."
        # This copy may be a branch of a game that still runs, so `has_peers` cannot overrule a typed code.
        only_copy = fault(f"{problem} No other computer has a copy of this game.")
        if summary.has_peers is False and self._options.code is None:
            raise only_copy
        try:
            opened = await self._reclaim(path, summary, code, fault, problem)
        except fault as error:
            if summary.has_peers is False and isinstance(error.__cause__, failover.Unreachable):
                raise only_copy from None
            raise
        self._announce(f"{problem} {NEW_COPY}")
        return opened

    async def _open_copy(self, path: Path, summary: Summary, code: str) -> Opened:
        """A backup of a game of one may predate its other players, so it opens only if they are not found."""
        archive = None
        if not summary.is_copy_archived:
            with salvage.open_duplicate(path) as storage:
                archive = saved.keep_earlier(storage, path, summary, self._options.surroundings.entropy)
            summary = replace(summary, is_copy_archived=True)
            saved.write_summary(path, summary)
        room = summary.describe(self._noun)
        problem = (
            f"{room} is a copy or an old backup, and can be continued as a separate game from all saved games. If "
            f"it was only moved to another drive and back, open it once on that drive, by setting "
            f"{saved.FOLDER_VARIABLE}. Its file is kept as {path}."
        )
        try:
            opened = await self._reclaim(path, summary, code, StorageCopied, problem)
            outcome = f"is now among all saved games. {NEW_COPY}"
        except StorageCopied:
            if archive is None or summary.has_peers is not False:
                raise
            saved.set_left(path, True)  # its code still leads to it, and so to the seat
            opened = await self._resume(SavedRoom(archive.path, summary.name, summary.players, "", 0.0))
            outcome = "continues as a separate game, with a new code."
        self._announce(f"{room} was a copy or an old backup, which {outcome}")
        return opened

    async def _open_outdated(self, path: Path, summary: Summary, code: str, misfit: WrongVersion) -> Opened:
        """An update may be unable to read this save, and yet fit the game as the others have continued it."""
        types = types_digest(self._options.schema) or summary.types
        has_new_types = summary.version == self._version and summary.types not in ("", types)
        is_updated = has_new_types or summary.version < self._version
        if not (is_updated and summary.private_key and summary.identifies_room):
            raise misfit
        advised = WrongVersion(f"{misfit} {TRY_THEIR_CODE}") if summary.has_peers else misfit
        if self._options.code is None:
            raise advised from None
        # Once the new member exists, the old file never opens again, so the archive must come first.
        archive = saved.keep_earlier(path, path, summary, self._options.surroundings.entropy)
        with ExitStack() as on_failure:
            if archive is not None:
                on_failure.callback(SavedRoom(archive.path, summary.name, summary.players, "", 0.0).delete)
            try:
                opened = await self._reclaim(path, summary, code, WrongVersion, "")
            except WrongVersion:  # the game was not found
                raise advised from None
            except NotAdmitted as refusal:
                raise WrongVersion(f"{str(refusal).strip()} {misfit}") from None
            on_failure.pop_all()
        room = summary.describe(self._noun)
        self._announce(f"{room} is from an earlier release, and is now among all saved games. {NEW_COPY}")
        return opened

    async def _reclaim(
        self, path: Path, summary: Summary, code: str, fault: type[FailoverError], problem: str
    ) -> Opened:
        """Join with the unusable room's key as proof of the seat. Raise `fault` if that cannot be tried."""
        key = bytes.fromhex(summary.private_key) or salvage.find_private_key(path)
        if not key or not summary.identifies_room or summary.is_damaged:
            saved.write_summary(path, replace(summary, is_damaged=True))
            raise fault(
                f"{problem} To join as a new player, enter the game's code. If the game is full, ask its owner to "
                "remove your old seat first."
            )
        try:
            ticket = code
            if not codes.is_ticket(code):
                with suppress(BadTicket):
                    ticket = await failover.ticket_by_code(code, **self._options.for_lookup())
            if codes.key_of(ticket) not in summary.keys:  # another game must not learn the key
                raise failover.Unreachable("the code now leads to another game")
            self._link.former_key = key
            opened = await self._join(ticket)
        except failover.Unreachable as error:
            raise fault(
                f"{problem} To get your seat back, ask another player to open the game, and to continue without "
                "you if it is paused. Then enter the code that their screen shows."
            ) from error
        except NotAdmitted as error:
            advice = USED_KEY if str(error).endswith(("is full.", "has already started.")) else ""
            raise NotAdmitted(f"{problem} {error} {advice}".rstrip()) from error
        saved.write_summary(path, replace(summary, private_key=key.hex()))  # `WayBack` finds the room by this
        opened.slot.update(summary.keys)
        return opened

    def _announce(self, notice: str) -> None:
        self._link.notifier.announce(MoveRejected("rejoin", notice))
