"""Scenarios in which a fault occurs just as a member leaves or is removed."""

import pytest
import trio

from failover.errors import NotAdmitted, Refused
from failover.ids import LogIndex, Term
from failover.member import Member
from failover.raft.log import Log
from failover.raft.membership import Membership
from failover.raft.messages import AppendEntries, Entry, Heartbeat
from failover.testing.simulation.cluster import SimulatedCluster
from failover.testing.simulation.computer import Computer, Process
from failover.testing.simulation.simulated_network import Link
from tests.simulation.support.scenarios import ask, cut_off, host_of, log_of, play, quiet
from tests.support.tiers import long


def leaving_of_two(world: SimulatedCluster) -> tuple[Computer, Computer]:
    """Start a two-member cluster, and make the member that is not the host start leaving."""
    ada, ben = (world.add_computer(disk_s=(0.01, 0.02)) for _ in range(2))
    world.create_cluster()
    world.join_computers([ben])
    world.run_until(lambda: log_of(ada).membership.voters == {ada.member, ben.member}, 10.0)
    world.run(1.0)
    ben.process.run_task(lambda member: member.leave(), lambda _: None)
    return ada, ben


def test_a_leaving_member_keeps_running_if_the_host_crashes_before_the_removal_is_durable():
    """From seed 547552181: both members have the entry that demotes the leaver, but the next is on neither
    disk.
    """
    with SimulatedCluster("crash at a farewell", quiet()) as world:
        ada, ben = leaving_of_two(world)
        world.run_until(lambda: log_of(ada).membership.voters == {ada.member}, 5.0)
        world.run_until(lambda: not log_of(ada).membership.is_joint, 5.0)
        assert ada.process.node.engine._core._state.disk_progress.durable_index < log_of(ada).membership_index
        ada.crash()
        world.run(2.0)
        ada.start()
        world.run_until(lambda: world.observer.host() is ada.process, 5.0)
        world.run_until(lambda: ben.process is None, 5.0)
        assert ben.is_gone


def test_a_leaving_member_stops_even_if_its_removal_notice_is_lost():
    with SimulatedCluster("lost farewell", quiet()) as world:
        ada, ben = leaving_of_two(world)
        world.run_until(lambda: log_of(ada).membership.voters == {ada.member}, 5.0)
        world.network.cut.add((ada.number, ben.number))
        world.run_until(lambda: log_of(ada).membership.members == {ada.member}, 5.0)
        world.run(1.0)
        assert ben.process is not None, "the member cannot know of its removal yet"
        world.network.cut.clear()
        world.run_until(lambda: ben.process is None, 2.0)
        assert ben.is_gone


@pytest.mark.parametrize("moment", [*long("before"), "while its vote goes"])
def test_a_member_removed_while_unreachable_learns_of_it_when_it_reconnects(moment):
    with SimulatedCluster(f"removed {moment}", quiet()) as world:
        ada, ben, dan = play(world, 3)
        if moment == "before":
            cut_off(world, dan, [ada, ben])
        removed = ask(ada, lambda member: member.remove(dan.member))
        if moment != "before":
            world.run_until(lambda: log_of(dan).membership.is_joint, 5.0)
            cut_off(world, dan, [ada, ben])
        world.run(60.0)
        assert removed == [None] and dan.process is not None
        world.network.cut.clear()
        world.run_until(lambda: dan.process is None, 40.0)
        assert dan.is_gone


def test_if_both_of_two_members_leave_at_once_one_is_refused_as_the_only_voter():
    """The two members must not keep transferring leadership back and forth without either of them leaving."""
    with SimulatedCluster("both leave", quiet()) as world:
        players = play(world, 2)
        tenures = world.observer.one_host_session.tenures
        results = [ask(player, lambda member: member.leave()) for player in players]
        world.run_until(lambda: all(results), 5.0)
        assert sorted(type(result).__name__ for (result,) in results) == ["NoneType", "Refused"]
        (refused,) = (result for (result,) in results if isinstance(result, Refused))
        assert "only voter" in str(refused)
        assert world.observer.one_host_session.tenures <= tenures + 1
        assert not host_of(world).process.node.engine._core._state.is_leaving, (
            "the remaining member must stop leaving"
        )


