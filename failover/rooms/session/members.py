"""Assembles a room's member from the state machine and the server function."""

from __future__ import annotations

from contextlib import AsyncExitStack
from functools import partial
from pathlib import Path

from failover import Host, Member
from failover.rooms.host.proposer import CommandRunner, Proposer
from failover.rooms.host.server import serve
from failover.rooms.legacy.proposer import LegacyProposer, needs_legacy_proposer
from failover.rooms.player.link import Link
from failover.rooms.protocol.view import RoomView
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
    opening = options.runtime.open_member(
        options.schema,
        path,
        ticket=ticket,
        create=create,
        serve=partial(_serve_room, options, link),
        name=options.name,
        **options.for_member(),
    )
    member = await stack.enter_async_context(opening)
    link.attach(member)
    return member


async def _serve_room(options: RoomOptions, link: Link, host: Host[RoomView]) -> None:
    """Host a room under the protocol that its members have agreed on."""
    runtime = options.runtime
    proposer = Proposer(options.schema, host, runtime.on_bug)
    runner: CommandRunner = proposer
    if needs_legacy_proposer(host):
        runner = LegacyProposer(host, proposer)
    await serve(options.schema, host, runner, link.on_misfit, runtime.on_bug, runtime.run_in_thread)
