"""The fittest computer runs the server, and the program can see and steer that choice."""

import errno
import logging

import pytest
import trio

from failover import BecomeHost, HostChanged, StopHost
from failover.rooms import InvalidMove
from tests.integration.hosting.support.busy_games import lose_host
from tests.integration.hosting.support.programs import host_among
from tests.support.waiting import until

CAUSES = {"quit": "handed over", "crash": "crashed", "freeze": "silent"}


@pytest.mark.parametrize("fault", CAUSES)
async def test_a_busy_game_migrates_once_and_to_the_fitter_computer(rooms_folder, fault):
    migration = await lose_host(fault, (240, 20), seed=1, delay_s=0.015)
    assert migration.servers == ["Ben"]
    assert migration.reports == {("Ben", CAUSES[fault])}


@pytest.mark.long
@pytest.mark.parametrize("delay_s", [0.0, 0.015])
@pytest.mark.parametrize("fault", CAUSES)
async def test_the_fitter_computer_hosts_in_95_of_100_busy_games(tmp_path, monkeypatch, fault, delay_s):
    wins = 0
    for seed in range(100):
        monkeypatch.setenv("FAILOVER_ROOMS", str(tmp_path / str(seed)))
        migration = await lose_host(fault, (240, 20), seed, delay_s=delay_s)
        wins += migration.servers == ["Ben"]
    print(f"{fault} with a delay of {delay_s} s: {wins} of 100")
    assert wins >= 95


async def test_every_computer_shows_the_host_the_next_host_and_the_scores(arena):
    ada, ben = await arena.gather(2, fitness=lambda: 100)
    cyn = await arena.open("Cyn", ada.hosting.code, fitness=lambda: 150)
    await trio.sleep(3)
    for hosting in (ada.hosting, ben.hosting, cyn.hosting):
        assert (hosting.host_name, hosting.next_host_name) == ("Ada", "Cyn")
        shown = [(each.name, each.is_host, each.fitness) for each in hosting.computers]
        assert shown == [("Ada", True, 100), ("Ben", False, 100), ("Cyn", False, 150)]
        for computer in hosting.computers:
            assert computer.ping_ms == pytest.approx(0 if computer.name == hosting.name else 1.5, abs=0.5)
    assert ada.hosting.computers == ben.hosting.computers, "released programs compare these to detect a change"


async def test_a_named_handover_keeps_the_saves_that_were_waiting(arena):
    ada, _, cyn = await arena.gather(3)
    await ada.save("first")
    ada.save("last")
    await ada.hosting.hand_over(cyn.hosting.player_id)
    await host_among(cyn)
    assert cyn.world == "last"
    assert [str(each) for each in ada.seen(BecomeHost, StopHost)] == [
        "This computer is now the host.",
        "This computer is no longer the host.",
    ]


async def test_a_handover_to_a_program_that_does_not_poll_is_refused(arena):
    ada, ben = await arena.gather(2)
    ben.is_polling = False
    await trio.sleep(6)
    with pytest.raises(InvalidMove, match="Ben's game is not responding"):
        await ada.hosting.hand_over("Ben")
    assert not ada.seen(StopHost)


async def test_a_handover_does_not_wait_forever_for_a_save(arena):
    ada, ben = await arena.gather(2)
    ben.laptop.disk.fill()
    ada.save("stuck")
    with trio.fail_after(30), pytest.raises(InvalidMove, match="The latest save has not reached"):
        await ada.hosting.hand_over("Ben")
    ben.laptop.disk.repair()


async def test_a_fitter_program_that_has_just_stopped_polling_is_passed_over(arena):
    ada, ben = await arena.gather(2, fitness=lambda: 240)
    cyn = await arena.open("Cyn", ada.hosting.code, fitness=lambda: 20)
    await trio.sleep(3)
    ben.is_polling = False
    await trio.sleep(1)
    arena.air.lose(ada.address)
    await host_among(cyn, seconds=1.5)


async def test_a_handover_for_fitness_says_so_on_every_computer(arena, caplog):
    caplog.set_level(logging.INFO, "failover")
    ada, ben = await arena.gather(2, fitness=lambda: 20)
    cyn = await arena.open("Cyn", ada.hosting.code, fitness=lambda: 240)
    await host_among(cyn, seconds=40)
    await trio.sleep(1)
    for program in (ada, ben, cyn):
        event = program.seen(HostChanged)[-1]
        assert str(event) == "Cyn is now the host, because that computer is better suited."
        assert repr(event).endswith("reason='handed over', name='Cyn', cause='handed over')")
    (stop,) = ada.seen(StopHost)
    assert str(stop) == "This computer is no longer the host, because another one is better suited."
    assert repr(stop).endswith("reason='handed over', error=None)")
    assert "Cyn takes over with a fitness of 240 against 20" in caplog.text

    await cyn.hosting.hand_over("Ada")
    await host_among(ada)
    await ada.hosting.hand_over("Cyn")
    await trio.sleep(1)
    assert str(ben.seen(HostChanged)[-1]) == "Cyn is now the host."


@pytest.mark.parametrize("score", [0.9, True, 300, "fast"])
async def test_a_useless_score_gets_one_line_of_advice(arena, caplog, score):
    ada = await arena.open("Ada")
    await arena.open("Ben", ada.hosting.code, fitness=lambda: score)
    await trio.sleep(7)
    (record,) = [each for each in caplog.records if each.levelno >= logging.WARNING]
    assert record.getMessage().startswith(f"fitness() returned {score!r}, which is ignored; return an integer")
    assert record.exc_info is None


async def test_a_taken_port_is_explained_without_an_error_number(arena):
    (ada,) = await arena.gather(1)
    ada.hosting.resign(OSError(errno.EADDRINUSE, "Address already in use"))
    prompt = await until(lambda: ada.hosting.prompt)
    assert "cannot run the server: another program is using its port." in prompt.text
