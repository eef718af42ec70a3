"""Headless players and the host function, run together on a fake cluster in virtual time.

The fake cluster holds one table, assigns each entry an index and a time, and can replace the host at any moment.
"""

import io
import math
from collections.abc import AsyncIterator, Callable
from types import SimpleNamespace
from typing import Any

import pytest
import trio
import trio.testing

import failover
from demo_game.client.seat import KICKED, TABLE_FULL, SeatKeeper
from demo_game.play.host_function import Pace, server
from demo_game.play.journal import Journal, parsed
from demo_game.play.player import Player
from demo_game.rules.bots import Skill
from demo_game.showcase.verdict import judge
from demo_game.table.commands import (
    VERSION,
    Accepted,
    AddBot,
    Join,
    Kick,
    Option,
    Order,
    RemoveBot,
    SetOption,
    decode_reply_untrusted,
    encode_order,
)
from demo_game.table.machine import Hexhold
from demo_game.table.table import Phase, Table
from tests.support.waiting import until

MEMBERS = [bytes([n]) * 32 for n in range(1, 5)]


class Cluster:
    """A fake cluster with a single copy of the state. Requests are queued here until a host handles them."""

    def __init__(self) -> None:
        self.out = io.StringIO()
        self.machine = Hexhold(Journal(self.out))
        self.index = 0
        self.term = 0
        self.time = 0.0
        self.resumed = math.inf
        self.waiting: list[Request] = []
        self.present = frozenset(MEMBERS)

    def cluster_time(self) -> float:
        return self.time + max(0.0, trio.current_time() - self.resumed)

    def apply(self, command: bytes, sender: bytes | None) -> bytes:
        self.index += 1
        context = SimpleNamespace(
            index=self.index,
            sender=sender,
            time=self.cluster_time(),
            epoch=SimpleNamespace(term=self.term),
            version=VERSION,
        )
        return self.machine.apply(command, context)  # type: ignore[arg-type]

    async def tenure(
        self, member: bytes, seconds: float, pace: Pace, is_paused: Callable[[], bool] = lambda: False
    ) -> None:
        """Run the host function on `member` for `seconds`, and then cancel it."""
        self.term += 1
        self.resumed = trio.current_time()
        with trio.move_on_after(seconds):
            await server(pace, is_paused)(Host(self, member))  # type: ignore[arg-type]
        self.time, self.resumed = self.cluster_time(), math.inf

    @property
    def table(self) -> Table:
        return self.machine.view()


class Request:
    def __init__(self, cluster: Cluster, sender: bytes, body: bytes) -> None:
        self.cluster, self.sender, self.body = cluster, sender, body
        self.reply: bytes | None = None
        self.done = trio.Event()

    async def propose(self) -> None:
        await trio.lowlevel.checkpoint()
        self.reply = self.cluster.apply(self.body, self.sender)
        self.done.set()


class Host:
    def __init__(self, cluster: Cluster, member: bytes) -> None:
        self.cluster, self.id = cluster, member

    @property
    def state(self) -> Table:
        return self.cluster.table

    @property
    def members(self) -> list[failover.MemberPresence]:
        return [failover.MemberPresence(each, "", False, each in self.cluster.present) for each in MEMBERS]

    @property
    def version(self) -> int:
        return VERSION

    @property
    def time(self) -> float:
        return self.cluster.cluster_time()

    def propose(self, command: bytes) -> int:
        self.cluster.apply(command, None)
        return self.cluster.index

    async def commit(self, command: bytes) -> bytes:
        await trio.sleep(0.001)
        return self.cluster.apply(command, None)

    async def requests(self) -> AsyncIterator[Request]:
        while True:
            waiting = [request for request in self.cluster.waiting if request.reply is None]
            for request in waiting:
                yield request
            await trio.sleep(0.01)


class Member:
    def __init__(self, cluster: Cluster, member: bytes) -> None:
        self.cluster, self.id = cluster, member

    @property
    def state(self) -> Table:
        return self.cluster.table

    async def request(self, body: bytes, timeout_s=None, *, key=None) -> bytes:
        request = Request(self.cluster, self.id, body)
        self.cluster.waiting.append(request)
        await request.done.wait()
        self.cluster.waiting.remove(request)
        assert request.reply is not None
        return request.reply


