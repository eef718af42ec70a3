"""Keeps the computer awake until it is killed."""

import threading

from failover.node.hosting.keep_awake import keeping_awake

with keeping_awake():
    threading.Event().wait()
