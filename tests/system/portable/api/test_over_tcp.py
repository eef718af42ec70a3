"""Tests the TCP transport in docs/low-level/custom-transport.md with real members and real connections."""

import re
from contextlib import AsyncExitStack
from types import SimpleNamespace

import pytest
import trio
import trio.lowlevel

import failover
from tests.support.paths import ROOT
from tests.support.waiting import DEADLINE_S, until
from tests.support.world import Ledger

PAGE = ROOT / "docs" / "low-level" / "custom-transport.md"
COMMAND = b"the treasure lies under the old oak"


@pytest.fixture
def tcp():
    """Execute the page's first code block and return its definitions."""
    namespace: dict = {}
    code = re.search(r"```python\n(.*?)```", PAGE.read_text(encoding="utf-8"), re.DOTALL)[1]
    exec(code, namespace)
    namespace["TIMEOUT_S"] = 0.5
    return SimpleNamespace(**namespace)


@pytest.fixture
def overheard(monkeypatch):
    """Record every byte that any TCP stream in this process sends."""
    heard = bytearray()
    send_all = trio.SocketStream.send_all

    async def listen(self, data):
        heard.extend(data)
        await send_all(self, data)

    monkeypatch.setattr(trio.SocketStream, "send_all", listen)
    return heard


async def test_members_over_tcp_commit_fail_over_and_send_no_plaintext(tcp, overheard):
    members, transports = [], []
    async with AsyncExitStack() as stack:
        ticket = None
        for name in ("anna", "benjamin", "christabel"):
            transport = await stack.enter_async_context(tcp.open_tcp("127.0.0.1"))
            opening = failover.open_member(
                Ledger(), create=ticket is None, ticket=ticket, transport=transport, name=name
            )
            members.append(await stack.enter_async_context(opening))
            transports.append(transport)
            ticket = ticket or await members[0].invite(uses=2)
        await until(lambda: any(member.status().failures_survived == 1 for member in members))
        for member in members:
            await member.request(COMMAND + member.id)
        members[1].send_unreliable(COMMAND)
        old = next(number for number, member in enumerate(members) if member.is_host)
        others = [member for member in members if member is not members[old]]
        transports[old]._send = lambda name, data: None  # unplug the host
        transports[old].arrived = lambda name, data: None
        await until(lambda: any(member.is_host for member in others))
        assert await others[0].request(COMMAND) == b"3"
        for member in others:
            await member.read_barrier()
            assert member.state == (*(COMMAND + member.id for member in members), COMMAND)
    assert len(overheard) > 20_000
    assert transports[1].name in overheard, "the recording must contain the members' traffic"
    for secret in (COMMAND, COMMAND[:12], b"benjamin", b"christabel", ticket.encode(), members[2].id):
        assert secret not in overheard


async def test_a_peer_that_never_reads_has_a_bounded_queue_and_blocks_no_others(tcp):
    async with tcp.open_tcp("127.0.0.1") as transport, tcp.open_tcp("127.0.0.1") as other:
        (listener,) = await trio.open_tcp_listeners(0, host="127.0.0.1")
        deaf = tcp.name_of("127.0.0.1", listener.socket.getsockname()[1])
        await trio.lowlevel.checkpoint()
        queues, lengths, heard = transport._send.__self__.queues, set(), []
        for number in range(5_000):
            transport.send(bytes(1_152), failover_address(deaf))
            lengths.add(len(queues[deaf].waiting))
            if number % 100 == 0:
                transport.send(b"%d" % number, failover_address(other.name))
                await trio.sleep(0.001)

        def hears_all():
            while (received := other.receive_nowait()) is not None:
                heard.append(int(received[0]))
            return heard == list(range(0, 5_000, 100))

        await until(hears_all)
        assert max(lengths) == tcp.WAITING_MAX
        with trio.fail_after(DEADLINE_S):  # the connection is dropped once the kernel's buffers are full
            while deaf in queues:
                transport.send(bytes(1_152), failover_address(deaf))
                await trio.sleep(0.001)
        await listener.aclose()


def failover_address(name):
    return failover.NamedTransport(name, send=print).local_addresses[0]


async def test_idle_connections_and_connections_that_send_garbage_are_closed(tcp):
    async with tcp.open_tcp("127.0.0.1") as transport:
        port = int.from_bytes(transport.name[4:], "big")
        silent = await trio.open_tcp_stream("127.0.0.1", port)
        noisy = await trio.open_tcp_stream("127.0.0.1", port)
        await noisy.send_all(b"GET / HTTP/1.1\r\n\r\n" * 100)
        with trio.fail_after(DEADLINE_S), pytest.raises((trio.BrokenResourceError, StopAsyncIteration)):
            assert await noisy.receive_some() == b""
            raise StopAsyncIteration
        with trio.fail_after(DEADLINE_S):
            assert await silent.receive_some() == b""
        assert transport._send.__self__.queues == {}
        await silent.aclose()
        await noisy.aclose()
