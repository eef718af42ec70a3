"""Bugs that the torture test must detect. Each is patched into the worker processes of a single run.

They are chosen to exercise every check. The checks know nothing about them.
"""

import json
import os
import sys
import threading
import time
from collections.abc import Callable
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

import trio

from failover.messages import Verdict
from failover.node.hosting import watchdog, watchdog_runner
from failover.node.requests.host_session import HostSession, Request
from failover.node.requests.reads import ReadBarriers
from failover.node.runtime import lease_clock
from failover.node.runtime.disk_writer import ThreadWriter
from failover.state.deduplication import ClientSessions
from failover.storage.sqlite import SqliteStorage
from tests.system.torture.support.fault_schedule import Kind

if TYPE_CHECKING:
    from tests.system.torture.programs.worker import Worker

LATE_S = 0.4


def replies_before_commit(worker: Worker) -> None:
    """The host replies as soon as it has appended a command, with a result taken from its current state."""
    propose = Request.propose

    async def hasty(self: Request, command: bytes | None = None) -> None:
        asked = json.loads(command or self.body)
        held = worker.machine.values.get(asked["key"])
        out = held == asked["arg"] if asked["op"] == "cas" else held
        place = self._session.context.loop.engine.with_core(lambda core, _: core.log.last_index + 1)
        await propose(self, command)
        reply = json.dumps({"out": out, "place": place}).encode()
        self._session._send_answer(self.caller, Verdict.APPLIED, reply)  # type: ignore[attr-defined]

    Request.propose = hasty  # type: ignore[method-assign]


def applies_what_is_asked_again(worker: Worker) -> None:
    """Requests are not deduplicated, so a retry is applied again."""
    ClientSessions.is_new = lambda self, caller: True  # type: ignore[method-assign]
    ClientSessions.reply = lambda self, caller: None  # type: ignore[method-assign]


def host_ignores_its_end(worker: Worker) -> None:
    """The server function keeps running after its host session has ended."""
    HostSession.is_running = lambda self: True  # type: ignore[method-assign]


def host_does_not_look_at_its_clock(worker: Worker) -> None:
    """The host does not check its lease, so after a pause it learns too late that it has been replaced."""
    HostSession.is_running = lambda self: not self.ended.is_set()  # type: ignore[method-assign]


def reads_wait_for_nothing(worker: Worker) -> None:
    """Read barriers return immediately, so local reads can be stale."""

    async def at_once(self: ReadBarriers) -> None:
        await trio.lowlevel.checkpoint()

    ReadBarriers.barrier = at_once  # type: ignore[method-assign]


def disk_says_too_early_that_it_has_stored(worker: Worker) -> None:
    """Writes are acknowledged before they are stored, so a killed member loses its latest writes."""
    born, take, store = ThreadWriter.__init__, ThreadWriter.write, SqliteStorage.write
    tell: list[Callable[[int], None]] = []

    def begin(self: ThreadWriter, storage: Any, stored: Any, failed: Any, troubled: Any) -> None:
        born(self, storage, lambda number: None, failed, troubled)
        tell.append(stored)

    def take_and_tell(self: ThreadWriter, write: Any) -> None:
        take(self, write)
        self._token.run_sync_soon(tell[-1], write.number)

    def late(self: SqliteStorage, batch: Any) -> None:
        if threading.current_thread() is not threading.main_thread():  # the main thread writes only while opening
            time.sleep(LATE_S)
        store(self, batch)

    ThreadWriter.__init__ = begin  # type: ignore[method-assign]
    ThreadWriter.write = take_and_tell  # type: ignore[method-assign]
    SqliteStorage.write = late  # type: ignore[method-assign]


def machine_is_not_deterministic(worker: Worker) -> None:
    """One member occasionally stores a value that the others do not."""
    apply = worker.machine.apply

    def odd(command: bytes, context: Any) -> bytes:
        reply = apply(command, context)
        if context.index % 100 == 0 and worker.options["name"].startswith("seat1"):
            worker.machine.values["odd"] = str(context.index)
            worker.machine._order += b"odd"
        return reply

    worker.machine.apply = odd  # type: ignore[method-assign]


def forked_child_keeps_the_lease(worker: Worker) -> None:
    """The lease does not notice that it has been copied into another process."""
    pid = os.getpid()
    lease_clock.os = SimpleNamespace(getpid=lambda: pid)


def closed_pipe_counts_as_exit(worker: Worker) -> None:
    """The watchdog sends the notice when its pipe closes, without asking the process handle."""
    script = f"""
import runpy, select
def wait_for_hangup(self, timeout_s=None):
    poller = select.poll()
    poller.register(0, select.POLLHUP)
    return bool(poller.poll())
names = runpy.run_path({watchdog.__file__!r})
names["ProcessHandle"].wait = wait_for_hangup
names["main"]()
"""
    watchdog_runner.watchdog_command = lambda: [sys.executable, "-I", "-S", "-c", script]


BUGS: dict[str, Callable[[Worker], None]] = {
    bug.__name__: bug
    for bug in (
        replies_before_commit,
        applies_what_is_asked_again,
        host_ignores_its_end,
        host_does_not_look_at_its_clock,
        reads_wait_for_nothing,
        disk_says_too_early_that_it_has_stored,
        machine_is_not_deterministic,
        forked_child_keeps_the_lease,
        closed_pipe_counts_as_exit,
    )
}


SHOWS_IN = {
    host_does_not_look_at_its_clock.__name__: (Kind.PAUSE,),
    reads_wait_for_nothing.__name__: (Kind.BOTH_WAYS, Kind.HALVES, Kind.UNPLUG),
    disk_says_too_early_that_it_has_stored.__name__: (Kind.KILL_ALL, Kind.HAND_OVER, Kind.ONE_WAY),
    forked_child_keeps_the_lease.__name__: (Kind.FORK, Kind.HAND_OVER),
    closed_pipe_counts_as_exit.__name__: (Kind.CLOSE_DESCRIPTORS, Kind.HAND_OVER),
}
"""The kinds of fault to inject for bugs that a full fault mix would expose only rarely."""


def plant(name: str | None, worker: Worker) -> None:
    """Patch the named bug into this process. Do nothing if `name` is None."""
    if name is not None:
        BUGS[name](worker)
