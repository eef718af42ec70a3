"""Runs a member's background tasks during the application's `async with` block, then shuts them down."""

from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, nullcontext
from functools import partial
from typing import TYPE_CHECKING

import trio

from failover.errors import NotAdmitted, OutcomeUnknown, Superseded, Unreachable
from failover.net.sockets import UdpTransport
from failover.node.bootstrap.rejoin import NOTE_DISCARDED
from failover.node.components import Components
from failover.node.dispatcher import Dispatcher
from failover.node.hosting.sleep_notification import watch_sleep
from failover.node.hosting.watchdog_runner import run_watchdog
from failover.node.runtime.frozen_heap import frozen_heap
from failover.node.runtime.heartbeat_thread import HeartbeatThread, poll_interval_s
from failover.node.runtime.surroundings import system_clock
from failover.node.warm_up import warm_up
from failover.raft.core import Core
from failover.raft.status import Role
from failover.state.log_records import RemoveMember
from failover.util.process_timing import punctual_timers
from failover.util.trio_tools import ki_protected

if TYPE_CHECKING:
    from failover.node.bootstrap.group_contact import BootstrapChannel
    from failover.node.group_members import GroupMembers

CLOSE_S = 1.5
CLOSE_ROUND_TRIPS = 8
"""The number of network round trips that are added to the `CLOSE_S` timeout.

The total is how long a closing member waits to hand over the host role and to stop being a voter.
"""
CLOSE_MAX_S = 6.0
VOTE_TAKEN_S = 0.5
"""How long a closing member waits for the host to confirm that its vote is not needed, in seconds.

The wait is extended by `CLOSE_ROUND_TRIPS` round trips. This timeout applies only in the two cases where the host
might never send the confirmation:

- `Timing.voters_kept`, the minimum number of voters, is above 1. The host might then keep this member as a voter.
- This member is a learner. It has no vote to give up, so a lost confirmation is not worth a long wait.
"""
RETRY_S = 0.02
SLEEP_EXPECTED_S = 30.0
"""How long a member waits for a wake-up notification after the system announces sleep, in seconds.

Time spent asleep does not count. If no notification arrives, the member assumes that the sleep was cancelled.
"""
FIRST_STATE_S = 30.0
"""A joiner gives up if its download of the replicated state makes no progress for this many seconds."""
FIRST_STATE_POLL_S = 1.0


