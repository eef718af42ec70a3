"""Assembles a room's member from the state machine and the server function."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import AsyncExitStack
from functools import partial
from pathlib import Path

import failover
from failover import Host, Member, WrongVersion
from failover.rooms.host.bots import InThread, in_thread
from failover.rooms.host.proposer import CommandRunner, Proposer
from failover.rooms.host.server import serve
from failover.rooms.legacy.proposer import LegacyProposer, needs_legacy_proposer
from failover.rooms.machine import RoomMachine
from failover.rooms.player.link import Link
from failover.rooms.protocol.view import RoomView
from failover.rooms.rules.calls import OnBug, log_bug
from failover.rooms.rules.schema import Schema
from failover.rooms.session.options import RoomOptions


async def open_room_member(
    stack: AsyncExitStack,
    options: RoomOptions,
    link: Link,
    path: Path,
    ticket: str | None,
    *,
    create: bool = False,
) -> Member[RoomView]:
    """Open a member on a storage file, and attach it to the link. It stays open until `stack` is closed."""
    opening = failover.open_member(
        RoomMachine(options.schema),
        storage=path,
        ticket=ticket,
        create=create,
        serve=partial(serve_room, options.schema, link.on_misfit),
        name=options.name,
        **options.for_member(),
    )
    member = await stack.enter_async_context(opening)
    link.attach(member)
    return member


async def serve_room(
    schema: Schema,
    on_misfit: Callable[[WrongVersion], None],
    host: Host[RoomView],
    on_bug: OnBug = log_bug,
    call: InThread = in_thread,
) -> None:
    """Host a room under the protocol that its members have agreed on."""
    proposer = Proposer(schema, host, on_bug)
    runner: CommandRunner = proposer
    if needs_legacy_proposer(host):
        runner = LegacyProposer(host, proposer)
    await serve(schema, host, runner, on_misfit, on_bug, call)
