"""The lobby's short code and tickets: which member offers them, and for how long."""

from __future__ import annotations

from concurrent.futures import Future
from dataclasses import replace
from types import SimpleNamespace
from typing import Any

import pytest

import failover
from demo_game.table.table import Phase, Table
from demo_game.window.member import invitation
from demo_game.window.member.invitation import CODE_VALID_S, Invitation
from tests.ui.scenes import member_id, status_of, table_of

ADA, BJOERN = member_id(0), member_id(1)


class FakeMember:
    """A fake member that issues tickets and short codes. Each short code is different."""

    def __init__(self, member: bytes) -> None:
        self.id, self.is_host, self.codes, self.is_open = member, False, 0, False
        self.tickets: list[bytes] = []
        """The IDs of the open invites, shared by all members at the table."""

    def invite(self, **_: Any) -> Future[str]:
        self.tickets.append(b"%d" % len(self.tickets))
        return done("ticket")

    def invites(self) -> tuple[Any, ...]:
        return tuple(SimpleNamespace(id=each) for each in self.tickets)

    def close_invite(self, invite: bytes) -> None:
        self.tickets.remove(invite)

    def short_code(self, **_: Any) -> Future[str]:
        self.codes, self.is_open = self.codes + 1, True
        return done(f"CODE-{self.codes}")

    def close_short_code(self) -> None:
        self.is_open = False

    def relist(self, title: str) -> None:
        """Ignore the title, which these tests do not check."""


def done(value: str) -> Future[str]:
    future: Future[str] = Future()
    future.set_result(value)
    return future


class Lobby:
    """Two windows at one table."""

    def __init__(self) -> None:
        self.table: Table = replace(table_of(2, 3), phase=Phase.LOBBY, lines=())
        self.members = {member: FakeMember(member) for member in (ADA, BJOERN)}
        self.members[BJOERN].tickets = self.members[ADA].tickets
        journal = SimpleNamespace(write=lambda *_, **__: None)
        self.windows = {member: Invitation("Name", journal, lambda future: future) for member in self.members}
        self.gone: tuple[int, ...] = ()

    def hosted_by(self, host: bytes) -> tuple[str, str]:
        """Poll for a few frames with `host` as the host, and return the codes that the two windows show."""
        status = replace(status_of(self.table, self.gone), host=failover.MemberId(host))
        for member in self.members.values():
            member.is_host = member.id == host
        for _ in range(3):
            for member, window in self.windows.items():
                window.poll(self.members[member], self.table, status, solo=False)
        return self.windows[ADA].code, self.windows[BJOERN].code


def test_short_code_survives_a_host_migration_and_no_second_one_is_created() -> None:
    lobby = Lobby()
    assert lobby.hosted_by(ADA) == ("CODE-1", "")
    assert lobby.hosted_by(BJOERN) == ("CODE-1", "") and lobby.members[ADA].is_open


def test_new_host_creates_a_code_if_the_old_host_is_disconnected() -> None:
    lobby = Lobby()
    lobby.hosted_by(ADA)
    lobby.gone = (0,)
    assert lobby.hosted_by(BJOERN)[1] == "CODE-1"


def test_expiring_code_is_renewed_even_after_a_host_migration(monkeypatch: pytest.MonkeyPatch) -> None:
    lobby = Lobby()
    lobby.hosted_by(ADA)
    later = invitation.time.monotonic() + CODE_VALID_S
    monkeypatch.setattr(invitation, "time", SimpleNamespace(monotonic=lambda: later))
    assert lobby.hosted_by(BJOERN) == ("CODE-2", "")


def test_code_is_closed_when_the_game_starts_and_the_next_lobby_gets_a_new_one() -> None:
    lobby = Lobby()
    lobby.hosted_by(ADA)
    lobby.table = replace(lobby.table, phase=Phase.PLAY)
    assert lobby.hosted_by(BJOERN) == ("", "") and not lobby.members[ADA].is_open
    lobby.table = replace(lobby.table, phase=Phase.LOBBY)
    assert lobby.hosted_by(BJOERN) == ("", "CODE-1")


def test_lobby_tickets_are_revoked_when_the_game_starts_but_later_ones_are_kept() -> None:
    lobby = Lobby()
    lobby.hosted_by(ADA)
    tickets = lobby.members[ADA].tickets
    assert tickets and lobby.windows[ADA].ticket
    lobby.table = replace(lobby.table, phase=Phase.PLAY)
    lobby.hosted_by(ADA)
    assert not tickets and not lobby.windows[ADA].ticket
    tickets.append(b"asked for in the game")
    lobby.hosted_by(BJOERN)
    assert tickets == [b"asked for in the game"]


def test_removing_a_player_renews_the_short_code() -> None:
    lobby = Lobby()
    lobby.hosted_by(ADA)
    for window in lobby.windows.values():
        window.mark_revoked()
    assert lobby.hosted_by(BJOERN) == ("CODE-2", "")
