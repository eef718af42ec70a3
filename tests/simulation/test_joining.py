"""Scenarios for joining: ticket limits, expiry and manual approval must hold even across host migrations."""

from dataclasses import replace
from typing import Any

import pytest

from failover.errors import NotAdmitted, Unreachable
from failover.events import JoinRequested
from failover.net.tickets import Contact, Ticket
from failover.testing.simulation.cluster import SimulatedCluster
from failover.testing.simulation.computer import Computer
from tests.simulation.support.scenarios import (
    ask,
    directory_of,
    epochs,
    host_of,
    log_of,
    newcomers,
    play,
    quiet,
    remove,
)
from tests.support.tiers import long


def ticket_of(world: SimulatedCluster, computer: Computer, **options: Any) -> str:
    """Create an invite on the computer and return its ticket."""
    tickets = ask(computer, lambda member: member.invite(**options))
    world.run_until(lambda: tickets, 5.0)
    return tickets[0]


def knocks(world: SimulatedCluster, ticket: str) -> Computer:
    """Start a new computer that tries to join with the ticket."""
    newcomer = world.add_computer()
    newcomer.ticket = ticket
    newcomer.start()
    return newcomer


def came_in(world: SimulatedCluster, newcomer: Computer, limit_s: float = 40.0) -> bool:
    """Wait until the join attempt ends, and return True if it succeeded."""
    world.run_until(lambda: newcomer.is_open or newcomer.process is None, limit_s)
    return newcomer.is_open


def through(ticket: str, computer: Computer) -> str:
    """Return a copy of the ticket with this computer as its only contact."""
    return replace(Ticket.parse(ticket), contacts=(Contact(computer.member, (computer.address,)),)).text()


@pytest.mark.parametrize("uses", [1, 2])
@pytest.mark.parametrize("crash_after_s", [None, 0.006, *long(0.003, 0.01, 0.02)])
def test_concurrent_joiners_through_different_members_cannot_exceed_a_tickets_uses(uses, crash_after_s):
    with SimulatedCluster(f"two joiners {uses} {crash_after_s}", quiet()) as world:
        players = play(world, 5)
        host = host_of(world)
        doors = [player for player in players if player is not host][:2]
        ticket = ticket_of(world, doors[0], uses=uses)
        joiners = [knocks(world, through(ticket, door)) for door in doors]
        if crash_after_s is not None:
            world.run(crash_after_s)
            host.crash()
        assert sum(came_in(world, joiner) for joiner in joiners) == uses
        for joiner in joiners:
            assert joiner.is_open or (
                isinstance(joiner.last_error, NotAdmitted) and "used up" in str(joiner.last_error)
            )
        world.run(1.0)
        assert len(log_of(host_of(world)).membership.members) == 5 + uses


def test_an_expired_ticket_is_refused_with_a_clear_message():
    with SimulatedCluster("expired", quiet()) as world:
        ada, _ = play(world, 2)
        ticket = ticket_of(world, ada, expires_s=5)
        world.run(10.0)
        late = knocks(world, ticket)
        assert not came_in(world, late, 2.0)
        assert isinstance(late.last_error, NotAdmitted)
        assert str(late.last_error).endswith("the invite is used up, expired or closed; ask for a new ticket")


@pytest.mark.parametrize("how", ["closed", "a removal"])
def test_a_joiner_with_a_closed_invite_gets_no_response(how):
    with SimulatedCluster(f"closed by {how}", quiet()) as world:
        ada, ben, cid = play(world, 3)
        ticket = ticket_of(world, ada, uses=8)
        if how == "closed":
            world.run(0.5)
            closed = ask(ben, lambda member: member.close_invite(member.invites()[-1].id))
            world.run_until(lambda: closed, 2.0)
        else:
            remove(world, ada, cid)
        world.run(0.2)  # the other members learn of the commit with the next heartbeat
        late = knocks(world, ticket)
        heard = []
        late.process.socket.receive_nowait = lambda real=late.process.socket.receive_nowait: (
            heard.append(datagram) if (datagram := real()) is not None else None
        )
        assert not came_in(world, late, 8.0)
        assert isinstance(late.last_error, Unreachable)
        assert "a ticket stops working once a member is removed" in str(late.last_error)
        assert heard == []


def test_a_ticket_survives_the_rotations_of_the_secrets_after_departures():
    with SimulatedCluster("old gates", quiet()) as world:
        ada, _ = play(world, 2)
        leavers = newcomers(world, 4)
        world.run(4.0)
        ticket = ticket_of(world, ada, uses=8)
        for number, leaver in enumerate(leavers, 1):
            left = ask(leaver, lambda member: member.leave())
            world.run_until(lambda left=left, leaver=leaver: left or leaver.is_gone, 10.0)
            world.run_until(lambda number=number: epochs(ada)[0] == 1 + number, 5.0)
            world.run(1.0)
            late = knocks(world, ticket)
            assert came_in(world, late, 10.0)


