"""The thread that takes turns for a busy loop: what it does about a mistake."""

from __future__ import annotations

from types import SimpleNamespace

import trio

from failover.net.sockets import UdpTransport
from failover.node.runtime.stand_in import StandIn
from tests.waiting import DEADLINE_S


async def test_a_turn_that_raises_stops_the_member() -> None:
    def stand_in(busy_s: float, busy_max_s: float) -> float | None:
        raise AssertionError("an index went backwards")

    failures, heard = [], trio.Event()

    def failed(error: BaseException) -> None:
        failures.append(str(error))
        heard.set()

    transport = UdpTransport("127.0.0.1")
    thread = StandIn(
        SimpleNamespace(stand_in=stand_in, turn_due_s=lambda: -1.0, clock=lambda: 0.0), transport, 1.0, failed
    )
    with trio.fail_after(DEADLINE_S):
        await heard.wait()
    thread.end()
    transport.close()
    assert failures == ["an index went backwards"]
