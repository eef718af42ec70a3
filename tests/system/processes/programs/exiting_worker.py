"""A worker that can crash, fork, exec and close its descriptors on request."""

import ctypes
import gc
import os
import resource
import signal
import sys
import time
from pathlib import Path
from typing import Any

import failover
from failover import inherited_files
from tests.support.waiting import DEADLINE_S
from tests.system.processes.programs import worker
from tests.system.processes.support import departures


def drop_fork_hooks() -> None:
    """Make `os.fork` skip every `after_in_child` hook, as a fork in a C extension does.

    Calling libc's `fork` is not an option. If another thread is waiting for the GIL at that moment, the child
    deadlocks when it tries to hand the GIL to that thread, which no longer exists.
    """
    gc.unfreeze()  # `get_referrers` does not search frozen objects
    (hooks,) = (each for each in gc.get_referrers(inherited_files._close_all) if isinstance(each, list))
    hooks.clear()


class ExitingWorker(worker.Worker):
    def __init__(self, options: dict[str, Any]) -> None:
        super().__init__(options)
        if executable := options.get("frozen_as"):
            sys.frozen, sys.executable = True, executable
            if options["opts_in"]:
                failover.freeze_support()

    async def do_segfault(self) -> dict[str, Any]:
        resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
        return {"read": ctypes.string_at(0)}

    async def do_read_lease(self) -> dict[str, Any]:
        return {"lease_s": self.host.lease_s}

    async def do_exec(self) -> dict[str, Any]:
        departures.exec_idle_program()

    async def do_close_descriptors(self) -> dict[str, Any]:
        departures.close_descriptors_and_block(keep=sys.stderr.fileno())

    async def do_fork_and_exit(self, report: str, runs_hooks: bool) -> dict[str, Any]:
        """Fork, and exit in the parent. The child reports on its lease, and lives until the report is deleted."""
        if not runs_hooks:
            drop_fork_hooks()
        try:
            if os.fork() == 0:
                self._report_lease(Path(report))
        finally:
            os._exit(0)

    def _report_lease(self, report: Path) -> None:
        os.closerange(0, 3)  # the test waits for the end of these pipes
        signal.alarm(2 * int(DEADLINE_S))
        hooks_ran = not inherited_files._open
        report.write_text(f"{hooks_ran} {self.member.is_host} {self.host.is_running()} {self.host.lease_s}")
        while report.exists():
            time.sleep(0.02)


if __name__ == "__main__":
    sys.exit(worker.main(ExitingWorker))