async def session(tenures: list[tuple[int, float]], pace_s: float = 0.2) -> tuple[Cluster, dict[str, Any]]:
    """Run three players under a series of (member index, seconds) hosts, and return the cluster and all
    journals.
    """
    cluster = Cluster()
    journals = [io.StringIO() for _ in range(3)]
    async with trio.open_nursery() as nursery:
        for number, out in enumerate(journals):
            secret = bytes([number]) * 32
            player = Player(MEMBERS[number], f"P{number}", Skill.HARD, 0, pace_s, None, secret)
            nursery.start_soon(_play_later, number, Member(cluster, MEMBERS[number]), player, Journal(out))
        for option, value in ((Option.PLAYERS, 3), (Option.MAP, 0)):
            nursery.start_soon(_set, cluster, option, value)
        for member, seconds in tenures:
            await cluster.tenure(MEMBERS[member], seconds, Pace(bot_delay_ms=100))
            await trio.sleep(0.3)
        nursery.cancel_scope.cancel()
    written = {f"P{n}": list(parsed(out.getvalue().splitlines())) for n, out in enumerate(journals)}
    written["applied"] = list(parsed(cluster.out.getvalue().splitlines()))
    return cluster, written


async def _play_later(number: int, member: Member, player: Player, journal: Journal) -> None:
    """Join in a fixed order, because the seat order affects the seed."""
    await trio.sleep(number)
    journal.write("player", member=player.member.hex(), name=player.name)
    await SeatKeeper(player, journal).run(member)  # type: ignore[arg-type]


async def _set(cluster: Cluster, option: Option, value: int) -> None:
    """Wait until the first player has a seat, and then set an option as that player."""
    await until(lambda: cluster.table.seats)
    await Member(cluster, cluster.table.seats[0].member).request(encode_order(Order(SetOption(option, value))))


def battles(written: dict[str, Any]) -> list[bytes]:
    replies = [decode_reply_untrusted(bytes.fromhex(record["reply"])) for record in written["applied"]]
    return [r.battle.attack + b"/" + r.battle.defence for r in replies if isinstance(r, Accepted) and r.battle]


@pytest.mark.slow
async def test_players_join_play_and_request_a_rematch(autojump_clock: trio.testing.MockClock) -> None:
    cluster, written = await session([(0, 120.0)])
    assert cluster.table.game >= 2 and len(battles(written)) > 50
    assert any("wins" in line.text or "Another game" in line.text for line in cluster.table.lines)


@pytest.mark.slow
async def test_host_migrations_do_not_change_the_battles(
    autojump_clock: trio.testing.MockClock,
) -> None:
    _, calm = await session([(0, 40.0)])
    _, wild = await session([(0, 3.0), (1, 0.7), (2, 5.0), (0, 1.13), *[(n % 3, 2.51) for n in range(16)]])
    one, other = battles(calm), battles(wild)
    shared = min(len(one), len(other))
    assert shared > 60 and one[:shared] == other[:shared]


@pytest.mark.slow
async def test_no_acknowledged_request_is_lost_or_applied_twice(autojump_clock: trio.testing.MockClock) -> None:
    _, written = await session([(n % 3, 1.7) for n in range(12)])
    verdict = judge(written)
    assert (verdict.lost, verdict.doubled, verdict.orders_agree) == (0, 0, True)
    assert verdict.commands > 60


@pytest.mark.slow
async def test_bot_takes_over_for_a_disconnected_player(autojump_clock: trio.testing.MockClock) -> None:
    cluster = Cluster()
    async with trio.open_nursery() as nursery:
        await _two_players(cluster, nursery)
        nursery.start_soon(cluster.tenure, MEMBERS[0], 1e9, Pace(bot_delay_ms=100))
        await until(lambda: cluster.table.phase is Phase.PLAY)
        nursery.cancel_scope.cancel()
    cluster.present = frozenset({MEMBERS[0]})  # the players' tasks have stopped too
    turn = cluster.table.turn
    with trio.move_on_after(100):
        await cluster.tenure(MEMBERS[0], 1e9, Pace(bot_delay_ms=100))
    assert any(seat.away_ms for seat in cluster.table.seats)
    assert cluster.table.turn > turn + 1


