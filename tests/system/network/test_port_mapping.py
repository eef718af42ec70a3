"""Real members map their ports on miniupnpd, and players in other homes join them with plain tickets."""

import json
import shutil
import signal
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest

from failover.net.tickets import Ticket
from tests.support.paths import ROOT
from tests.support.tiers import long
from tests.support.waiting import wait_for
from tests.system.network.support.homes import Home, Place, Router
from tests.system.network.support.miniupnpd import miniupnpd
from tests.system.network.support.namespaces import ip
from tests.system.support.program import Program

PORT = 7777
PLAYER = """
import dataclasses, json, logging, sys, trio, failover
from failover.net.port_mapping import gateway, mapper
from failover.node.membership import own_address
from tests.support.instrumentation import RELAXED
from tests.support.tally import Tally
from tests.support.waiting import DEADLINE_S

options = json.loads(sys.argv[1])
mapper.RENEW_S = options.pop("renew_s", mapper.RENEW_S)
mapper.RETRY_FIRST_S = own_address.POLL_INTERVAL_S = 0.5
mapper.UNMAP_S = own_address.PORT_MAPPING_WAIT_S = DEADLINE_S  # a busy computer must not cause a timeout
logging.basicConfig(level=logging.INFO, filename=options.pop("log"), format="%(levelname)s %(message)s")
settings = dataclasses.replace(RELAXED, port_mapping=options.pop("port_mapping", False))

async def main():
    async with failover.open_member(Tally(), settings=settings, **options) as member:
        while line := await trio.to_thread.run_sync(sys.stdin.readline, abandon_on_cancel=True):
            if line == "invite\\n":
                print(json.dumps(await member.invite()), flush=True)
            else:
                print(sum(each.is_connected for each in member.status().members), flush=True)
trio.run(main)
"""


class Player(Program):
    """A member in its own process. Closing its standard input closes the member."""

    def __init__(self, place: Place, log: Path, options: dict[str, Any]) -> None:
        self._log = log
        command = [*place.prefix, sys.executable, "-c", PLAYER, json.dumps(options | {"log": str(log)})]
        super().__init__(*command, cwd=ROOT, stderr=None)

    def ask(self, command: str) -> Any:
        self.type(command)
        return json.loads(self.next_line()[0])

    def addresses(self) -> list[str]:
        """Return the member's own addresses in a new ticket."""
        return addresses_in(self.ask("invite"))

    def log(self) -> str:
        return self._log.read_text()


def addresses_in(ticket: str) -> list[str]:
    return [str(address) for address in Ticket.parse(ticket).contacts[0].addresses]


@pytest.fixture
def start(open_homes, require, tmp_path: Path) -> Iterator[Callable[..., Player]]:
    """Return a function that starts a player with the given arguments for `open_member`."""
    require(shutil.which("miniupnpd") is not None, "install the package miniupnpd-nftables")
    with ExitStack() as stack:

        def start_player(place: Place, **options: Any) -> Player:
            return stack.enter_context(Player(place, tmp_path / f"{place.namespace}.log", options))

        yield start_player


@pytest.mark.parametrize("protocol", ["UPnP", *long("PCP", "NAT-PMP")])
def test_a_mapping_admits_a_player_from_another_home_is_renewed_and_is_removed(
    open_homes, start, tmp_path, protocol
):
    # Both NATs are symmetric, so only the mapping can let the guest in.
    here, there = open_homes(Router.RANDOM, Router.RANDOM).members
    with miniupnpd(here.home, tmp_path, protocol) as router:
        host = start(here, create=True, port=PORT, port_mapping=True, renew_s=0.5)
        ticket = host.ask("invite")
        assert addresses_in(ticket)[:2] == [f"{here.home.public}:{PORT}", f"{here.address}:{PORT}"]
        assert router.forwarded() == {PORT: f"{here.address}:{PORT}"}
        guest = start(there, ticket=ticket)
        wait_for(lambda: guest.ask("count") == 2, "the guest to connect")

        first_expiry = wait_for(router.expires_at, "a finite lease")
        wait_for(lambda: router.expires_at() > first_expiry, "a renewal")
        assert f"forwards {here.home.public}:{PORT} to this member ({protocol})" in host.log()

        router.stop()
        assert router.forwarded() == {}
        router.start()
        wait_for(router.forwarded, "a new mapping after the router's restart")

        assert guest.finish() == 0
        assert host.finish() == 0
        assert router.forwarded() == {}


