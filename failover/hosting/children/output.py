"""Gives a script's output a destination, even if the player's process has no terminal.

The player's stream is       The script's output goes to
a pipe or file               the same one, which the script inherits
a terminal, or IDLE's shell  that stream, through a pipe
missing, as under pythonw    `FILE_NAME` in the folder of the saved games, through a pipe

A terminal blocks after Ctrl+S, and while text is selected in a Windows console. That must not stop a server, so
the output then waits in a queue. A client of `launch` inherits the terminal. While it runs, the server's output
goes to the file instead.
"""

import codecs
import io
import logging
import os
import sys
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Any

from failover.logs import player_logger
from failover.rooms.own_server import rooms_folder
from failover.util.worker import Worker

FILE_NAME = "server-output.log"
FILE_SIZE_MAX = 1_000_000
"""A larger file replaces the previous one, whose name ends with ".old"."""
READ_SIZE = 65_536
BACKLOG_MAX = 1000
"""While this many writes wait for a blocked terminal, further output goes to the file."""
EXIT_WAIT_S = 1.0
PIPE_ENCODING = "utf-8:backslashreplace"


@contextmanager
def open_pipes(
    is_terminal_taken: Callable[[], bool] | None = None, is_wanted: Future[bool] | None = None
) -> Iterator[dict[str, Any]]:
    """Yield a pipe's descriptor for each of "stdout" and "stderr" that the script cannot inherit.

    Args:
        is_terminal_taken: Returns whether a client has the terminal now. Without it, a terminal is inherited.
        is_wanted: Until this completes, the output waits in the pipes. If the result is False, it is discarded.
    """
    with ExitStack() as stack:
        writers = {}
        for name in ("stdout", "stderr"):
            is_inheritable = _is_inheritable(name)
            is_shared = is_terminal_taken is not None and is_inheritable and getattr(sys, name).isatty()
            if is_shared or not is_inheritable:
                reader, writers[name] = os.pipe()
                stack.callback(os.close, writers[name])
                arguments = [reader, name, is_terminal_taken if is_shared else None, is_wanted]
                threading.Thread(target=_forward, args=arguments, name="failover output", daemon=True).start()
        yield writers


def log_for_author(level: int, message: str) -> None:
    """Log a message about the script. Without a terminal, it also joins the script's output."""
    player_logger().log(level, "%s", message, stacklevel=2)
    if sys.stderr is None and level >= logging.WARNING:
        _append_to_file(f"{logging.getLevelName(level)}: {message}\n")


def _is_inheritable(name: str) -> bool:
    """IDLE's streams claim to be terminals, but have no descriptor. Wrappers such as colorama's have one."""
    with suppress(Exception):
        getattr(sys, f"__{name}__").fileno()
        getattr(sys, name).fileno()
        return True
    return False


def _forward(
    reader: int, name: str, is_terminal_taken: Callable[[], bool] | None, is_wanted: Future[bool] | None
) -> None:
    decoder = io.IncrementalNewlineDecoder(codecs.getincrementaldecoder("utf-8")("replace"), translate=True)
    with (
        suppress(OSError),
        open(reader, "rb", buffering=0) as pipe,
        Worker("script output", exit_timeout_s=EXIT_WAIT_S) as worker,
    ):
        if is_wanted is not None and not is_wanted.result():
            return
        while data := pipe.read(READ_SIZE):
            text = decoder.decode(data)
            if worker.backlog >= BACKLOG_MAX or (is_terminal_taken is not None and is_terminal_taken()):
                _append_to_file(text)
            else:
                worker.submit(partial(_write, name, text))


def _write(name: str, text: str) -> None:
    try:
        stream = getattr(sys, name)
        stream.write(text)
        stream.flush()
    except Exception:  # it is None or closed, or cannot encode the text
        _append_to_file(text)


def log_file() -> Path:
    """Return the file for the output that has no other place."""
    return rooms_folder() / FILE_NAME


def _append_to_file(text: str) -> None:
    path = log_file()
    with suppress(OSError):  # a full disk must not stop the server
        path.parent.mkdir(parents=True, exist_ok=True)
        with path.open("a", encoding="utf-8", errors="backslashreplace") as file:
            file.write(text)
        if path.stat().st_size > FILE_SIZE_MAX:
            path.replace(path.with_suffix(".old"))
