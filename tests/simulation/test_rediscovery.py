"""Scenarios in which members change addresses while disconnected, and find each other through mDNS or DNS."""

from dataclasses import replace

import pytest

from failover.errors import Unreachable
from failover.ids import MemberId
from failover.net.addresses import Address
from failover.net.host_names import HostName
from failover.net.lan.announcements import announcement
from failover.net.tickets import Contact, Ticket
from failover.node.discovery.dns_cache import REFRESH_INTERVAL_S
from failover.node.discovery.lan_search import LINGER_S as LEAVES_AFTER_S
from failover.node.discovery.lan_search import MISSING_S
from failover.state.log_records import MemberInfo
from failover.testing.simulation.cluster import SimulatedCluster
from failover.testing.simulation.computer import Computer
from failover.testing.simulation.simulated_lan import SimulatedLan
from tests.simulation.support.scenarios import CALM_S, ask, play, quiet


def world_with_lan(seed: int) -> SimulatedCluster:
    world = SimulatedCluster(seed, quiet())
    world.lan = SimulatedLan(world.network)
    return world


def all_move(world: SimulatedCluster, computers: list[Computer]) -> None:
    """Close every member, then restart each one at a new address."""
    for computer in computers:
        computer.process.close()
    world.run(3.0)
    for computer in computers:
        assert computer.process is None
        computer.address = world.network.new_address()
        computer.start()


def has_host(world: SimulatedCluster) -> bool:
    """Return whether there is a host that all members follow. The one that closed last can host alone."""
    host = world.observer.host()
    return host is not None and all(
        each.is_open and each.process.node.engine._core.leader == host.computer.member for each in world.computers
    )


@pytest.mark.parametrize("players", [2, 3])
def test_members_that_all_moved_find_each_other_on_the_lan(players):
    with world_with_lan(1) as world:
        computers = play(world, players)
        assert world.lan.posted == 0, "nothing is announced on the LAN while all members are connected"
        all_move(world, computers)
        took_s = world.run_until(lambda: has_host(world), 20.0)
        assert took_s < MISSING_S + 4.0
        world.run(LEAVES_AFTER_S + 8.0)
        assert not world.lan.boards, "mDNS must stop once no member is missing"
        assert all(computer.is_open for computer in computers)


def test_members_that_all_moved_cannot_reconnect_without_lan_discovery():
    with SimulatedCluster(1, quiet()) as world:
        all_move(world, play(world, 2))
        world.run(40.0)
        assert not has_host(world)


def test_a_member_that_restarts_at_a_new_address_finds_others_that_also_moved():
    with world_with_lan(2) as world:
        computers = play(world, 3)
        mover, others = computers[2], computers[:2]
        mover.process.close()
        world.run(2.0)
        for other in others:  # the others move too, one at a time, to addresses that the mover does not know
            other.process.close()
            world.run(0.5)
            other.address = world.network.new_address()
            other.start()
            world.run(CALM_S)
        mover.address = world.network.new_address()
        mover.start()
        world.run_until(lambda: mover.is_open and has_host(world), 10.0)
        world.run_until(lambda: len(heard_by(mover)) == 2, 10.0)


def heard_by(computer: Computer) -> list[MemberId]:
    node = computer.process.node
    return (
        [] if node is None else [each for each in node.directory.members if node.engine._peers.is_connected(each)]
    )


def test_forged_announcements_cannot_make_a_member_flood_a_victim():
    """An attacker with a leaked ticket announces a victim's address for the missing member four times a second."""
    with world_with_lan(3) as world:
        computers = play(world, 2)
        one, other = computers
        entry_key = one.process.node.engine._peers.secrets[0].entry_key
        missing = other.member
        other.process.close()
        world.run(1.0)
        victims = [Address(f"10.9.{number}.1", 7777) for number in range(160)]
        hits: dict[Address, int] = {}
        carry = world.network.carry

        def watched(data, sender, target):
            if target in victims:
                hits[target] = hits.get(target, 0) + 1
            carry(data, sender, target)

        world.network.carry = watched
        eve = world.lan.open_for(99)("", bytes)
        for number, victim in enumerate(victims):
            eve.post({"f": announcement(entry_key, missing, [victim], number.to_bytes(16, "big"))})
            world.run(0.25)
        assert 0 < sum(hits.values()) <= 80, (
            "160 announcements in 40 s must cause at most two datagrams per second"
        )
        assert max(hits.values()) <= 3
        assert one.process.node.lan_search.dropped.get("announcement: too many", 0) == 0
        other.address = world.network.new_address()
        other.start()
        world.run_until(lambda: len(heard_by(one)) == 1, 20.0)


