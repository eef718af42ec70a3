"""How other players find a Hexhold table, and for how long its invitation lasts."""

from typing import Any

import pytest

import failover
from demo_game.client.client import Client
from demo_game.client.config import SessionConfig
from demo_game.rules.bots import Skill
from demo_game.table.commands import AddBot, Start
from demo_game.window.data.browser import Browser
from tests.support.waiting import wait_for


@pytest.mark.parametrize("is_listed", [False, True])
def test_only_the_ticket_of_an_unlisted_game_lasts_after_the_start(is_listed, tmp_path):
    config = SessionConfig("Ada", tmp_path, create=True, bind="127.0.0.1", is_listed=is_listed)
    client = Client(config, lambda: None)
    try:
        wait_for(lambda: (client.poll(), client.is_idle and client.code)[1], "a code")
        title = f"Ada · 1 of {client.table.options.players} seats" if is_listed else ""
        wait_for(lambda: client._member.invitation.title == title, "the listing")
        for command in (lambda: AddBot(Skill.EASY), client.ready, Start):
            client.ask(command())
            wait_for(lambda: (client.poll(), client.is_idle)[1], "a reply")
        wait_for(lambda: len(client._member.invites()) == (0 if is_listed else 1), "the code's invite to close")
        assert not client.code and bool(client.ticket) is not is_listed
    finally:
        client.close()
        client.wait_closed()


def test_the_menu_searches_for_hexhold_tables(monkeypatch: pytest.MonkeyPatch) -> None:
    searches: list[dict[str, Any]] = []

    async def listed_games(**options: Any) -> tuple[()]:
        searches.append(options)
        return ()

    monkeypatch.setattr(failover, "listed_games", listed_games)
    browser = Browser(lambda: None)
    browser.start()
    wait_for(lambda: searches, "a search")
    browser.stop()
    assert searches[0]["application_id"] == "org.failover.hexhold"
