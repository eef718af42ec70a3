"""Tests joining by short code and listing games, on an in-memory LAN and over real sockets."""

import logging
import socket

import pytest
import trio

import failover
from failover.net.addresses import Address
from failover.net.lan.lan_sockets import UdpLanSockets
from failover.net.lan.short_code_exchange import LISTED
from failover.net.lan.short_code_server import CodeServer
from tests.support.memory_lan import MemoryLanSockets, listed
from tests.support.waiting import until
from tests.support.world import Air, World


async def test_removing_a_member_closes_the_short_code_along_with_its_invite(lan, caplog):
    """Otherwise the code would hand out a ticket that no longer works."""
    async with trio.open_nursery() as nursery:
        world = World(nursery, Air())
        ada = await world.open(create=True)
        bob = await world.open(ticket=await ada.member.invite())
        code = await ada.member.short_code()
        await ada.member.remove(bob.member.id)
        with pytest.raises(failover.Unreachable, match="no game on this network has"):
            await world.open(ticket=code)
        assert [record.getMessage() for record in caplog.records if "its invite was closed" in record.getMessage()]
        assert not any(end.is_open for end in lan.ends.values())
        nursery.cancel_scope.cancel()


async def test_a_short_code_admits_one_member_like_a_ticket(lan):
    async with trio.open_nursery() as nursery:
        world = World(nursery, Air())
        ada = await world.open(create=True)
        code = await ada.member.short_code()
        assert len(code) == 9 and code[4] == "-"
        bob = await world.open(ticket=code.lower().replace("-", " "))
        assert len(bob.member.status().members) == 2
        with pytest.raises(failover.Unreachable, match="no game on this network has"):
            await world.open(ticket=code)
        await trio.sleep(30)
        assert not any(end.is_open for end in lan.ends.values()), "the socket must close with the code"
        nursery.cancel_scope.cancel()


async def test_any_member_may_open_a_short_code_with_several_uses(lan):
    async with trio.open_nursery() as nursery:
        world = World(nursery, Air())
        players = await world.cluster(2)
        code = await players[1].member.short_code(uses=3)
        for _ in range(3):
            players.append(await world.open(ticket=code))
        await until(lambda: len(players[0].member.status().members) == 5)
        nursery.cancel_scope.cancel()


async def test_the_error_for_a_lost_reply_mentions_the_local_firewall_and_tickets(lan, monkeypatch):
    send = MemoryLanSockets.send

    def lost_if_from_the_giver(self: MemoryLanSockets, data: bytes, address: Address) -> None:
        if not self.hears_calls:
            send(self, data, address)

    monkeypatch.setattr(MemoryLanSockets, "send", lost_if_from_the_giver)
    async with trio.open_nursery() as nursery:
        world = World(nursery, Air())
        ada = await world.open(create=True)
        code, ticket = await ada.member.short_code(), await ada.member.invite()
        with pytest.raises(
            failover.Unreachable, match=r"if this computer runs a stateful firewall, ask for a ticket instead"
        ):
            await world.open(ticket=code)
        await world.open(ticket=ticket)
        nursery.cancel_scope.cancel()


@pytest.mark.parametrize(
    ("ignored", "message"), [("_seek", "too busy to respond; try again"), ("_confirm", "may be busy, so try")]
)
async def test_the_error_for_a_busy_game_suggests_trying_again(lan, monkeypatch, ignored, message):
    async with trio.open_nursery() as nursery:
        world = World(nursery, Air())
        code = await (await world.open(create=True)).member.short_code()
        with monkeypatch.context() as busy:
            busy.setattr(CodeServer, ignored, lambda *_: None)
            with pytest.raises(failover.Unreachable, match=message) as raised:
                await world.open(ticket=code)
        assert "mistyped" not in str(raised.value)
        await world.open(ticket=code)
        nursery.cancel_scope.cancel()


async def test_a_wrong_short_code_raises_a_clear_error(lan):
    async with trio.open_nursery() as nursery:
        world = World(nursery, Air())
        ada = await world.open(create=True)
        code = await ada.member.short_code()
        other = ("0" if code[0] != "0" else "1") + code[1:]
        with trio.fail_after(3), pytest.raises(failover.Unreachable, match="check it for typos"):
            await world.open(ticket=other)
        with pytest.raises(failover.BadTicket, match="8 letters and digits"):
            await world.open(ticket="K7QF-3MD")
        assert ada.member.status().dropped["code: confirm: wrong code"] == 1
        await world.open(ticket=code)
        nursery.cancel_scope.cancel()


