"""The host's working state: nothing uncommitted is shown, and each move and timer takes effect exactly once."""

import random
import threading
from contextlib import suppress
from dataclasses import replace

import pytest
import trio

import failover
from failover import Overloaded
from failover.rooms import move
from failover.rooms.machine import RoomMachine
from failover.rooms.protocol.changes import NOT_APPLIED
from failover.worlds.annotated.conversion import encode
from tests.support.tiers import long
from tests.support.waiting import until
from tests.support.world import DELAY_S
from tests.unit.rooms.support.games import Diary, Journal


class Lottery(Diary):
    """Each call gives another result, and is recorded outside the state."""

    calls = []  # noqa: RUF012

    @move
    def draw(self, journal, ctx) -> str:
        self.calls.append(f"draw {len(self.calls)}")
        journal.lines.append(self.calls[-1])
        return self.calls[-1]


def moves(laptop):
    laptop.seen()
    return [line for line in laptop.room.view.lines if "connect" not in line]


async def test_only_the_host_runs_a_move_and_the_next_host_runs_an_uncommitted_one_again(party):
    Lottery.calls.clear()
    ada, ben, cyn = await party.match(Lottery)
    assert (await ben.room.send(Lottery.draw), Lottery.calls) == ("draw 0", ["draw 0"])
    party.air.cut.add(ada.transport.address)
    reply = ada.room.send(Lottery.draw)
    await trio.sleep(10)
    assert (Lottery.calls, moves(ada), reply.done()) == (["draw 0", "draw 1"], ["draw 0"], False)
    party.air.cut.clear()
    assert await reply == "draw 2"
    await trio.sleep(1)
    assert [moves(each) for each in (ada, ben, cyn)] == [["draw 0", "draw 2"]] * 3


async def test_moves_and_timers_take_effect_once_although_proposals_are_refused(party, monkeypatch):
    ada, ben, cyn = await party.match()
    propose, rng, refused = failover.Host.propose, random.Random(0), []

    def overloaded(host, command, answering=None):
        if rng.random() < 0.5:
            refused.append(command)
            raise Overloaded("too many commands")
        return propose(host, command, answering)

    monkeypatch.setattr(failover.Host, "propose", overloaded)
    texts = [rng.randbytes(5).hex() for _ in range(40)]
    for text in texts:
        ben.room.send(Diary.write, text)
        last = cyn.room.send(Diary.set_alarm, 0.01, text)
        await trio.sleep(0.04)  # so that the requests hold both single moves and batches
    await last
    await trio.sleep(5)
    assert len(refused) > 10
    assert sorted(moves(ada)) == sorted(f"{who} {text}" for text in texts for who in ("Ben:", "ring"))


async def spam(member):
    with suppress(failover.FailoverError):
        while True:
            await member.request(encode(["move", 1, "write", encode({"text": "spam"})]))


async def test_the_changes_that_build_on_a_skipped_entry_are_made_again(party, monkeypatch):
    """The library skips Cyn's move, because her removal is ahead of it in the log."""
    ada, ben, cyn, _ = await party.match(names=["Ada", "Ben", "Cyn", "Dev"])
    apply, replies = RoomMachine.apply, []
    monkeypatch.setattr(RoomMachine, "apply", lambda *call: (replies.append(apply(*call)), replies[-1])[1])
    async with trio.open_nursery() as nursery:
        for _ in range(8):  # with several in flight, one arrives while the removal is being committed
            nursery.start_soon(spam, cyn.room._link.member)
            await trio.sleep(DELAY_S / 2)
        kicked = ada.room.kick("Cyn")
        for number in range(40):
            last = ben.room.send(Diary.write, str(number))
            await trio.sleep(DELAY_S)
        await kicked
        await last
    assert NOT_APPLIED in replies
    assert [line for line in moves(ben) if "Ben" in line] == [f"Ben: {number}" for number in range(40)]
    assert moves(ben).count("leave Cyn") == 1


class Atlas(Diary):
    def setup(self, ctx):
        return Journal([], [random.randbytes(100_000).hex()])


@pytest.mark.parametrize("delay", [*long(0.004), 0.012, *long(0.02, 0.05)])
async def test_a_large_setup_survives_a_crash_of_the_host(party, delay):
    ada, ben, cyn = await party.lobby(Atlas)
    await ada.room.ready()
    await cyn.room.ready()
    reply = ben.room.ready()
    await trio.sleep(delay)
    await ada.crash()
    await reply
    await cyn.until(lambda room: room.phase == "playing")
    assert len(moves(cyn)[0]) == 200_000
    assert moves(cyn) == moves(ben)


class Thinker(Diary):
    may_answer = threading.Event()

    async def run_on_host(self, host):
        await host.send(3, Diary.write, await host.run_in_thread(self.think, host.state, "e4"))

    def think(self, journal, answer):
        self.may_answer.wait(60)
        return answer


async def test_a_bot_thinks_for_a_minute_while_the_others_play(party):
    Thinker.may_answer.clear()
    ada, ben, _ = await party.lobby(Thinker)
    await ada.room.add_bot()
    await ada.room.start()
    await trio.sleep(60)
    await ben.room.send(Diary.write, "waiting")
    Thinker.may_answer.set()
    await until(lambda: len(moves(ben)) == 2, 10_000)
    assert (moves(ben), ada.room.is_host) == (["Ben: waiting", "Bot: e4"], True)
    assert not ben.seen(failover.rooms.HostMigrated)


async def test_a_thinking_bot_does_not_delay_closing(party):
    Thinker.may_answer.clear()
    ada, *_ = await party.match(Thinker)
    with trio.fail_after(10):
        await ada.close()
    Thinker.may_answer.set()


class Sleeper(Diary):
    async def run_on_host(self, host):
        await host.sleep(1)
        trio.lowlevel.current_clock().jump(0.6)  # like `time.sleep`


async def test_a_blocking_bot_is_reported_by_name(party, caplog):
    await party.match(Sleeper)
    await trio.sleep(10)
    assert "Sleeper.run_on_host blocked the room for 0.6 s" in caplog.text
    assert "host.run_in_thread" in caplog.text


async def test_settings_change_only_the_options_that_they_set(party, monkeypatch):
    used, open_member = [], failover.open_member

    def record_settings(machine, **options):
        used.append(options["settings"])
        return open_member(machine, **options)

    monkeypatch.setattr(failover, "open_member", record_settings)
    net, timing = failover.NetSettings.emulating("hotspot"), failover.Timing(notice_s=0.01)
    chosen = {"serve_hang_s": 7.0, "digest_every": 4, "survivor_continues": False, "timing": timing}
    await party.open(Diary, "Ada")
    await party.open(Diary, "Ben", settings=failover.Settings(net=net))
    await party.open(Diary, "Cyn", settings=failover.Settings(**chosen))
    default = used[0]
    assert (default.serve_hang_s, default.digest_every, default.timing.notice_s) == (30, 16, 0)
    assert used[1:] == [replace(default, net=net), replace(default, **chosen)]
