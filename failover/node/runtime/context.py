"""Defines the objects that all components of one running member share, such as its lifecycle."""

import logging
from collections.abc import Callable
from dataclasses import field

import trio

from failover.errors import Closed
from failover.events import MemberLeft, Stopped
from failover.ids import MemberId, immutable
from failover.logs import remembering
from failover.node.runtime.event_queue import EventQueue
from failover.node.runtime.main_loop import MainLoop
from failover.node.runtime.surroundings import Surroundings
from failover.settings import Settings
from failover.state.log_records import MemberInfo
from failover.state.replica import Replica
from failover.storage.contract import Storage
from failover.util.signals import Signal
from failover.util.trio_tools import ki_protected

log = remembering(logging.getLogger("failover"))


@ki_protected
class Lifecycle:
    """Tracks whether a member is still running, and why it stopped."""

    def __init__(self, events: EventQueue) -> None:
        self._events = events
        self.is_over = trio.Event()
        self.error: BaseException | None = None
        """The error that stopped the member, or None while it is running and after a normal shutdown."""
        self.was_removed = False
        """Whether this member has left the cluster or been removed from it."""
        self.storage_error = ""
        """The storage's current write error, or "" if there is none."""
        self.shutdown_callbacks: tuple[Callable[[], None], ...] = ()
        """Shutdown callbacks. They run in this order, before `Stopped` is emitted."""
        self.status_changed = Signal()
        """Notified after the rare changes on which background tasks depend, but not after ordinary log entries:

        - the leader, the term, the quorum, or whether this member is the host;
        - the members, their presence, the paths to them, or this member's own addresses;
        - the invites and short codes;
        - a storage error, an outage, or a lead in the search for the game.

        A task that sleeps on this signal hangs if one of its inputs changes without `notify_status`.
        """
        self.changed = Signal()
        """Notified together with `status_changed`, and also when log entries are applied or the member stops."""

    def notify_status(self) -> None:
        """Wake the tasks that wait for either signal."""
        self.status_changed.notify()
        self.changed.notify()

    def set_storage_error(self, message: str) -> None:
        """Record the storage's current write error. Pass "" once the storage has recovered."""
        if message != self.storage_error:
            log.info("storage: %s", message or "recovered")
            self.notify_status()
        self.storage_error = message

    def check_open(self) -> None:
        """Raise `Closed` if the member is closed or has stopped."""
        if self.is_over.is_set():
            raise Closed("this member was closed or has stopped running; the call had no effect") from self.error

    def stop(self, error: BaseException | None) -> None:
        """Stop the member and emit `Stopped`. `error` is None for a normal shutdown. Repeated calls do nothing."""
        if self.is_over.is_set():
            return
        self.error = error
        self.is_over.set()
        for close in self.shutdown_callbacks:
            close()
        self._events.put(Stopped(error))
        self.changed.notify()


class ExitNoticeSwitch:
    """Lets any thread permanently turn off fast crash detection (the exit notice) for this member."""

    def __init__(self) -> None:
        self.is_on = True
        self.watchdog: trio.Process | None = None
        """The watchdog process, which notifies the other members if this member crashes.

        Another thread may call `turn_off` at any time. Code that starts a watchdog must therefore keep this order:

        1. Set this field.
        2. Check that `is_on` is still true.
        3. Publish the hash that lets the other members verify the watchdog's crash report.
        """

    def turn_off(self) -> None:
        """Kill the watchdog process, so that it can no longer report this member's exit.

        Peers accept an exit report only if it contains a secret that the watchdog alone would send. After this
        method returns, no process sends a valid report.
        """
        self.is_on = False
        if (watchdog := self.watchdog) is not None:
            watchdog.kill()
            self.watchdog = None


@immutable
class NodeContext:
    """The shared dependencies, such as the main loop and the storage, that a member's components receive."""

    me: MemberId
    loop: MainLoop
    replica: Replica
    storage: Storage
    settings: Settings
    surroundings: Surroundings
    nursery: trio.Nursery
    """The nursery for tasks that are cancelled when the member closes."""
    events: EventQueue
    """The queue of events for the application."""
    lifecycle: Lifecycle
    exit_notice: ExitNoticeSwitch = field(default_factory=ExitNoticeSwitch)

    def stop_as_removed(self) -> None:
        """Stop this member, because a peer has reported its removal."""
        cluster_info = self.replica.cluster_info
        if not self.lifecycle.was_removed:
            self.events.put(MemberLeft(self.me, cluster_info.name_of(self.me) if cluster_info is not None else ""))
        self.lifecycle.was_removed = True
        self.lifecycle.stop(None)

    def active_members(self) -> dict[MemberId, MemberInfo]:
        """Return the members that receive the log, in the order in which they joined.

        This member is always included.
        """
        cluster_info, active = self.replica.cluster_info, self.loop.engine.view.members
        infos = cluster_info.members.items() if cluster_info is not None else ()
        return {member: info for member, info in infos if member in active or member == self.me}

    def inactive_members(self) -> tuple[MemberId, ...]:
        """Return the members that were evicted from the Raft membership while offline, but that may return."""
        cluster_info, active = self.replica.cluster_info, self.active_members()
        return tuple(each for each in cluster_info.members if each not in active) if cluster_info else ()
