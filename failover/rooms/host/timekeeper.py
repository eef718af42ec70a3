"""Wakes the host whenever a tick or a timer is due, without waiting for earlier ones to be committed."""

from typing import NoReturn

import trio

from failover import Host
from failover.rooms.host.backlog import Backlog
from failover.rooms.host.bottleneck import Bottleneck
from failover.rooms.host.proposer import Proposer
from failover.rooms.protocol.view import RoomView
from failover.rooms.rules.schema import Schema

SAMPLE_S = 0.05
"""How often the cause of a wait for commits is sampled."""
REST_MIN_S = 0.001
REST_MAX_S = 0.01
REST_SHARE = 0.1
"""A host that is behind still rests for this share of a tick's duration, in which it receives and runs moves."""


async def keep_time(schema: Schema, host: Host[RoomView], proposer: Proposer) -> NoReturn:
    """Run the ticks and timers of the proposer's working state."""
    backlog = Backlog()
    changes_per_s = 0 if schema.is_streamed else sum(schema.tick_rates.values())
    bottleneck = Bottleneck(host, backlog, changes_per_s)
    while True:
        while (delay_s := proposer.deadline - host.time) > 0:
            with trio.move_on_after(max(delay_s, REST_MIN_S)):
                await proposer.rescheduled.wait()
        began = trio.current_time()
        backlog.record_commits(host.state.index, began)
        is_congested = backlog.is_full(began)
        if proposer.must_wait(is_congested=is_congested):
            await _wait_for_commit(proposer, backlog, bottleneck)
            proposer.log.on_throttled(trio.current_time() - began, bottleneck.explain)
            continue
        proposal = await proposer.advance(is_congested=is_congested)
        if proposal is not None:
            backlog.add(proposal.log_index, proposal.size, trio.current_time())
        if proposer.deadline < host.time + REST_MIN_S:
            rest_s = REST_SHARE * (trio.current_time() - began)
            await trio.sleep(min(max(rest_s, REST_MIN_S), REST_MAX_S))


async def _wait_for_commit(proposer: Proposer, backlog: Backlog, bottleneck: Bottleneck) -> None:
    if backlog.is_empty:  # the streamed ticks have not been proposed, or only as part of a move
        proposal = await proposer.log_ticks()
        backlog.add(proposal.log_index, proposal.size, trio.current_time())
    with bottleneck.sample(), trio.move_on_after(SAMPLE_S):
        await proposer.wait_for(backlog.oldest_index)
