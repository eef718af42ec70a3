"""The host sees once that a friend was refused, in a room and in a game with its own server."""

from dataclasses import replace

import pytest
import trio

from failover import NotAdmitted, Unreachable
from failover.hosting import open_hosting
from failover.net.tickets import Ticket
from failover.rooms import PlayerRefused, open_room
from failover.rooms.player import link
from failover.ui import OverlayModel
from tests.unit.rooms.support.games import Diary

GAME_ID = "org.example.gold"


@pytest.fixture(params=["hosting", "room"])
def start(request, arena):
    async def start(name, code=None, *, game_id=GAME_ID, version=1, max_players=2):
        if request.param == "hosting":
            arena.party.opener = open_hosting
            return await arena.party.open(game_id, name, code, version=version, max_players=max_players)
        arena.party.opener = open_room
        game = type("Gold", (Diary,), {"id": game_id, "version": version, "max_players": max_players})
        return await arena.party.open(game, name, code)

    return start


async def refusal(start, *arguments, **options):
    with pytest.raises(NotAdmitted) as raised:
        await start(*arguments, **options)
    return str(raised.value)


@pytest.mark.parametrize("invitation", ["code", "ticket"])
@pytest.mark.parametrize("difference", [{"version": 2}, {"game_id": "org.example.other"}, {}])
async def test_the_host_sees_each_refusal_once(start, invitation, difference):
    ada = await start("Ada")
    ben = await start("Ben", ada.room.code)
    model = OverlayModel(ada.room)
    for _ in range(3):
        reason = await refusal(start, "Cyn", getattr(ada.room, invitation), **difference)
    assert (ada.seen(PlayerRefused), ben.seen(PlayerRefused)) == ([PlayerRefused("Cyn", reason)], [])
    assert f'Cyn could not join, and was told: "{reason}"' in model.take_notices()


async def test_a_stranger_causes_no_notice(start):
    ada = await start("Ada")
    other = await start("Eve")
    await other.close()
    forged = replace(Ticket.parse(ada.room.ticket), invite_secret=bytes(32)).text()
    for invitation in (other.room.code, forged):
        with pytest.raises(Unreachable):
            await start("Eve", invitation, version=2)
    assert ada.seen(PlayerRefused) == []


async def test_a_name_stays_text(start, monkeypatch):
    ada = await start("Ada")
    monkeypatch.setattr("failover.rooms.session.arrival._newcomer_name", str)
    await refusal(start, "{name}\x1b[2J\n\u202e", ada.room.ticket, version=2)
    assert [each.name for each in ada.seen(PlayerRefused)] == ["{name}?[2J??"]


async def test_only_the_latest_refusals_are_remembered(start, monkeypatch):
    monkeypatch.setattr(link, "REFUSALS_MAX", 2)
    ada = await start("Ada")
    for name in "ABACA":
        await refusal(start, name, ada.room.ticket, version=2)
        await trio.sleep(1)
    assert [each.name for each in ada.seen(PlayerRefused)] == list("ABCA")