async def _two_players(cluster: Cluster, nursery: trio.Nursery) -> None:
    for number in range(2):
        player = Player(MEMBERS[number], f"P{number}", Skill.EASY, 0, 0.2, None, bytes(32))
        nursery.start_soon(SeatKeeper(player, Journal()).run, Member(cluster, MEMBERS[number]))
    nursery.start_soon(_set, cluster, Option.PLAYERS, 2)


@pytest.mark.parametrize("heartbeat", [None, 0.05])
async def test_heartbeat_sends_requests_outside_the_players_turn(
    autojump_clock: trio.testing.MockClock, heartbeat: float | None
) -> None:
    cluster = Cluster()
    out = io.StringIO()
    with trio.move_on_after(5):
        async with trio.open_nursery() as nursery:
            player = Player(MEMBERS[0], "Ada", heartbeat_s=heartbeat, secret=bytes(32))
            nursery.start_soon(SeatKeeper(player, Journal(out)).run, Member(cluster, MEMBERS[0]))
            nursery.start_soon(cluster.tenure, MEMBERS[0], 1e9, Pace())
    answers = [r for r in parsed(out.getvalue().splitlines()) if r["kind"] == "answer"]
    assert len(answers) > 40 if heartbeat else len(answers) <= 3


@pytest.mark.slow
async def test_bots_wait_while_a_solo_game_is_paused(autojump_clock: trio.testing.MockClock) -> None:
    cluster, is_paused = Cluster(), False
    ada = Player(MEMBERS[0], "Ada", Skill.EASY, pace_s=0.1, secret=bytes(32))
    async with trio.open_nursery() as nursery:
        nursery.start_soon(cluster.tenure, MEMBERS[0], 1e9, Pace(), lambda: is_paused)
        member = Member(cluster, MEMBERS[0])
        for command in (Join("Ada"), SetOption(Option.PLAYERS, 3), AddBot(Skill.HARD), AddBot(Skill.HARD)):
            await member.request(encode_order(Order(command)))
        with trio.move_on_after(1.5):
            await SeatKeeper(ada, Journal()).run(member)
        while cluster.table.on_turn is None or cluster.table.on_turn.is_person:
            with trio.move_on_after(0.2):
                await SeatKeeper(ada, Journal()).run(member)
        is_paused = True
        await trio.sleep(0.1)
        before = cluster.table
        await trio.sleep(60)
        assert cluster.table is before
        is_paused = False
        await trio.sleep(2)
        assert cluster.table.position != before.position
        nursery.cancel_scope.cancel()


@pytest.mark.slow
@pytest.mark.parametrize("is_automatic", [False, True])
async def test_a_spectator_takes_a_freed_seat_but_not_after_a_kick(autojump_clock, nursery, is_automatic) -> None:
    cluster, notices = Cluster(), []
    nursery.start_soon(cluster.tenure, MEMBERS[0], 1e9, Pace())
    ben = SeatKeeper(Player(MEMBERS[1], "Ben"), Journal(), is_automatic, notify=notices.append)

    async def seats_after(*commands: Any) -> list[str]:
        for command in commands:
            await Member(cluster, MEMBERS[0]).request(encode_order(Order(command)))
        await trio.sleep(5)
        return [seat.name for seat in cluster.table.seats]

    await seats_after(Join("Ada"), SetOption(Option.PLAYERS, 2), AddBot(Skill.EASY))
    nursery.start_soon(ben.run, Member(cluster, MEMBERS[1]))
    assert "Ben" not in await seats_after() and notices == [TABLE_FULL]
    assert await seats_after(RemoveBot(1)) == ["Ada", "Ben"]
    assert await seats_after(Kick(1)) == ["Ada"] and notices == [TABLE_FULL, KICKED]
    ben.wants_seat = True
    assert await seats_after() == ["Ada", "Ben"]
