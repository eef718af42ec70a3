"""What a hosted game sends through its room: the released bytes, and no work that only rules need."""

import hashlib

import pytest
import trio

from failover.rooms import room_clock
from failover.rooms.host import appending
from failover.rooms.host.referee import Referee
from tests.integration.hosting.support.programs import host_among
from tests.support.waiting import until
from tests.unit.rooms.support.graphs import module_of


def room_of(program):
    return program.hosting._room._link.member.state.room


async def test_a_save_has_the_log_entry_that_0_7_0_writes_under_protocol_4(arena, monkeypatch):
    (ada,) = await arena.gather(1)
    digest = hashlib.sha256()
    propose = appending.propose

    async def record(host, entry, request=None):
        digest.update(entry)
        return await propose(host, entry, request)

    await ada.save({"turn": -1})
    monkeypatch.setattr(appending, "propose", record)
    for turn in range(30):
        await ada.save({"turn": turn, "map": bytes(range(200)) * turn})
    ada.save("replaced")
    await ada.save({"turn": 29, "map": bytes(range(200)) * 29})
    assert digest.hexdigest()[:16] == "63b1b4f9c65935c7"


async def test_a_status_has_the_same_bytes_as_under_release_d18da787(arena):
    ada, ben = await arena.gather(2)
    link = ben.hosting._room._link
    values = [b""]

    async def watch(seconds):
        for _ in range(100 * seconds):
            await trio.sleep(0.01)
            value = link.live.latest(link.id).get(ada.hosting._room._link.id, b"")
            if value != values[-1]:
                values.append(value)

    ben.is_polling = False
    await watch(7)
    ada.hosting.resign("no port")
    await watch(1)
    ben.is_polling = True
    await watch(5)
    await ben.hosting.hand_over("Ada")
    await (await host_among(ada)).save("world")
    await watch(1)
    ada.is_polling = False
    await watch(7)
    assert values == [b"", b"no port", b"\1", b"\0", b"the game is not responding"]


async def test_a_save_runs_no_rules_and_wakes_no_player(arena, monkeypatch):
    programs = ada, ben = await arena.gather(2)
    await ada.save(0)
    await trio.sleep(1)
    wakeups = [each.hosting._room._link.notifier.changed.count for each in programs]
    with monkeypatch.context() as patch:
        patch.setattr(Referee, "run", lambda *_: pytest.fail("a save has reached the referee"))
        for turn in range(1, 20):
            await ada.save(turn)
    await until(lambda: room_of(ben).game == room_of(ada).game)
    assert [each.hosting._room._link.notifier.changed.count for each in programs] == wakeups


@pytest.mark.parametrize("is_clocked", [False, True])
async def test_a_commit_is_announced_only_if_the_players_need_it_at_once(arena, monkeypatch, is_clocked):
    model = module_of(monkeypatch, "import time")
    ada, ben = await arena.gather(2, state_types=[room_clock(model)] if is_clocked else [])
    is_prompt = []
    for turn in range(10):
        await ada.save(turn)
        await trio.sleep(0.015)
        is_prompt.append(room_of(ben).game == room_of(ada).game)
    assert is_prompt[0]  # from the first save on, closing keeps the player's copy
    assert all(is_prompt) == is_clocked