@pytest.mark.long
@pytest.mark.parametrize("protocol", ["UPnP", "PCP", "NAT-PMP"])
def test_two_members_with_the_same_port_in_one_home_get_separate_mappings(open_homes, start, tmp_path, protocol):
    first, second = open_homes(Home(Router.CONE, members=2)).members
    with miniupnpd(first.home, tmp_path, protocol) as router:
        players, ports = [], []
        for place in (first, second):
            players.append(start(place, create=True, port=PORT, port_mapping=True))
            ports.append(int(players[-1].addresses()[0].removeprefix(f"{place.home.public}:")))
        assert router.forwarded() == {ports[0]: f"{first.address}:{PORT}", ports[1]: f"{second.address}:{PORT}"}
        assert players[1].finish() == 0
        assert router.forwarded() == {ports[0]: f"{first.address}:{PORT}"}


def test_ctrl_c_removes_the_mapping(open_homes, start, tmp_path):
    [here] = open_homes(Router.CONE).members
    with miniupnpd(here.home, tmp_path) as router:
        host = start(here, create=True, port_mapping=True)
        host.ask("invite")
        assert len(router.forwarded()) == 1
        host.send_signal(signal.SIGINT)
        wait_for(lambda: not router.forwarded(), "the mapping to be removed")


def test_a_member_that_restarts_after_a_crash_gets_its_public_port_back(open_homes, start, tmp_path):
    [here] = open_homes(Router.CONE).members
    with miniupnpd(here.home, tmp_path):
        for _ in range(2):
            host = start(here, create=True, port=PORT, port_mapping=True)
            assert host.addresses()[0] == f"{here.home.public}:{PORT}"
            host.kill()


def test_a_member_maps_its_port_again_on_a_new_network(open_homes, start, tmp_path):
    homes = open_homes(Router.CONE, Router.CONE)
    laptop, neighbor = homes.members
    with miniupnpd(laptop.home, tmp_path, "PCP"), miniupnpd(neighbor.home, tmp_path, "UPnP") as router:
        host = start(laptop, create=True, port=PORT, port_mapping=True, renew_s=3600)
        assert host.addresses()[0] == f"{laptop.home.public}:{PORT}"
        homes.move(laptop, neighbor.home)
        wait_for(lambda: host.addresses()[0] == f"{neighbor.home.public}:{PORT}", host.log)
        assert router.forwarded() == {PORT: f"{laptop.address}:{PORT}"}


# miniupnpd's PCP error for this case is a generic one, so the diagnosis comes from the other two protocols.
@pytest.mark.parametrize("protocol", [None, *long("NAT-PMP", "UPnP")])
def test_a_router_behind_a_carrier_grade_nat_is_not_published(open_homes, start, tmp_path, protocol):
    [here] = open_homes(Router.CONE).members
    ip(here.home.namespace, "addr flush dev wan", "addr add 100.64.0.7/24 dev wan")
    with miniupnpd(here.home, tmp_path, protocol) as router:
        host = start(here, create=True, port=PORT, port_mapping=True)
        assert host.addresses()[:2] == [f"{here.address}:{PORT}", f"[{here.address6}]:{PORT}"]
        [warning] = [line for line in host.log().splitlines() if "port mapping" in line]
        assert warning.startswith("WARNING") and "double NAT" in warning and "use a relay" in warning
        assert router.forwarded() == {}


def test_a_member_maps_nothing_by_default(open_homes, start, tmp_path):
    [here] = open_homes(Router.CONE).members
    with miniupnpd(here.home, tmp_path) as router:
        assert start(here, create=True, port=PORT).addresses()[0] == f"{here.address}:{PORT}"
        assert router.forwarded() == {}
        assert here.address not in router.log()
