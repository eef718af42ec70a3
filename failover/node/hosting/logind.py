"""Receives sleep notifications from systemd-logind or elogind over the D-Bus system bus.

A program can delay sleep by holding a "delay" inhibitor. An inhibitor is a lock in the form of a file descriptor,
and the program releases the lock by closing the descriptor.

Before the system sleeps, logind broadcasts PrepareForSleep(true). It then waits until all such locks are released,
for at most five seconds by default. It broadcasts PrepareForSleep(false) after the system resumes or fails to
suspend. See https://systemd.io/INHIBITOR_LOCKS/.
"""

import logging
import os
from collections.abc import Awaitable, Callable
from contextlib import ExitStack

import trio
from jeepney import DBusAddress, HeaderFields, MatchRule, Message, MessageType, message_bus, new_method_call
from jeepney.io.trio import open_dbus_connection

from failover import inherited_files

log = logging.getLogger("failover")

CONNECT_TIMEOUT_S = 10.0

_MANAGER = DBusAddress("/org/freedesktop/login1", "org.freedesktop.login1", "org.freedesktop.login1.Manager")
_INHIBIT = new_method_call(_MANAGER, "Inhibit", "ssss", ("sleep", "failover", "Handing over the game", "delay"))
_PREPARE_FOR_SLEEP = MatchRule(
    type="signal",
    sender=_MANAGER.bus_name,
    path=_MANAGER.object_path,
    interface=_MANAGER.interface,
    member="PrepareForSleep",
)


async def watch(on_change: Callable[[bool], Awaitable[None]]) -> None:
    """Call `on_change(True)` before the computer sleeps, and `on_change(False)` after it wakes.

    Sleep is delayed until the callback returns. This function raises an exception if the system bus or logind is
    missing, and returns if the bus closes the connection.
    """
    with trio.fail_after(CONNECT_TIMEOUT_S):
        bus = await open_dbus_connection("SYSTEM", enable_fds=True)
    async with bus:
        with ExitStack() as inhibitor:
            await bus.send(message_bus.AddMatch(_PREPARE_FOR_SLEEP))
            await bus.send(_INHIBIT)
            async for message in bus:
                kind, fields = message.header.message_type, message.header.fields
                if kind is MessageType.method_return and fields.get(HeaderFields.signature) == "h":
                    hold_inhibitor(message.body[0].to_raw_fd(), inhibitor)
                elif kind is MessageType.error:
                    if fields[HeaderFields.error_name] == "org.freedesktop.DBus.Error.ServiceUnknown":
                        raise OSError("logind is not running")
                    # logind refused the lock that delays sleep. Keep listening anyway: PrepareForSleep still
                    # arrives, and there may be enough time to hand over.
                    log.debug(
                        "logind refused to let this member delay system suspend: %s",
                        fields[HeaderFields.error_name],
                    )
                elif _is_prepare_for_sleep(message):
                    (will_sleep,) = message.body
                    await on_change(will_sleep)
                    inhibitor.close()
                    if not will_sleep:
                        await bus.send(_INHIBIT)
    log.debug("the D-Bus connection was closed; this member is no longer notified of system suspend")


def _is_prepare_for_sleep(message: Message) -> bool:
    """Return whether the message is a PrepareForSleep signal that really comes from logind.

    Only a broadcast signal can be trusted. This process subscribes only to logind's broadcasts, so the bus
    delivers no broadcasts from other programs. However, any local program can send a signal directly to this
    process. A direct signal has a destination field, so this function rejects signals with that field.
    """
    fields = message.header.fields
    return fields.get(HeaderFields.member) == "PrepareForSleep" and HeaderFields.destination not in fields


def hold_inhibitor(descriptor: int, inhibitor: ExitStack) -> None:
    """Keep logind's inhibitor descriptor open until `inhibitor` closes, and hide it from child processes.

    A copy of the descriptor in a child process would never be released, and would delay every suspend.
    """
    inhibitor.callback(os.close, descriptor)
    # Descriptors that Python opens are close-on-exec, but a descriptor received over D-Bus is not.
    os.set_inheritable(descriptor, False)
    inherited_files.close_on_fork(descriptor)
    inhibitor.callback(inherited_files.unregister, descriptor)
