"""The lobby's short code and tickets: which member offers them, and for how long."""

from __future__ import annotations

from concurrent.futures import Future
from dataclasses import dataclass, field, replace
from types import SimpleNamespace
from typing import Any

import pytest

import failover
from demo_game.table.table import Phase, Table
from demo_game.window.member.browser import Browser
from demo_game.window.member.invitation import Invitation
from tests.support.waiting import wait_for
from tests.ui.scenes import table_of

ADA, BJOERN = "Ada", "Björn"


@dataclass
class Cluster:
    """The invites and the short code that all members share. Each short code is different."""

    host: str = ADA
    invitation: failover.Invitation | None = None
    tickets: list[bytes] = field(default_factory=list)
    """The IDs of the open invites."""
    codes: int = 0
    relists: int = 0
    refusal: Exception | None = None


class FakeMember:
    """A fake member that acts on a `Cluster`."""

    def __init__(self, name: str, cluster: Cluster) -> None:
        self.name, self.cluster = name, cluster

    @property
    def is_host(self) -> bool:
        return self.cluster.host == self.name

    @property
    def invitation(self) -> failover.Invitation | None:
        return self.cluster.invitation

    def invite(self, **_: Any) -> Future[str]:
        self.cluster.tickets.append(b"%d" % len(self.cluster.tickets))
        return done("ticket")

    def invites(self) -> tuple[Any, ...]:
        return tuple(SimpleNamespace(id=each) for each in self.cluster.tickets)

    def close_invite(self, invite: bytes) -> None:
        self.cluster.tickets.remove(invite)

    def short_code(self, *, listed: str, **_: Any) -> Future[str]:
        if self.cluster.refusal is not None:
            return done(self.cluster.refusal)
        self.cluster.codes += 1
        self.cluster.invitation = failover.Invitation(f"CODE-{self.cluster.codes}", self.invite().result(), listed)
        return done(self.cluster.invitation.code)

    def close_short_code(self) -> None:
        if self.is_host:
            self.cluster.invitation = None

    def relist(self, title: str) -> None:
        assert self.is_host and self.cluster.invitation is not None
        self.cluster.relists += 1
        self.cluster.invitation = replace(self.cluster.invitation, title=title.replace("ö", ""))  # as if sanitized


def done(outcome: str | Exception) -> Future[str]:
    future: Future[str] = Future()
    if isinstance(outcome, Exception):
        future.set_exception(outcome)
    else:
        future.set_result(outcome)
    return future


class Lobby:
    """Two windows at one table."""

    def __init__(self) -> None:
        self.table: Table = replace(table_of(2, 3), phase=Phase.LOBBY, lines=())
        self.cluster = Cluster()
        journal = SimpleNamespace(write=lambda *_, **__: None)
        self.windows = {name: Invitation(name, journal, lambda future: future) for name in (ADA, BJOERN)}

    def hosted_by(self, host: str) -> tuple[str, str]:
        """Poll for a few frames with `host` as the host, and return the codes that the two windows show."""
        self.cluster.host = host
        for _ in range(5):
            for name, window in self.windows.items():
                window.poll(FakeMember(name, self.cluster), self.table, solo=False)
        return self.windows[ADA].code, self.windows[BJOERN].code


def test_short_code_survives_a_host_migration_and_no_second_one_is_created() -> None:
    lobby = Lobby()
    assert lobby.hosted_by(ADA) == lobby.hosted_by(BJOERN) == ("CODE-1", "CODE-1")
    assert lobby.windows[ADA].ticket == lobby.windows[BJOERN].ticket == "ticket"


def test_the_current_host_keeps_the_listing_up_to_date() -> None:
    lobby = Lobby()
    lobby.hosted_by(ADA)
    assert lobby.cluster.invitation.title.startswith("Ada · 2 of")
    lobby.table = replace(lobby.table, seats=lobby.table.seats[:1])
    lobby.hosted_by(BJOERN)
    assert lobby.cluster.invitation.title.startswith("Bjrn · 1 of") and lobby.cluster.relists <= 2


def test_an_unlisted_code_from_a_terminal_stays_unlisted() -> None:
    lobby = Lobby()
    lobby.cluster.invitation = failover.Invitation("SECRET", "ticket", "")
    assert lobby.hosted_by(ADA) == ("SECRET", "SECRET") and not lobby.cluster.relists


def test_the_host_replaces_a_code_that_has_expired_or_was_revoked() -> None:
    lobby = Lobby()
    lobby.hosted_by(ADA)
    lobby.cluster.invitation = None
    assert lobby.hosted_by(BJOERN) == ("CODE-2", "CODE-2")


def test_code_is_closed_when_the_game_starts_and_the_next_lobby_gets_a_new_one() -> None:
    lobby = Lobby()
    lobby.hosted_by(ADA)
    lobby.table = replace(lobby.table, phase=Phase.PLAY)
    assert lobby.hosted_by(BJOERN) == ("", "") and lobby.cluster.invitation is None
    lobby.table = replace(lobby.table, phase=Phase.LOBBY)
    assert lobby.hosted_by(BJOERN) == ("CODE-2", "CODE-2")


def test_lobby_tickets_are_revoked_when_the_game_starts_but_later_ones_are_kept() -> None:
    lobby = Lobby()
    lobby.hosted_by(ADA)
    tickets = lobby.cluster.tickets
    assert tickets and lobby.windows[ADA].ticket
    lobby.table = replace(lobby.table, phase=Phase.PLAY)
    lobby.hosted_by(ADA)
    assert not tickets and not lobby.windows[ADA].ticket
    tickets.append(b"asked for in the game")
    lobby.cluster.invitation = failover.Invitation("LATE", "ticket", "")
    assert lobby.hosted_by(BJOERN) == ("LATE", "LATE")
    assert tickets == [b"asked for in the game"]


def test_a_ticket_is_shown_if_no_code_can_be_opened_and_is_replaced_after_a_removal() -> None:
    lobby = Lobby()
    lobby.cluster.refusal = failover.PortInUse("the port is taken")
    for _ in range(2):
        assert lobby.hosted_by(ADA) == ("", "") and len(lobby.cluster.tickets) == 1
        assert (lobby.windows[ADA].ticket, lobby.windows[ADA].error) == ("ticket", "The port is taken.")
        lobby.cluster.tickets.clear()


def test_the_menu_searches_for_hexhold_tables_including_those_of_earlier_releases(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    searches: list[dict[str, Any]] = []

    async def listed_games(**options: Any) -> tuple[()]:
        searches.append(options)
        return ()

    monkeypatch.setattr(failover, "listed_games", listed_games)
    browser = Browser(lambda: None)
    browser.start()
    wait_for(lambda: searches, "a search")
    browser.stop()
    assert searches[0]["application_id"] == "org.failover.hexhold" and searches[0]["include_legacy"]
