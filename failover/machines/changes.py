"""Change notification, errors and reply encoding, shared by the dictionary and the queue.

Each of the two state machines keeps a registry of callbacks, a `Listeners` object. After each batch of commands,
the library calls the state machine's `view` method, which runs those callbacks in the member's thread.

Every view holds a reference to the registry, and the latest view is available as `member.state`. A `Dictionary` or
a `Queue` can therefore reach the registry and add its own callback.
"""

import logging
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

import trio

import failover
from failover.machines.coding import Reader, number

log = logging.getLogger("failover")

POLL_INTERVAL_S = 1.0
"""How often a waiting caller checks whether the member has stopped, in seconds.

Polling is needed because the library does not notify a state machine when its member stops.
"""
INDEX_SIZE = 8


class Full(failover.FailoverError):
    """The dictionary or queue has reached its capacity, so the operation had no effect. Free some space first."""


class NotHeld(failover.FailoverError):
    """Raised when this process tries to acknowledge or return a queue item that it no longer holds.

    Either the queue has taken the item back for redelivery, or this process has already called `done` or `nack`.
    """


class Listeners:
    """A registry of callbacks that are called whenever the state machine produces a new view of its state.

    The callbacks run in the member's thread, but any thread may register one.
    """

    def __init__(self) -> None:
        self._listeners: dict[object, Callable[[], None]] = {}
        self.is_used = False
        """True while a `Queue` is open on this member.

        A member must not open a second `Queue`, because each `Queue` registers as a consumer. The state machine
        would mistake the second registration for a restart of the member, and would remove the first consumer.
        """

    def notify(self) -> None:
        """Call every listener, logging any exception that a listener raises."""
        for listener in list(self._listeners.values()):
            try:
                listener()
            except Exception:  # a listener's error (for example, from a closed window) must not stop the member
                log.exception("a callback that listens for state changes raised an exception")

    @contextmanager
    def listening(self, callback: Callable[[], None]) -> Iterator[None]:
        """Call `callback` whenever the state machine produces a new view, until the `with` block exits."""
        key = object()
        self._listeners[key] = callback
        try:
            yield
        finally:
            del self._listeners[key]


async def wait_until(member: failover.Member, listeners: Listeners, condition: Callable[[], object]) -> None:
    """Wait until `condition()` is true, checking it again after each change to the replicated state.

    Raises Closed if the member stops first.
    """
    await trio.lowlevel.checkpoint_if_cancelled()
    while not condition():
        member.check_open()
        event = trio.Event()
        with listeners.listening(event.set), trio.move_on_after(POLL_INTERVAL_S):
            await event.wait()


async def wait_for_index(
    member: failover.Member, listeners: Listeners, applied_index: Callable[[], int], target: int
) -> None:
    """Wait until this member has applied the log entry whose index is `target`.

    The callback `applied_index` returns the index of the last applied command.

    If the member stops first, this function returns normally instead of raising `Closed`. Callers wait only for
    commands that have already succeeded, so an error would be misleading.
    """
    with suppress(failover.Closed):
        await wait_until(member, listeners, lambda: applied_index() >= target)


# --- replies: a status code, the log index at which the command was applied, and an optional payload ---

DONE, MALFORMED, FULL, UNMET, EMPTY, NO_CONSUMER, NOT_HELD = range(7)


def reply(code: int, index: int, payload: bytes = b"") -> bytes:
    """Encode a state machine's reply from a status code, the command's log index and an optional payload."""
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
            "the command had no effect: a member that runs an older version of the program could not "
            "parse it; update that member"
        )
    return code, index, reader
