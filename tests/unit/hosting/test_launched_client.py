"""What a short stall means for a client that exits normally. Its process and its tunnel are mocks."""

import math
from contextlib import asynccontextmanager
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest
import trio

from failover.hosting.availability import STEP_S
from failover.hosting.client.command import ClientCommand
from failover.hosting.client.runner import LaunchedClient, Permission
from failover.util.signals import Signal

EXIT_AT = 10.0


@pytest.mark.parametrize(
    ("stall", "is_quit"),
    [
        ((9.95, 10.1), True),
        ((5.0, 6.5), True),
        ((10.0, 10.4), False),
        ((9.0, 10.01), False),
        ((10.0, 15.0), False),
    ],
    ids=["latency", "long before", "late probe", "just ended", "no answer"],
)
async def test_an_exit_during_a_short_stall_is_not_a_quit(nursery, autojump_clock, monkeypatch, stall, is_quit):
    start, end = stall

    async def answer_probe():
        await trio.sleep_until(end)
        tunnel.probe_count += 1
        changed.notify()

    async def wait():
        client_end.contact_count += 1
        await trio.sleep_until(EXIT_AT)
        return 0

    @asynccontextmanager
    async def open_process(*arguments, **options):
        yield SimpleNamespace(wait=wait)

    monkeypatch.setattr("failover.hosting.client.runner.open_contained", open_process)
    monkeypatch.setattr(LaunchedClient, "_wait_for_descendants", AsyncMock())
    tunnel = SimpleNamespace(
        is_closed=False,
        probe_count=0,
        send=lambda frame: nursery.start_soon(answer_probe),
    )
    client_end = SimpleNamespace(address=("127.0.0.1", 5000), tunnel=tunnel, contact_count=0)
    changed = Signal()
    client = LaunchedClient(
        ClientCommand("board.py", ("python",), (), {}),
        lambda: ["python"],
        client_end,
        changed,
        trio.lowlevel.current_trio_token(),
        reconnects=False,
        is_stalled=lambda: False,
        restart_server=None,
        late_s=0.3,
    )
    client.permit(Permission.RUN)
    nursery.start_soon(client.run)
    while not client.has_quit and client.offer is None:
        tunnel.unacknowledged_since = start if start <= trio.current_time() < end else math.inf
        changed.notify()
        await trio.sleep(STEP_S)
    assert client.has_quit == is_quit
