"""Tests that a request with an idempotency key is applied once, across retries, restarts and host migrations."""

import pytest
import trio

import failover
from failover.messages import KeyedAsk
from failover.state.deduplication import KEYS_MAX
from tests.support.waiting import until
from tests.support.world import Ledger, host_of, settled


async def three(world, **options):
    """Open three members. Also return the last one's storage, so that a test can restart that member."""
    storage = failover.MemoryStorage()
    players = await world.cluster(2, **options)
    players.append(await world.open(ticket=await players[0].member.invite(), storage=storage, **options))
    await settled(players)
    return players, storage


async def test_retrying_a_key_in_the_same_run_returns_the_same_reply(world):
    players, _ = await three(world)
    ada = players[2].member
    key = ada.new_key()
    assert await ada.request(b"buy", key=key) == b"0"
    await ada.request(b"something else")
    assert await ada.request(b"buy", key=key) == b"0"
    await settled(players)
    assert players[0].machine.commands == [b"buy", b"something else"]


async def test_retrying_a_key_after_a_restart_returns_the_same_reply(world):
    players, storage = await three(world)
    key = players[2].member.new_key()
    assert await players[2].member.request(b"buy", key=key) == b"0"
    await players[2].close()
    again = await world.open(storage=storage)
    assert await again.member.request(b"buy", key=key) == b"0"
    await players[0].member.hand_over()
    await until(lambda: host_of(players[:2]) is players[1])
    assert await again.member.request(b"buy", key=key) == b"0"
    await settled([*players[:2], again])
    assert players[0].machine.commands == [b"buy"]


@pytest.mark.parametrize("hands_over", [False, True])
async def test_a_request_that_never_reached_the_host_is_applied_on_retry(world, hands_over):
    players, storage = await three(world)
    world.air.cut.add(players[2].address)
    key = players[2].member.new_key()
    with pytest.raises((failover.OutcomeUnknown, failover.NotHost)):
        await players[2].member.request(b"buy", timeout=0.05, key=key)
    await players[2].close()
    if hands_over:
        await players[0].member.hand_over()
    again = await world.open(storage=storage)
    assert await again.member.request(b"buy", key=key) == b"0"
    await settled([*players[:2], again])
    assert players[0].machine.commands == [b"buy"]


async def test_concurrent_calls_with_one_key_are_applied_once(world):
    players, _ = await three(world)
    ada, replies = players[2].member, []

    async def ask() -> None:
        replies.append(await ada.request(b"buy", key=b"order 1"))

    async with trio.open_nursery() as nursery:
        for _ in range(5):
            nursery.start_soon(ask)
    await settled(players)
    assert replies == [b"0"] * 5
    assert players[0].machine.commands == [b"buy"]


async def test_reusing_a_key_with_a_different_body_raises(world):
    players, _ = await three(world)
    ada = players[2].member
    await ada.request(b"buy", key=b"order 1")
    with pytest.raises(failover.UsageError, match="a different body"):
        await ada.request(b"sell", key=b"order 1")
    await settled(players)
    assert players[0].machine.commands == [b"buy"]


async def test_keys_are_scoped_to_their_member(world):
    """A member that reads another member's key in the log can neither obtain the reply nor block the request."""
    players, _ = await three(world)
    assert await players[1].member.request(b"mine", key=b"order 1") == b"0"
    assert await players[2].member.request(b"yours", key=b"order 1") == b"1"


async def test_a_key_older_than_the_deduplication_window_is_unknown_and_not_reapplied(world):
    players, storage = await three(world)
    ada = players[2].member
    keys = [ada.new_key() for _ in range(KEYS_MAX + 1)]
    async with trio.open_nursery() as nursery:
        for key in keys:
            nursery.start_soon(lambda key=key: ada.request(key, key=key))
    await players[2].close()
    again = await world.open(storage=storage)
    with pytest.raises(failover.OutcomeUnknown):
        await again.member.request(keys[0], key=keys[0])
    assert await again.member.request(keys[-1], key=keys[-1])
    assert await again.member.request(b"new", key=again.member.new_key()) == b"%d" % len(keys)
    await settled([*players[:2], again])
    assert sorted(players[0].machine.commands) == sorted([*keys, b"new"])


async def test_new_keys_increase_across_restarts(world):
    players, storage = await three(world)
    first = [players[2].member.new_key() for _ in range(3)]
    await players[2].close()
    again = await world.open(storage=storage)
    second = [again.member.new_key() for _ in range(3)]
    assert first + second == sorted({*first, *second})


@pytest.mark.parametrize("key", [b"", b"k" * 65, "text", 7])
async def test_an_invalid_key_raises_usage_error(world, key):
    founder = (await world.cluster(1))[0]
    with pytest.raises(failover.UsageError):
        await founder.member.request(b"body", key=key)


