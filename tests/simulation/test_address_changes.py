"""Scenarios in which a running member's address changes, and the cluster learns the new address."""

from failover.net.tickets import Ticket
from failover.state.log_records import ACTIONS, RECORDS, SystemCommand, UpdateAddresses
from failover.testing.simulation.cluster import SimulatedCluster
from tests.simulation.support.scenarios import ask, play, quiet


def said(of, by):
    """Return the addresses that the member `by` has recorded for the member `of`."""
    return by.process.node.replica.cluster_info.members[of.member].addresses


def moves(by, after):
    """Count the `UpdateAddresses` actions after index `after` in the log of the member `by`."""
    core = by.process.node.engine._core
    commands = (each.command for each in core.log.between(after, core.log.last_index))
    records = (RECORDS.decode_untrusted(command) for command in commands if command)
    actions = (ACTIONS.decode_untrusted(each.action) for each in records if isinstance(each, SystemCommand))
    return sum(isinstance(each, UpdateAddresses) for each in actions)


def test_a_member_publishes_its_new_address_to_the_cluster():
    with SimulatedCluster("another network", quiet()) as world:
        ada, ben = play(world, 2)
        socket = ben.process.socket
        world.network.move(socket, world.network.new_address())
        socket.address = socket.public_address
        world.run_until(lambda: said(ben, ada) == (str(socket.address),), 15.0)
        assert ada.process.node.engine._peers.is_connected(ben.member)


def test_a_member_behind_nat_publishes_its_public_address():
    with SimulatedCluster("a router", quiet()) as world:
        ada, ben = play(world, 2)
        own, outside = str(ben.address), world.network.new_address()
        world.network.move(ben.process.socket, outside)
        world.run_until(lambda: said(ben, ada) == (own, str(outside)), 60.0)
        tickets = ask(ben, lambda member: member.invite())
        world.run_until(lambda: tickets, 5.0)
        assert outside in Ticket.parse(tickets[0]).contacts[0].addresses
        world.network.move(ben.process.socket, ben.address)  # no longer behind NAT
        world.run_until(lambda: said(ben, ada) == (own,), 60.0)


def test_a_constantly_changing_address_does_not_flood_the_log():
    with SimulatedCluster("a fickle line", quiet()) as world:
        ada, ben = play(world, 2)
        socket = ben.process.socket
        before = ada.process.node.engine._core.log.last_index
        for _ in range(15):
            world.network.move(socket, world.network.new_address())
            socket.address = socket.public_address
            world.run(6.0)
        assert 2 <= moves(ada, before) < 9
        world.run_until(lambda: said(ben, ada) == (str(socket.address),), 120.0)
