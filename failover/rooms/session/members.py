"""Assembles a room's member from the state machine and the server function."""

import logging
import operator
from collections.abc import Awaitable, Callable
from contextlib import AsyncExitStack, closing
from functools import partial
from pathlib import Path

from failover import Host, Member
from failover.node.member_internals import HostInternals
from failover.rooms import saved
from failover.rooms.host.loop_log import LoopLog
from failover.rooms.host.proposer import Proposer
from failover.rooms.host.server import serve
from failover.rooms.host.timekeeper import keep_time
from failover.rooms.player.link import Link
from failover.rooms.protocol.streamed import StreamedState
from failover.rooms.protocol.view import RoomView
from failover.rooms.rules.migration import migrated
from failover.rooms.session.options import RoomOptions
from failover.rooms.stream.sender import StateSender
from failover.rooms.threads.rules_thread import POLL_S, RulesThread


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
    network = options.for_member()
    fitness = network.get("fitness")
    if fitness is None or callable(fitness):  # `open_member` reports anything else
        network["fitness"] = partial(link.copies.rate_fitness, fitness)
    opening = options.runtime.open_member(
        options.schema,
        path,
        ticket=ticket,
        create=create,
        former_key=link.former_key,
        serve=partial(_serve_room, options, link, path),
        name=link.name,
        **network,
    )
    member = await stack.enter_async_context(opening)
    link.attach(member)
    options.extension.attach(member, link, options)
    return member


async def _serve_room(options: RoomOptions, link: Link, path: Path, host: Host[RoomView]) -> None:
    runtime = options.runtime
    warn = partial(runtime.log_problem, logging.WARNING)
    log = LoopLog(options.schema, runtime.on_bug, warn, link.call_counts)
    live = partial(link.live.latest, host.id)
    sender = StateSender(host, warn)

    def stream(state: StreamedState) -> bool:
        if link.is_closing:
            return False
        sender.send(state.encode(), skipped=link.stragglers)
        link.show_streamed(state)
        return True

    def on_slow_call(is_running: bool) -> None:
        internals.report_slow_call(is_running=is_running)
        link.connectivity.refresh()

    internals = HostInternals(host)
    # The event loop is blocked during a call, so these callbacks do the work of the tasks that show a pause.
    rules = RulesThread(internals.blocked_max_s, partial(link.printer.step, POLL_S), on_slow_call)
    is_resuming = link.publisher.latest is None
    version = host.state.room.version
    if is_resuming:
        is_from_peer = saved.was_played_with(path, options.schema.codec.constants_digest, version)
    else:
        is_from_peer = version == options.schema.game.version and options.extension.is_from_peer()
    migrate = partial(
        migrated,
        options.schema,
        is_from_peer=is_from_peer,
        droppable=link.droppable,
        follows_older_library=not is_resuming and link.copies.was_host_older,
    )
    proposer = Proposer(
        options.schema,
        host,
        log,
        live,
        is_resuming=is_resuming,
        migrate=migrate,
        streamed=link.streamed,
        stream=stream,
        on_command=runtime.on_command,
        on_refused=link.on_refused,
        runner=rules.call if internals.has_real_clock else operator.call,
    )
    tasks: list[Callable[[], Awaitable[None]]] = [partial(keep_time, options.schema, host, proposer)]
    if options.schema.is_streamed:
        tasks.append(sender.run)
    tasks.append(partial(options.extension.serve, link, host, proposer))
    with closing(rules), internals.reporting_blocks(link.connectivity.on_blocked):
        await serve(
            options.schema,
            host,
            proposer,
            tasks,
            link.on_misfit,
            runtime.on_bug,
            runtime.run_in_thread,
            link.streamed,
        )
