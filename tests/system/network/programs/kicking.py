"""Runs a sample that shares hosting, and kicks Ben on SIGUSR1. The samples have no command for that.

python kicking.py SCRIPT ARGUMENTS...
"""

import runpy
import signal
import sys
import threading
import time

from failover.hosting import Hosting

initialize = Hosting.__init__
is_requested = threading.Event()


def kick_on_request(hosting):
    is_requested.wait()
    ids = {each.name: each.player_id for each in hosting.computers}
    hosting.kick("Ben")
    while any(each.name == "Ben" for each in hosting.computers):
        time.sleep(0.05)
    sys.stdout.write(f"{ids['Ada']} has kicked {ids['Ben']}\n")


def initialize_and_wait(hosting, *arguments):
    initialize(hosting, *arguments)
    threading.Thread(target=kick_on_request, args=[hosting], daemon=True).start()


Hosting.__init__ = initialize_and_wait
signal.signal(signal.SIGUSR1, lambda *_: is_requested.set())
del sys.argv[0]
runpy.run_path(sys.argv[0], run_name="__main__")
