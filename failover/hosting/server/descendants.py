"""In a descendant of the server's process: ends the server if this process tries to serve the game.

A reloader or a worker runs the script again, and serves on its parent's socket. Only the script's own process can
replicate a save, so the game would seem to work until its first host migration.
"""

import os
import signal
import sys
import threading
import time
import traceback
from contextlib import suppress
from types import FrameType, TracebackType
from typing import NoReturn

import psutil

from failover import UsageError
from failover.hosting.server import messages
from failover.hosting.server.listeners import ONE_PROCESS, own_ports
from failover.hosting.server.reports import log_failed_call, report_failure

IMPORT_POLL_S = 0.005
PORT_CHECK_S = 1.0
SERVING_CHECKS = 2
"""A script with a guard may still bind its address at the top level, but its import then ends promptly."""
NO_GUARD = (
    "starts a multiprocessing worker, which runs the script's top level again; put the code that starts the pool "
    'and the server under `if __name__ == "__main__":`'
)


def find_parent_setting() -> str:
    """Return the `Setting` of the server from which this process descends, or "" if there is none."""
    if setting := os.environ.get(messages.DESCENDANT_VARIABLE):
        return setting
    with suppress(OSError, SystemError, psutil.Error):  # the script may have replaced this process's environment
        for parent in psutil.Process().parents():
            environment = parent.environ()  # Linux returns the one with which the process was started
            if setting := environment.get(messages.DESCENDANT_VARIABLE) or environment.get(messages.VARIABLE):
                return setting
    return ""


def is_shutting_down() -> bool:
    """Return whether the caller is an exit hook or a signal handler, which a child has from the script too."""
    if threading.current_thread() is not threading.main_thread():
        return False
    handlers = {getattr(signal.getsignal(each), "__code__", None) for each in (signal.SIGINT, signal.SIGTERM)}
    is_in_handler = any(frame.f_code in handlers for frame, _ in traceback.walk_stack(sys._getframe()))
    return is_in_handler or not threading.main_thread().is_alive()


def refuse(setting: messages.Setting, method: str) -> NoReturn:
    """End the server, because a descendant has called a method of `ServerHost`."""
    problem = f"called host.{method}() in a child process, which cannot reach the game; {ONE_PROCESS}"
    report_failure(setting, log_failed_call(setting, problem))
    raise UsageError(f"the server script {problem}")


class Descendant:
    """Guards the stand-in that `attach` returns in a descendant. Create it during that call.

    A `multiprocessing` worker imports the script only to find a function. Its top level, and the threads that this
    starts, may therefore use the stand-in freely, as long as the worker does not serve the players.
    """

    def __init__(self, setting: messages.Setting) -> None:
        self.port = 0
        """The stand-in's port."""
        self._setting = setting
        self._importer = threading.get_ident()
        self._import = _worker_import()
        self._import_threads: set[threading.Thread] = set()
        self._port_checked_at = time.monotonic()
        self._watcher = threading.Thread(target=self._watch_import, name="failover import", daemon=True)
        if self._import is not None:
            self._watcher.start()
            sys.excepthook = self._on_import_error

    def check(self, method: str) -> None:
        """Return only if the caller stems from a worker's import of the script, or is shutting down."""
        if self._is_importing() or is_shutting_down():
            return
        if self._import is None or threading.get_ident() == self._importer:
            refuse(self._setting, method)
        self._watcher.join()
        if not self._import_threads:
            refuse(self._setting, method)
        # Any later thread may stem from those, as a timer's does. Listing the sockets is too slow for every tick.
        is_ticking = threading.current_thread() in self._import_threads
        if not is_ticking or time.monotonic() >= self._port_checked_at + PORT_CHECK_S:
            self._port_checked_at = time.monotonic()
            if self._setting.server_port in (own_ports() or ()):
                refuse(self._setting, method)

    def _is_importing(self) -> bool:
        top = sys._current_frames().get(self._importer)
        return top is not None and any(frame is self._import for frame, _ in traceback.walk_stack(top))

    def _on_import_error(
        self, kind: type[BaseException], error: BaseException, frames: TracebackType | None
    ) -> None:
        """`multiprocessing` refuses to start a process during the import, and a pool then retries forever."""
        sys.__excepthook__(kind, error, frames)
        modules = [frame.f_globals.get("__name__") for frame, _ in traceback.walk_tb(frames)]
        if kind is RuntimeError and modules[-1:] == ["multiprocessing.spawn"]:
            report_failure(self._setting, messages.Failed(NO_GUARD))

    def _watch_import(self) -> None:
        """Without a guard, the worker serves on the stand-in's port, and the script waits for it forever."""
        serving_count = 0
        check_at = time.monotonic() + PORT_CHECK_S
        while self._is_importing():
            time.sleep(IMPORT_POLL_S)
            if time.monotonic() >= check_at:
                check_at = time.monotonic() + PORT_CHECK_S
                serving_count += self.port in (own_ports() or ())
                if serving_count >= SERVING_CHECKS and self._is_importing():
                    report_failure(self._setting, messages.Failed(NO_GUARD))
        threads = set(threading.enumerate()) - {threading.main_thread()}
        self._import_threads = {each for each in threads if not each.name.startswith("failover ")}


def is_importing_main() -> bool:
    """Return whether `multiprocessing` is running the top level of its parent's main script."""
    return any(frame.f_globals["__name__"] == "__mp_main__" for frame in _imports())


def _worker_import() -> FrameType | None:
    """Return the frame of the outermost module that the caller is importing, if this is a worker."""
    multiprocessing = sys.modules.get("multiprocessing")
    is_worker = is_importing_main() or (multiprocessing and multiprocessing.parent_process())
    return next(reversed(_imports()), None) if is_worker else None


def _imports() -> list[FrameType]:
    frames = [frame for frame, _ in traceback.walk_stack(sys._getframe()) if frame.f_code.co_name == "<module>"]
    return [each for each in frames if each.f_globals.get("__name__", "__main__") != "__main__"]
