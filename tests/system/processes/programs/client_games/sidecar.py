"""Runs a real sidecar that never completes its startup, and creates the file `close` when it reaches $MOMENT.

Without $MOMENT, the sidecar starts normally, and prints the `wait` field of each request.
"""

import functools
import math
import os
import sys
import threading
from pathlib import Path

MOMENT = os.environ.get("MOMENT")


def reach(moment):
    if moment == MOMENT:
        Path("close").touch()


def before(owner, name, hook):
    original = getattr(owner, name)

    @functools.wraps(original)
    async def method(*arguments, **fields):
        hook(fields)
        return await original(*arguments, **fields)

    setattr(owner, name, method)


def main():
    import trio

    from failover.cli.sidecar import sidecar
    from failover.sidecar import game_watch
    from failover.sidecar.listener import Listener
    from failover.sidecar.messages import Messages
    from failover.sidecar.sidecar import Sidecar

    # A leaked sidecar must not pass a test by timing out.
    game_watch.GRACE_S = game_watch.FIRST_CONNECT_TIMEOUT_S = math.inf
    if MOMENT:
        Sidecar._open_from_options = lambda _: trio.Event().wait()
    before(Sidecar, "_open_from_options", lambda _: reach("announced"))
    before(Listener, "serve", lambda _: reach("accepted"))
    before(Sidecar, "_on_connect", lambda _: reach("hello"))
    before(Messages, "request", lambda fields: print("wait:", fields.get("wait"), file=sys.stderr))
    sidecar(sys.argv[2:])


if MOMENT in ("at once", "launched"):
    reach(MOMENT)
    threading.Event().wait()
main()
