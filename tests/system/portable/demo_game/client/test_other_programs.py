"""What a Hexhold table does with members that are not Hexhold players: other games and witnesses."""

from pathlib import Path

import pytest
import trio

import failover
from demo_game.client.client import Client
from demo_game.client.config import SessionConfig
from demo_game.play.host_function import Pace, server
from demo_game.table.machine import Hexhold
from failover.state.state_machine import WitnessMachine
from tests.support.waiting import DEADLINE_S, wait_for
from tests.support.world import Air, Ledger, World


class Counter(Ledger):
    """Another game, whose rules happen to have the same version numbers as Hexhold's."""

    version, oldest_version = Hexhold.version, Hexhold.oldest_version


@pytest.mark.virtual_time
async def test_another_game_cannot_join_a_table(nursery: trio.Nursery) -> None:
    world = World(nursery, Air())
    ada = await world.open(machine=Hexhold(), serve=server(Pace()), create=True, name="Ada")
    ticket = await ada.member.invite()
    with pytest.raises(failover.NotAdmitted, match=r"different game \(org.failover.hexhold\)"):
        await world.open(machine=Counter(), ticket=ticket, name="counter")
    await world.open(machine=Hexhold(), serve=server(Pace()), ticket=ticket, name="Ben")
    assert [each.name for each in ada.member.members] == ["Ada", "Ben"]


def test_the_client_reports_that_the_witness_has_disconnected(tmp_path: Path) -> None:
    with failover.start_member(Hexhold(), serve=server(Pace()), create=True, bind="127.0.0.1") as ada:
        ticket = ada.invite(uses=2).result(DEADLINE_S)
        client = Client(SessionConfig("Ben", tmp_path, ticket=ticket, bind="127.0.0.1"), lambda: None)
        try:
            wait_for(lambda: client.is_open)
            with failover.start_member(WitnessMachine(), ticket=ticket, name="Pi", bind="127.0.0.1"):
                wait_for(lambda: [each.is_connected for each in client._member.members] == 3 * [True])
            toast = "Pi disconnected. A two-player game now pauses if a computer is lost."
            wait_for(lambda: client.poll() and toast in client.notices)
        finally:
            client.close()
            client.wait_closed()
