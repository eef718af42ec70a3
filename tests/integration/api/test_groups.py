"""Tests static bootstrap with `Group`: the listed computers form one cluster in whatever order they start."""

import random
from functools import partial

import pytest
import trio

import failover
from failover.node import group_members
from failover.storage.memory import MemoryStorage
from tests.integration.api.support.group_machines import PLACES, SECRET, Disk, Machines
from tests.support.tiers import long, long_after
from tests.support.waiting import until
from tests.support.world import voters


@pytest.mark.parametrize("count", [3, 1, 2, *long(4, 5, 7)])
@pytest.mark.parametrize("pause_s", [0.0, 0.3, 4.0])
async def test_computers_started_in_any_order_form_one_cluster(world, count, pause_s):
    machines = Machines(world, count)
    await machines.start_all(range(count)[::-1], pause_s)
    await until(machines.host)
    await machines.running[0].member.request(b"hello")
    assert len(machines.clusters()) == 1
    await until(lambda: machines.names() == sorted(f"machine {number}" for number in range(count)), 60)


@pytest.mark.parametrize("seed", long_after(2, range(50)))
async def test_a_cold_start_with_faults_forms_one_cluster(world, seed):
    """Datagrams are lost, computers start at random times, and one restarts, possibly without its disk."""
    dice = random.Random(seed)
    machines = Machines(world, dice.choice((2, 3, 3, 5)))
    world.air.loss = dice.choice((0.0, 0.1, 0.3))
    victim = dice.randrange(machines.count)

    async def start(number: int) -> None:
        await trio.sleep(dice.uniform(0, 3))
        if number == victim:
            with trio.move_on_after(dice.uniform(0, 2)):
                await machines.start(number)  # this instance can still send, but no longer receives
                await trio.sleep_forever()
            if dice.random() < 0.5:
                machines.storages[number] = Disk()
        await machines.keep(number)

    async with trio.open_nursery() as nursery:
        for number in range(machines.count):
            nursery.start_soon(start, number)
        await until(lambda: len(machines.running) == machines.count and machines.agree(), 90)
        await machines.running[0].member.request(b"hello", 30)
        nursery.cancel_scope.cancel()


async def test_one_dns_name_may_resolve_to_all_computers(world):
    machines = Machines(world, 3, addresses=("tasks.node:7700",), size=3)

    async def resolve(host):
        assert host == "tasks.node"
        await trio.sleep(0.1)
        return [place.ip for place in PLACES[:3]]

    async with trio.open_nursery() as nursery:
        for number in range(3):
            nursery.start_soon(partial(machines.start, number, resolve=resolve))
    await until(machines.host)
    assert len(machines.clusters()) == 1


async def test_a_minority_waits_and_creates_no_cluster(world):
    machines = Machines(world, 3)
    with trio.move_on_after(60):
        await machines.start(1)
    assert machines.clusters() == set()


async def test_a_computer_that_lost_its_disk_rejoins_and_its_old_member_is_removed(world):
    machines = Machines(world, 3)
    await machines.start_all(range(3))
    await until(machines.host)
    await machines.running[0].member.request(b"kept")
    old = machines.running[1]
    world.air.lose(old.address)
    await old.close()
    machines.storages[1] = Disk()
    await machines.start(1)
    assert machines.running[1].member.id != old.member.id
    await until(lambda: machines.host() and machines.names() == ["machine 0", "machine 1", "machine 2"], 60)
    await until(lambda: voters(machines.host()) == 3)
    assert machines.running[1].member.state == (b"kept",)


async def test_an_unused_ticket_delays_the_removal_of_a_replaced_machine_only_until_it_expires(world, monkeypatch):
    monkeypatch.setattr(group_members, "TICKET_S", 8.0)
    machines = Machines(world, 3)
    await machines.start_all(range(3))
    await until(lambda: machines.host() and voters(machines.host()) == 3)
    number, old = next(each for each in machines.running.items() if not each[1].member.is_host)
    world.air.lose(old.address)
    await old.close()

    async def crash(*_):
        raise failover.StorageFailed("the replacement crashed after it received its ticket")

    with monkeypatch.context() as patch, pytest.raises(failover.StorageFailed, match="crashed"):
        patch.setattr("failover.member.open_identity", crash)
        machines.storages[number] = Disk()
        await machines.start(number)
    machines.storages[number] = Disk()
    await machines.start(number)
    await until(lambda: machines.host() and machines.names() == ["machine 0", "machine 1", "machine 2"])


async def test_idle_machines_do_not_compute_digests(world, monkeypatch):
    machines = Machines(world, 1)
    await machines.start(0)
    await machines.running[0].member.request(b"a move")
    calls = []
    monkeypatch.setattr(machines.running[0].machine, "digest", lambda: calls.append(1) or b"same")
    await trio.sleep(3)
    assert not calls


async def test_a_full_restart_keeps_the_state(world):
    machines = Machines(world, 3)
    await machines.start_all(range(3))
    await until(machines.host)
    await machines.running[2].member.request(b"kept")
    for number in range(3):
        await machines.running.pop(number).close()
    await machines.start_all([2, 0])
    await until(machines.host)
    assert await machines.running[0].member.request(b"more") == b"1"


