"""What the players see of a slow call, and of one that is canceled. Virtual time has no thread for the rules."""

import trio

from failover.messages import SlowCall
from failover.node.recovery.pauses.stall_watch import REPORT_EXPIRY_S
from failover.rooms import Game, RulesFailed, move, tick
from failover.rooms.threads.rules_thread import CallTimedOut


def report(sender, receiver, limit_s):
    sender.room._link.member._parts.loop.send(receiver.room._link.id, SlowCall(limit_s))


async def test_only_the_hosts_report_pauses_the_game_and_it_expires(party):
    ada, ben, cyn = await party.match()
    report(cyn, ben, 30)
    await trio.sleep(1)
    assert ben.room.prompt is None
    report(ada, ben, 30)
    await ben.until(lambda room: room.prompt)
    assert "Ada's computer is still computing" in ben.room.prompt.text
    assert ben.room.host_name == "Ada"
    with trio.fail_after(REPORT_EXPIRY_S + 1):
        await ben.until(lambda room: room.prompt is None)


async def test_a_tick_that_keeps_timing_out_is_stopped_and_moves_continue(party):
    calls = []

    class Stuck(Game[int]):
        id = "org.example.stuck"

        def setup(self, ctx):
            return 0

        @tick(10)
        def update(self, state, ctx, dt):
            calls.append(dt)
            if len(calls) != 2:
                raise CallTimedOut("it did not return")

        @move
        def ping(self, state, ctx) -> int:
            return 1

    _, ben = await party.match(Stuck, ("Ada", "Ben"))
    await trio.sleep(5)
    assert (len(calls), ben.seen(RulesFailed)) == (4, [RulesFailed("Stuck.update")])
    assert await ben.room.send(Stuck.ping) == 1
