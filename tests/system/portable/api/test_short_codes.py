"""Short codes and listed games over real sockets."""

import socket
from functools import partial

import pytest
import trio

import failover
from failover.net.lan import lan_sockets
from tests.support.waiting import DEADLINE_S, wait_for
from tests.support.world import Ledger

# Real sockets.


async def test_a_listed_game_over_real_sockets():
    async with (
        failover.open_member(Ledger(), create=True, bind="127.0.0.1", name="Ada") as ada,
        failover.open_member(Ledger(), create=True, bind="127.0.0.1", name="another game") as other,
    ):
        code = await ada.short_code(listed="Ada · 1 of 2 seats")
        await other.short_code()
        with trio.fail_after(DEADLINE_S):
            games = []
            while not games:  # a reply may be late, and other tests may be listing games too
                listed = await failover.listed_games(within_s=0.3, bind="127.0.0.1")
                games = [game for game in listed if game.code == code]
            (game,) = games
            assert game.title == "Ada · 1 of 2 seats" and game.address.startswith("127.0.0.1:")
            async with failover.open_member(Ledger(), ticket=game.code, bind="127.0.0.1", name="Bob") as bob:
                assert {each.name for each in bob.status().members} == {"Ada", "Bob"}


def test_a_listed_game_works_with_start_member():
    with failover.start_member(Ledger(), create=True, bind="127.0.0.1") as ada:
        code = ada.short_code(listed="Ada").result(DEADLINE_S)
        ada.relist("Ada, alone").result(DEADLINE_S)
        list_games = partial(trio.run, partial(failover.listed_games, within_s=0.3))
        wait_for(lambda: ("Ada, alone", code) in {(game.title, game.code) for game in list_games()}, "the listing")
        ada.close_short_code().result(DEADLINE_S)
        with pytest.raises(failover.UsageError):
            ada.relist("Ada").result(DEADLINE_S)


async def test_a_short_code_works_over_real_sockets_on_one_computer():
    async with (
        failover.open_member(Ledger(), create=True, bind="127.0.0.1", name="Ada") as ada,
        failover.open_member(Ledger(), create=True, bind="127.0.0.1", name="another game") as other,
    ):
        await other.short_code()
        code = await ada.short_code()
        with trio.fail_after(DEADLINE_S):
            async with failover.open_member(Ledger(), ticket=code, bind="127.0.0.1", name="Bob") as bob:
                assert {each.name for each in bob.status().members} == {"Ada", "Bob"}


def test_a_short_code_works_with_start_member():
    with failover.start_member(Ledger(), create=True, bind="127.0.0.1") as ada:
        code = ada.short_code().result(DEADLINE_S)
        with failover.start_member(Ledger(), ticket=code, bind="127.0.0.1") as bob:
            assert len(bob.status().result(DEADLINE_S).members) == 2
        ada.close_short_code().result(DEADLINE_S)


async def test_an_occupied_discovery_port_raises_an_error_that_names_it(monkeypatch):
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as other:
        other.bind(("", 0))
        port = other.getsockname()[1]
        monkeypatch.setattr(lan_sockets, "DISCOVERY_PORT", port)  # concurrent tests use the real port
        async with failover.open_member(Ledger(), create=True, bind="127.0.0.1") as ada:
            with pytest.raises(failover.PortInUse, match=str(port)):
                await ada.short_code()
