"""The next host loads every confirmed save, and only the current server can save."""

import random
import socket
import sys

import pytest
import trio

from failover import BecomeHost, NotHost, OutcomeUnknown, StopHost, UsageError
from failover.hosting import saved_games
from failover.hosting.save_queue import INTERVAL_S, LOOP_STOPPED
from failover.rooms import MovesDiscarded, Split, adapter
from tests.integration.hosting.support.programs import GAME_ID, host_among
from tests.support.tiers import long
from tests.support.waiting import until


@pytest.mark.parametrize(
    "world", [{"turn": (1, 2)}, b"\xff" * 200_000, b"", *long(0, [])], ids=lambda each: f"{each!r:.9}"
)
async def test_the_next_host_loads_a_confirmed_save(arena, world):
    ada, *others = await arena.gather(3)
    assert ada.world is None
    await ada.save(world)
    await ada.laptop.crash()
    assert (await host_among(*others)).world == world


async def test_a_save_captures_the_world_at_once_and_survives_closing(arena):
    (ada,) = await arena.gather(1)
    world = ["saved"]
    reply = ada.save(world)
    world.append("not saved")
    assert ada.hosting.load() == ["saved"]
    await ada.laptop.close()
    assert reply.exception(0) is None

    (saved,) = saved_games(GAME_ID)
    again = await host_among(await arena.open("ignored", saved))
    assert again.world == ["saved"]
    assert (again.hosting.name, again.hosting.player_id) == ("Ada", ada.hosting.player_id)


async def test_a_host_that_quits_hands_over_its_last_frame(arena):
    ada, ben = await arena.gather(2)
    await ada.save(1)
    ada.save(2)
    await ada.laptop.close()
    assert (await host_among(ben)).world == 2


async def test_a_former_server_cannot_save_even_if_its_computer_is_the_host_again(arena):
    ada, ben = await arena.gather(2)
    await ada.save(["first"])
    old_epoch = ada.epoch
    ada.is_polling = False
    await (await host_among(ben)).save(["first", "second"])
    await ben.laptop.close()
    await trio.sleep(3)

    with pytest.raises(NotHost):
        await ada.hosting.save(["first", "before the poll"], old_epoch)
    ada.poll()
    with pytest.raises(NotHost):
        await ada.hosting.save(["first", "after the poll"], old_epoch)
    assert list(map(type, ada.seen(BecomeHost, StopHost))) == [BecomeHost, StopHost, BecomeHost]
    assert ada.hosting.load() == ["first", "second"]


async def test_the_saves_of_an_isolated_host_fail_and_never_take_effect(arena):
    ada, *others = await arena.gather(3)
    await ada.save("confirmed")
    await trio.sleep(1)
    ada.laptop.turn_wifi_off()
    in_flight = ada.save("in flight")
    await trio.sleep(0.01)
    repeated = ada.save("in flight")
    waiting = ada.save("waiting")
    successor = await host_among(*others)
    errors = [type(each.exception(0)) for each in (in_flight, repeated, waiting)]
    assert errors == [OutcomeUnknown, OutcomeUnknown, NotHost]

    ada.laptop.turn_wifi_on()
    await trio.sleep(5)
    await successor.laptop.close()
    others.remove(successor)
    assert (await host_among(ada, *others)).world == "confirmed"


async def test_an_unchanged_world_is_not_confirmed_after_the_lease_has_expired(arena):
    ada, *_ = await arena.gather(3)
    await ada.save("same")
    ada.laptop.asleep_s += 60
    with pytest.raises((NotHost, OutcomeUnknown)):
        await ada.save("same")


async def test_only_a_host_can_load_and_it_must_do_so_before_it_saves(arena):
    ada, ben = await arena.gather(2)
    await ada.save("confirmed")
    with pytest.raises(NotHost, match="BecomeHost"):
        ben.hosting.load()
    ben.start_server = lambda: None
    await ada.laptop.close()
    with pytest.raises(UsageError, match=r"call load\(\)"):
        (await host_among(ben)).save("a new world")
    assert ben.hosting.load() == "confirmed"


