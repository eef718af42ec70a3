"""The server function of a room: answers requests, records presence, advances the clock and runs the bots."""

from __future__ import annotations

from collections.abc import Callable

import trio

from failover import Host, WrongVersion
from failover.rooms.host.bots import InThread, run_during_matches
from failover.rooms.host.proposer import CommandRunner
from failover.rooms.protocol.commands import TICK_S, Tick
from failover.rooms.protocol.view import RoomView
from failover.rooms.rules.calls import OnBug
from failover.rooms.rules.schema import Schema

PRESENCE_POLL_S = 0.25


async def serve(
    schema: Schema,
    host: Host[RoomView],
    proposer: CommandRunner,
    on_misfit: Callable[[WrongVersion], None],
    on_bug: OnBug,
    call: InThread,
) -> None:
    """Run the host's side of a room until this member stops being the host.

    If this program's rules cannot use the room's state, nothing is proposed, and `on_misfit` must close the room.
    """
    try:
        await proposer.update()
    except WrongVersion as error:
        on_misfit(error)
        await trio.sleep_forever()
    async with trio.open_nursery() as nursery:
        nursery.start_soon(_watch_presence, proposer)
        nursery.start_soon(_tick, host, proposer)
        nursery.start_soon(run_during_matches, schema, host, proposer, on_bug, call)
        async for request in host.requests():
            await proposer.answer(request)


async def _watch_presence(proposer: CommandRunner) -> None:
    while True:
        await trio.sleep(PRESENCE_POLL_S)
        await proposer.update()


async def _tick(host: Host[RoomView], proposer: CommandRunner) -> None:
    """Commit a tick whenever a timer is due, because timers fire only when a command runs."""
    while True:
        room = host.state.room
        if not room.timers:
            await host.state.rescheduled.wait()
        elif (delay := min(room.timers[0].deadline, room.time + TICK_S) - host.time) > 0:
            with trio.move_on_after(max(delay, 0.001)):
                await host.state.rescheduled.wait()
        else:
            await proposer.commit(Tick())