async def test_a_short_code_ends_on_close_replacement_expiry_or_member_shutdown(lan):
    async with trio.open_nursery() as nursery:
        world = World(nursery, Air())
        ada = await world.open(create=True)
        codes = [await ada.member.short_code(), await ada.member.short_code(valid_s=60)]
        await until(lambda: sum(end.is_open for end in lan.ends.values()) == 1)
        with pytest.raises(failover.Unreachable):
            await world.open(ticket=codes[0])
        await trio.sleep(61)
        codes.append(await ada.member.short_code())
        ada.member.close_short_code()
        for code in codes[1:]:
            with pytest.raises(failover.Unreachable):
                await world.open(ticket=code)
        await ada.member.short_code()
        await ada.close()
        assert not any(end.is_open for end in lan.ends.values())
        for wrong in ({"uses": 0}, {"uses": 65}, {"valid_s": 0}, {"valid_s": 1e9}):
            with pytest.raises(failover.UsageError):
                await ada.member.short_code(**wrong)
        nursery.cancel_scope.cancel()


async def test_an_existing_member_resumes_even_if_its_short_code_is_used_up(lan):
    async with trio.open_nursery() as nursery:
        world, storage = World(nursery, Air()), failover.MemoryStorage()
        ada = await world.open(create=True)
        code = await ada.member.short_code()
        bob = await world.open(ticket=code, storage=storage)
        await bob.close()
        again = await world.open(ticket=code, storage=storage)
        assert again.member.id == bob.member.id
        nursery.cancel_scope.cancel()


async def test_secrets_never_appear_in_logs_announcements_or_reprs(lan, caplog):
    """See croc CVE-2023-43617, -43618 and -43621: secrets that leak in announcements, on the command line or by
    being too short.
    """
    caplog.set_level(logging.DEBUG)
    async with trio.open_nursery() as nursery:
        world = World(nursery, Air())
        ada = await world.open(create=True)
        ticket = await ada.member.invite()
        code = await ada.member.short_code()
        bob = await world.open(ticket=code)
        with pytest.raises(failover.Unreachable) as refused:
            await world.open(ticket=code)
        shown = [caplog.text, repr(ada.member), repr(bob.member.status()), str(refused.value)]
        shown += [repr(each) for each in ada.events() + bob.events()]
        nursery.cancel_scope.cancel()
    letters = code.replace("-", "")
    for secret in (code, letters, letters.lower(), ticket[10:40]):
        assert not any(secret in text for text in shown)
        assert not any(secret.encode() in data for data in lan.said)
    assert len(lan.said) > 6


# Listed games.


async def test_a_listed_game_can_be_discovered_and_joined(lan):
    async with trio.open_nursery() as nursery:
        world = World(nursery, Air())
        ada, eve = await world.open(create=True), await world.open(create=True)
        codes = [await ada.member.short_code(listed="Ada\x07  plays", uses=2)]
        codes.append(await eve.member.short_code(listed="Eve · 1 of 4"))
        began = trio.current_time()
        assert await listed(lan) == [("Ada plays", codes[0]), ("Eve · 1 of 4", codes[1])]
        assert trio.current_time() - began == pytest.approx(1.0)
        bob = await world.open(ticket=(await listed(lan))[0][1])
        assert len(bob.member.status().members) == 2
        await world.open(ticket=codes[0])
        assert await listed(lan) == [("Eve · 1 of 4", codes[1])], "a used-up code must not be listed"
        ada.member.relist("Ada · 4 of 4")  # a no-op: the game need not know that the code was just used up
        eve.member.close_short_code()
        assert await listed(lan) == []
        nursery.cancel_scope.cancel()


async def test_a_code_without_a_title_is_not_listed(lan):
    async with trio.open_nursery() as nursery:
        world = World(nursery, Air())
        ada = await world.open(create=True)
        code = await ada.member.short_code()
        assert await listed(lan) == []
        assert not [data for data in lan.said if data[4] == LISTED or code.encode() in data]
        assert ada.member.status().dropped["code: list: not listed"] == 3
        nursery.cancel_scope.cancel()


