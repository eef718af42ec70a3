"""Chooses the command that starts the watchdog, the helper process that detects a member's crash.

If the game is packaged with PyInstaller or a similar tool, or embeds the interpreter, `sys.executable` is the game
itself. The command must never launch a second copy of the game.
"""

import os
import re
import sys

import psutil

from failover.node.hosting import watchdog

WATCHDOG_ARGUMENT = "--failover-watchdog"
PACKED_MARKER = "failover_packed"
"""An attribute of `sys` in programs from `failover pack`, which need no `freeze_support`."""
_INTERPRETER_NAME = re.compile(r"(python|pypy)[0-9.]*[dtw]?(_d)?(\.exe)?", re.IGNORECASE)

_has_freeze_support = False


def run_watchdog_if_requested() -> None:
    """Become the watchdog if this process was started for that. Otherwise, record that the game would do so."""
    global _has_freeze_support  # noqa: PLW0603  # a fact about the whole process
    if sys.argv[1:] == [WATCHDOG_ARGUMENT]:
        watchdog.main()
    _has_freeze_support = True


def is_packed() -> bool:
    """Return whether the game was packaged with PyInstaller or a similar tool, or compiled with Nuitka."""
    return bool(getattr(sys, "frozen", False)) or "__compiled__" in globals()


def packed_executable() -> str | None:
    """Return a packaged game's executable, or None if that would ignore our arguments and start the game again."""
    if getattr(sys, "frozen", False):
        return sys.executable if _has_freeze_support or hasattr(sys, PACKED_MARKER) else None
    # Under Nuitka, sys.executable names an interpreter that is not shipped with the game.
    return psutil.Process().exe() if _has_freeze_support else None


def watchdog_command() -> list[str] | None:
    """Return the command line that starts the watchdog process, or None if there is no safe way to start it."""
    if is_packed():
        packed = packed_executable()
        return None if packed is None else [packed, WATCHDOG_ARGUMENT]
    executable = sys.executable or ""
    if sys.platform == "win32":
        # Use the base interpreter. In a virtual environment, python.exe is only a launcher that starts the
        # interpreter as a second process. The member would then see the launcher's pid, but it needs the
        # interpreter's pid to pass its socket to the watchdog with `socket.share`.
        executable = getattr(sys, "_base_executable", executable)
    is_embedded = not sys.orig_argv or not _INTERPRETER_NAME.fullmatch(os.path.basename(executable))
    return None if is_embedded else [executable, "-I", "-S", os.path.abspath(watchdog.__file__)]
