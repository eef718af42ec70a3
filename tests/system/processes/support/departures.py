"""Ways to destroy a member without exiting its process, shared by the exit notice tests and the torture test."""

import os
import signal
import sys
from typing import NoReturn


def exec_idle_program() -> NoReturn:
    """Replace the program with one that only sleeps. The process lives on."""
    os.execv(sys.executable, [sys.executable, "-I", "-S", "-c", "import signal; signal.pause()"])


def close_descriptors_and_block(keep: int) -> NoReturn:
    """Close every descriptor but one, as daemonizing code does. Other threads can still act on the lease."""
    os.closerange(0, keep)
    os.closerange(keep + 1, os.sysconf("SC_OPEN_MAX"))
    while True:
        signal.pause()
