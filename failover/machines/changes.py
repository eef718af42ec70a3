"""Change notification, errors and reply encoding shared by the built-in state machines and their handles.

The library calls a state machine's `view` method in the member's thread after each batch of commands, and `view`
notifies the listeners. The returned view holds a reference to the listener registry, so a handle needs only its
member to subscribe.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

import trio

import failover
from failover.machines.coding import Reader, number

log = logging.getLogger("failover")

POLL_INTERVAL_S = 1.0
"""How often waiting callers check whether the member has stopped, since its state machine is not notified."""
INDEX_SIZE = 8


class Full(failover.FailoverError):
    """The dictionary or queue has reached its capacity, so the operation had no effect. Free some space first."""


class NotHeld(failover.FailoverError):
    """This process no longer holds the queue item: it was redelivered, or already acknowledged or returned."""


class Listeners:
    """Callbacks to run for each new view. They run in the member's thread, but any thread may register one."""

    def __init__(self) -> None:
        self._listeners: dict[object, Callable[[], None]] = {}
        self.is_used = False
        """True while a `Queue` is open on this member. A second one would be mistaken for a restarted process."""

    def notify(self) -> None:
        """Call every listener, logging any exception that a listener raises."""
        for heard in list(self._listeners.values()):
            try:
                heard()
            except Exception:  # a failing listener, such as a closed window, must not stop the member
                log.exception("a state change listener raised an exception")

    @contextmanager
    def listening(self, callback: Callable[[], None]) -> Iterator[None]:
        """Call `callback` for each new view until the `with` block exits."""
        key = object()
        self._listeners[key] = callback
        try:
            yield
        finally:
            del self._listeners[key]


async def wait_until(member: failover.Member, hub: Listeners, condition: Callable[[], object]) -> None:
    """Wait until `condition` is true, rechecking at each new view. Raises Closed if the member stops first."""
    await trio.lowlevel.checkpoint_if_cancelled()
    while not condition():
        member.check_open()
        event = trio.Event()
        with hub.listening(event.set), trio.move_on_after(POLL_INTERVAL_S):
            await event.wait()


async def wait_for_index(member: failover.Member, hub: Listeners, index: Callable[[], int], reached: int) -> None:
    """Wait until the local view includes the log index `reached`, which a reply reported.

    Returns normally if the member stops first, because the command is committed either way.
    """
    with suppress(failover.Closed):
        await wait_until(member, hub, lambda: index() >= reached)


# --- replies: a status code, the log index at which the command was applied, and an optional payload ---

DONE, MALFORMED, FULL, UNMET, EMPTY, NO_CONSUMER, NOT_HELD = range(7)


def reply(code: int, index: int, payload: bytes = b"") -> bytes:
    """Encode a state machine's reply."""
    return number(code, 1) + number(index, INDEX_SIZE) + payload


def read_reply(data: bytes) -> tuple[int, int, Reader]:
    """Decode a reply into its status code, its log index and a reader for its payload."""
    reader = Reader(data)
    try:
        code, index = reader.number_untrusted(1), reader.number_untrusted(INDEX_SIZE)
    except failover.MalformedBytes:
        code, index = MALFORMED, 0
    if code == MALFORMED:
        raise failover.FailoverError(
            "the command had no effect because an older version of the program could not parse it; update "
            "that program"
        )
    return code, index, reader
