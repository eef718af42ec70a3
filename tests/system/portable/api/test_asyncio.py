"""Tests a member in an asyncio program: its calls can be awaited, and it never blocks the asyncio loop."""

import asyncio

import pytest
import trio

import failover
from tests.support.world import Ledger


async def serves(host):
    async for request in host.requests():
        await request.propose()


def test_an_asyncio_program_can_await_a_request():
    async def play():
        async with failover.start_member(Ledger(), create=True, bind="127.0.0.1") as member:
            return await member.request(b"e2e4")

    assert asyncio.run(play()) == b"0"


def test_open_member_under_asyncio_raises_and_suggests_start_member():
    async def play():
        async with failover.open_member(Ledger(), create=True):
            pass

    with pytest.raises(failover.UsageError, match="start_member"):
        asyncio.run(play())


def test_a_server_function_can_use_the_asyncio_loop_during_shutdown():
    ended = []

    async def play():
        loop = asyncio.get_running_loop()

        async def log_out():
            ended.append("logged out")

        async def serve(host):
            try:
                await serves(host)
            finally:
                with trio.CancelScope(shield=True):
                    await trio.to_thread.run_sync(asyncio.run_coroutine_threadsafe(log_out(), loop).result)

        async with failover.start_member(Ledger(), create=True, bind="127.0.0.1", serve=serve) as member:
            await member.request(b"e2e4")

    asyncio.run(play())
    assert ended == ["logged out"]
