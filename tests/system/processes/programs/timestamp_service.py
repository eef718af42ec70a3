"""A command for `service_faults` that logs a timestamp every 5 ms, as does a daemon child that it forks."""

import os
import signal
import sys
import time

TICK_S = 0.005
MEMBER = os.environ["FAILOVER_MEMBER"]
RUN = os.urandom(4).hex()
"""Identifies this run. Process IDs do not, because each run may have a PID namespace of its own."""


def note(file: int, what: str) -> None:
    """Append a line with a single write, so that lines from different processes do not interleave."""
    moment = time.clock_gettime(time.CLOCK_BOOTTIME)
    os.write(file, f"{moment:.4f} {what} {os.environ['FAILOVER_EPOCH']} {MEMBER}-{RUN}-{os.getpid()}\n".encode())


def main(path: str, wishes: str) -> None:
    """Run until terminated. If `wishes` is `stubborn`, ignore SIGTERM."""
    file = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND)
    if os.fork() == 0:  # the child detaches into its own session, like a daemon
        os.setsid()
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
    elif wishes == "stubborn":
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
    note(file, "start")
    while True:
        time.sleep(TICK_S)
        note(file, "alive")


if __name__ == "__main__":
    main(*sys.argv[1:])
