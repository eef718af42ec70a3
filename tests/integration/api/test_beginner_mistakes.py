"""Tests that common beginner mistakes produce a clear one-line exception or warning."""

import json
import logging
import threading
from types import SimpleNamespace

import pytest
import trio

import failover
from failover.net.addresses import Address
from failover.net.tickets import Ticket
from failover.node.runtime.heartbeat_thread import HeartbeatThread
from tests.support.world import Ledger


class WithoutContext(Ledger):
    def apply(self, command):
        return b""


class Waits(Ledger):
    async def apply(self, command, context):
        return b""


class WithoutApply:
    def view(self):
        return None


async def serves(host):
    async for request in host.requests():
        await request.propose()


async def with_more(host, game):
    await serves(host)


async def yields(host):
    yield


@pytest.mark.parametrize(
    ("machine", "options", "says"),
    [
        (Ledger, {}, r"must be an instance, got the class Ledger; pass Ledger\(\)"),
        (WithoutContext(), {}, r"apply\(self, command, context\)"),
        (Waits(), {}, "apply must not be async"),
        (WithoutApply(), {}, "has no method `apply`"),
        (Ledger(), {"serve": with_more}, "missing a required argument: 'game'"),
        (Ledger(), {"serve": yields}, "must not contain `yield`"),
        (Ledger(), {"serve": 7}, "serve must be a function, got 7"),
        (Ledger(), {"port": "7777"}, "port must be an integer, got '7777'"),
        (Ledger(), {"name": None}, "name must be a string"),
    ],
)
async def test_invalid_arguments_to_open_member_raise_with_an_explanation(machine, options, says):
    with pytest.raises(failover.UsageError, match=says):
        async with failover.open_member(machine, create=True, **options):
            raise AssertionError("it opened")


async def test_passing_the_result_of_calling_the_server_function_raises():
    with pytest.raises(failover.UsageError, match="without parentheses"):
        async with failover.open_member(Ledger(), create=True, serve=serves(None)):
            raise AssertionError("it opened")


async def test_addresses_accepts_a_single_string(world):
    player = await world.open(create=True, addresses="203.0.113.5:7777")
    ticket = Ticket.parse(await player.member.invite())
    assert Address("203.0.113.5", 7777) in ticket.contacts[0].addresses


async def test_an_invalid_message_body_raises_with_an_explanation(world):
    member = (await world.open(create=True)).member
    with pytest.raises(failover.UsageError, match=r"a request must be bytes, got str; convert it with \.encode"):
        await member.request("e2e4")
    with pytest.raises(failover.UsageError, match="got 70000 bytes"):
        await member.request(b"x" * 70_000)
    with pytest.raises(failover.UsageError, match="an unreliable message must be bytes, got dict"):
        member.send_unreliable({"x": 1}, "all")


def warnings(caplog):
    return [record.getMessage() for record in caplog.records if record.levelno >= logging.WARNING]


class OwnDictionary(Ledger):
    """A state machine whose view exposes its own mutable dict."""

    def __init__(self):
        super().__init__()
        self.board = {}

    def view(self):
        return self.board


class TextDigest(Ledger):
    def digest(self):
        return super().digest().hex()


class NoSnapshot(Ledger):
    def snapshot(self):
        yield json.dumps({1, 2}).encode()


@pytest.mark.parametrize(
    ("machine", "says"),
    [
        (OwnDictionary, "view() returns the state machine's own mutable dict"),
        (TextDigest, "digest() must return 4 to 32 bytes, got str"),
        (NoSnapshot, "snapshot() raises TypeError: Object of type set is not JSON serializable"),
    ],
)
async def test_state_machine_defects_are_logged_when_the_member_opens(world, caplog, machine, says):
    await world.open(create=True, machine=machine())
    assert [says in record.getMessage() for record in caplog.records if record.levelno >= logging.WARNING] == [
        True
    ]


async def test_a_server_function_failure_is_logged_with_its_traceback(world, caplog):
    async def serve(host):
        async for _ in host.requests():
            raise KeyError("no such square")

    player = await world.open(create=True, serve=serve)
    with pytest.raises((failover.OutcomeUnknown, failover.NotHost)):
        await player.member.request(b"e2e4", timeout=1)
    assert "the server function failed" in caplog.text
    assert 'raise KeyError("no such square")' in caplog.text


@pytest.mark.parametrize("mistake", ["forgets to propose", "takes none", "is not async"])
async def test_a_server_function_that_leaves_requests_unanswered_is_logged(world, caplog, mistake):
    async def forgets(host):
        async for _ in host.requests():
            pass

    async def takes_none(host):
        await trio.sleep_forever()

    def plain(host):
        return None

    serve = {"forgets to propose": forgets, "takes none": takes_none, "is not async": plain}[mistake]
    player = await world.open(create=True, serve=serve)
    with pytest.raises((failover.OutcomeUnknown, failover.NotHost)):
        await player.member.request(b"e2e4", timeout=12)
    says = {
        "forgets to propose": "neither proposed nor refused",
        "takes none": "host.requests()",
        "is not async": "async def serve",
    }[mistake]
    assert says in caplog.text


async def test_a_blocked_event_loop_is_logged_once_with_the_blocking_line(caplog):
    now = [0.0]
    loop = SimpleNamespace(clock=lambda: now[0], engine=SimpleNamespace(alive_at=0.0))
    heartbeats = HeartbeatThread(loop, 3600.0, 5.0, print)
    heartbeats.stop()  # the test calls the check itself
    check = heartbeats._warn_if_hung
    now[0] = 1.0
    check()  # sends a ping, which the loop cannot answer before the next await
    looks = threading.Thread(target=lambda: (now.__setitem__(0, 7.0), check(), check()))
    looks.start()
    looks.join()
    assert [("test_beginner_mistakes.py" in each, "looks." in each) for each in warnings(caplog)] == [(True, True)]
    await trio.sleep(0.01)
    now[0] = 20.0
    check()
    assert len(warnings(caplog)) == 1


async def test_event_reprs_are_short(world):
    player = await world.open(create=True, name="ada")
    await trio.sleep(1)
    assert all(len(repr(event)) < 160 for event in player.events())
    shown = [repr(event) for event in player.events(failover.BecomeHost)]
    assert shown == [f"BecomeHost(epoch={player.member.epoch})"]
