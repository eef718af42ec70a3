"""Whoever changes what the core or the net knows has its turn: another thread may stand in at any moment."""

from __future__ import annotations

import threading

import pytest
import trio
from world import host_of, in_virtual_time, settled, until

import failover
from failover.net.peers import Peers
from failover.node.parts import Parts
from failover.node.runtime.turn_lock import TurnLock
from failover.raft.core import Core

CHANGES = {
    Core: "applied change_membership hand_over host_stopped propose read read_index receive resign"
    " snapshot_installed snapshot_refused snapshot_stored stand_last stored take_effects tick transfer_ended wake",
    Peers: "connect datagram_received hurry send send_encoded send_snapshot send_to_guest send_unreliable"
    " set_addresses set_invites set_members tick",
}


@pytest.fixture
def without_turn(monkeypatch):
    """The names of what was called without the lock, of members that run."""
    found, locks = set(), {}
    make = Parts.__init__

    def made(parts, *args, **kwargs):
        make(parts, *args, **kwargs)
        locks.update(dict.fromkeys((id(parts.core), id(parts.peers)), parts.loop.turns))

    monkeypatch.setattr(Parts, "__init__", made)

    def looked(method):
        def look(self, *args, **kwargs):
            if id(self) in locks and not locks[id(self)].is_mine:
                found.add(method.__name__)
            return method(self, *args, **kwargs)

        return look

    for owner, names in CHANGES.items():
        for name in names.split():
            monkeypatch.setattr(owner, name, looked(getattr(owner, name)))
    return found


@pytest.mark.trio(run=in_virtual_time)
async def test_all_that_a_member_does_it_does_in_its_turn(world, without_turn):
    players = await world.cluster(3)
    await players[1].member.request(b"one")
    await players[1].member.read_barrier()
    players[2].member.send_unreliable(b"here", to="all")
    await players[0].member.hand_over(players[1].member.id)
    await until(lambda: host_of(players) is players[1])
    await players[2].member.hand_over(players[0].member.id)
    await until(lambda: host_of(players) is players[0])
    players[0].member.status()
    await players[2].member.leave()
    world.air.cut.add(players[1].address)
    await until(lambda: players[0].events(failover.QuorumLost))
    players[0].member.loss()
    await players[0].member.continue_alone(accept_loss=True)
    await until(lambda: players[0].events(failover.GenerationBegan))
    await settled(players[:1])
    assert without_turn == set()


@pytest.mark.trio(run=in_virtual_time)
async def test_a_follower_is_stood_in_for_when_the_next_heartbeat_is_due_whatever_came_since_the_last(world):
    host, follower, _ = await world.cluster(3)
    loop, heartbeat_s = follower.member._parts.loop, failover.Timing().heartbeat_s
    await until(lambda: loop.turn_due_s() > heartbeat_s / 2)
    due_at = trio.current_time() + loop.turn_due_s()
    await host.member.request(b"its apply may take long")
    await trio.sleep(heartbeat_s / 4)
    assert trio.current_time() + loop.turn_due_s() == pytest.approx(due_at)


def test_while_the_application_works_others_have_their_turn():
    turns = TurnLock()

    def is_free():
        free = []
        thread = threading.Thread(
            target=lambda: free.append(turns.acquire(blocking=False) and not turns.release())
        )
        thread.start()
        thread.join()
        return free[0]

    with turns:
        with turns:
            assert turns.is_mine and not is_free()
            with turns.released:
                assert not turns.is_mine and is_free()
                with turns, turns.released:
                    assert is_free()
                assert is_free()
            assert turns.is_mine and not is_free()
        assert not is_free()
    assert is_free()
    with turns.released:
        assert is_free()