async def test_a_refused_request_may_be_retried_with_the_same_key(world):
    mood = ["no"]

    async def serve(host: failover.Host) -> None:
        async for request in host.requests():
            if mood[0] == "no":
                request.refuse("not today")
            else:
                await request.propose(b"<" + request.body + b">")

    players, _ = await three(world, serve=serve)
    ada = players[2].member
    with pytest.raises(failover.Refused):
        await ada.request(b"buy", key=b"order 1")
    mood[0] = "yes"
    assert await ada.request(b"buy", key=b"order 1") == b"0"
    mood[0] = "no"
    assert await ada.request(b"buy", key=b"order 1") == b"0", "a retry must not reach the server function"
    await settled(players)
    assert players[0].machine.commands == [b"<buy>"]


class Slow:
    """A server function that holds the first `b"buy"` request unanswered and refuses later ones."""

    def __init__(self) -> None:
        self.taken: list[failover.Request] = []

    async def serve(self, host: failover.Host) -> None:
        async for request in host.requests():
            if request.body == b"buy" and not self.taken:
                self.taken.append(request)
            elif request.body == b"buy":
                request.refuse("you have asked before")
            else:
                await request.propose()


async def ask(member: failover.Member, heard: list[object], seconds: float) -> None:
    try:
        heard.append(await member.request(b"buy", timeout=seconds, key=b"order 1"))
    except failover.FailoverError as error:
        heard.append(type(error))


async def test_a_retry_is_not_refused_while_the_first_call_may_still_be_applied(world):
    """Otherwise the caller would learn that the request had no effect, and it would then be applied."""
    slow, heard = Slow(), []
    players, _ = await three(world, serve=slow.serve)
    ada = players[2].member
    await ask(ada, heard, 1.0)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(ask, ada, heard, 30.0)
        await trio.sleep(3)
        await slow.taken[0].propose()
    assert heard == [failover.OutcomeUnknown, b"0"]
    await settled(players)
    assert players[0].machine.commands == [b"buy"]


async def test_a_delayed_duplicate_is_not_applied_after_a_retry_was_refused(world):
    """The first call has timed out, but another pending request keeps the host from learning that."""
    mood = ["no"]

    async def serve(host: failover.Host) -> None:
        async for request in host.requests():
            if request.body == b"buy" and mood[0] == "no":
                request.refuse("no")
            elif request.body == b"buy":
                await request.propose()

    players, _ = await three(world, serve=serve)
    ada, heard = players[2].member, []
    asks: list[KeyedAsk] = []
    requests, server = ada._parts.requests, players[0].member._parts.server
    send = requests._send
    requests._send = lambda host, ask: asks.append(ask) if isinstance(ask, KeyedAsk) else send(host, ask)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(ada.request, b"waits", 60.0)
        await trio.sleep(0.5)
        await ask(ada, heard, 0.05)
        requests._send = send
        await ask(ada, heard, 5.0)
        assert heard == [failover.OutcomeUnknown, failover.Refused]
        mood[0] = "yes"
        server.on_request(ada.id, asks[0])
        await trio.sleep(0.5)
        assert players[0].machine.commands == []
        await ask(ada, heard, 5.0)
        assert heard[-1] == b"0", "a new call must be decided on its own"
        nursery.cancel_scope.cancel()


@pytest.mark.parametrize("has_asked_since", [False, True])
async def test_a_retry_after_a_restart_reports_what_was_actually_applied(world, has_asked_since):
    """A late proposal for an earlier run is applied only if the new run has not had a request applied since."""
    slow, heard = Slow(), []
    players, storage = await three(world, serve=slow.serve)
    with trio.move_on_after(1):
        await ask(players[2].member, heard, 30.0)
    await players[2].close()
    world.air.cut.add(players[2].address)
    again = await world.open(storage=storage, serve=slow.serve)
    if has_asked_since:
        await again.member.request(b"hello")
    await slow.taken[0].propose()
    await ask(again.member, heard, 30.0)
    await settled([*players[:2], again])
    assert heard == ([b"0"] if b"buy" in players[0].machine.commands else [failover.Refused])
    assert players[0].machine.commands.count(b"buy") == (not has_asked_since)


async def test_idempotency_keys_survive_a_snapshot_and_a_host_migration(world):
    timing = failover.Timing(snapshot_entries=16, kept_entries=0)
    players, storage = await three(world, settings=failover.Settings(timing=timing))
    key = players[2].member.new_key()
    assert await players[2].member.request(b"buy", key=key) == b"0"
    for number in range(40):
        await players[0].member.request(b"%d" % number)
    late = await world.open(ticket=await players[0].member.invite(), settings=failover.Settings(timing=timing))
    assert isinstance(late.machine, Ledger)
    assert late.machine.restored
    await players[2].close()
    await players[0].member.hand_over()
    again = await world.open(storage=storage, settings=failover.Settings(timing=timing))
    assert await again.member.request(b"buy", key=key) == b"0"
