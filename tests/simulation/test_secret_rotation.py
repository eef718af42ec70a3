"""Scenarios for rotating the cluster's secrets, which makes a departed member's copy useless."""

import logging
from dataclasses import replace

import pytest

from failover.ids import MemberId
from failover.member import Member
from failover.net.addresses import Address
from failover.net.crypto.noise import public_key
from failover.net.tickets import Contact, Ticket
from failover.state.log_records import ACTIONS, RECORDS, NewSecrets, SystemCommand
from failover.testing.simulation.cluster import SimulatedCluster
from failover.testing.simulation.computer import Computer, Process
from tests.simulation.support.scenarios import (
    ask,
    cut_off,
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


def epochs_in_log(process: Process) -> list[int]:
    """Return the versions of all `NewSecrets` actions in the process's log."""
    log = process.node.engine._core.log
    records = [
        RECORDS.decode_untrusted(e.command) for e in log.between(log.base_index, log.last_index) if e.command
    ]
    actions = [ACTIONS.decode_untrusted(record.action) for record in records if isinstance(record, SystemCommand)]
    return [action.secrets.version for action in actions if isinstance(action, NewSecrets)]


def forget_channels(one: Computer, others: list[Computer]) -> None:
    """Close the encrypted channels between `one` and `others`, as if they had expired, to force new handshakes."""
    for here, there in [(one, other) for other in others] + [(other, one) for other in others]:
        here.process.node.engine._peers._members[there.member].channels.close()


@pytest.mark.parametrize("removals", [3, *long(1)])
@pytest.mark.parametrize("how", ["crashed", "cut off"])
def test_a_member_that_missed_removals_can_reconnect(removals, how):
    with SimulatedCluster(f"slept {removals} {how}", quiet()) as world:
        ada, ben, cid = play(world, 3)
        others = newcomers(world, removals)
        world.run(3.0)
        if how == "crashed":
            cid.crash()
        else:
            cut_off(world, cid, [ada, ben, *others])
        world.run(3.0)
        for other in others:
            remove(world, ada, other)
        world.run(0.5)
        assert epochs(ada)[0] == epochs(ben)[0] == 1 + removals
        if how == "crashed":
            cid.start()
        else:
            forget_channels(cid, [ada, ben])
            world.network.cut.clear()
        world.run_until(lambda: cid.is_open, 2.0)
        world.run_until(lambda: epochs(cid)[0] == 1 + removals, 1.0 if how == "crashed" else 6.0)
        heard = ask(cid, lambda member: member.request(b"back"))
        world.run_until(lambda: heard, 2.0)
        assert heard == [b"1"]


@pytest.mark.parametrize("seed", [0, *long(1, 2, 3)])
def test_a_removed_member_never_receives_the_new_secrets_even_if_it_votes_on_its_removal(seed):
    with SimulatedCluster(f"never reach {seed}", quiet()) as world:
        ada, ben, dan = play(world, 3)
        dan.process.node.engine.listener._on_removed = lambda index: None
        dan.process.node.directory._departures.update = lambda *_: []
        process = dan.process
        remove(world, ben, dan)
        world.run(20.0)
        assert epochs_in_log(ada.process) == epochs_in_log(ben.process) == [2]
        assert log_of(dan).membership.is_joint, "the member must have seen its own removal"
        assert epochs_in_log(process) == []


def test_two_concurrent_removals_rotate_the_secrets_once():
    with SimulatedCluster("two in one go", quiet()) as world:
        ada, ben, cid, dan = play(world, 4)
        results = [ask(ada, lambda member, gone=gone: member.remove(gone.member)) for gone in (cid, dan)]
        world.run_until(lambda: all(results), 10.0)
        assert results == [[None], [None]]
        world.run(1.0)
        assert epochs(ben) == epochs(ada) == [2, 1]
        assert host_of(world) in (ada, ben)


@pytest.mark.parametrize("moment", ["removed", "drawn"])
def test_secrets_are_rotated_even_if_the_host_crashes_during_the_rotation(moment):
    with SimulatedCluster(f"crash when {moment}", quiet()) as world:
        players = play(world, 5)
        host = host_of(world)
        (gone, *others) = (computer for computer in players if computer is not host)
        ask(others[0], lambda member: member.remove(gone.member))
        if moment == "removed":
            world.run_until(lambda: log_of(host).membership.members == {c.member for c in (host, *others)}, 5.0)
        else:
            world.run_until(lambda: epochs_in_log(host.process) == [2], 5.0)
        host.crash()
        world.run_until(lambda: epochs(others[0])[0] == 2, 10.0)
        host.start()
        world.run_until(lambda: host.is_open and epochs(host)[0] == 2, 10.0)
        world.run(1.0)
        secrets = {directory_of(computer).secrets for computer in (host, *others)}
        assert len(secrets) == 1, "all members must have the same secrets"


def test_a_member_that_missed_too_many_departures_reconnects_with_a_new_ticket(caplog):
    """The member logs that its stale secrets get no response. With a current ticket, it keeps its identity."""
    caplog.set_level(logging.INFO, "failover")
    with SimulatedCluster("slept too long", quiet()) as world:
        ada, ben, cid = play(world, 3)
        others = newcomers(world, 4)
        world.run(3.0)
        cid.crash()
        world.run(3.0)
        for other in others:
            remove(world, ada, other)
        world.run(0.5)  # Ben lags briefly, and would still accept the old secrets
        cid.ticket = None
        cid.start()
        world.run(11.0)
        assert epochs(cid) == [1] and log_of(cid).last_index < log_of(ada).last_index
        assert "open this storage with a new ticket" in caplog.text
        assert not any(cid.process.node.engine._peers.is_connected(other.member) for other in (ada, ben))
        tickets = ask(ada, lambda member: member.invite())
        world.run_until(lambda: tickets, 5.0)
        cid.ticket = tickets[0]
        for _ in range(2):
            cid.crash()
            cid.start()
            world.run_until(lambda: cid.is_open, 2.0)
            world.run_until(lambda: epochs(cid) == epochs(ada), 2.0)
        assert len(directory_of(ada).members) == 3
        assert ada.process.member.invites()[0].uses == 1, "a returning member must not consume a use"


def test_an_outdated_ticket_does_not_prevent_a_member_from_reconnecting():
    with SimulatedCluster("old ticket", quiet()) as world:
        ada, _, cid = play(world, 3)
        others = newcomers(world, 4)
        world.run(3.0)
        tickets = ask(ada, lambda member: member.invite())
        world.run_until(lambda: tickets, 5.0)
        for other in others:
            remove(world, ada, other)
        world.run(1.0)
        cid.crash()
        cid.ticket = tickets[0]
        cid.start()
        world.run_until(lambda: cid.is_open and log_of(cid).last_index == log_of(ada).last_index, 7.0)


def test_a_member_restarted_from_an_old_snapshot_still_rejects_a_removed_member():
    """The snapshot still contains the removed member and an open invite, but the log has the later removal."""
    with SimulatedCluster("old snapshot", quiet(snapshot_entries=60, kept_entries=0)) as world:
        ada, ben, dan = play(world, 3)
        tickets = ask(ada, lambda member: member.invite(uses=8))
        world.run_until(lambda: tickets, 5.0)
        while log_of(ben).snapshot_index == 0:
            ask(ada, lambda member: member.request(b"x"))
            world.run(0.05)
        dan.process.node.engine.listener._on_removed = lambda index: None  # the removed member keeps running
        remove(world, ada, dan)
        (eve,) = newcomers(world, 1)  # a later change proves that the removal was committed
        world.run(1.0)
        for computer in (ada, ben, eve):
            computer.crash()
        ben.start()
        world.run_until(lambda: ben.is_open, 2.0)
        world.run(0.2)
        assert dan.member in directory_of(ben).members, "the snapshot must still list the removed member"

        async def knock(member: Member) -> None:
            member._parts.engine._peers.connect(ben.member, member._parts.loop.clock())

        ask(dan, knock)
        world.run(6.0)
        peers = ben.process.node.engine._peers
        assert dan.member not in peers._members and peers._responder.invites == {}
        ada.start()
        world.run_until(lambda: world.observer.host() is not None, 5.0)
        world.run(1.0)
        fresh = ask(ben, lambda member: member.invite())
        world.run_until(lambda: fresh, 5.0)
        world.run(0.5)
        later = peers._responder.invites.keys()
        assert later == directory_of(ada).invites.keys() and later, "later invites must be accepted"


@pytest.mark.parametrize("contact", ["a stranger", "a stranger among members"])
def test_a_forged_ticket_does_not_redirect_a_member_to_a_stranger(contact):
    with SimulatedCluster(f"ticket of {contact}", quiet()) as world:
        ada, _, cid = play(world, 3)
        tickets = ask(ada, lambda member: member.invite())
        world.run_until(lambda: tickets, 5.0)
        genuine = Ticket.parse(tickets[0])
        stranger = Contact(MemberId(public_key(b"m" * 32)), (Address("10.9.9.9", 9),))
        theirs = genuine.contacts if contact == "a stranger among members" else ()
        cid.crash()
        cid.ticket = replace(
            genuine, entry_key=b"m" * 32, invite_id=b"m" * 16, contacts=(stranger, *theirs[:3])
        ).text()
        cid.start()
        targets = []
        socket, send = cid.process.socket, cid.process.socket.send
        socket.send = lambda data, address: (targets.append(address), send(data, address))
        world.run_until(lambda: cid.is_open, 7.0)
        world.run(1.0)
        assert targets and stranger.addresses[0] not in targets
        assert log_of(cid).last_index == log_of(ada).last_index
