"""The saved room that a session is using: its storage file and its summary."""

import logging
from collections.abc import Iterable
from dataclasses import replace
from pathlib import Path
from typing import NoReturn

from failover import FailoverError
from failover.node.bootstrap.archives import archive_storage, keep_latest
from failover.rooms import codes, saved
from failover.rooms.player.link import Link
from failover.rooms.saved import Summary
from failover.rooms.session.options import RoomOptions
from failover.util.trio_tools import ki_protected


@ki_protected
class SaveSlot:
    """Keeps a room's summary up to date, so that menus can list the room and its codes lead back to it."""

    def __init__(self, path: Path, summary: Summary, link: Link, options: RoomOptions) -> None:
        self.path = path
        self.summary = summary
        """What was last written. If that failed, the next `update` retries it."""
        self._link = link
        self._game_version = options.schema.game.version
        self._has_lobby = options.schema.lobby is not None
        self._constants = options.schema.codec.constants_digest
        self._extension = options.extension
        self._is_deleted = False
        # Write it at once, because the others may need this copy even if it never gets their state.
        self._is_written = saved.write_summary(path, summary)

    def update(self, more_keys: Iterable[str] = ()) -> None:
        """Add what the link has learned to the summary. What it does not know yet stays as it was."""
        if self._is_deleted:
            return
        invitation = self._link.invitation
        summary = self.summary.with_keys(
            *more_keys, codes.key_of(invitation.code), codes.key_of(invitation.ticket)
        )
        summary = replace(summary, ending=self._link.connectivity.ending)
        if invitation.code:
            summary = replace(summary, code=invitation.code)
        if self._link.connectivity.host is not None:
            summary = replace(summary, played_at=None)
        if latest := self._link.publisher.latest:
            players = tuple(each.name for each in latest.room.players if not each.has_left)
            is_over = latest.room.phase == "over" and not self._has_lobby
            summary = replace(summary, version=self._game_version, players=players, is_over=is_over)
            summary = replace(summary, has_peers=latest.room.has_other_computers(self._link.id))
            # The next opening must read the world as this one does, even if the server never saves it again.
            if self._extension.is_from_peer():
                summary = summary.with_constants(self._constants)
            elif summary.constants == self._constants:
                summary = summary.with_constants("")
        if summary != self.summary or not self._is_written:
            self._is_written = saved.write_summary(self.path, summary)
            self.summary = summary

    async def keep_updated(self) -> NoReturn:
        """Call `update` when its inputs change. Most changes are moves, which must not pay for the summary."""
        link = self._link
        saved_inputs = None
        while True:
            latest = link.publisher.latest
            room = (latest.room.players, latest.room.spectators, latest.room.phase) if latest else None
            status = link.connectivity.ending, link.connectivity.host is None
            is_from_peer = latest is None or self._extension.is_from_peer()
            link.publisher.reports_saves = not is_from_peer
            inputs = link.invitation.code, link.invitation.ticket, room, status, is_from_peer
            if inputs != saved_inputs:
                saved_inputs = inputs
                self.update()
            await link.notifier.changed.wait()

    def forget_former_key(self) -> None:
        """Clear `Summary.former_key`."""
        self.summary = replace(self.summary, former_key="")
        self._is_written = saved.write_summary(self.path, self.summary)

    def hide(self) -> None:
        """Remove the room from `saved_rooms`, but keep it for the other players."""
        saved.set_left(self.path, True)

    def archive(self, options: RoomOptions) -> None:
        """Turn the room into a game that was given up, once its member is closed. A failure keeps the room."""
        self.update()
        try:
            archive_storage(options.runtime.storage_at(self.path), self.path, options.surroundings.entropy)
        except FailoverError as error:
            options.runtime.log_problem(
                logging.WARNING, f"keeping the saved game, which cannot be archived: {error}"
            )
        else:
            self.delete()

    def keep_earlier(self, options: RoomOptions, last_index: int) -> None:
        """Once the member is closed, archive the room as it was after a log entry, or keep a rejoin's archive."""
        try:
            if self._link.drops.given_up is not None:
                keep_latest(self.path)
            else:
                source = options.runtime.storage_at(self.path)
                saved.keep_earlier(source, self.path, self.summary, options.surroundings.entropy, last_index)
        except FailoverError as error:
            options.runtime.log_problem(logging.ERROR, f"cannot keep the earlier game: {error}")
        else:
            self.summary = replace(self.summary, reported_drop=last_index + 1)
            self._is_written = saved.write_summary(self.path, self.summary)

    def delete(self) -> None:
        """Delete the room, once its member is closed."""
        saved.delete(self.path)
        self._is_deleted = True
