"""Lets the parts of a room find the thread for the program's callbacks."""

import trio

from failover.util.worker import Worker

CALLBACK_WORKER = trio.lowlevel.RunVar[Worker | None]("callback worker", default=None)
"""Runs the program's callbacks, if the current trio loop is a room's own."""
