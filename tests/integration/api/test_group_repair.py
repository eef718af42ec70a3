"""The addresses and the secret of a `Group` are enough to repair whatever a member's storage remembers."""

import json
import logging
from dataclasses import replace
from types import SimpleNamespace

import pytest
import trio

import failover
from failover.http.member_api import recovery_handlers
from failover.http.messages import HttpError
from failover.net.addresses import Address
from failover.net.secrets import SECRETS_MAX
from failover.node import group_members
from tests.integration.api.support.group_machines import PLACES, SECRET, Disk, Machines
from tests.support.tiers import long
from tests.support.waiting import until
from tests.support.world import voters

ELSEWHERE = tuple(Address(f"10.2.0.{number}", 7700) for number in range(1, 4))


@pytest.fixture(autouse=True)
def prompt_removal(monkeypatch):
    """Shorten the wait before a replaced member is removed, because idle virtual seconds still cost CPU time."""
    monkeypatch.setattr(group_members, "REPLACED_S", 1.0)


async def started(world, count=3, **group):
    """Return a cluster in which every computer votes, and which has committed the command b"kept"."""
    machines = Machines(world, count, **group)
    await machines.start_all(range(count))
    await whole(machines)
    await machines.running[0].member.request(b"kept")
    return machines


async def whole(machines, seconds=60):
    """Wait until the cluster consists of exactly the running computers, and has as many voters as it can."""
    ids = {player.member.id for player in machines.running.values()}

    def is_whole():
        statuses = [player.member.status() for player in machines.running.values()]
        has_all = all({each.member for each in status.members if each.is_connected} >= ids for status in statuses)
        return has_all and machines.agree() and machines.host() and len(machines.names()) == machines.count

    await until(is_whole, seconds)
    await until(lambda: machines.host() and voters(machines.host()) >= len(ids) - 1 + len(ids) % 2, seconds)


async def crash(machines, *numbers):
    players = [machines.running.pop(number) for number in numbers]
    for player in players:
        machines.world.air.lose(player.address)
    for player in players:
        await player.close()


async def recover(player):
    await until(lambda: player.events(failover.QuorumLost))
    await player.member.continue_alone()


async def replace_disk(machines, number):
    await machines.running.pop(number).close()
    machines.storages[number] = Disk()
    await machines.start(number)
    await whole(machines, 20)


@pytest.mark.parametrize("has_names", [True, False], ids=["DNS names", "edited addresses"])
@pytest.mark.parametrize("is_crash", [True, *long(False)], ids=["crash", "close"])
async def test_a_cluster_returns_when_all_computers_have_new_addresses(world, has_names, is_crash):
    machines = await started(world)
    if is_crash:
        await crash(machines, 0, 1, 2)
    for player in machines.running.values():
        await player.close()

    async def resolve(host):
        return [place.ip for place in ELSEWHERE]

    addresses = ("tasks.node:7700",) if has_names else tuple(map(str, ELSEWHERE))
    machines.group = failover.Group(addresses=addresses, secret=SECRET, size=3)
    for number in range(3):
        await machines.start(number, at=ELSEWHERE[number], resolve=resolve)
    await whole(machines)
    assert await machines.running[0].member.request(b"more") == b"1"


@pytest.mark.parametrize("replaced", [*long([1] * SECRETS_MAX), [1, 2, 3, 4]], ids=["one peer", "every peer"])
async def test_a_computer_that_missed_every_secret_rotation_returns_with_its_identity(world, caplog, replaced):
    caplog.set_level(logging.INFO)
    machines = await started(world, 5)
    absent = machines.running[0].member.id
    await crash(machines, 0)
    await until(machines.host)
    for number in replaced:
        await replace_disk(machines, number)
    await trio.sleep(1)  # let the last rotation commit
    await machines.start(0)
    await whole(machines)
    assert machines.running[0].member.id == absent
    assert await machines.running[0].member.request(b"more") == b"1"
    assert "received the current keys" in caplog.text and "ticket" not in caplog.text


async def test_a_computer_that_was_removed_while_offline_stops_and_stays_removed(world):
    machines = await started(world)
    removed = machines.running[0].member.id
    await crash(machines, 0)
    await machines.running[1].member.remove(removed)
    await trio.sleep(1)  # let the removal complete
    for number in (1, 2):  # after a restart, the ordinary notification of a removed member is no longer sent
        await machines.running.pop(number).close()
    await machines.start_all([1, 2])
    await until(machines.host)
    await machines.start(0)
    await until(lambda: machines.running[0].events(failover.Stopped))
    assert removed in [each.member for each in machines.running[0].events(failover.MemberLeft)]
    assert machines.names() == ["machine 1", "machine 2"]


async def test_a_lone_member_of_a_group_is_not_advised_to_get_a_ticket(world, caplog):
    caplog.set_level(logging.INFO)
    machines = await started(world)
    await crash(machines, 0, 1, 2)
    await machines.start(0)
    await until(lambda: "no other member has responded" in caplog.text)
    assert "ticket" not in caplog.text


