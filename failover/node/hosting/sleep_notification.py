"""Notifies a member that the computer is about to sleep, so that it can give up the host role first.

The notification only makes failover faster. Without it, the other members replace a sleeping host after the usual
timeout. Every failure in this module is therefore logged and otherwise ignored.

On Linux, each member has its own connection to logind (see `logind`). On Windows and macOS, the process registers
a single callback, which the operating system calls on a separate thread. The callback forwards each notification
to all open members. It is never unregistered, because the operating system might still call it after its memory
had been freed.
"""

import ctypes
import logging
import math
import os
import sys
import threading
from collections.abc import Awaitable, Callable
from concurrent.futures import Future, wait
from contextlib import suppress

import trio

from failover.util.trio_tools import ki_protected

log = logging.getLogger("failover")

WINDOWS_DELAY_S = 1.5
"""How long to delay sleep on Windows, in seconds. Windows allows a program about two seconds to handle
PBT_APMSUSPEND.
"""
MACOS_DELAY_S = 5.0
"""How long to delay sleep on macOS, in seconds. macOS itself would wait 30 seconds, which is too long to keep a
closed laptop awake if the game has hung.
"""

_SYSTEM_BUS = "/var/run/dbus/system_bus_socket"
_DEVICE_NOTIFY_CALLBACK = 2
_PBT_APMSUSPEND, _PBT_APMRESUMESUSPEND, _PBT_APMRESUMEAUTOMATIC = 0x4, 0x7, 0x12
_CAN_SLEEP, _WILL_SLEEP, _WILL_NOT_SLEEP, _HAS_POWERED_ON = 0xE0000270, 0xE0000280, 0xE0000290, 0xE0000300

OnChange = Callable[[bool], Awaitable[None]]
"""A callback that receives True before the computer sleeps, and False after it wakes."""


@ki_protected
async def watch_sleep(before_sleep: Callable[[], Awaitable[None]], after_wake: Callable[[], None]) -> None:
    """Call the callbacks when the computer sleeps and wakes, until cancelled.

    Returns early if the operating system provides no sleep notifications.

    Args:
        before_sleep: awaited when the system is about to suspend. The suspend is delayed until this callback
            returns, but by no more than a few seconds.
        after_wake: called once after each `before_sleep`, when the system resumes or abandons the suspend.
    """
    is_asleep = False

    async def on_change(will_sleep: bool) -> None:
        nonlocal is_asleep
        if will_sleep == is_asleep:  # ignore duplicates, since Windows reports most wake-ups twice
            return
        is_asleep = will_sleep
        try:
            if will_sleep:
                await before_sleep()
            else:
                after_wake()
        except Exception:
            log.exception("error while handling a system suspend or resume notification")

    try:
        await _watch(sys.platform, on_change)
    except Exception as error:
        log.debug("system suspend notifications are unavailable: %r", error)
    # Notifications have stopped. Report a wake-up now, so that the member does not keep waiting for one.
    await on_change(False)


async def _watch(platform: str, on_change: OnChange) -> None:
    if platform == "win32":
        await _relay.watch(_register_with_windows, on_change)
    elif platform == "darwin":
        await _relay.watch(_register_with_macos, on_change)
    elif platform == "linux" and (os.environ.get("DBUS_SYSTEM_BUS_ADDRESS") or os.access(_SYSTEM_BUS, os.F_OK)):
        from failover.node.hosting import logind  # noqa: PLC0415 - do not load jeepney where there is no bus

        await logind.watch(on_change)
    else:
        raise OSError("this system has no D-Bus system bus")


