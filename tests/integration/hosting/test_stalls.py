"""A slow link or a full disk lets no server run far ahead of its saves, and each wait has a reason."""

import random
import weakref

import pytest
import trio

from failover import BecomeHost, HostChanged, NotHost, StopHost
from failover.hosting.role import SLOW_SAVES
from failover.rooms import EventsMissed, Paused
from tests.integration.hosting.support.programs import host_among
from tests.integration.rooms.support.links import limit_download, limit_upload
from tests.support.waiting import until


def noise(size, seed=0):
    return random.Random(seed).randbytes(size)


def slow_link_to(computer):
    return f"The game is paused: {computer} is still receiving the game over a slow connection."


async def test_catching_up_after_an_outage_is_not_blamed_on_a_slow_link(arena):
    ada, ben, cyn = await arena.gather(3)
    uplink = limit_upload(arena.party, ada.laptop, 100)
    ada.laptop.turn_wifi_off()
    host = await host_among(ben, cyn)
    for frame in range(100):
        await host.save(frame)
        await trio.sleep(0.1)
        if frame == 30:  # the computer receives before it can send, as while it repeats an ARP request
            uplink.put = lambda data, address: None
            ada.laptop.turn_wifi_on()
        elif frame == 55:
            del uplink.put
    assert ada.hosting.host_name == host.hosting.name
    assert ada.seen(EventsMissed) == []


async def test_a_slow_player_skips_ahead_and_does_not_hold_up_the_next_server(arena):
    ada, ben, cyn = await arena.gather(3)
    limit_download(arena.party, cyn.laptop, 0.3)
    for frame in range(70):
        await ada.save(noise(10_000, frame))
        await trio.sleep(0.1)
    assert cyn.seen(EventsMissed) == [EventsMissed(is_link_slow=True)]
    assert ben.seen(EventsMissed) == []
    await ada.laptop.crash()
    assert (await host_among(ben, cyn, seconds=8)).world == noise(10_000, 69)


async def test_a_slow_player_skips_ahead_under_a_leader_that_needs_their_vote_to_host(arena):
    ada, ben, cyn = await arena.gather(3)
    limit_download(arena.party, cyn.laptop, 0.5)
    for frame in range(20):  # 16 s of Cyn's link, and the host fails before it lets her skip
        await ada.save(noise(50_000, frame))
    await ada.laptop.crash()
    assert (await host_among(ben, cyn, seconds=8)).world == noise(50_000, 19)


async def test_both_players_learn_that_the_next_server_is_waiting_for_a_slow_link(arena):
    ada, ben, cyn = await arena.gather(3)
    link = limit_download(arena.party, cyn.laptop, 0.2)
    await ada.save(noise(400_000))
    await ada.laptop.crash()
    await trio.sleep(6.5)
    for _ in range(20):
        assert ben.hosting.prompt.text == slow_link_to("Cyn's computer")
        assert cyn.hosting.prompt.text == slow_link_to("this computer")
        assert ben.hosting.prompt.choices == cyn.hosting.prompt.choices == ()
        await trio.sleep(0.25)
    link.mbit = 100
    assert (await host_among(ben, cyn)).world == noise(400_000)
    await until(lambda: ben.hosting.prompt is cyn.hosting.prompt is None)


@pytest.mark.parametrize(("is_own_disk", "size"), [(False, 200_000), (True, 10)])
async def test_a_server_stops_while_a_disk_is_full_and_then_serves_again(arena, is_own_disk, size):
    ada, ben = await arena.gather(2)
    await ada.save("confirmed")
    disk = (ada if is_own_disk else ben).laptop.disk
    epoch = ada.epoch
    disk.fill()
    in_flight = ada.save(noise(size))
    await trio.sleep(4)
    last = ada.save("last")
    await trio.sleep(2)
    assert ada.epoch is None
    assert isinstance(ada.hosting.save("too late", epoch).exception(0), NotHost)
    for _ in range(5):
        assert ada.epoch is ben.epoch is None
        for each in (ada, ben):
            assert "is full or failing" in each.hosting.prompt.text
            assert each.hosting.prompt.choices == ()
        await trio.sleep(1)

    ada.events.clear()
    ben.events.clear()
    disk.repair()
    host = await host_among(ada, ben)
    assert host.epoch != epoch
    assert host.world == "last"
    assert in_flight.exception(0) is last.exception(0) is None
    await host.save("again")
    await until(lambda: ben.seen(HostChanged) and ada.hosting.prompt is ben.hosting.prompt is None)
    assert {each.cause for each in ada.seen(HostChanged) + ben.seen(HostChanged)} == {"handed over"}


@pytest.mark.parametrize(("mbit", "size"), [(0.08, 100_000), pytest.param(0.3, 1_000_000, marks=pytest.mark.long)])
async def test_a_large_save_on_a_slow_link_completes_without_stopping_the_server(arena, mbit, size):
    ada, ben = await arena.gather(2)
    limit_download(arena.party, ben.laptop, mbit)
    await ada.save(noise(size))
    assert list(map(type, ada.seen(BecomeHost, StopHost))) == [BecomeHost]
    assert {str(each) for each in ada.seen(Paused)} <= {slow_link_to("Ben's computer")}


async def test_everyone_learns_that_moves_are_waiting_for_saves_that_are_slow_but_not_stalled(arena):
    programs = await arena.gather(3)
    links = [limit_download(arena.party, each.laptop, 0.2) for each in programs[1:]]
    waited_s = 0.0
    for frame in range(4):
        programs[0].save(noise(70_000, -frame))
        move = programs[0].save(noise(70_000, frame + 1))
        while not move.done():
            await trio.sleep(0.25)
            is_explained = all(each.hosting.prompt for each in programs)
            waited_s = 0.0 if is_explained else waited_s + 0.25
            assert waited_s <= 2.5
    for each in programs:
        assert (each.hosting.prompt.text, each.hosting.prompt.is_urgent) == (SLOW_SAVES, False)
    for link in links:
        link.mbit = 100
    await programs[0].save("fast")
    await until(lambda: not any(each.hosting.prompt for each in programs), 3)


async def test_slow_saves_that_hold_up_no_move_cause_no_prompt(arena):
    ada, ben = await arena.gather(2)
    limit_download(arena.party, ben.laptop, 0.2)
    for frame in range(40):
        ada.save(noise(70_000, frame))
        await trio.sleep(0.25)
        assert ada.hosting.prompt is ben.hosting.prompt is None


async def test_waiting_saves_are_kept_only_if_the_program_can_observe_their_replies(arena):
    (ada,) = await arena.gather(1)
    confirmed = []
    ada.save(1).add_done_callback(lambda _: confirmed.append(1))
    ignored = [weakref.ref(ada.save(frame)) for frame in range(2, 10)]
    kept = {ada.save(10), ada.save(11)}
    ada.save(12).add_done_callback(lambda _: confirmed.append(12))
    assert not any(each() for each in ignored)
    await until(lambda: confirmed == [1, 12])
    assert [each.exception(0) for each in kept] == [None, None]
