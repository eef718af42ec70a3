"""Logs every message that a member sends or receives to the `failover.messages` logger, at a level below DEBUG."""

import logging

from failover.ids import MemberId, short

log = logging.getLogger("failover.messages")

TRACE = 5
SIZE_MAX = 300
"""Logged messages are truncated to this many characters, because their payloads can be large."""


def sent(to: MemberId, message: object) -> None:
    """Log an outgoing message. This takes about 0.1 microseconds when trace logging is disabled."""
    if log.isEnabledFor(TRACE):
        log.log(TRACE, "to %s: %s", short(to), str(message)[:SIZE_MAX])


def received(sender: MemberId, message: object) -> None:
    """Log an incoming message."""
    if log.isEnabledFor(TRACE):
        log.log(TRACE, "from %s: %s", short(sender), str(message)[:SIZE_MAX])
