"""The server function of a room: answers requests, records presence, advances the clock and runs the bots."""

from collections.abc import Awaitable, Callable, Iterable

import trio

from failover import Host, WrongVersion
from failover.node.member_internals import HostInternals
from failover.rooms.host.bots import InThread, run_during_matches
from failover.rooms.host.proposer import Proposer
from failover.rooms.protocol.streamed import StreamedStates
from failover.rooms.protocol.versions import PROTOCOL_VERSION
from failover.rooms.protocol.view import RoomView
from failover.rooms.rules.calls import OnBug
from failover.rooms.rules.schema import Schema
from failover.util.signals import Poller

PRESENCE_POLL_S = 0.25


async def serve(
    schema: Schema,
    host: Host[RoomView],
    proposer: Proposer,
    tasks: Iterable[Callable[[], Awaitable[None]]],
    on_misfit: Callable[[WrongVersion], None],
    on_bug: OnBug,
    call: InThread,
    streamed: StreamedStates,
) -> None:
    """Run the host's side of a room until this member stops being the host.

    If this program's rules cannot use the room's state, nothing is proposed, and `on_misfit` must close the room.
    """
    while host.version < PROTOCOL_VERSION:  # the member is upgrading a room that an older library has hosted
        await HostInternals(host).changed.wait()
    try:
        await proposer.update()
    except WrongVersion as error:
        on_misfit(error)
        await trio.sleep_forever()
    async with trio.open_nursery() as nursery:
        nursery.start_soon(_watch_presence, host, proposer)
        for task in tasks:
            nursery.start_soon(task)
        nursery.start_soon(run_during_matches, schema, host, proposer, on_bug, call, streamed)
        async for request in host.requests():
            await proposer.answer(request)


async def _watch_presence(host: Host[RoomView], proposer: Proposer) -> None:
    poller = Poller(HostInternals(host).changed, PRESENCE_POLL_S)
    is_idle = False
    while True:
        await poller.wait(is_idle=is_idle)
        await proposer.update()
        is_idle = not proposer.has_timeouts
