"""What all parts of one running member share."""

from __future__ import annotations

import logging
from collections.abc import Callable
from dataclasses import field

import trio

from failover.errors import Closed
from failover.events import Stopped
from failover.ids import MemberId, immutable
from failover.node.runtime.event_queue import EventQueue
from failover.node.runtime.main_loop import MainLoop
from failover.node.runtime.surroundings import Surroundings
from failover.node.runtime.trio_tools import unbroken
from failover.settings import Settings
from failover.state.log_records import MemberInfo
from failover.state.replica import Replica
from failover.storage.contract import Storage

log = logging.getLogger("failover")


@unbroken
class Lifecycle:
    """Whether a member goes on, and how it ended."""

    def __init__(self, events: EventQueue) -> None:
        self._events = events
        self.is_over = trio.Event()
        self.error: BaseException | None = None
        """Why it ended; None after a normal end."""
        self.was_removed = False
        """Whether this member's own membership has ended."""
        self.trouble = ""
        """What the disk refuses at present, in words."""
        self.closed_first: tuple[Callable[[], None], ...] = ()
        """What ends with the member, in this order, before the application hears `Stopped`."""
        self.changed = trio.lowlevel.ParkingLot()
        """Tasks wait here until entries were applied or the host changed, and then look again."""

    def disk_troubled(self, trouble: str) -> None:
        """The disk refuses something, or ("") is well again."""
        if trouble != self.trouble:
            log.info("the storage: %s", trouble or "well again")
        self.trouble = trouble

    def check_open(self) -> None:
        """Refuse if the member is closed or has stopped."""
        if self.is_over.is_set():
            raise Closed("this member is closed or has stopped; nothing happened") from self.error

    def stop(self, error: BaseException | None) -> None:
        """The member ends now, because of `error` if there is one."""
        if self.is_over.is_set():
            return
        self.error = error
        self.is_over.set()
        for close in self.closed_first:
            close()
        self._events.put(Stopped(error))
        self.changed.unpark_all()


class ExitNoticeSwitch:
    """Turns off this member's exit notice for good, from any thread."""

    def __init__(self) -> None:
        self.is_on = True
        self.watchdog: trio.Process | None = None
        """Set this first, then check `is_on`, and only then publish the watchdog's commitment."""

    def turn_off(self) -> None:
        """Kill the watchdog. Its secret dies with it, so no notice can be sent once this has returned."""
        self.is_on = False
        if (watchdog := self.watchdog) is not None:
            watchdog.kill()
            self.watchdog = None


@immutable
class NodeContext:
    """Given to each part that works above the main loop."""

    me: MemberId
    loop: MainLoop
    replica: Replica
    storage: Storage
    settings: Settings
    surroundings: Surroundings
    nursery: trio.Nursery
    """Of tasks that end with the member."""
    events: EventQueue
    """What the application hears."""
    lifecycle: Lifecycle
    exit_notice: ExitNoticeSwitch = field(default_factory=ExitNoticeSwitch)

    def active_members(self) -> dict[MemberId, MemberInfo]:
        """Those of the cluster info that get the log, and this one; in the order in which they joined."""
        cluster_info, active = self.replica.cluster_info, self.loop.engine.view.members
        infos = cluster_info.members.items() if cluster_info is not None else ()
        return {member: info for member, info in infos if member in active or member == self.me}

    def inactive_members(self) -> tuple[MemberId, ...]:
        """The others: they made room while they were away, and may come back."""
        cluster_info, active = self.replica.cluster_info, self.active_members()
        return tuple(each for each in cluster_info.members if each not in active) if cluster_info else ()
