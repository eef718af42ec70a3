"""Any player can have a server replaced."""

import pytest
import trio

from failover import BecomeHost
from failover.hosting import HostUnavailable
from failover.rooms import InvalidMove, MoveRejected
from tests.integration.hosting.support.programs import host_among
from tests.support.waiting import until


@pytest.mark.parametrize("count", [1, 2, 3])
async def test_the_requests_of_all_players_cause_one_restart_on_another_computer(arena, count):
    programs = await arena.gather(count)
    ada = programs[0]
    epoch = ada.epoch
    await ada.save("confirmed")
    ada.save("pending")
    for reply in [each.hosting.restart_server() for each in programs]:
        await reply
    await trio.sleep(20)
    host = await host_among(*programs)
    assert host.epoch != epoch
    assert (host is ada) == (count == 1)
    assert host.world == "pending"
    assert sum(len(each.seen(BecomeHost)) for each in programs) == 2
    assert not any(each.seen(HostUnavailable) for each in programs)


async def test_a_host_that_ignores_the_request_is_named(arena):
    ada, ben = await arena.gather(2)
    ada.hosting._role.link.watch_restarts(lambda requester, term: None)  # as 0.7.0 does
    with pytest.raises(InvalidMove, match="Ada's computer has not restarted the server"):
        await ben.hosting.restart_server()
    await until(lambda: ben.seen(MoveRejected))


async def test_a_paused_game_has_no_server_to_restart(arena):
    ada, ben = await arena.gather(2)
    ada.laptop.turn_wifi_off()
    await until(lambda: ben.choice("alone"))
    with pytest.raises(InvalidMove, match="no host"):
        await ben.hosting.restart_server()
