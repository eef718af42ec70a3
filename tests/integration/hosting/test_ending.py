"""An in-process server ends its game."""

import pytest
import trio

from failover import BecomeHost, NotHost, OutcomeUnknown, StopHost, UsageError
from failover.rooms import MovesDiscarded, Paused, RoomClosed, Split
from tests.integration.hosting.support.programs import host_among
from tests.support.waiting import until


def ending_of(program):
    return program.hosting._room._link.connectivity.ending


async def end(host):
    await host.hosting.end("Ada wins.", host.epoch)


def assert_has_ended(program):
    assert program.events[-1] == RoomClosed("Ada wins.", "ended")
    assert program.hosting.has_ended
    assert program.hosting.prompt.text == "Ada wins."
    assert program.epoch is None


async def test_the_server_stops_after_its_last_second_and_no_other_starts_when_the_host_closes(arena):
    ada, ben, cyn = programs = await arena.gather(3)
    saved = ada.save("final")
    await end(ada)
    assert saved.done()
    await ada.hosting.end("Only the first call counts.", ada.epoch)
    await trio.sleep(0.9)
    assert not ada.seen(StopHost)
    await until(lambda: all(each.hosting.is_closed for each in programs))
    ada.hosting.close()
    await trio.sleep(20)
    for each in programs:
        each.poll()
        assert_has_ended(each)
    assert not ben.seen(BecomeHost) + cyn.seen(BecomeHost)


async def test_closing_right_after_the_call_still_delivers_the_end(arena):
    ada, ben = await arena.gather(2)
    ada.save("final")
    reply = ada.hosting.end("Ada wins.", ada.epoch)
    ada.hosting.close()
    await reply
    await until(lambda: ben.hosting.is_closed)
    assert_has_ended(ben)
    assert not ben.seen(BecomeHost, Paused)


async def test_no_server_starts_if_the_host_is_lost_just_after_the_end(arena):
    ada, ben, cyn = await arena.gather(3)
    await ada.save("final")
    await end(ada)
    for other in (ben, cyn):
        arena.cut_path(ada, other)
    await trio.sleep(30)
    for other in (ben, cyn):
        assert_has_ended(other)
        assert not other.seen(BecomeHost)


async def test_a_host_that_is_cut_off_or_replaced_cannot_end_the_game(arena):
    ada, ben, cyn = await arena.gather(3)
    await ada.save("running")
    epoch = ada.epoch
    for other in (ben, cyn):
        arena.cut_path(ada, other)
    with pytest.raises(OutcomeUnknown):
        await end(ada)
    host = await host_among(ben, cyn)
    arena.air.blocked.clear()
    await trio.sleep(10)
    for program in (ada, host):
        with pytest.raises(NotHost):
            await program.hosting.end("Ada wins.", epoch)
    assert host.world == "running"
    assert not any(each.hosting.has_ended for each in (ada, ben, cyn))


@pytest.mark.parametrize(("text", "has_epoch"), [(None, True), ("x" * 1001, True), ("Ada wins.", False)])
async def test_a_wrong_argument_is_refused(arena, text, has_epoch):
    (ada,) = await arena.gather(1)
    with pytest.raises(UsageError, match="text must" if has_epoch else "epoch must"):
        ada.hosting.end(text, ada.epoch if has_epoch else None)


async def test_an_ended_copy_continues_alone_only_once_the_last_messages_had_their_time(arena):
    ada, ben, cyn = await arena.gather(3)
    await ada.save("final")
    await end(ada)
    await until(lambda: ending_of(cyn))
    member = cyn.hosting._room._link.member
    generation = member.status().generation
    for other in (ada, ben):
        arena.cut_path(cyn, other)
    await trio.sleep(6)
    assert member.status().generation == generation
    await until(lambda: member.is_host)
    assert ending_of(cyn) == "Ada wins."
    assert not cyn.seen(Paused)


async def test_an_end_alone_counts_as_play_and_the_other_side_of_a_split_learns_of_it(arena):
    ada, ben = await arena.gather(2, continue_after_s=3)
    await ada.save("shared")
    await trio.sleep(1)
    epoch = ada.epoch
    arena.cut_path(ada, ben)
    await until(lambda: ben.epoch and ada.epoch not in (None, epoch))
    await end(ada)
    await ben.save("Ben's")
    arena.air.blocked.clear()
    await trio.sleep(60)
    assert (ending_of(ada), ending_of(ben)) == ("Ada wins.", "")
    assert not ada.seen(MovesDiscarded) + ben.seen(MovesDiscarded)
    assert str(ben.seen(Split)[-1]) == ben.hosting.prompt.text
    assert ben.hosting.prompt.text == "The game has split: Ada continued separately. That game has ended."
    assert "only see how that game ended" in ben.choice("rejoin").loss
    assert "has ended" not in ada.hosting.prompt.text
