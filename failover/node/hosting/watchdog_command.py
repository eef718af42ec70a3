"""Chooses the command that starts the watchdog, without ever launching a second copy of the game.

In a frozen game or an embedded interpreter, `sys.executable` is the application itself.
"""

from __future__ import annotations

import os
import re
import sys

import psutil

from failover.node.hosting import watchdog

WATCHDOG_ARGUMENT = "--failover-watchdog"
_INTERPRETER_NAME = re.compile(r"(python|pypy)[0-9.]*[dtw]?(_d)?(\.exe)?", re.IGNORECASE)

_has_freeze_support = False


def freeze_support() -> None:
    """Enable the exit notice in a game that is frozen with a tool such as PyInstaller.

    Call this at the top of the main script, before it parses arguments or opens a window. A frozen game has no
    separate interpreter, so the library starts the game's own executable as the watchdog. In that process, this
    call runs the watchdog and never returns. Everywhere else it returns at once.

    Without this call a frozen game has no watchdog, and a crashed host is replaced only after the timeout.
    """
    global _has_freeze_support  # noqa: PLW0603  # a fact about the whole process
    if sys.argv[1:] == [WATCHDOG_ARGUMENT]:
        watchdog.main()
    _has_freeze_support = True


def watchdog_command() -> list[str] | None:
    """Return the command line of the watchdog, or None if this program has no safe way to start one."""
    if getattr(sys, "frozen", False):
        return [sys.executable, WATCHDOG_ARGUMENT] if _has_freeze_support else None
    if "__compiled__" in globals():  # Nuitka, whose sys.executable names an interpreter that is not shipped
        return [psutil.Process().exe(), WATCHDOG_ARGUMENT] if _has_freeze_support else None
    executable = sys.executable or ""
    if sys.platform == "win32":
        # A virtual environment's python.exe is a launcher, and `socket.share` needs the pid of the real process.
        executable = getattr(sys, "_base_executable", executable)
    is_embedded = not sys.orig_argv or not _INTERPRETER_NAME.fullmatch(os.path.basename(executable))
    return None if is_embedded else [executable, "-I", "-S", os.path.abspath(watchdog.__file__)]