async def test_relist_changes_the_title_only_while_a_code_is_listed(lan):
    async with trio.open_nursery() as nursery:
        world = World(nursery, Air())
        ada = await world.open(create=True)
        with pytest.raises(failover.UsageError, match="no short code is listed"):
            ada.member.relist("Ada")
        code = await ada.member.short_code(listed="Ada · 1 of 4 seats")
        ada.member.relist("Ada\u202e · 2 of 4 seats")
        assert await listed(lan) == [("Ada · 2 of 4 seats", code)]
        for wrong in ("", " \u200b", "ä" * 49):
            with pytest.raises(failover.UsageError, match="1 to 96 bytes"):
                ada.member.relist(wrong)
        assert await listed(lan) == [("Ada · 2 of 4 seats", code)]
        ada.member.close_short_code()
        with pytest.raises(failover.UsageError, match="no short code is listed"):
            ada.member.relist("Ada")
        await ada.member.short_code()
        with pytest.raises(failover.UsageError, match="no short code is listed"):
            ada.member.relist("Ada")
        await ada.close()
        with pytest.raises(failover.Closed):
            ada.member.relist("Ada")
        nursery.cancel_scope.cancel()


async def test_an_invalid_title_or_duration_raises_and_changes_nothing(lan):
    async with trio.open_nursery() as nursery:
        world = World(nursery, Air())
        ada = await world.open(create=True)
        code = await ada.member.short_code(listed="ä" * 48)
        for wrong in ("ä" * 48 + "b", "\u200b", "\x00\ud800"):
            with pytest.raises(failover.UsageError, match="1 to 96 bytes"):
                await ada.member.short_code(listed=wrong)
        assert await listed(lan) == [("ä" * 48, code)], "the previous code must stay open"
        for within_s in (0.0, -1.0, 61.0, float("nan")):
            with pytest.raises(failover.UsageError, match=r"0\.1 to 60 seconds"):
                await failover.listed_games(within_s=within_s)
        nursery.cancel_scope.cancel()


async def test_removing_a_member_ends_the_listing_along_with_its_invite(lan):
    async with trio.open_nursery() as nursery:
        world = World(nursery, Air())
        ada = await world.open(create=True)
        bob = await world.open(ticket=await ada.member.invite())
        await ada.member.short_code(listed="Ada")
        await ada.member.remove(bob.member.id)
        assert await listed(lan) == []
        nursery.cancel_scope.cancel()


async def test_listed_games_closes_its_socket_even_when_cancelled(lan):
    with trio.move_on_after(0.3) as cancelled:
        await listed(lan)
    assert cancelled.cancelled_caught
    await listed(lan)
    assert len(lan.ends) == 2 and not any(end.is_open for end in lan.ends.values())


async def test_a_flood_of_replies_does_not_prolong_listed_games(lan):
    """Replies arrive endlessly, faster than they can be read."""
    async with trio.open_nursery() as nursery:

        class Flood(MemoryLanSockets):
            def receive_nowait(self):
                return b"x" * 136, Address("10.0.9.99", 9)

            async def wait_readable(self) -> None:
                await trio.sleep(0.001)

        lan.open = lambda bind, *, hears_calls: Flood(lan, Address("10.0.9.1", 1), hears_calls)
        with trio.fail_after(1.1):
            assert await listed(lan) == []
        nursery.cancel_scope.cancel()


async def test_discovery_datagrams_do_not_leave_the_lan():
    sockets = UdpLanSockets("127.0.0.1", hears_calls=True)
    try:
        for each in sockets._sockets:
            assert each.getsockopt(socket.IPPROTO_IP, socket.IP_TTL) == 1
            assert each.getsockopt(socket.IPPROTO_IP, socket.IP_MULTICAST_TTL) == 1
        sockets.send(b"x" * 70_000, Address("127.0.0.1", 9))  # send errors are counted, not raised
        sockets.send(b"x", Address("203.0.113.1", 0))
        assert sum(sockets.counters.values()) >= 1
    finally:
        sockets.close()
        sockets.close()
