"""One period in which this computer is the host, and the commits of its server's saves.

A save enters the log only through the `Host` of its own period, and so under that period's Raft term. Raft then
either commits it before the next host starts, or never. Nothing is forwarded to another host, or retried there.
"""

import math
import threading
from contextlib import suppress
from functools import partial
from typing import NoReturn

import trio

from failover import MemberId, NotHost, OutcomeUnknown
from failover.hosting.save_queue import FRAME_WAIT_S, SaveQueue
from failover.node.member_internals import HostInternals
from failover.node.recovery.pauses.stall_watch import STALLED_S, Delivery
from failover.rooms import Reply
from failover.rooms.own_server import ServerLink, WorldLog
from failover.util.signals import Signal

END_REFUSED = "this server is no longer the host, so it cannot end the game"
END_UNCONFIRMED = "this server stopped being the host during the call; the game may or may not have ended"
PROGRESS_POLL_S = 0.25
LATE_SAVE_S = 1.5
"""A move can wait for two saves, the one in flight and its own, and must have a prompt within five seconds."""


class Period:
    """Any thread may use the attributes. The methods belong to the member's trio loop, except for `end`."""

    def __init__(self, log: WorldLog, link: ServerLink) -> None:
        self.log = log
        self.host = log.host
        self.epoch = log.host.epoch
        self.cannot_save = False
        """Whether the latest `Hosting.save` has raised an exception. Only that method writes this."""
        self.has_ended_for_fitness = False
        self.restarted_by = ""
        """The name of the player who has asked to replace this period's server."""
        self._changed = Signal()
        self._notify_soon = partial(link.run_soon, self._changed.notify)
        self._end_lock = threading.Lock()
        self._end: tuple[str, Reply[None]] | None = None
        self._accepts_end = True
        self.saves = SaveQueue(
            link.world,
            self._notify_soon,
            has_lease=log.host.is_running,
            callbacks=link.callbacks,
            committing_thread=threading.get_ident(),
        )
        self._sent_after_index = 0
        """The applied index when the save in flight was proposed."""
        self._sent_at = 0.0

    @property
    def stop_reason(self) -> str:
        """`StopHost.reason`, or "" while saves are accepted."""
        return self.saves.stop_reason

    def is_save_late(self) -> bool:
        """Return whether a save has been in flight for long, even if it is making progress."""
        return self.saves.is_in_flight and trio.current_time() - self._sent_at >= LATE_SAVE_S

    async def commit_saves(self) -> NoReturn:
        """Commit each waiting save, until the server function is canceled."""
        while True:
            due_at = self.saves.due_at
            if due_at == math.inf:
                await self._changed.wait()
            elif due_at > trio.current_time():
                with trio.move_on_at(due_at):
                    await self._changed.wait()
            elif save := self.saves.take(trio.current_time()):
                self._sent_after_index = self.log.applied_index
                self._sent_at = trio.current_time()
                await self.log.save(save.world)
                self._changed.notify()
                self.saves.confirm(save.number)

    def end(self, text: str) -> Reply[None]:
        with self._end_lock:
            if self._end is None and (self.stop_reason or not self._accepts_end):
                return refused_end()
            _, reply = self._end = self._end or (text, Reply(worker=self.saves.callbacks))
        self._notify_soon()
        return reply

    @property
    def is_ending(self) -> bool:
        """Whether a call of `end` has yet to get its reply."""
        return self._end is not None and not self._end[1].done()

    async def commit_end(self) -> None:
        """Wait for a call of `end`, and commit it after the earlier saves."""
        try:
            while self._end is None:
                await self._changed.wait()
            text, reply = self._end
            await self.flush_earlier()
            await self.log.end(text)
            reply.set_result(None)
        finally:
            with self._end_lock:
                self._accepts_end = False
            if self._end is not None and self.is_ending:
                self._end[1].set_exception(OutcomeUnknown(END_UNCONFIRMED))

    async def wait_for_frame(self) -> None:
        """Let a game loop save what it has skipped, so that a handover loses none of it."""
        self.saves.request_frame()
        with trio.move_on_after(FRAME_WAIT_S):
            while self.saves.is_frame_requested:
                await self._changed.wait()
        self.saves.give_up_frame()

    async def flush(self) -> None:
        """Wait until every save has its reply."""
        while self.saves.is_pending:
            await self._changed.wait()

    async def flush_earlier(self) -> None:
        """Wait until the saves so far have their replies. Unlike `flush`, this ends while the server is saving."""
        with suppress(NotHost, OutcomeUnknown):  # the program gets these through its own replies
            await self.saves.latest_reply()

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
            self.saves.watch_loop(PROGRESS_POLL_S)
            if not self.saves.is_in_flight or self.log.applied_index > applied_index:
                applied_index = self.log.applied_index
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


def refused_end() -> Reply[None]:
    """Return the reply to the end of a server that has stopped."""
    reply: Reply[None] = Reply()
    reply.set_exception(NotHost(END_REFUSED))
    return reply
