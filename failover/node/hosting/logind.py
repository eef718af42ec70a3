"""Receives sleep notifications from systemd-logind or elogind over the D-Bus system bus.

logind broadcasts PrepareForSleep(true) and then waits, five seconds by default, until every "delay" inhibitor has
been released. An inhibitor is a file descriptor, and closing it releases it. PrepareForSleep(false) follows after
the system resumes or fails to suspend. See https://systemd.io/INHIBITOR_LOCKS/.
"""

from __future__ import annotations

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
    """Call `on_change` with the argument of each PrepareForSleep signal, delaying sleep until it returns.

    Raises an exception if the system bus or logind is missing. Returns if the bus closes the connection.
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
                    _hold(message.body[0].to_raw_fd(), inhibitor)
                elif kind is MessageType.error:
                    if fields[HeaderFields.error_name] == "org.freedesktop.DBus.Error.ServiceUnknown":
                        raise OSError("logind is not running")
                    # logind refused the lock that delays sleep. Keep listening anyway: PrepareForSleep still
                    # arrives, and there may be enough time to hand over.
                    log.debug("cannot delay sleep: %s", fields[HeaderFields.error_name])
                elif _is_prepare_for_sleep(message):
                    (will_sleep,) = message.body
                    await on_change(will_sleep)
                    inhibitor.close()
                    if not will_sleep:
                        await bus.send(_INHIBIT)
    log.debug("the system bus closed the connection; sleep notifications have stopped")


def _is_prepare_for_sleep(message: Message) -> bool:
    """Return whether the message is a PrepareForSleep signal that really comes from logind.

    A broadcast signal can be trusted, because this process subscribes only to broadcasts from logind, and the bus
    enforces that filter. The filter does not apply to a signal that is addressed directly to this process. Any
    local program can send such a signal, so this function rejects signals that have a destination.
    """
    fields = message.header.fields
    return fields.get(HeaderFields.member) == "PrepareForSleep" and HeaderFields.destination not in fields


def _hold(descriptor: int, inhibitor: ExitStack) -> None:
    """Keep logind's inhibitor descriptor open until `inhibitor` closes, and hide it from child processes.

    A copy of the descriptor in a child process would never be released, and would delay every suspend.
    """
    inhibitor.callback(os.close, descriptor)
    # Descriptors that Python opens are close-on-exec, but a descriptor received over D-Bus is not.
    os.set_inheritable(descriptor, False)
    inherited_files.close_on_fork(descriptor)
    inhibitor.callback(inherited_files.unregister, descriptor)