def test_a_removed_member_cannot_rejoin_under_a_new_identity_with_an_old_invite():
    """The removed member builds a ticket from an invite in its own copy of the state."""
    with SimulatedCluster("knew an invite", quiet()) as world:
        ada, ben, dan = play(world, 3)
        ticket_of(world, ada, uses=8, expires_s=0)
        world.run(0.5)
        (invite, *_) = (each for each in directory_of(dan).invites.values() if each.uses)
        node = dan.process.node
        ticket = node.directory.ticket(invite, node.own_address.info()).text()
        ask(ada, lambda member: member.remove(dan.member))
        for _ in range(3):
            late = knocks(world, ticket)
            assert not came_in(world, late, 10.0)
            assert isinstance(late.last_error, NotAdmitted | Unreachable)
        members = log_of(host_of(world)).membership.members
        assert members == {ada.member, ben.member}


def asks_of(world: SimulatedCluster, computer: Computer) -> list[JoinRequested]:
    """Return all `JoinRequested` events that the computer's application has received so far."""
    found = computer.__dict__.setdefault("asked", [])
    found += [event for event in computer.process.member.poll() if isinstance(event, JoinRequested)]
    return found


def confirms(**options: Any) -> Any:
    """Return an idle program that requires the host to approve each joiner."""
    program = quiet()
    return replace(program, settings=replace(program.settings, confirm_identity=True, **options))


def let_in(computer: Computer, joiner: JoinRequested) -> None:
    """Approve the joiner on this computer."""

    async def admit(member: Any) -> None:
        member.admit(joiner.member)

    ask(computer, admit)


def played_with_confirmation(world: SimulatedCluster, players: int) -> list[Computer]:
    """Start a cluster like `play`, with the first member approving every joiner."""
    computers = [world.add_computer() for _ in range(players)]
    world.create_cluster()
    tickets = ask(computers[0], lambda member: member.invite(uses=64))
    world.run_until(lambda: tickets, 5.0)
    for number, computer in enumerate(computers[1:], 1):
        computer.ticket = tickets[0]
        computer.start()
        world.run_until(lambda number=number: len(asks_of(world, computers[0])) == number, 5.0)
        let_in(computers[0], asks_of(world, computers[0])[-1])
        world.run_until(lambda computer=computer: computer.is_open, 10.0)
    world.run(6.0)
    return computers


def test_a_pending_join_approval_survives_a_host_migration():
    with SimulatedCluster("question and change", confirms()) as world:
        players = played_with_confirmation(world, 3)
        host = host_of(world)
        ticket = ticket_of(world, players[1])
        before = {player: len(asks_of(world, player)) for player in players}
        joiner = knocks(world, ticket)
        world.run(35.0)
        assert joiner.process is not None and not joiner.is_open, (
            "waiting for approval must outlast the admission timeout"
        )
        assert len(asks_of(world, host)) == before[host] + 1, "the host must be asked exactly once"
        host.crash()
        world.run_until(lambda: world.observer.host() is not None and world.observer.host() is not host, 10.0)
        next_host = host_of(world)
        world.run_until(lambda: next_host.process.member.joiners, 10.0)
        assert len(asks_of(world, next_host)) == before[next_host] + 1
        let_in(next_host, asks_of(world, next_host)[-1])
        assert came_in(world, joiner, 5.0)


def test_a_join_request_that_is_not_approved_in_time_is_refused():
    with SimulatedCluster("no answer", confirms(confirm_within_s=10.0)) as world:
        ada = world.add_computer()
        world.create_cluster()
        joiner = knocks(world, ticket_of(world, ada))
        world.run(9.0)
        assert joiner.process is not None
        assert not came_in(world, joiner, 3.0)
        assert isinstance(joiner.last_error, NotAdmitted)
        assert "the request was not approved within 10 s" in str(joiner.last_error)


def test_many_pending_join_approvals_do_not_block_a_removal():
    with SimulatedCluster("a crowd", confirms()) as world:
        ada, ben = played_with_confirmation(world, 2)
        ticket = ticket_of(world, ada, uses=64)
        for _ in range(17):
            knocks(world, ticket)
        world.run(1.0)
        remove(world, ada, ben)
        assert log_of(ada).membership.members == {ada.member}
        assert all(not computer.is_open for computer in world.computers[2:])