async def test_a_member_that_restarts_without_a_quorum_lists_the_missing_machines(world):
    machines = await started(world)
    await crash(machines, 0, 1, 2)
    await machines.start(0)
    listed = {each.name: each.is_connected for each in machines.running[0].member.status().members}
    assert listed == {"machine 0": True, "machine 1": False, "machine 2": False}


async def test_a_failed_join_does_not_advise_a_ticket(world, monkeypatch):
    machines = await started(world)
    await crash(machines, 0)
    machines.storages[0] = Disk()
    monkeypatch.setattr("failover.net.peers.Peers.connect_as_joiner", lambda *_: None)
    with pytest.raises(failover.Unreachable, match="firewall") as raised:
        await machines.start(0)
    assert "ticket" not in str(raised.value)


@pytest.mark.parametrize("has_host", [True, False], ids=["old cluster has a host", "old cluster has none"])
async def test_a_second_cluster_is_reported_on_both_sides_until_it_is_gone(world, caplog, has_host):
    machines = await started(world)
    await crash(machines, 0, 1)
    if has_host:
        await recover(machines.running[2])
    await crash(machines, 2)
    machines.storages[:2] = Disk(), Disk()
    await machines.start_all([0, 1])
    await until(machines.host)
    await machines.start(2)
    members = [machines.running[number].member for number in range(3)]
    await until(lambda: all(each.status().other_cluster for each in members), 5)
    assert "machine 2 at 10.1.0.3:7700" in members[0].status().other_cluster
    errors = [each.message for each in caplog.records if each.levelno == logging.ERROR]
    assert len(errors) == 3 and all("another cluster" in each for each in errors)

    await crash(machines, 0, 1)
    if not has_host:
        await recover(machines.running[2])
    machines.storages[:2] = Disk(), Disk()
    await machines.start_all([0, 1])
    await whole(machines)
    await until(lambda: not members[2].status().other_cluster)
    assert machines.running[0].member.state == (b"kept",)


async def test_the_epoch_after_recovery_exceeds_epochs_that_the_survivor_never_saw(world):
    machines = await started(world)
    await crash(machines, 0)
    for _ in range(5):
        await until(machines.host)
        await trio.sleep(1)  # let the other voter catch up, so that it can take over
        old = machines.host()
        await old.member.hand_over()
        await until(lambda old=old: machines.host() not in (None, old))
    highest = machines.host().member.epoch.term
    await crash(machines, 1, 2)
    await machines.start(0)
    survivor = machines.running[0]
    await recover(survivor)
    assert survivor.member.epoch.term > highest


async def test_recovery_is_refused_while_another_survivor_has_later_writes(world):
    machines = await started(world, 5)
    await crash(machines, 0)
    await machines.running[1].member.request(b"acknowledged")
    await until(lambda: b"acknowledged" in machines.running[1].member.state)
    await crash(machines, 2, 3, 4)
    await machines.start(0)
    behind, ahead = machines.running[0], machines.running[1]
    await until(lambda: behind.events(failover.QuorumLost) and ahead.events(failover.QuorumLost))
    await until(lambda: behind.member.loss().ahead == (ahead.member.id,))
    assert ahead.member.loss().ahead == ()
    without_flags = SimpleNamespace(flag=lambda _: False)
    with pytest.raises(HttpError, match="machine 1 received later writes"):
        await recovery_handlers.recover(SimpleNamespace(member=behind.member), without_flags, "")

    await crash(machines, 1)
    await until(lambda: not behind.member.loss().ahead)


async def test_a_majority_that_returns_after_a_recovery_is_reported_as_another_cluster(world):
    machines = await started(world)
    await crash(machines, 1, 2)
    await recover(machines.running[0])
    world.air.blocked = {frozenset((PLACES[0], other)) for other in PLACES[1:3]}
    await machines.start_all([1, 2])
    for number in (0, 1):
        await machines.running[number].member.request(b"forked")
    world.air.blocked = set()
    await until(lambda: all(each.member.status().other_cluster for each in machines.running.values()), 30)


async def rejoin(machines, number):
    """Restart a machine once it is superseded, as `failover run` does, and return its `Rejoined` event."""
    player = machines.running[number]
    await until(lambda: player.events(failover.Stopped))
    assert isinstance(player.events(failover.Stopped)[0].error, failover.Superseded)
    await player.close()
    await machines.start(number)
    return machines.running[number].events(failover.Rejoined)[0]


async def test_machines_that_boot_one_after_the_other_keep_the_writes_that_a_recovery_lacks(world):
    machines = await started(world)
    first = next(number for number, player in machines.running.items() if player.member.is_host)
    second, third = (number for number in range(3) if number != first)
    await crash(machines, first)
    await machines.running[second].member.request(b"later")
    await crash(machines, second, third)
    await machines.start(first)
    await recover(machines.running[first])
    await machines.start(second)
    await trio.sleep(10)
    await machines.start(third)
    assert not (await rejoin(machines, first)).had_play
    await whole(machines)
    assert machines.running[first].member.state == (b"kept", b"later")