@ki_protected
class Node:
    """Starts and stops the components of one member."""

    def __init__(self, parts: Components, channel: BootstrapChannel | None = None) -> None:
        self.parts = parts
        self._nursery = parts.context.nursery
        self._loop_tasks: list[trio.CancelScope] = []
        self._leave_count = 0
        self._asleep = trio.CancelScope()
        self._group_members: GroupMembers | None = None
        if channel is not None:
            from failover.node import group_members  # noqa: PLC0415

            self._group_members = group_members.GroupMembers(parts, channel)
        parts.engine.listener = Dispatcher(parts)
        if parts.context.surroundings.on_start is not None:
            parts.context.surroundings.on_start(parts)

    @asynccontextmanager
    async def around_block(self) -> AsyncIterator[None]:
        """Run the member's background tasks for the duration of the application's `async with` block.

        The tasks keep running if that block is cancelled, because they are needed to hand over the host role.
        """
        loop = self.parts.loop
        tasks = (
            lambda: self._guarded(loop.read),
            lambda: self._guarded(loop.keep_time),
            self._run_background_tasks,
        )
        scopes = [trio.CancelScope(shield=True) for _ in tasks]
        heartbeats = None
        freeze_gc = self.parts.context.surroundings.freeze_gc
        with frozen_heap() if freeze_gc else nullcontext(), punctual_timers():
            try:
                for scope, task in zip(scopes, tasks, strict=True):
                    self._nursery.start_soon(self._shielded, scope, task)
                self._begin()
                heartbeats = self._start_heartbeat_thread()
                if self.parts.startup.has_joined:
                    await self._wait_for_state()
                if self.parts.startup.rejoined is not None:  # the application is about to receive the event
                    note = partial(self.parts.context.storage.set_note, NOTE_DISCARDED, b"")
                    loop.engine.writer.run(note, lambda _: None)
                # Skip the warm-up in a simulation, where imports take no virtual time.
                if loop.clock is system_clock:
                    self._nursery.start_soon(warm_up)
                yield
            finally:
                try:
                    await self._close()
                finally:
                    with trio.CancelScope(shield=True):
                        if heartbeats is not None:
                            await trio.to_thread.run_sync(heartbeats.stop)
                        await loop.engine.writer.close()
                    for scope in scopes:
                        scope.cancel()
                    self._nursery.cancel_scope.cancel()

    def _start_heartbeat_thread(self) -> HeartbeatThread | None:
        """Start and return the thread that sends heartbeats while the application blocks the main loop.

        Returns None if no thread is started. A witness needs no such thread, because it is never the host. The
        thread is also not used with a custom transport or a custom clock, which might not be thread-safe.
        """
        loop, transport, settings = self.parts.loop, self.parts.transport.real, self.parts.context.settings
        if (
            self.parts.replica.is_witness
            or loop.clock is not system_clock
            or not isinstance(transport, UdpTransport)
        ):
            return None
        interval_s = poll_interval_s(settings.timing.heartbeat_s)
        return HeartbeatThread(loop, interval_s, settings.serve_hang_s, self.parts.fail)

    # --- tasks ---

    async def _shielded(self, scope: trio.CancelScope, task: Callable[[], Awaitable[None]]) -> None:
        with scope:
            await task()

    async def _guarded(self, task: Callable[[], Awaitable[None]]) -> None:
        """Run one of the main loop's tasks. If the task raises an exception, stop the member."""
        try:
            with trio.CancelScope() as scope:
                self._loop_tasks.append(scope)
                await task()
        except Exception as error:
            self.parts.fail(error)

    async def _run_background_tasks(self) -> None:
        """Run the background tasks until the member stops."""
        parts, others = self.parts, self.parts.directory
        async with trio.open_nursery() as nursery:
            nursery.start_soon(parts.server.watch)
            nursery.start_soon(parts.presence.run, parts.links.poll)
            nursery.start_soon(parts.fitness.run)
            nursery.start_soon(run_watchdog, parts.context, parts.transport.real, parts.presence.polled)
            nursery.start_soon(parts.own_address.keep_published)
            nursery.start_soon(parts.short_codes.run)
            nursery.start_soon(others.search_for_host)
            nursery.start_soon(parts.meetings.run)
            nursery.start_soon(parts.conflicts.run)
            nursery.start_soon(parts.generations.finish_rejoin)
            nursery.start_soon(others.names.keep_refreshing, others.names_of_missing, others.retry)
            if parts.lan_search is not None:
                nursery.start_soon(parts.lan_search.run)
            if parts.startup.peers.relay_server is not None:
                nursery.start_soon(parts.relay.run)
            if self._group_members is not None:
                nursery.start_soon(self._group_members.run)
            # A simulation must ignore the real computer's sleep notifications.
            if parts.loop.clock is system_clock:
                nursery.start_soon(watch_sleep, self.before_sleep, self.after_wake)
            await parts.lifecycle.is_over.wait()
            for task in self._loop_tasks:
                task.cancel()
            nursery.cancel_scope.cancel()

    # --- startup ---

    def _begin(self) -> None:
        """Connect to all known members, and run the first iteration of the main loop."""
        parts = self.parts
        if parts.startup.rejoined is not None:
            parts.context.events.put(parts.startup.rejoined)
        parts.directory.sync()
        parts.directory.connect(parts.directory.active)
        parts.engine.listener.on_view(parts.engine.view, (parts.loop.clock(), 0.0))
        parts.loop.iterate()

    async def _wait_for_state(self) -> None:
        """Wait until this member has received and applied the log up to the entry that admitted it.

        Raises Unreachable if a newcomer's replication makes no progress for `FIRST_STATE_S` seconds.
        """
        replica, lifecycle, me = self.parts.replica, self.parts.lifecycle, self.parts.context.me
        until, applied = trio.current_time() + FIRST_STATE_S, replica.applied_index
        is_returning = self.parts.startup.rejoined is not None and not self.parts.startup.is_group
        while replica.cluster_info is None or me not in replica.cluster_info.members:
            if isinstance(lifecycle.error, Superseded):
                return  # the application handles this as a `Stopped` event, and reopens the member
            if lifecycle.error is not None:
                raise lifecycle.error
            if lifecycle.was_removed:
                remedy = "join as a new member" if self.parts.startup.is_group else "ask for a new ticket"
                raise NotAdmitted(f"this member was removed before it received the state of the game; {remedy}")
            lifecycle.check_open()
            if is_returning and (self.parts.engine.view.quorum_loss or trio.current_time() > until):
                return  # the application handles this like any other pause
            with trio.move_on_after(FIRST_STATE_POLL_S):
                await lifecycle.changed.wait()
            if replica.applied_index > applied or self.parts.loop.with_peers(lambda peers, _: peers.is_receiving):
                until, applied = trio.current_time() + FIRST_STATE_S, replica.applied_index
            elif trio.current_time() > until and not is_returning:
                raise Unreachable(
                    "this member was admitted, but its download of the game state stalled for "
                    f"{FIRST_STATE_S:g} s; open the same storage file again to resume"
                )

    # --- sleep ---

    async def before_sleep(self) -> None:
        """Prepare for system sleep: hand over the host role, and stop being a voter.

        A closing member takes the same steps. `after_wake` makes this member eligible to vote and host again.
        """
        self.after_wake()
        self._count_leaving(1)
        self._asleep = trio.CancelScope(relative_deadline=SLEEP_EXPECTED_S)
        self._nursery.start_soon(self._remain_leaving, self._asleep)
        # The network can go down within a millisecond, so there is no time for an orderly leadership transfer.
        # Resign as host now, so that an election starts at once. The call does nothing if the other members cannot
        # elect a host without this member's vote.
        self.parts.engine.with_core(Core.resign_if_replaceable)
        self.parts.loop.flush()
        await self._give_up_role_and_vote()

    def after_wake(self) -> None:
        """Make this member eligible to vote and host again."""
        self._asleep.cancel()

    async def _remain_leaving(self, until_cancelled: trio.CancelScope) -> None:
        with until_cancelled:
            await trio.sleep_forever()
        self._count_leaving(-1)

    # --- shutdown ---

    async def leave(self) -> None:
        """Remove this member from the cluster, and wait until the removal is complete.

        The removal is complete when the remaining members no longer need this member's vote.
        """
        parts, lifecycle = self.parts, self.parts.lifecycle
        deadline = trio.current_time() + parts.context.settings.request_timeout_s
        self._count_leaving(1)  # stop being a voter first, so that this member is not chosen as the next host
        try:
            await parts.requests.act(RemoveMember(parts.context.me))
        except BaseException as error:
            # A peer may notify this member of its removal before the host's reply arrives. The request then raises
            # `OutcomeUnknown`, although it has succeeded. Any other error is a real failure, except
            # that `run_member` cancels its program once the member has stopped. The caller's next checkpoint
            # raises `Cancelled` again.
            if not (lifecycle.was_removed and isinstance(error, OutcomeUnknown | trio.Cancelled)):
                self._count_leaving(-1)
                raise
        if not lifecycle.is_over.is_set():
            with trio.CancelScope(deadline=deadline):
                await lifecycle.is_over.wait()
        lifecycle.stop(None)

    def _count_leaving(self, by: int) -> None:
        """Adjust the number of operations (leave, close or sleep) that need this member to stop voting.

        `by` is 1 when such an operation begins and -1 when it ends. The member gives up its vote while the count
        is positive.
        """
        self._leave_count += by
        self.parts.engine.with_core(lambda core, _: core.set_leaving(self._leave_count > 0))

    async def _close(self) -> None:
        """Hand over the host role if this member has it, stop being a voter, and shut down.

        This method cannot be cancelled. The member remains in the cluster as a learner, so it no longer counts
        toward the quorum. It can become a voter again when it restarts.
        """
        parts = self.parts
        parts.short_codes.stop()
        self._count_leaving(1)
        try:
            with trio.CancelScope(shield=True):
                await self._give_up_role_and_vote()
            if not parts.lifecycle.is_over.is_set():
                parts.conflicts.store()
                parts.engine.with_core(Core.close)
                parts.loop.flush()
        finally:
            parts.lifecycle.stop(None)

    async def _give_up_role_and_vote(self) -> None:
        """Hand over the host role if this member has it, and wait until this member is no longer a voter.

        The wait continues until the host is certain not to promote this member back to voter. On a timeout, the
        method returns without raising.
        """
        lifecycle, loop = self.parts.lifecycle, self.parts.loop
        began = trio.current_time()
        latency_s = CLOSE_ROUND_TRIPS * max(self.parts.round_trips_s(), default=0.0)
        with trio.move_on_after(min(CLOSE_S + latency_s, CLOSE_MAX_S)):
            while not lifecycle.is_over.is_set():
                if loop.engine.view.role is Role.LEADER:
                    began = trio.current_time()
                is_overdue = trio.current_time() - began > VOTE_TAKEN_S + latency_s
                if not loop.command(partial(Core.advance_leaving, is_overdue=is_overdue)):
                    return
                with trio.move_on_after(RETRY_S):
                    await lifecycle.changed.wait()