@pytest.mark.parametrize("who", ["host", "other"])
def test_one_of_three_members_can_leave_while_another_is_down(who):
    """The one remaining voter is not a majority of the old voters, so the leaver is demoted before it is
    removed.
    """
    with SimulatedCluster(f"{who} leaves, one away", quiet()) as world:
        players = play(world, 3)
        away, other = (player for player in players if player is not host_of(world))
        away.crash()
        world.run(4.0)
        leaver = host_of(world) if who == "host" else other
        left = ask(leaver, lambda member: member.leave())
        world.run_until(lambda: left, 5.0)
        assert left == [None]
        world.run(1.0)
        assert log_of(host_of(world)).membership.members == {p.member for p in players if p is not leaver}


def test_a_lagging_member_does_not_send_a_removal_notice_to_a_newer_member():
    """Ben was offline when Cid and Dan joined. Dan queries Ben while Ben's log does not yet list Dan as a
    member.
    """
    with SimulatedCluster("lags behind", quiet()) as world:
        ada, ben, cid, dan = (world.add_computer() for _ in range(4))
        world.create_cluster()
        world.join_computers([ben])
        world.run(3.0)
        ben.process.close()
        world.run(2.0)
        world.join_computers([cid])
        world.run(3.0)
        for _ in range(400):
            ask(ada, lambda member: member.request(bytes(8_000)))
            world.run(0.01)
        world.join_computers([dan])
        world.run(4.0)
        ask(ada, lambda member: member.hand_over(cid.member))
        world.run(2.0)
        assert host_of(world) is cid
        for way in ((cid.number, ben.number), (ben.number, cid.number)):
            world.network.slow[way] = Link(delay_s=(0.15, 0.16))
        ben.start()
        cut_off(world, dan, [cid])
        world.run(12.0)
        assert dan.is_open, "a current voter must not be told that it was removed"


def speaks_as_leader(process: Process, to: list[Computer], log: Log, term: Term) -> None:
    """Make a removed member that is still running claim leadership and append its own membership."""
    mine = Membership(frozenset({process.node.context.me}), outgoing=log.membership.voters)
    entry = Entry(LogIndex(log.last_index + 1), term, b"", mine)
    append = AppendEntries(term, log.last_index, log.last_term, (entry,), LogIndex(log.last_index))
    with process._run.inside():
        for computer in to:
            process.node.loop.send(computer.member, Heartbeat(term, 1, 1.0, LogIndex(0)))
            process.node.loop.send(computer.member, append)


@pytest.mark.parametrize("restarted", [False, True])
def test_messages_from_a_removed_member_are_ignored(restarted):
    with SimulatedCluster(f"removed {restarted}", quiet()) as world:
        ada, ben, dan = play(world, 3)
        dan.process.node.engine.listener._on_removed = lambda index: None
        ask(ada, lambda member: member.remove(dan.member))
        world.run(1.0)
        if restarted:
            for computer in (ada, ben):
                computer.crash()
                computer.start()
        host = host_of(world)
        world.run(0.1)
        log, term = log_of(host), Term(host.process.node.engine._core.term + 1)
        last = log.last_index
        speaks_as_leader(dan.process, [ada, ben], log, term)
        world.run(0.3)
        assert host_of(world) is host and host.process.node.engine._core.term < term
        assert log_of(ada).last_index == log_of(ben).last_index == last
        counted = [each.process.node.dropped().get("departed: message not allowed", 0) for each in (ada, ben)]
        assert restarted or min(counted) >= 2


