"""One member of the counter scenario; runs on both Linux and Windows.

    python counter_member.py SCRIPT STORAGE [TICKET]

Runs the counter example in a child process, and kills that process when the standard input is closed. On
Windows that is TerminateProcess. A SIGKILL from Linux would instead leave the UDP port open in Wine's server.
"""

import os
import runpy
import subprocess
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

_CHILD = "--child"


def supervise() -> None:
    with subprocess.Popen([sys.executable, __file__, _CHILD, *sys.argv[1:]], stdin=subprocess.DEVNULL) as child:
        os.read(0, 1)
        child.kill()


def count() -> None:
    """Run the counter, and print the member's role alongside it, which the counter itself does not do."""
    import trio

    import failover.machines

    open_dictionary = failover.machines.open_dictionary

    async def report(member: failover.Member[Any]) -> None:
        while True:
            role = "host" if member.is_host else "follower"
            is_watched = member._parts.engine._core._follower_role._commitment is not None
            print(f"status {role} {member.status().failures_survived or 0} {is_watched}", flush=True)
            for event in member.poll():
                if isinstance(event, failover.HostChanged):
                    print(f"cause {event.cause}", flush=True)
            await trio.sleep(0.25)

    @asynccontextmanager
    async def open_and_report(**options: Any) -> AsyncIterator[Any]:
        async with open_dictionary(**options) as game, trio.open_nursery() as nursery:
            nursery.start_soon(report, game.member)
            yield game
            nursery.cancel_scope.cancel()

    failover.machines.open_dictionary = open_and_report
    sys.argv = sys.argv[2:]
    runpy.run_path(sys.argv[0], run_name="__main__")


if __name__ == "__main__":
    if sys.argv[1] == _CHILD:
        count()
    else:
        supervise()
