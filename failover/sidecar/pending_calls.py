"""Tracks the `request` and `propose` calls that are waiting for their command.

The committed command is normally the response to such a call. It never reaches the game if its log entry is lost,
or if a snapshot replaces it. The code that removes a call from `PendingCalls` sends the response, so that each
call gets exactly one.
"""

import itertools
import math
from collections.abc import Iterator
from dataclasses import dataclass

import failover
from failover.sidecar.calls import Object, error_message


@dataclass(eq=False, slots=True)
class PendingCall:
    """A call that has not received its response."""

    id: int
    tag: bytes
    """The tag of the command that the call is waiting for."""
    deadline: float = math.inf
    """When the sidecar stops waiting for the command, on trio's clock."""
    is_confirmed: bool = False
    """For a `request`, whether the host has reported that the command is committed."""
    epoch: failover.Epoch | None = None
    """For a `propose`, the epoch in which the command was appended to the log."""
    accepted_body: bytes | None = None
    """For a `propose` that accepts a request, the proposed body.

    Such a command has the request's tag, which does not identify the proposal: if the log entry is lost, the next
    host may accept the same request with another body.
    """

    def is_decided(self, current_epoch: failover.Epoch | None) -> bool:
        """Return whether the command is committed, or this member can no longer commit it as the host."""
        return self.is_confirmed or (self.epoch is not None and self.epoch != current_epoch)


class PendingCalls:
    def __init__(self, nonce: bytes) -> None:
        self._nonce = nonce
        self._numbers = itertools.count()
        self._by_tag: dict[bytes, list[PendingCall]] = {}

    def __iter__(self) -> Iterator[PendingCall]:
        """Iterate over a copy, so that the caller may remove calls."""
        return iter([call for calls in self._by_tag.values() for call in calls])

    def new_tag(self) -> bytes:
        """Return a unique tag for a command. A call's ID would not be unique, because a game may reuse it."""
        return self._nonce + next(self._numbers).to_bytes(8, "big")

    def add(self, call: PendingCall) -> None:
        """Start waiting for the command of `call`."""
        self._by_tag.setdefault(call.tag, []).append(call)

    def remove(self, call: PendingCall) -> bool:
        """Stop waiting for the command of `call`. Return False if the call already has its response."""
        calls = self._by_tag.get(call.tag, [])
        if call not in calls:
            return False
        calls.remove(call)
        if not calls:
            del self._by_tag[call.tag]
        return True

    def complete(self, message: Object, tag: bytes, body: bytes) -> list[Object]:
        """Remove the calls that a committed command completes, and return its `message` with their responses.

        A `propose` that accepts a request gets a separate `answer`. The request may come from the same game, and
        a `command` message has only one `id`.
        """
        answers: list[Object] = []
        for call in list(self._by_tag.get(tag, ())):
            if call.accepted_body is None:
                self.remove(call)
                message = {**message, "id": call.id}
            elif call.accepted_body == body:
                self.remove(call)
                answers.append({"type": "answer", "id": call.id, "value": None})
        return [message, *answers]

    def expire(self, now: float = math.inf) -> list[Object]:
        """Remove the calls whose deadline has passed, by default all of them, and return their responses."""
        answers = []
        for call in self:
            if call.deadline > now:
                continue
            self.remove(call)
            # A committed command gets this error too. Clients take any other error to mean that the call had no
            # effect, and would take a value for the result of the game's `apply` function.
            if call.is_confirmed:
                words = "the command was committed, but its result is unavailable; check the state"
            else:
                words = "the command was not confirmed; it may have been applied, so check the state"
            answers.append(error_message(call.id, failover.OutcomeUnknown(words)))
        return answers
