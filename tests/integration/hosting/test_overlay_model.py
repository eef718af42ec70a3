"""What an overlay shows about a game with its own server."""

import pytest
import trio

from failover import HostChanged, UsageError
from failover.ui import OverlayModel
from tests.integration.hosting.support.programs import host_among
from tests.support.waiting import until


async def test_a_migration_is_one_notice_even_if_an_outage_repeats_its_event(arena):
    ada, ben, cyn, dev = await arena.gather(4)
    await ada.save("world")
    models = {each: OverlayModel(each.hosting) for each in (ben, cyn, dev)}
    await ada.laptop.crash()
    host = await host_among(ben, cyn, dev)
    guest = next(each for each in models if each is not host)
    await trio.sleep(10)
    guest.laptop.turn_wifi_off()
    await trio.sleep(4)
    guest.laptop.turn_wifi_on()
    await until(lambda: [each.name for each in guest.seen(HostChanged)].count(host.hosting.name) > 1, 20)
    notices = [each for each in models[guest].take_notices() if "host" in each or "Ada" in each]
    assert notices == [f"Lost contact with Ada. {host.hosting.name} is now the host."]


async def test_the_owner_kicks_the_right_one_of_two_namesakes(arena, tmp_path, monkeypatch):
    ada, first = await arena.gather(2)
    monkeypatch.setenv("FAILOVER_ROOMS", str(tmp_path / "another computer"))
    second = await arena.open("Ben", ada.hosting.code)
    await trio.sleep(3)
    assert not any(row.kick for row in OverlayModel(first.hosting).state().players)
    state = OverlayModel(ada.hosting).state()
    assert state.lobby_text == ""
    assert [bool(row.kick) for row in state.players] == [False, True, True]
    await state.players[1].kick()
    await until(lambda: first.hosting.is_closed, 20)
    assert not second.hosting.is_closed


async def test_a_program_without_a_server_script_can_have_its_own_address_attribute(arena):
    hosting = (await arena.open("Ada")).hosting
    assert not hasattr(hosting, "address")
    with pytest.raises(UsageError, match="use host_address"):
        _ = hosting.address
    hosting.address = ("192.168.1.5", 5555)
    assert hosting.address == ("192.168.1.5", 5555)
