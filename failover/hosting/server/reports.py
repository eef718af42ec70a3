"""Describes a failure or a `breakpoint()` to the author, with the script's line."""

import os
import socket
import sys
import time
import traceback
from contextlib import suppress
from pathlib import Path

from failover.hosting.loopback import LOOPBACK
from failover.hosting.server import messages
from failover.logs import player_logger
from failover.worlds.failures import describe

log = player_logger()

KILL_WAIT_S = 5.0
"""How long a thread that has reported a failure waits to be killed. The script would print the error again."""

_LIBRARY = Path(__file__).parents[2]
_breakpoints: set[str] = set()


def connect(setting: messages.Setting) -> socket.socket:
    """Return an authenticated connection to the player's process, or raise OSError."""
    sock = socket.create_connection((LOOPBACK, setting.port))
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    sock.settimeout(None)  # the script may have set a default
    sock.sendall(setting.secret)
    return sock


def report_failure(setting: messages.Setting, failed: messages.Failed) -> None:
    """End the server from a process that has no connection yet. This returns only if the caller is spared."""
    with suppress(OSError), connect(setting) as sock:
        sock.sendall(messages.encode(failed))
        time.sleep(KILL_WAIT_S)


def crash_message(error: BaseException) -> messages.Failed:
    """Return the report of an uncaught exception, whose traceback the caller prints."""
    return messages.Failed.printed(f"crashed with {describe(error)}")


def log_failed_call(setting: messages.Setting, problem: str) -> messages.Failed:
    """Log why a call of `ServerHost` ends the server, unless the previous run has done so. Return the report."""
    failed = messages.Failed.printed(problem)
    if failed.digest != setting.printed_failure:
        log.error("%s: the server %s", calling_line(), problem)
    flush_stderr()
    return failed


def report_early_crash(error: BaseException) -> None:
    """Print and report an uncaught exception, unless the script has called `attach`, which handles those."""
    if text := os.environ.get(messages.VARIABLE):
        setting = messages.Setting.parse(text)
        failed = crash_message(error)
        if failed.digest != setting.printed_failure:
            traceback.print_exception(error)
        flush_stderr()
        report_failure(setting, failed)
        os._exit(1)


def flush_stderr() -> None:
    """Call this before the process is killed."""
    with suppress(Exception):  # the stream may be missing, closed or replaced
        sys.stderr.flush()


def calling_line() -> str:
    """Return the place from which the script has called the library, as in "server.py, line 12"."""
    for frame, number in traceback.walk_stack(sys._getframe()):
        path = Path(frame.f_code.co_filename)
        if not path.is_relative_to(_LIBRARY):
            return f"{path.name}, line {number}"
    return ""


def skip_breakpoint(*args: object, **kwargs: object) -> None:
    """Replaces `breakpoint`, whose debugger would end the server for lack of a standard input."""
    place = calling_line()
    if place not in _breakpoints:
        _breakpoints.add(place)
        script = Path(sys.argv[0]).name
        print(  # noqa: T201 - the script may have disabled logging
            f"skipping breakpoint() in {place}, because a server script has no standard input; to debug it, run "
            f"`python {script}`, and connect a client to the address that it prints",
            file=sys.stderr,
        )
