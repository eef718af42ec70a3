"""One period in which this computer is the host, and the saves that its server makes.

A save enters the log only through the `Host` of its own period, and so under that period's Raft term. Raft then
either commits it before the next host starts, or never. Nothing is forwarded to another host, or retried there.

One save is in flight at a time, and at most one waits behind it, so a slow link or disk builds no backlog.
"""

from __future__ import annotations

import math
import threading
from collections.abc import Callable, Sequence
from contextlib import ExitStack, suppress
from functools import partial
from typing import NoReturn

import trio

from failover import Host, MemberId, NotHost, OutcomeUnknown
from failover.hosting.replies import Batch, SaveReply
from failover.node.member_internals import HostInternals
from failover.node.recovery.pauses.stall_watch import STALLED_S, Delivery
from failover.rooms.host.proposer import CommandRunner
from failover.rooms.protocol.answers import parse_answer_untrusted
from failover.rooms.protocol.commands import Save
from failover.rooms.protocol.view import RoomView
from failover.rooms.reply import CALLBACK_WORKER, Reply, trio_caller
from failover.util.signals import Signal

INTERVAL_S = 0.1
"""The time between two saves whose replies the program ignores. Each one costs every computer a disk write."""
PROGRESS_POLL_S = 0.25
NO_EFFECT = "this server is no longer the host, so the save had no effect"
UNCONFIRMED = "this server stopped being the host during the save; the next host may or may not have loaded it"


def refused_save() -> Reply[None]:
    """Return the reply to a save whose period is over."""
    reply: Reply[None] = Reply()
    reply.set_exception(NotHost(NO_EFFECT))
    return reply


class Period:
    """A save fails only after `stop_reason` has been set, so the program's next poll returns `StopHost`."""

    def __init__(self, host: Host[RoomView]) -> None:
        self.host = host
        self.epoch = host.epoch
        room = host.state.room
        self.world = room.game if room.match else None
        """The latest encoded world, confirmed or not, or None if nothing was ever saved."""
        self.has_saved = False
        self.has_failed_saves = False
        self.cannot_save = False
        """Whether the latest `Hosting.save` has raised an exception. Only that method writes this."""
        self.has_ended_for_fitness = False
        self.stop_reason = ""
        """`StopHost.reason`, or "" while saves are accepted."""
        self._run_soon = trio_caller()
        self._thread = threading.get_ident()
        self._callback_worker = CALLBACK_WORKER.get()
        self._changed = Signal()
        self._lock = threading.Lock()
        self._waiting: Batch | None = None
        """The saves that are confirmed when `world` is committed."""
        self._in_flight: Batch | None = None
        self._sent_after_index = 0
        """The applied index when the save in flight was proposed."""
        self._is_urgent = False

    # --- any thread ---

    def save(self, world: bytes) -> Reply[None]:
        """Replace the waiting save."""
        with self._lock:
            if self.stop_reason:
                return refused_save()
            self.has_saved = True
            if world == self.world and not self._waiting:
                if self._in_flight:
                    return self._new_reply(self._in_flight)
                if self.host.is_running():  # the lease proves that no other host has saved anything newer
                    reply = self._new_reply(Batch())
                    reply.set_result(None)
                    return reply
            self.world = world
            is_first = self._waiting is None
            self._waiting = self._waiting or Batch()
            reply = self._new_reply(self._waiting)
        if is_first:
            self._run_soon(self._changed.notify)
        return reply

    def stop(self, reason: str) -> None:
        """Refuse further saves. The pending ones can still be committed."""
        with self._lock:
            self.stop_reason = self.stop_reason or reason
            self._is_urgent = True
        self._run_soon(self._changed.notify)

    def end(self, reason: str) -> None:
        """Fail the pending saves, because this member is no longer the host."""
        with self._lock:
            self.stop_reason = self.stop_reason or reason
            in_flight, self._in_flight = self._in_flight, None
            waiting, self._waiting = self._waiting, None
            self.has_failed_saves |= bool(in_flight or waiting)
        self._run_soon(self._changed.notify)
        calls = [partial(each.set_exception, OutcomeUnknown(UNCONFIRMED)) for each in _take_replies(in_flight)]
        calls += [partial(each.set_exception, NotHost(NO_EFFECT)) for each in _take_replies(waiting)]
        _call_all(calls)

    def _new_reply(self, batch: Batch) -> Reply[None]:
        reply = SaveReply(batch, self._hurry, self._thread, self._callback_worker)
        batch.add(reply)
        return reply

    def _hurry(self, batch: Batch) -> None:
        with self._lock:
            if self._is_urgent or batch is not self._waiting:
                return
            self._is_urgent = True
        self._run_soon(self._changed.notify)

    # --- the member's trio loop ---

    async def commit_saves(self, proposer: CommandRunner) -> NoReturn:
        """Commit each waiting save, until the server function is canceled."""
        due_at = -math.inf
        while True:
            while not self._waiting:
                await self._changed.wait()
            with trio.move_on_at(due_at):
                while not self._is_urgent:
                    await self._changed.wait()
            due_at = trio.current_time() + INTERVAL_S
            await self._commit_waiting(proposer)

    async def flush(self) -> None:
        """Wait until every save has its reply."""
        while self._waiting or self._in_flight:
            await self._changed.wait()

    async def flush_earlier(self) -> None:
        """Wait until the saves so far have their replies. Unlike `flush`, this ends while the server is saving."""
        with self._lock:
            latest = self._waiting or self._in_flight
            if latest is None:
                return
            reply = self._new_reply(latest)
        with suppress(NotHost, OutcomeUnknown):  # the program gets these through its own replies
            await reply

    async def wait_until_stalled(self) -> None:
        """Wait until a save has made no progress for `STALLED_S`, however long it has been in flight.

        The time is counted in polls, so that it excludes a freeze of this process.
        """
        internals = HostInternals(self.host)
        applied_index = 0
        deliveries: dict[MemberId, Delivery] = {}
        stalled_s = 0.0
        while stalled_s < STALLED_S:
            await trio.sleep(PROGRESS_POLL_S)
            if self._in_flight is None or self.host.state.index > applied_index:
                applied_index = self.host.state.index
                stalled_s = 0.0
                continue
            earlier = deliveries
            deliveries = internals.awaited_deliveries()
            if any(
                each.received_index >= self._sent_after_index and each != earlier.get(member, each)
                for member, each in deliveries.items()
            ):
                internals.restart_commit_timeout()
                stalled_s = 0.0
            else:
                stalled_s += PROGRESS_POLL_S

    async def _commit_waiting(self, proposer: CommandRunner) -> None:
        with self._lock:
            world = self.world
            self._in_flight, self._waiting = self._waiting, None
            self._is_urgent = False
        if world is None or not self._in_flight:  # `end` has failed the save meanwhile
            return
        self._sent_after_index = self.host.state.index
        answer = parse_answer_untrusted(await proposer.commit(Save(world)))
        assert answer.outcome.error is None, answer.outcome.error
        with self._lock:
            confirmed, self._in_flight = self._in_flight, None
        self._changed.notify()
        _call_all([partial(each.set_result, None) for each in _take_replies(confirmed)])


def _take_replies(batch: Batch | None) -> list[Reply[None]]:
    return [] if batch is None else batch.take_replies()


def _call_all(calls: Sequence[Callable[[], None]]) -> None:
    """Make the calls in order, even if one raises an exception, as when a reply's callback calls `sys.exit`."""
    with ExitStack() as stack:
        for call in reversed(calls):
            stack.callback(call)