async def with_a_survivor_ahead(world):
    """Return five machines without a quorum, of which 0 and 1 are running. All but 0 have a later write."""
    machines = await started(world, 5)
    await crash(machines, 0)
    await machines.running[1].member.request(b"later")
    await trio.sleep(1)
    await crash(machines, 2, 3, 4)
    await machines.start(0)
    behind = machines.running[0]
    await until(lambda: behind.events(failover.QuorumLost) and behind.member.loss().ahead)
    return machines


async def accept_loss(player, **query):
    request = SimpleNamespace(flag=lambda _: True, query=query)
    await recovery_handlers.recover(SimpleNamespace(member=player.member), request, "")


async def test_accepting_the_loss_covers_only_the_survivors_that_were_listed(world):
    machines = await with_a_survivor_ahead(world)
    await accept_loss(machines.running[0])
    assert (await rejoin(machines, 1)).kept_entries == 1
    await machines.start(2)
    await trio.sleep(30)
    assert not machines.running[2].events(failover.Stopped)
    assert machines.running[2].member.status().other_cluster


async def test_accepting_the_loss_covers_only_the_writes_that_were_listed(world):
    machines = await with_a_survivor_ahead(world)
    world.air.cut.add(machines.running[0].address)
    await accept_loss(machines.running[0])
    await machines.start_all([2, 3])
    await machines.running[1].member.request(b"not listed")
    await crash(machines, 2, 3)
    await until(lambda: machines.running[1].member.missing_voters)  # with a host, it would admit machine 0
    world.air.cut.remove(machines.running[0].address)
    await until(lambda: any(each.is_split for each in machines.running[1].events(failover.GenerationMet)), 60)
    await trio.sleep(10)
    assert not machines.running[1].events(failover.Stopped)


async def test_recovery_is_refused_if_another_survivor_has_appeared_since_the_list_was_shown(world):
    machines = await with_a_survivor_ahead(world)
    behind = machines.running[0]
    shown = await recovery_handlers.preview_recovery(SimpleNamespace(member=behind.member), None, "")
    await crash(machines, 1)
    await machines.start(2)
    await until(lambda: machines.running[2].member.id in behind.member.loss().ahead)
    with pytest.raises(HttpError, match="have changed since they were listed"):
        await accept_loss(behind, plan=json.loads(shown.body)["plan"])


async def test_continuing_alone_gives_up_no_writes_of_another_survivor(world):
    machines = await with_a_survivor_ahead(world)
    await machines.running[0].member.continue_alone(accept_loss=True)
    await trio.sleep(30)
    assert not machines.running[1].events(failover.Stopped)


async def test_epochs_keep_increasing_when_a_recovered_machine_returns_to_the_majority(world):
    machines = await started(world)
    await crash(machines, 1, 2)
    await trio.sleep(10)  # a recovery starts at a term that grows with the clock
    await recover(machines.running[0])
    highest = machines.running[0].member.epoch.term
    await machines.start_all([1, 2])
    await rejoin(machines, 0)
    await whole(machines)
    assert machines.host().member.epoch.term > highest


async def test_former_selves_are_removed_promptly_and_not_logged_as_this_member(world, caplog):
    caplog.set_level(logging.INFO)
    machines = await started(world)
    number = next(number for number, player in machines.running.items() if not player.member.is_host)
    for _ in range(3):
        await replace_disk(machines, number)
    assert caplog.messages.count(f"machine {number} was removed") == 3 * 2  # only the two other members log this
    await machines.running.pop(number).close()
    caplog.clear()
    await machines.start(number)
    await whole(machines)
    assert "was removed" not in caplog.text


async def test_a_replacement_at_a_new_address_joins_with_an_edited_address_list(world):
    machines = await started(world)
    await crash(machines, 2)
    edited = replace(machines.group, addresses=(*machines.group.addresses[:2], str(ELSEWHERE[0])))
    machines.storages[2] = Disk()
    with trio.fail_after(30):
        await machines.start(2, group=edited, at=ELSEWHERE[0])
    await whole(machines)
    assert machines.running[2].member.state == (b"kept",)


async def test_a_rolling_restart_grows_the_group_and_rotates_its_secret(world):
    machines = await started(world)
    old_group = machines.group
    machines.group = failover.Group(addresses=tuple(map(str, PLACES[:5])), secret=b"n" * 16)
    for number in range(3):
        await machines.running.pop(number).close()
        await machines.start(number)
        await whole(machines)
    machines.count, machines.storages = 5, [*machines.storages, Disk(), Disk()]
    with trio.move_on_after(20):
        await machines.start(3, group=old_group, at=ELSEWHERE[0])
    assert 3 not in machines.running, "the old secret must no longer admit a computer"
    machines.storages[3] = Disk()
    await machines.start_all([3, 4])
    await whole(machines)
    assert machines.running[4].member.state == (b"kept",)
    assert not any(each.member.status().other_cluster for each in machines.running.values())


async def test_a_group_never_continues_alone_after_a_delay(world):
    machines = await started(world)
    with pytest.raises(failover.UsageError, match="cannot be used in a Group"):
        machines.running[0].member.watch_outages(continue_after_s=5)
