"""What the room does with an end. Only a script can end a game, so these tests commit the entry themselves."""

import trio

from failover.rooms import MovesDiscarded, Paused, Split
from tests.support.waiting import until


def ending_of(program):
    return program.hosting._room._link.connectivity.ending


async def end(host):
    await host.hosting._role.period.log.end("Ada wins.")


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
