"""Keeps the display on and the computer awake, for games in which the players touch only their phones.

Every request here belongs to this process, so the system withdraws it even if the process is killed.
"""

import ctypes
import logging
import os
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager

from failover import inherited_files

log = logging.getLogger("failover")

NAME = "failover"
REASON = "A game is in progress"
TIMEOUT_S = 25.0
"""The usual timeout of D-Bus. A failed request is not retried, so a busy computer must have time to answer."""
ES_CONTINUOUS = 0x80000000
ES_SYSTEM_REQUIRED = 0x1
ES_DISPLAY_REQUIRED = 0x2

Inhibitor = Callable[[], AbstractContextManager[None]]


@contextmanager
def keeping_awake(platform: str = sys.platform) -> Iterator[None]:
    """Prevent idle sleep during the block, if the system allows it.

    A thread makes and withdraws the requests, and the caller never waits for them, because D-Bus can hang.
    """
    is_over = threading.Event()
    thread = threading.Thread(target=_hold, args=(_inhibitors(platform), is_over), name="keep awake", daemon=True)
    try:
        thread.start()
    except RuntimeError as error:
        log.debug("cannot keep the computer awake: %r", error)
    try:
        yield
    finally:
        is_over.set()


def _inhibitors(platform: str) -> list[Inhibitor]:
    if platform == "win32":
        return [_execution_state]
    if platform == "darwin":
        return [_caffeinate]
    return [_screen_saver, _logind]


def _hold(inhibitors: list[Inhibitor], is_over: threading.Event) -> None:
    with ExitStack() as held:
        for inhibitor in inhibitors:
            try:
                held.enter_context(inhibitor())
            except Exception as error:  # each system fails in its own ways, and the game works without this
                log.debug("cannot keep the computer awake with %s: %r", inhibitor.__name__, error)
        is_over.wait()


@contextmanager
def _execution_state() -> Iterator[None]:
    set_state = vars(ctypes)["windll"].kernel32.SetThreadExecutionState
    set_state(ctypes.c_uint32(ES_CONTINUOUS | ES_SYSTEM_REQUIRED | ES_DISPLAY_REQUIRED))
    yield
    set_state(ctypes.c_uint32(ES_CONTINUOUS))


@contextmanager
def _caffeinate() -> Iterator[None]:
    command = ["/usr/bin/caffeinate", "-d", "-i", "-w", str(os.getpid())]
    with subprocess.Popen(command, stdin=subprocess.DEVNULL) as process:  # noqa: S603 - the command is fixed
        yield
        process.terminate()


@contextmanager
def _screen_saver() -> Iterator[None]:
    """Ask the desktop, which honors the request until the connection closes."""
    from jeepney import DBusAddress, new_method_call  # noqa: PLC0415 - installed only on Linux
    from jeepney.io.blocking import open_dbus_connection  # noqa: PLC0415
    from jeepney.wrappers import unwrap_msg  # noqa: PLC0415

    name = "org.freedesktop.ScreenSaver"
    call = new_method_call(
        DBusAddress("/org/freedesktop/ScreenSaver", name, name), "Inhibit", "ss", (NAME, REASON)
    )
    with open_dbus_connection("SESSION", auth_timeout=TIMEOUT_S) as bus:
        unwrap_msg(bus.send_and_get_reply(call, timeout=TIMEOUT_S))
        inherited_files.close_on_fork(bus.sock.fileno())
        yield
        inherited_files.unregister(bus.sock.fileno())


@contextmanager
def _logind() -> Iterator[None]:
    """Take systemd's idle lock, for desktops without that service. The lock is a file descriptor."""
    from jeepney import DBusAddress, new_method_call  # noqa: PLC0415 - installed only on Linux
    from jeepney.io.blocking import open_dbus_connection  # noqa: PLC0415
    from jeepney.wrappers import unwrap_msg  # noqa: PLC0415

    from failover.node.hosting.logind import hold_inhibitor  # noqa: PLC0415

    manager = DBusAddress("/org/freedesktop/login1", "org.freedesktop.login1", "org.freedesktop.login1.Manager")
    call = new_method_call(manager, "Inhibit", "ssss", ("idle", NAME, REASON, "block"))
    with open_dbus_connection("SYSTEM", enable_fds=True, auth_timeout=TIMEOUT_S) as bus:
        (lock,) = unwrap_msg(bus.send_and_get_reply(call, timeout=TIMEOUT_S))
    with ExitStack() as held:
        hold_inhibitor(lock.to_raw_fd(), held)
        yield
