"""Wakes the host whenever a tick or a timer is due, without waiting for earlier ones to be committed."""

from __future__ import annotations

from collections import deque
from typing import NoReturn

import trio

from failover import Host
from failover.rooms.host.proposer import Proposal, Proposer
from failover.rooms.protocol.view import RoomView

IN_FLIGHT_MAX = 24
IN_FLIGHT_BYTES_MAX = 256_000
"""These limit how far the game can run ahead of what the players see, and how much data a move queues behind."""
REST_MIN_S = 0.001
REST_MAX_S = 0.01
REST_SHARE = 0.1
"""A host that is behind still rests for this share of a tick's duration, in which it receives and runs moves."""


async def keep_time(host: Host[RoomView], proposer: Proposer) -> NoReturn:
    """Run the ticks and timers of the proposer's working state."""
    in_flight: deque[Proposal] = deque()
    while True:
        while (delay_s := proposer.deadline - host.time) > 0:
            with trio.move_on_after(max(delay_s, REST_MIN_S)):
                await proposer.rescheduled.wait()
        began = trio.current_time()
        proposal = await proposer.advance()
        if proposal is not None:
            in_flight.append(proposal)
        if proposer.deadline < host.time + REST_MIN_S:
            rest_s = REST_SHARE * (trio.current_time() - began)
            await trio.sleep(min(max(rest_s, REST_MIN_S), REST_MAX_S))
        while len(in_flight) >= IN_FLIGHT_MAX or sum(each.size for each in in_flight) >= IN_FLIGHT_BYTES_MAX:
            await proposer.wait_for(in_flight.popleft().log_index)
