"""State machine commands that let HTTP clients consume items from the queue.

When a client receives an item, the item is hidden from other clients. It reappears unless the client acknowledges
it within the visibility timeout. The timeout is measured on the cluster's replicated clock.

Normally, a consumer of the queue belongs to one member's process. An HTTP client, however, might contact a
different member for every request. This module therefore registers a temporary consumer for each received item.
The client gets that consumer's ID as a receipt, which is valid on every member.

Each command in this module combines several queue commands, and applies them atomically in one log entry.
"""

import dataclasses

import failover
from failover.machines import QueueMachine, queue_machine
from failover.machines.changes import DONE, NO_CONSUMER, NOT_HELD, read_reply, reply
from failover.machines.coding import Reader, number, sized

POP, RECEIVE, FINISH, GIVE_BACK, KEEP = range(4, 9)
"""The first byte of each kind of command. These values are stored in the Raft log and must never change."""
_CONSUMER_PREFIX = b"http"
"""Prefix of the fake member IDs that this module passes to the queue on behalf of HTTP clients.

A fake ID is 12 bytes long and a real member ID is 32 bytes long, so the two cannot collide.
"""


def pop(topic: bytes) -> bytes:
    """Encode a command that permanently removes and returns the oldest item of a topic."""
    return number(POP, 1) + sized(topic, 1)


def receive(topic: bytes, hold_s: float) -> bytes:
    """Encode a command that returns the oldest item of a topic.

    The item stays in the queue, but is hidden from other consumers for `hold_s` seconds.
    """
    return number(RECEIVE, 1) + number(round(hold_s * 1_000_000)) + sized(topic, 1)


def settle(kind: int, receipt: int, item: int) -> bytes:
    """Encode a command that acts on an item that a client has received.

    `kind` is `FINISH` to acknowledge the item, `GIVE_BACK` to return it to the queue, or `KEEP` to restart its
    visibility timeout.
    """
    return number(kind, 1) + number(receipt) + number(item)


class Receipts:
    """Applies the commands with which HTTP clients consume items from the queue.

    With each item, a client gets a number called a receipt. The client needs the receipt to acknowledge the item,
    or to put the item back in the queue.
    """

    def __init__(self, queue: QueueMachine) -> None:
        self._queue = queue

    def apply_untrusted(self, command: bytes, context: failover.Context) -> bytes:
        """Apply one command to the queue and return the reply.

        Raises MalformedBytes, without changing the queue, if the command is invalid.
        """
        reader = Reader(command)
        kind = reader.number_untrusted(1)
        if kind in (POP, RECEIVE):
            hold = reader.take_untrusted(8) if kind == RECEIVE else number(0)
            topic = reader.sized_untrusted(queue_machine.TOPIC_SIZE_MAX, 1)
            reader.end_untrusted()
            return self._receive(hold, topic, context, remove=kind == POP)
        if kind not in (FINISH, GIVE_BACK, KEEP):
            raise failover.MalformedBytes(f"unknown queue command kind {kind}")
        receipt, item = reader.take_untrusted(8), reader.take_untrusted(8)
        reader.end_untrusted()
        return self._settle(kind, receipt, item, context)

    def _receive(self, hold: bytes, topic: bytes, context: failover.Context, *, remove: bool) -> bytes:
        # Register a new consumer, and use its ID as the receipt. The queue sets a consumer's ID to the log index
        # of its registration.
        receipt = number(context.index)
        answer = self._apply_as_consumer(context, receipt, queue_machine.HELLO, hold)
        if read_reply(answer)[0] != DONE:
            return answer
        answer = self._apply_as_consumer(context, receipt, queue_machine.TAKE, receipt, sized(topic, 1))
        code, _, rest = read_reply(answer)
        if code == DONE and remove:
            self._apply_as_consumer(context, receipt, queue_machine.FINISH, receipt, rest.take_untrusted(8))
        if code != DONE or remove:
            self._apply_as_consumer(context, receipt, queue_machine.BYE, receipt)
        return answer

    def _settle(self, kind: int, receipt: bytes, item: bytes, context: failover.Context) -> bytes:
        if kind == KEEP:
            answer = self._apply_as_consumer(context, receipt, queue_machine.RENEW, receipt)
        else:
            end = queue_machine.FINISH if kind == FINISH else queue_machine.BACK
            answer = self._apply_as_consumer(context, receipt, end, receipt, item)
            self._apply_as_consumer(context, receipt, queue_machine.BYE, receipt)
        return reply(NOT_HELD, context.index) if read_reply(answer)[0] == NO_CONSUMER else answer

    def _apply_as_consumer(self, context: failover.Context, receipt: bytes, kind: int, *parts: bytes) -> bytes:
        sender = failover.MemberId(_CONSUMER_PREFIX + receipt)
        return self._queue.apply(queue_machine.encode(kind, *parts), dataclasses.replace(context, sender=sender))
