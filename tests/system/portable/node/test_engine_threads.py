"""The main loop and the heartbeat thread share the engine. These tests use real threads and real sockets."""

import random
import sys
import threading
import time
from collections import Counter
from contextlib import suppress
from dataclasses import replace
from types import SimpleNamespace

import pytest
import trio

import failover
from failover.net.peers import Peers
from failover.node import node
from failover.node.runtime.disk_writer import InlineWriter
from failover.node.runtime.engine import Engine
from failover.node.runtime.heartbeat_thread import HeartbeatThread
from failover.raft.core import Core
from failover.raft.effects import Write
from tests.support.instrumentation import RELAXED
from tests.support.tally import Tally
from tests.support.tiers import long
from tests.support.waiting import DEADLINE_S, wait_for

SETTINGS = replace(RELAXED, request_timeout_s=DEADLINE_S, serve_hang_s=DEADLINE_S, exit_notice=False)
REQUESTS = 120


@pytest.fixture
def monitor(monkeypatch):
    """Record each use of a running member's core or network without the lock, and count the blocked steps."""
    seen = SimpleNamespace(unlocked=set(), blocked_steps=0, engines={})
    create, step_if_blocked = Engine.__init__, Engine.step_if_blocked

    def created(engine, core, peers, *arguments):
        create(engine, core, peers, *arguments)
        seen.engines |= dict.fromkeys((core, peers), engine)

    def counted(engine, *arguments):
        has_stepped = step_if_blocked(engine, *arguments)
        seen.blocked_steps += has_stepped
        return has_stepped

    def checked(function):
        def check(self, *arguments, **options):
            if self in seen.engines and not seen.engines[self]._lock._is_owned():
                seen.unlocked.add(function.__qualname__)
            return function(self, *arguments, **options)

        return check

    monkeypatch.setattr(Engine, "__init__", created)
    monkeypatch.setattr(Engine, "step_if_blocked", counted)
    for cls in (Core, Peers):
        for name, each in list(vars(cls).items()):
            if not name.startswith("_") and (callable(each) or isinstance(each, property)):
                monkeypatch.setattr(cls, name, checked(each) if callable(each) else property(checked(each.fget)))
    return seen


class Stalling(Tally):
    """Blocks its thread at random, and records whether it was ever called under an engine's lock."""

    def __init__(self, monitor, seed):
        super().__init__()
        self.monitor, self.rng, self.was_locked = monitor, random.Random(seed), False

    def stall(self):
        self.was_locked |= any(engine._lock._is_owned() for engine in list(self.monitor.engines.values()))
        time.sleep(self.rng.choice((0, 0, 0.0005, 0.002, 0.01)))

    def apply(self, command, context):
        self.stall()
        return super().apply(command, context)

    def view(self):
        self.stall()
        return super().view()

    def digest(self):
        self.stall()
        return super().digest()


def start_cluster(stack, machines, settings=SETTINGS, storages=(None, None, None)):
    options = {"bind": "127.0.0.1", "settings": settings}
    first = stack(failover.start_member(machines[0], create=True, storage=storages[0], **options))
    ticket = first.invite(uses=2).result(DEADLINE_S)
    members = [first] + [
        stack(failover.start_member(machine, ticket=ticket, storage=storage, **options))
        for machine, storage in zip(machines[1:], storages[1:], strict=True)
    ]
    wait_for(
        lambda: all(sum(each.votes for each in m.status().result().members) == 3 for m in members), "three voters"
    )
    return members


@pytest.fixture
def stack():
    members = []
    yield lambda member: members.append(member) or member
    for member in members:
        member.close()


@pytest.mark.parametrize("on_disk", [False, True], ids=["memory", "SQLite"])
def test_random_interleavings_apply_each_request_once(monitor, stack, monkeypatch, tmp_path, on_disk):
    """The heartbeat thread takes over after 0.2 ms, and Python switches threads as often as it can."""
    monkeypatch.setattr(node, "poll_interval_s", lambda heartbeat_s: 0.0002)
    machines = [Stalling(monitor, seed) for seed in range(3)]
    settings = replace(SETTINGS, timing=replace(SETTINGS.timing, snapshot_entries=40, kept_entries=0))
    members = start_cluster(stack, machines, settings, [tmp_path / n if on_disk else None for n in "abc"])
    interval_s, rng, replies = sys.getswitchinterval(), random.Random(0), []
    sys.setswitchinterval(0.001 if sys.platform == "win32" else 1e-6)
    try:
        for number in range(REQUESTS):
            member = rng.choice(members)
            replies.append(member.request(b"%d" % number))
            member.send_unreliable(b"position", to="all")
            member.status()
            if number % 20 == 10:
                with suppress(failover.NotHost):
                    member.hand_over().result(DEADLINE_S)
            if number % 4 == 0:
                member.read_barrier().result(DEADLINE_S)
        for reply in replies:
            reply.result(DEADLINE_S)
        wait_for(lambda: all(len(machine.items) >= REQUESTS for machine in machines), "all requests are applied")
    finally:
        sys.setswitchinterval(interval_s)
    assert Counter(machines[0].items) == Counter(map(str, range(REQUESTS)))
    assert machines[0].items == machines[1].items == machines[2].items
    assert monitor.blocked_steps > 10, "the heartbeat thread hardly took part"
    assert monitor.unlocked == set()
    assert not any(machine.was_locked for machine in machines)


@pytest.mark.parametrize(
    "net", [SETTINGS.net, *long(failover.NetSettings.emulating("hotspot"))], ids=["real", "emulated"]
)
def test_members_that_block_for_longer_than_a_promise_keep_their_host(stack, net):
    class Blocking(Tally):
        def apply(self, command, context):
            time.sleep(1.5 * SETTINGS.timing.promise_max_s if command == b"block" else 0)
            return super().apply(command, context)

    members = start_cluster(stack, [Blocking() for _ in range(3)], replace(SETTINGS, net=net))
    epoch = members[0].status().result().epoch
    for body in (b"block", b"next"):
        members[1].request(body).result(DEADLINE_S)
    assert epoch is not None and members[0].status().result().epoch == epoch


def test_a_write_from_the_heartbeat_thread_waits_for_a_running_storage_job():
    order = []
    writer = InlineWriter(SimpleNamespace(write=lambda _: order.append("write")), lambda _: None)
    heartbeats = threading.Thread(target=writer.write, args=(Write(1),))

    def store_snapshot():
        heartbeats.start()
        heartbeats.join(0.1)  # gives the write a chance to interrupt this job
        order.append("job")

    writer.run(store_snapshot, lambda _: None)
    heartbeats.join(DEADLINE_S)
    assert order == ["job", "write"]


async def test_an_exception_in_the_heartbeat_thread_reaches_the_main_loop():
    def step_if_blocked(*_):
        raise AssertionError("an index went backwards")

    loop = SimpleNamespace(engine=SimpleNamespace(step_if_blocked=step_if_blocked, on_blocked=None), clock=float)
    send, receive = trio.open_memory_channel(1)
    thread = HeartbeatThread(loop, 0.001, 1.0, lambda error: send.send_nowait((error, threading.get_ident())))
    with trio.fail_after(DEADLINE_S):
        error, thread_id = await receive.receive()
    thread.stop()
    assert (str(error), thread_id) == ("an index went backwards", threading.get_ident())
