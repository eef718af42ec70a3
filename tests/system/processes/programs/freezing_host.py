"""Runs a Python command line, and freezes once, between deciding to start a server script and doing so."""

import runpy
import signal
import sys
import traceback

from failover.hosting.player.supervisor import Supervisor

start_server = Supervisor._start_server


def freeze_and_start(self, period):
    Supervisor._start_server = start_server
    signal.raise_signal(signal.SIGSTOP)
    try:
        start_server(self, period)
    except Exception:  # only some of the tasks that get here would report it
        traceback.print_exc()
        raise


Supervisor._start_server = freeze_and_start
sys.argv = sys.argv[2:]
runpy.run_path(sys.argv[0], run_name="__main__")