async def test_saving_in_every_frame_sends_a_few_small_changes(arena):
    ada, _ = await arena.gather(2)
    world = {"map": random.Random(1).randbytes(500_000), "frame": 0}
    await ada.save(world)
    await trio.sleep(1)
    before = arena.air.carried
    replies = []
    for world["frame"] in range(500):
        replies.append(ada.save(world))
        await trio.sleep(0.002)
    await replies[-1]
    assert [each.exception(0) for each in replies] == [None] * 500
    assert arena.air.carried - before < 200  # the map alone takes 400 datagrams


class Session:
    def __len__(self):
        return 0


class Counter:
    def __init__(self, frame=0):
        self.frame = frame


async def test_a_world_that_would_be_taken_for_a_new_game_is_reported(arena, caplog):
    ada, _ = await arena.gather(2, state_types=[Session])
    await ada.save(Session())
    assert isinstance(ada.hosting.load(), Session)
    assert "the saved Session is false" in caplog.text


async def run_loop(program, world, frames, step=1):
    """Tick at 60 Hz for as long as the program is the host."""
    for _ in range(frames):
        if program.epoch is None:
            return
        world.frame += step
        assert program.hosting.save_if_due(world, program.epoch) is None
        await trio.sleep(1 / 60)


@pytest.mark.parametrize("step", [1, 0])
async def test_a_game_loop_encodes_only_the_saves_that_are_sent(arena, step):
    encoded = []
    entry = adapter(Counter, dump=lambda each: encoded.append(each.frame) or each.frame, load=Counter)
    ada, ben = await arena.gather(2, state_types=[entry])
    world = Counter()
    await run_loop(ada, world, 600, step)
    assert 80 <= len(encoded) <= 101
    last_encoded = encoded[-1]
    assert world.frame - last_encoded <= 7
    await ada.laptop.close()
    assert (await host_among(ben)).world.frame == last_encoded


@pytest.mark.parametrize("frames", [1, 4])
async def test_a_handover_waits_for_the_next_frame_whether_or_not_the_last_one_was_saved(arena, frames):
    ada, ben = await arena.gather(2, state_types=[Counter])
    world = Counter()
    await run_loop(ada, world, frames)
    assert ada.hosting.load().frame == 1
    world.frame = 100  # as by a message handler, between two frames
    ada.hosting.hand_over("Ben")
    await trio.sleep(0.1)
    await run_loop(ada, world, 60)
    assert (await host_among(ben)).world.frame >= 100


async def test_a_handover_does_not_depend_on_a_loop_that_has_stopped(arena):
    ada, ben = await arena.gather(2, state_types=[Counter])
    await run_loop(ada, Counter(), 4)
    await ada.hosting.hand_over("Ben")
    assert (await host_among(ben)).world.frame == 1


@pytest.mark.parametrize("last_frames", [1, 2])
async def test_a_loop_that_stops_without_a_last_save_is_reported_once(arena, caplog, last_frames):
    ada, _ = await arena.gather(2, state_types=[Counter])
    world = Counter()
    await run_loop(ada, world, 300)
    await ada.save(world)
    await trio.sleep(10)
    assert LOOP_STOPPED not in caplog.messages
    await run_loop(ada, world, last_frames)
    await trio.sleep(10)
    assert caplog.messages.count(LOOP_STOPPED) == 1


@pytest.mark.parametrize("is_loop_running", [False, True])
async def test_closing_saves_or_reports_the_frames_that_were_skipped(arena, nursery, caplog, is_loop_running):
    ada, ben = await arena.gather(2, state_types=[Counter])
    world = Counter()
    await run_loop(ada, world, 4)
    if is_loop_running:
        nursery.start_soon(run_loop, ada, world, 5)
    await ada.laptop.close()
    assert ((await host_among(ben)).world.frame >= 4) == is_loop_running
    assert (LOOP_STOPPED in caplog.messages) != is_loop_running


async def test_a_skipped_save_neither_hides_a_failing_one_nor_revives_a_former_server(arena):
    ada, ben = await arena.gather(2)
    epoch = ada.epoch
    with pytest.raises(UsageError, match="cannot be stored"):
        ada.hosting.save_if_due([sys], epoch)
    ada.hosting.save_if_due([sys], epoch)
    await until(lambda: ben.hosting.prompt and "cannot be saved" in ben.hosting.prompt.text)
    with pytest.raises(UsageError, match="epoch must be"):
        ada.hosting.save_if_due(epoch, "swapped")
    await ada.save("last")
    await ada.hosting.hand_over("Ben")
    await host_among(ben)
    await ben.hosting.hand_over("Ada")
    await until(lambda: ada.epoch not in (None, epoch))
    ada.hosting.save_if_due("stale", epoch)
    assert ada.hosting.load() == "last"