async def test_computers_with_empty_disks_create_no_cluster_beside_one_without_a_host(world):
    machines = Machines(world, 3)
    await machines.start_all(range(3))
    await until(machines.host)
    for number in range(3):
        await machines.running.pop(number).close()
    machines.storages[1] = Disk()
    machines.storages[2] = Disk()
    await machines.start(0)
    with trio.move_on_after(60):
        await machines.start_all([1, 2])
    assert machines.storages[1].identity() is None and machines.storages[2].identity() is None


async def test_computers_with_different_address_lists_create_no_cluster_together(world, caplog):
    machines = Machines(world, 3)
    edited = failover.Group(addresses=machines.group.addresses[:2], secret=SECRET)
    with trio.move_on_after(30):
        async with trio.open_nursery() as nursery:
            nursery.start_soon(machines.start, 0)
            await machines.start(1, group=edited)
    assert machines.clusters() == set()
    assert sum("is configured with a different group" in line for line in caplog.messages) == 2


async def test_a_computer_with_a_different_secret_is_excluded_with_a_log_line(world, caplog):
    machines = Machines(world, 3)
    stranger = failover.Group(addresses=machines.group.addresses, secret=b"x" * 16)
    with trio.move_on_after(30):
        async with trio.open_nursery() as nursery:
            nursery.start_soon(machines.start, 0)
            nursery.start_soon(machines.start, 1)
            await machines.start(2, group=stranger)
    assert 0 in machines.running and 1 in machines.running and 2 not in machines.running
    lines = [line for line in caplog.messages if "all machines need the same addresses and secret" in line]
    assert 1 <= len(lines) <= 2 * 2  # each computer logs this once per mismatched peer


async def test_a_member_whose_bootstrap_reached_no_peer_stops_with_founded_elsewhere(world):
    machines = Machines(world, 3)
    await machines.start_all(range(3))
    await until(machines.host)
    early = machines.storages[0] = Disk()
    alone = Machines(world, 3)
    alone.storages[0] = early
    world.air.lose(machines.running[0].address)
    await machines.running.pop(0).close()
    founding = founded_before(early)
    assert founding
    await machines.start(0)
    await until(lambda: machines.running[0].events(failover.Stopped), 60)
    (stopped,) = machines.running[0].events(failover.Stopped)
    assert isinstance(stopped.error, failover.FoundedElsewhere)


def founded_before(storage):
    """Fill the storage as if its computer had created a cluster without any peer receiving the announcement."""
    from failover.ids import ClusterId, Generation, MemberId, SecretKey, Term
    from failover.net.crypto.noise import public_key
    from failover.net.secrets import Secrets
    from failover.node.bootstrap.group import BOOTSTRAP_CODEC, ClusterCreated
    from failover.node.bootstrap.group_contact import NOTE_FOUNDING
    from failover.node.bootstrap.static_bootstrap import StaticBootstrap
    from failover.state.log_records import MemberInfo

    keys = [bytes([number]) * 32 for number in (1, 2, 3)]
    infos = tuple(MemberInfo(MemberId(public_key(key)), "early", ()) for key in keys)
    secrets = Secrets(1, SecretKey(b"p" * 32), SecretKey(b"e" * 32))
    founding = StaticBootstrap(ClusterId(b"c" * 16), Generation(b"g" * 16), secrets, Term(7), infos)
    storage.set_note(NOTE_FOUNDING, BOOTSTRAP_CODEC.encode(ClusterCreated(founding)))
    founding.write_to(storage, keys[0], 0.1)
    return storage.identity()


async def test_in_memory_members_create_a_new_cluster_after_losing_the_majority(world):
    machines = Machines(world, 3)
    machines.storages = [MemoryStorage() for _ in range(3)]
    await machines.start_all(range(3))
    await until(machines.host)
    epoch = machines.host().member.epoch
    async with trio.open_nursery() as nursery:
        for number in (1, 2):
            world.air.lose(machines.running[number].address)
            await machines.running.pop(number).close()
            machines.storages[number] = MemoryStorage()
        await machines.running.pop(0).close()
        for number in range(3):
            nursery.start_soon(machines.keep, number)
        await until(lambda: len(machines.running) == 3 and machines.agree(), 60)
        assert machines.host().member.epoch.term > epoch.term, "a fencing token must only increase"
        nursery.cancel_scope.cancel()


async def test_more_computers_than_the_configured_size_create_no_cluster(world, caplog):
    machines = Machines(world, 5, size=3)
    with trio.move_on_after(20):
        await machines.start_all(range(5))
    assert not machines.running
    assert "there are more machines than the cluster file specifies" in caplog.text


async def test_seven_computers_with_long_names_and_addresses_can_bootstrap(world):
    machines = Machines(world, 7)
    async with trio.open_nursery() as nursery:
        for number in range(7):
            nursery.start_soon(partial(machines.start, number, name=f"{number}" + "ü" * 30, addresses=LONG))
    await until(machines.host)


LONG = ("[2001:db8:1111:2222:3333:4444:5555:6666]:47800", "[2001:db8:1111:2222:3333:4444:5555:7777]:47800")
