"""Runs a program on a computer that appears to have this many cores, however busy the real one is.

python with_cores.py CORES SCRIPT
"""

import os
import runpy
import sys

from failover.node.runtime import engine
from failover.raft import leader
from tests.support.instrumentation import RELAXED

cores, script = sys.argv[1:]
os.cpu_count = lambda: int(cores)
# A busy voter is passed over whatever its fitness: it campaigns last if its loop was just blocked, and the winner
# of an election waits only briefly for it. A process that is merely descheduled would look the same.
engine.DEPRIORITIZED_S = 0.0
leader.SUCCESSOR_WAIT_S = RELAXED.timing.promise_s
runpy.run_path(script, run_name="__main__")