async def test_a_save_that_the_program_waits_for_is_not_held_back(arena):
    ada, _ = await arena.gather(2)
    with trio.fail_after(INTERVAL_S):
        for turn in range(5):
            await ada.save(turn)
        for turn in range(3):
            await until(ada.save(turn).done)


async def test_a_bad_save_raises_at_once_and_changes_nothing(arena):
    (ada,) = await arena.gather(1)
    await ada.save("good")
    with socket.socket() as client, pytest.raises(UsageError, match=r"client.*socket"):
        ada.save({"client": client})
    with pytest.raises(UsageError, match="too large"):
        ada.save(bytes(10_000_001))
    with pytest.raises(UsageError, match="cannot save None"):
        ada.save(None)
    with pytest.raises(UsageError, match="epoch must be"):
        ada.hosting.save(ada.epoch, "swapped")
    assert ada.hosting.load() == "good"


async def test_closing_waits_for_a_slow_save_and_says_so(arena, caplog):
    (ada,) = await arena.gather(1)
    ada.laptop.disk.hang()
    reply = ada.save("last")
    ada.laptop.closing.set()
    await trio.sleep(10)
    assert "waiting for the last save" in caplog.text
    ada.laptop.disk.repair()
    await reply


async def test_closing_reports_a_save_that_was_not_confirmed(arena, caplog):
    ada, _ = await arena.gather(2)
    ada.laptop.turn_wifi_off()
    ada.save("last")
    await ada.laptop.close()
    assert "closed before the last save was confirmed" in caplog.text


async def test_blocking_the_thread_that_commits_raises_instead_of_hanging(arena):
    (ada,) = await arena.gather(1)
    with pytest.raises(UsageError, match="would block"):
        ada.save("world").result(1)


async def test_polling_alone_fails_every_save_and_stops_a_server_without_a_lease(arena):
    ada, *_ = await arena.gather(3)
    ada.save(1).add_done_callback(lambda _: sys.exit())
    reply = ada.save(2)
    ada.laptop.asleep_s += 60  # without an await, the room's tasks cannot run
    ada.poll()
    ada.laptop.asleep_s += 1
    with pytest.raises(SystemExit):
        ada.poll()
    ada.poll()
    assert isinstance(reply.exception(0), NotHost)
    assert [each.reason for each in ada.seen(StopHost)] == ["lease lost"]


async def fork(arena, world):
    ada, ben = await arena.gather(2, continue_after_s=3)
    await ada.save(world)
    await trio.sleep(1)
    arena.cut_path(ada, ben)
    await until(lambda: ben.epoch and len(ada.seen(BecomeHost)) == 2)
    return ada, ben


async def test_giving_up_a_save_after_a_fork_needs_consent(arena):
    ada, ben = await fork(arena, "shared")
    forked_epoch = ben.epoch
    assert ada.epoch != forked_epoch
    await ada.save("Ada's")
    await ben.save("Ben's")
    arena.air.blocked.clear()
    await trio.sleep(60)
    assert (ada.hosting.load(), ben.hosting.load()) == ("Ada's", "Ben's")

    await ben.choice("rejoin").choose()
    await until(lambda: ben.seen(MovesDiscarded) and ben.hosting.host_address == ada.address.ip)
    await trio.sleep(3)
    await ada.laptop.close()
    assert (await host_among(ben)).world == "Ada's"
    with pytest.raises(NotHost):
        await ben.hosting.save("Ben's", forked_epoch)
    (given_up,) = saved_games(GAME_ID, given_up=True)
    assert (await host_among(await arena.open("Ben", given_up))).world == "Ben's"


async def test_a_side_that_has_saved_no_change_rejoins_by_itself(arena):
    numbers = set(range(100))
    numbers -= set(range(100)) - {7, 8}
    ada, ben = await fork(arena, numbers)
    assert list(ben.world) != list(numbers)
    await ada.save("Ada's")
    await ben.save(ben.world)
    arena.air.blocked.clear()
    await until(lambda: ben.hosting.host_address == ada.address.ip, 60)
    assert not ben.seen(Split, MovesDiscarded)
    assert ada.hosting.load() == "Ada's"