class _Relay:
    """Forwards sleep notifications from a system thread to the trio task of each member in this process."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._registration: object = None
        """The ctypes objects of the registered callback. The operating system holds pointers to them, so they must
        live as long as the process.
        """
        self._members: dict[trio.MemorySendChannel[tuple[bool, Future[None]]], trio.lowlevel.TrioToken] = {}

    async def watch(self, register: Callable[[_Relay], object], on_change: OnChange) -> None:
        """Pass sleep notifications to `on_change` until cancelled.

        The first member in the process to call this method also calls `register`, which subscribes to the
        operating system's notifications.
        """
        # The channel is never closed. Sending to a closed channel would raise inside a `run_sync_soon` callback,
        # which would crash trio.
        send, receive = trio.open_memory_channel[tuple[bool, Future[None]]](math.inf)
        with self._lock:
            if self._registration is None:
                self._registration = register(self)
            self._members[send] = trio.lowlevel.current_trio_token()
        try:
            async for will_sleep, handled in receive:
                try:
                    await on_change(will_sleep)
                finally:
                    handled.set_result(None)
        finally:
            with self._lock:
                del self._members[send]

    def announce(self, will_sleep: bool, timeout_s: float = 0.0) -> None:
        """Notify all members of a sleep or wake-up, and wait up to `timeout_s` for them to handle it."""
        pending = []
        with self._lock:
            for send, token in self._members.items():
                handled: Future[None] = Future()
                with suppress(trio.RunFinishedError):
                    token.run_sync_soon(send.send_nowait, (will_sleep, handled))
                    pending.append(handled)
        wait(pending, timeout_s)


_relay = _Relay()


def _register_with_windows(relay: _Relay) -> object:
    """Subscribe to sleep notifications on Windows, with an API that needs no window or message loop."""

    def on_power_event(_context: int | None, event: int, _setting: int | None) -> int:
        if event == _PBT_APMSUSPEND:
            relay.announce(True, WINDOWS_DELAY_S)
        elif event in (_PBT_APMRESUMEAUTOMATIC, _PBT_APMRESUMESUSPEND):
            relay.announce(False)
        return 0

    library, function_type = (getattr(ctypes, name) for name in ("WinDLL", "WINFUNCTYPE"))  # Windows only
    callback = function_type(ctypes.c_uint32, ctypes.c_void_p, ctypes.c_uint32, ctypes.c_void_p)(on_power_event)
    # DEVICE_NOTIFY_SUBSCRIBE_PARAMETERS consists of two pointers: the callback and its context.
    parameters = (ctypes.c_void_p * 2)(ctypes.cast(callback, ctypes.c_void_p), None)
    register = library("powrprof").PowerRegisterSuspendResumeNotification
    if status := register(_DEVICE_NOTIFY_CALLBACK, parameters, ctypes.pointer(ctypes.c_void_p())):
        raise OSError(f"PowerRegisterSuspendResumeNotification failed with error {status}")
    return callback, parameters


def _register_with_macos(relay: _Relay) -> object:
    """Subscribe to sleep notifications on macOS, and start a thread whose run loop receives them."""
    iokit = ctypes.CDLL("/System/Library/Frameworks/IOKit.framework/IOKit")
    core = ctypes.CDLL("/System/Library/Frameworks/CoreFoundation.framework/CoreFoundation")
    iokit.IORegisterForSystemPower.restype = ctypes.c_uint32
    iokit.IONotificationPortGetRunLoopSource.restype = core.CFRunLoopGetCurrent.restype = ctypes.c_void_p
    mode = ctypes.c_void_p.in_dll(core, "kCFRunLoopDefaultMode")

    def on_power_message(_context: int | None, _service: int, message: int, notification: int | None) -> None:
        try:
            if message == _WILL_SLEEP:
                relay.announce(True, MACOS_DELAY_S)
            elif message in (_HAS_POWERED_ON, _WILL_NOT_SLEEP):
                relay.announce(False)
        finally:
            # Acknowledge these two messages, or else macOS delays sleep by 30 seconds.
            if message in (_CAN_SLEEP, _WILL_SLEEP):
                iokit.IOAllowPowerChange(ctypes.c_uint32(connection), ctypes.c_void_p(notification))

    def serve() -> None:
        source = ctypes.c_void_p(iokit.IONotificationPortGetRunLoopSource(port))
        core.CFRunLoopAddSource(ctypes.c_void_p(core.CFRunLoopGetCurrent()), source, mode)
        core.CFRunLoopRun()

    signature = ctypes.CFUNCTYPE(None, ctypes.c_void_p, ctypes.c_uint32, ctypes.c_uint32, ctypes.c_void_p)
    callback, port, notifier = signature(on_power_message), ctypes.c_void_p(), ctypes.c_uint32()
    connection = iokit.IORegisterForSystemPower(None, ctypes.pointer(port), callback, ctypes.pointer(notifier))
    if not connection:
        raise OSError("IORegisterForSystemPower failed")
    threading.Thread(target=serve, name="failover sleep notifications", daemon=True).start()
    return callback