# Configured addresses and DNS names.


def put_up(world: SimulatedCluster, players: int, given: list[str]) -> list[Computer]:
    """Start a cluster like `play`, with `given` as the first computer's advertised addresses."""
    computers = [world.add_computer() for _ in range(players)]
    computers[0].advertised_addresses = tuple(given)
    world.create_cluster()
    world.join_computers(computers[1:])
    world.run(CALM_S)
    return computers


def test_a_ticket_with_a_dns_name_still_works_after_the_address_changes():
    with SimulatedCluster(4, quiet()) as world:
        first = world.add_computer()
        first.advertised_addresses = (f"game.example.org:{first.address.port}",)
        world.names["game.example.org"] = [first.address.ip]
        world.create_cluster()
        ticket = ask(first, lambda member: member.invite(uses=4, expires_s=0))
        world.run(1.0)
        first.process.close()
        world.run(3.0)
        first.address = world.network.new_address()
        first.start()
        world.run_until(lambda: has_host(world), 10.0)
        world.names["game.example.org"] = ["10.99.0.1", first.address.ip, "224.0.0.1"]
        newcomer = world.add_computer()
        newcomer.ticket = ticket[0]
        newcomer.start()
        world.run_until(lambda: newcomer.is_open, 10.0)


def test_a_member_that_moved_is_found_through_its_updated_dns_name():
    with SimulatedCluster(5, quiet()) as world:
        world.names["game.example.org"] = ["10.0.0.1"]
        computers = put_up(world, 2, ["game.example.org:50000"])
        assert world.dns_lookups["game.example.org"] == 1, (
            "only the joiner resolves the name while all are connected"
        )
        all_move(world, computers)
        world.names["game.example.org"] = ["10.77.0.9", computers[0].address.ip]
        took_s = world.run_until(lambda: len(heard_by(computers[1])) == 1, 60.0)
        assert took_s < REFRESH_INTERVAL_S + 10.0
        asked = world.dns_lookups["game.example.org"]
        world.run(2 * REFRESH_INTERVAL_S)
        assert world.dns_lookups["game.example.org"] == asked


def test_an_unresolvable_name_is_logged_once_and_other_addresses_still_work(caplog):
    with SimulatedCluster(6, quiet()) as world:
        computers = put_up(world, 2, ["nowhere.example.org:7777", "10.0.0.1:50000"])
        assert has_host(world) and len(heard_by(computers[1])) == 1
        computers[0].process.close()
        world.run(3.5 * REFRESH_INTERVAL_S)
        assert 4 <= world.dns_lookups["nowhere.example.org"] <= 6
        lines = [record.getMessage() for record in caplog.records if "nowhere.example.org" in record.getMessage()]
        assert len(lines) == 2, "expected one warning while joining and one as a member"


def test_a_ticket_with_only_unresolvable_names_raises_unreachable_with_the_name():
    with SimulatedCluster(7, quiet()) as world:
        computers = [world.add_computer()]
        world.create_cluster()
        ticket = ask(computers[0], lambda member: member.invite())
        world.run(1.0)
        parsed = Ticket.parse(ticket[0])
        only_names = replace(
            parsed, contacts=(Contact(parsed.contacts[0].member, (), (HostName("nowhere.example.org", 7777),)),)
        )
        newcomer = world.add_computer()
        newcomer.ticket = only_names.text()
        newcomer.start()
        world.run_until(lambda: newcomer.process is None, 10.0)
        assert isinstance(newcomer.last_error, Unreachable) and "nowhere.example.org" in str(newcomer.last_error)


def test_dns_lookups_for_one_member_are_limited():
    """A member must not be able to flood a DNS server by advertising many names."""
    with SimulatedCluster(8, quiet()) as world:
        computers = put_up(world, 2, [])
        book = computers[0].process.node.directory.names
        info = MemberInfo(computers[1].member, "x", tuple(f"n{number}.example.org:7" for number in range(8)))
        assert len(info.parsed_names()) == 2
        computers[1].process.close()
        world.run(3.0)
        missing = {computers[1].member: [HostName(f"n{number}.example.org", 7) for number in range(8)]}
        computers[0].process.run_task(
            lambda member: book.keep_refreshing(lambda: missing, lambda member: None), print
        )
        world.run(60.0)
        assert sum(world.dns_lookups.values()) <= 2 * 3
