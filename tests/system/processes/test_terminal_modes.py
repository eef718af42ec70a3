"""After a client, the launcher restores a terminal that it owns, and leaves any other alone."""

import os
import pty
import subprocess
import sys
import termios

import pytest

from tests.support.waiting import DEADLINE_S

JOB = """
import os, signal, sys, tty
from failover.hosting.client.terminal_modes import restoring_terminal

if pid := os.fork():
    _, status = os.waitpid(pid, os.WUNTRACED)
    if os.WIFSTOPPED(status):
        os.kill(pid, signal.SIGKILL)
    sys.exit(bool(status))
if sys.argv[1] == "background":
    os.setpgid(0, 0)
with restoring_terminal():
    signal.signal(signal.SIGTTOU, signal.SIG_IGN)
    tty.setcbreak(0)  # stands for the client, or for the shell's line editor
    signal.signal(signal.SIGTTOU, signal.SIG_DFL)
"""


@pytest.mark.parametrize("place", ["foreground", "background"])
def test_only_a_foreground_job_restores_the_modes(place):
    terminal, device = pty.openpty()
    try:
        command = ["setsid", "--ctty", "--wait", sys.executable, "-c", JOB, place]
        subprocess.run(command, stdin=device, stdout=device, timeout=DEADLINE_S, check=True)
        is_restored = bool(termios.tcgetattr(device)[3] & termios.ECHO)
        os.write(device, b"end")
        output = b""
        while not output.endswith(b"end"):
            output += os.read(terminal, 1000)
    finally:
        os.close(terminal)
        os.close(device)
    assert is_restored == (b"\x1b7\x1b[?1049l" in output) == (b"2004l" in output) == (place == "foreground")
