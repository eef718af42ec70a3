"""Manages the ways to join a game: the ticket, the short code and the listing on the local network."""

from __future__ import annotations

import time
from collections.abc import Callable
from concurrent.futures import Future

import failover
from demo_game.play.journal import Journal
from demo_game.play.session import INVITE_USES
from demo_game.table.table import Phase, Table

CODE_VALID_S = 3_600.0
RENEW_S = 60.0


class Invitation:
    """The ticket and short code that this window has issued so that other players can join.

    A short code works only while the member that issued it is connected. A host migration in the lobby does not
    replace the code, because players may already have shared it. The new host issues a code of its own only after
    all earlier hosts have disconnected.

    Args:
        name: The player's name. It appears in the title under which the game is listed on the local network.
        journal: Records the ticket and code, for tests.
        watched: A function that takes a future, arranges for the window to wake when the future completes, and
            returns the same future.
    """

    def __init__(self, name: str, journal: Journal, watched: Callable[[Future[str]], Future[str]]) -> None:
        self.ticket = ""
        self.code = ""
        self.error = ""
        """A one-line error message if no short code could be created, or "" otherwise."""
        self._name, self._journal, self._watched = name, journal, watched
        self._invited: Future[str] | None = None
        self._coded: Future[str] | None = None
        self._titled = ""
        self._asked_at = 0.0
        self._phase = Phase.OVER
        self._is_revoked = False
        """True if the ticket and code have been revoked and need replacing."""
        self._invites_to_close: set[bytes] = set()
        """The IDs of invites that were issued in the lobby, and must be closed now that the game has started.

        Only the host closes these invites. Every other member keeps the IDs in case it becomes the host.
        """
        self._lobby_hosts: set[failover.MemberId] = set()
        """The current and former hosts of this lobby, excluding any that have disconnected."""

    def request(self, member: failover.MemberThread, table: Table) -> None:
        """Ask `member`, the window's own cluster member, to issue a new ticket and short code."""
        self.error, self._asked_at = "", time.monotonic()
        self._titled = self._title(table)
        self._invited = self._watched(member.invite(uses=INVITE_USES))
        code = member.short_code(uses=INVITE_USES, valid_s=CODE_VALID_S, listed=self._titled)
        self._coded = self._watched(code)

    def close(self, member: failover.MemberThread) -> None:
        """Invalidate the short code, and stop advertising the game on the local network."""
        if self.code:
            member.close_short_code()
            self.code = ""

    def mark_revoked(self) -> None:
        """Mark the ticket and short code as revoked, so that `poll` replaces them.

        Call this after a member has been removed, because a removal revokes all invites.
        """
        self._is_revoked = bool(self.ticket or self.code)

    def poll(
        self, member: failover.MemberThread, table: Table, status: failover.Status | None, *, solo: bool
    ) -> None:
        """Keep the ticket and short code up to date. Call this method regularly.

        Each call stores the ticket or code if a request for one has completed. In the lobby, the method also
        renews the short code before it expires. Finally, it updates the seat count that is advertised on the local
        network.
        """
        self._collect_results()
        self._end_lobby(member, table)
        self._note_host(table, status)
        ends = bool(self.code) and time.monotonic() - self._asked_at > CODE_VALID_S - RENEW_S
        waits = self._coded is not None or bool(self.code or self.error)
        is_first = member.is_host and self._lobby_hosts <= {member.id} and not waits
        if (is_first or ends or self._is_revoked) and table.phase is Phase.LOBBY and not solo:
            self.code, self._is_revoked = "", False
            self.request(member, table)
        if self.code and table.phase is Phase.PLAY:
            self.close(member)
        if self.code and self._titled != self._title(table):
            self._titled = self._title(table)
            member.relist(self._titled)

    def _end_lobby(self, member: failover.MemberThread, table: Table) -> None:
        """Invalidate the lobby's invites once the game has started.

        An invite that is issued during the game is not affected.
        """
        if table.phase is Phase.PLAY and self._phase in (Phase.LOBBY, Phase.REVEAL):
            self.ticket = ""
            self._invites_to_close = {each.id for each in member.invites()}
        self._phase = table.phase
        if self._invites_to_close and member.is_host:
            for invite in self._invites_to_close & {each.id for each in member.invites()}:
                member.close_invite(invite)
            self._invites_to_close.clear()

    def _note_host(self, table: Table, status: failover.Status | None) -> None:
        if status is None:
            return
        there = {each.member for each in status.members if each.is_connected}
        if table.phase is not Phase.LOBBY:
            self._lobby_hosts.clear()
        elif status.host is not None:
            self._lobby_hosts.add(status.host)
        self._lobby_hosts &= there

    def _title(self, table: Table) -> str:
        return f"{self._name[:24]} · {len(table.seats)} of {table.options.players} seats"

    def _collect_results(self) -> None:
        if self._invited is not None and self._invited.done():
            if self._invited.exception() is None:
                self.ticket = self._invited.result()
                self._journal.write("ticket", ticket=self.ticket)
            self._invited = None
        if self._coded is not None and self._coded.done():
            error = self._coded.exception()
            if error is None:
                self.code = self._coded.result()
                self._journal.write("code", code=self.code)
            else:
                self.error = " ".join(str(error).split())
            self._coded = None