def test_members_that_left_long_ago_are_not_contacted_after_a_restart():
    with SimulatedCluster("came and went", quiet()) as world:
        ada = world.add_computer()
        world.create_cluster()
        for _ in range(4):
            guest = world.add_computer()
            world.join_computers([guest])
            ask(guest, lambda member: member.leave())
            world.run_until(lambda guest=guest: guest.is_gone, 5.0)
        ada.crash()
        ada.start()
        host_of(world)
        assert len(ada.process.node.engine._peers._members) <= 1, (
            "only the last leaver may still need a removal notice"
        )


def test_a_removed_member_cannot_rejoin_with_the_same_identity():
    """The joiner is admitted, crashes before it stores the admission, and is removed.

    If it were admitted again, lagging members would still consider it removed and send it a removal notice.
    """
    with SimulatedCluster("back again", quiet()) as world:
        ada, ben = play(world, 2)
        tickets = ask(ada, lambda member: member.invite(uses=4))
        world.run_until(lambda: tickets, 5.0)
        eve = world.add_computer()
        eve.ticket = tickets[0]
        eve.start()
        replica = ada.process.node.replica
        world.run_until(lambda: len(replica.cluster_info.members) == 3, 5.0)
        eve.crash()
        (admitted,) = replica.cluster_info.members.keys() - {ada.member, ben.member}
        removed = ask(ada, lambda member: member.remove(admitted))
        world.run_until(lambda: removed, 5.0)
        eve.is_gone = False
        newer = ask(ada, lambda member: member.invite())  # the removal closed all open invites
        world.run_until(lambda: newer, 5.0)
        eve.ticket = newer[0]
        eve.start()
        world.run_until(lambda: eve.process is None, 20.0)
        assert isinstance(eve.last_error, NotAdmitted)
        assert "join with a new storage" in str(eve.last_error)
        assert admitted not in replica.cluster_info.members


def test_closing_gives_up_the_vote_even_if_a_concurrent_leave_is_canceled():
    with SimulatedCluster("leaves and closes", quiet(), link=Link(delay_s=(0.05, 0.051))) as world:
        ada, ben = play(world, 2)
        ben.process.node.requests._send = lambda *_: None  # the request is lost

        async def leave(member: Member) -> None:
            with trio.move_on_after(0.02):
                await member.leave()

        ask(ben, leave)
        world.run(0.01)
        ben.process.close()
        world.run_until(lambda: ben.process is None, 2.0)
        world.run(1.0)
        assert host_of(world) is ada
        assert log_of(ada).membership.voters == {ada.member}


def test_a_second_leave_call_completes_after_the_first_is_canceled():
    with SimulatedCluster("two clicks", quiet()) as world:
        players = play(world, 2)
        tenures = world.observer.one_host_session.tenures

        async def leave(member: Member) -> None:
            with trio.move_on_after(0.001):
                await member.leave()

        for player in players:
            ask(player, leave)
        results = [ask(player, lambda member: member.leave()) for player in players]
        world.run_until(lambda: any(results), 10.0)
        world.run(5.0)
        assert world.observer.one_host_session.tenures <= tenures + 2
        assert len(log_of(host_of(world)).membership.members) == 1


def test_a_stored_address_takes_precedence_over_an_older_one_in_the_snapshot():
    """Ben moves, both members crash, and Ada restarts at a new address. Ada must contact Ben's new address."""
    with SimulatedCluster("noted", quiet(snapshot_entries=30, kept_entries=0)) as world:
        ada, ben = play(world, 2)
        while log_of(ada).snapshot_index == 0:
            ask(ada, lambda member: member.request(b"x"))
            world.run(0.05)
        ben.crash()
        ben.address = world.network.new_address()
        ben.start()
        world.run(5.0)
        assert ada.process.node.replica.cluster_info.members[ben.member].addresses == (str(ben.address),)
        for computer in (ada, ben):
            computer.crash()
        ada.address = world.network.new_address()
        for computer in (ada, ben):
            computer.start()
        host_of(world)
