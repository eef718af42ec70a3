"""Tests a cluster that several members bootstrap together, which needs a majority of them to make progress."""

import pytest
import trio

import failover
from failover.ids import ClusterId, Generation, MemberId, SecretKey, Term
from failover.net.crypto.noise import public_key
from failover.net.secrets import Secrets
from failover.node.bootstrap.static_bootstrap import StaticBootstrap
from failover.state.log_records import MemberInfo
from tests.support.waiting import until
from tests.support.world import host_of, settled, voters

KEYS = [bytes([number]) * 32 for number in range(1, 6)]


def founding_of(world, count):
    places = [world.air.transport().address for _ in range(count)]
    members = tuple(
        MemberInfo(MemberId(public_key(key)), f"machine {number}", (str(place),))
        for number, (key, place) in enumerate(zip(KEYS, places, strict=False), 1)
    )
    secrets = Secrets(1, SecretKey(b"p" * 32), SecretKey(b"e" * 32))
    return StaticBootstrap(ClusterId(b"c" * 16), Generation(b"g" * 16), secrets, Term(7), members), places


async def start(world, founding, places, number):
    storage = failover.MemoryStorage()
    founding.write_to(storage, KEYS[number], failover.Settings.steady().timing.promise_ceiling_first_s)
    name = founding.members[number].name
    return await world.open(storage=storage, at=places[number], settings=failover.Settings.steady(), name=name)


@pytest.mark.parametrize("count", [1, 2, 3, 5])
async def test_initial_members_started_together_have_one_host_and_the_same_state(world, count):
    founding, places = founding_of(world, count)
    machines = [await start(world, founding, places, number) for number in range(count)]
    await until(lambda: host_of(machines))
    await machines[-1].member.request(b"hello")
    await settled(machines)
    assert voters(machines[0]) == count
    assert {info.name for info in machines[0].member.status().members} == {each.name for each in founding.members}


async def test_only_a_majority_of_the_initial_members_can_elect_a_host(world):
    founding, places = founding_of(world, 3)
    first = await start(world, founding, places, 0)
    await trio.sleep(60)
    assert not first.member.is_host
    machines = [first, await start(world, founding, places, 2)]
    await until(lambda: host_of(machines))
    assert await first.member.request(b"two of three") == b"0"


async def test_a_joiner_can_replace_an_initial_member_that_never_started(world):
    founding, places = founding_of(world, 3)
    machines = [await start(world, founding, places, number) for number in (0, 1)]
    await until(lambda: host_of(machines))
    ticket = await machines[0].member.invite()
    newcomer = await world.open(ticket=ticket, settings=failover.Settings.steady(), name="machine 3")
    await newcomer.member.remove(founding.members[2].member)
    await until(lambda: voters(newcomer) == 3)
    await machines[0].close()
    await until(lambda: host_of([machines[1], newcomer]))


async def test_bootstrapping_requires_an_initial_members_key_and_an_empty_storage(world):
    founding, _ = founding_of(world, 2)
    with pytest.raises(failover.UsageError):
        founding.write_to(failover.MemoryStorage(), KEYS[3], 0.1)
    storage = failover.MemoryStorage()
    founding.write_to(storage, KEYS[0], 0.1)
    with pytest.raises(failover.UsageError):
        founding.write_to(storage, KEYS[1], 0.1)
