"""The host role goes to a program that can serve, and the clients learn where to connect."""

from functools import partial

import pytest
import trio

from failover import BecomeHost, HostChanged, StopHost
from failover.hosting import HostUnavailable
from failover.rooms import RoomClosed
from tests.integration.hosting.support.programs import host_among
from tests.support.waiting import until


def block_port(*programs):
    for program in programs:
        program.start_server = partial(program.hosting.resign, OSError("port 5555\nis taken"))
        program.start_server()


async def test_every_computer_knows_the_host_and_the_other_computers(arena):
    programs = ada, ben, _ = await arena.gather(3)
    assert (ada.hosting.host_address, ben.hosting.host_address) == ("127.0.0.1", ada.address.ip)
    expected = [(each.hosting.player_id, (each.address.ip,)) for each in programs]
    await trio.sleep(15)
    for program in programs:
        assert [(each.player_id, each.addresses) for each in program.hosting.computers] == expected
        assert len(program.seen(HostChanged)) == 1


@pytest.mark.parametrize("delay_s", [0.0, 0.5, 1.0, 1.5])
async def test_host_changed_is_repeated_once_after_an_outage(arena, delay_s):
    """The networks are listed every 2 s, so the lost address is noticed before or after the host's silence."""
    _, ben, cyn = await arena.gather(3)
    await trio.sleep(delay_s)
    ben.laptop.turn_wifi_off()
    await trio.sleep(10)
    assert len(ben.seen(HostChanged)) == 1
    ben.laptop.turn_wifi_on()
    await trio.sleep(10)
    first, second = ben.seen(HostChanged)
    assert first == second
    assert len(cyn.seen(HostChanged)) == 1


async def test_host_changed_is_repeated_after_sleep(arena):
    _, ben, _ = await arena.gather(3)
    ben.laptop.asleep_s += 60
    await until(lambda: len(ben.seen(HostChanged)) == 2)


async def test_a_relayed_player_is_told_why_the_game_cannot_connect(arena, caplog):
    ada, ben, _ = await arena.gather(3)
    arena.cut_path(ada, ben)
    (event,) = await until(lambda: ben.seen(HostUnavailable))
    assert "only through a relay" in str(event)
    assert str(event) in caplog.text
    assert (ben.hosting.prompt.text, ben.hosting.host_address) == (str(event), None)
    arena.air.blocked.clear()
    await until(lambda: ben.hosting.host_address == ada.address.ip and ben.hosting.prompt is None, 120)


@pytest.mark.parametrize("has_overlay", [False, True])
@pytest.mark.parametrize("reads_prompt", [False, True])
async def test_only_an_overlay_keeps_a_problem_out_of_the_log(arena, caplog, has_overlay, reads_prompt):
    ada, ben, _ = await arena.gather(3)
    if has_overlay:
        ben.hosting.add_listener(lambda events: None, warnings=False)
    if reads_prompt:
        assert ben.hosting.prompt is None
    arena.cut_path(ada, ben)
    (event,) = await until(lambda: ben.seen(HostUnavailable))
    assert caplog.text.count(str(event)) == (0 if has_overlay else 1)


async def test_the_role_moves_from_a_program_that_stops_polling_to_one_that_polls(arena):
    ada, ben, cyn = await arena.gather(3)
    ada.is_polling = ben.is_polling = False
    await host_among(cyn, seconds=7)
    ben.poll()
    assert not ben.seen(BecomeHost)


async def test_the_role_stays_if_no_program_polls(arena):
    ada, ben = await arena.gather(2)
    ben.is_polling = False
    await trio.sleep(0.1)
    ada.is_polling = False
    await trio.sleep(15)
    await ada.save("still the host")


async def test_waiting_for_events_counts_as_polling(arena):
    ada, _ = await arena.gather(2)
    ada.is_polling = False
    with trio.move_on_after(15):
        ada.events += [event async for event in ada.hosting.events()]
    await ada.save("still the host")


async def test_a_server_that_is_slow_to_start_gets_to_run(arena):
    async def build_level(program):
        program.is_polling = False
        await trio.sleep(2.5)
        program.is_polling = True

    programs = await arena.gather(3, poll_timeout_s=1)
    for program in programs:
        program.start_server = partial(arena.party.nursery.start_soon, build_level, program)
    programs[0].start_server()
    await trio.sleep(20)
    (host,) = [each for each in programs if each.epoch]
    assert host.is_polling
    await host.save("running")


async def test_resigning_commits_the_last_save_and_finds_the_program_that_can_serve(arena):
    *blocked, dev = await arena.gather(4)  # Dev has no vote at first
    await blocked[0].save(1)
    blocked[0].save(2)
    block_port(*blocked)
    assert (await host_among(dev, seconds=60)).world == 2
    await trio.sleep(15)
    assert not dev.seen(StopHost)
    assert [each.hosting.prompt for each in blocked] == [None] * 3


async def test_players_see_why_no_server_runs_until_one_does(arena):
    ada, ben = await arena.gather(2)
    block_port(ada, ben)
    await trio.sleep(11)
    for program in (ada, ben):
        assert "cannot run the server: port 5555 is taken." in program.hosting.prompt.text
        assert len(program.seen(BecomeHost)) < 10
    ben.start_server = ben.load
    await trio.sleep(5)
    await ben.save("running")
    assert ada.hosting.prompt is ben.hosting.prompt is None


async def test_a_single_computer_tries_again_after_resigning(arena):
    (ada,) = await arena.gather(1)
    ada.hosting.resign()
    await trio.sleep(3)
    first, second = ada.seen(BecomeHost)
    assert first.epoch != second.epoch


async def test_a_client_is_not_sent_to_its_own_computer_if_the_server_did_not_start(arena):
    (ada,) = await arena.gather(1)
    block_port(ada)
    ada.events.clear()
    await trio.sleep(5)
    assert ada.seen(BecomeHost)
    assert not ada.seen(HostChanged)
    ada.start_server = ada.load
    await until(lambda: ada.seen(HostChanged))


async def test_a_handover_waits_briefly_for_the_former_server_to_close(arena):
    ada, ben = await arena.gather(2)
    ada.is_polling = ben.is_polling = False
    ada.hosting.resign()
    await trio.sleep(0.07)
    ben.poll()
    assert ben.epoch is None
    ada.poll()
    ada.poll()
    await trio.sleep(0.07)
    ben.poll()
    assert ben.epoch is not None


async def test_the_fittest_program_takes_over(arena):
    ada, ben = await arena.gather(2, fitness=lambda: 100)
    cyn = await arena.open("Cyn", ada.hosting.code, fitness=lambda: 150)
    await trio.sleep(5)
    await ada.laptop.crash()
    assert await host_among(ben, cyn) is cyn


async def test_a_removed_host_stops_its_server_before_the_game_closes(arena):
    ada, ben = await arena.gather(2)
    ada.hosting.resign()
    await (await host_among(ben)).save("Ben's")
    await ada.hosting.kick(ben.hosting.player_id)
    await until(lambda: ben.hosting.is_closed)
    assert ben.epoch is None
    assert ben.events[-1] == RoomClosed("You were removed from the room.")
    assert str(ben.hosting.prompt) == "You were removed from the game."
    assert (await host_among(ada)).world == "Ben's"


async def test_a_game_that_the_program_has_closed_has_no_prompt(arena):
    (ada,) = await arena.gather(1)
    ada.hosting.resign("the port is taken")
    await until(lambda: ada.hosting.prompt)
    ada.hosting.close()
    assert ada.hosting.prompt is None
    await ada.laptop.close()
    assert ada.hosting.prompt is None
