"""Queue commands for HTTP clients, which hold each received item until a visibility timeout expires.

The timeout is measured in cluster time. The queue expects each consumer to belong to a member's process, but an
HTTP client may use a different member for every request. Each received item therefore gets its own consumer,
identified by a receipt number that the client can present to any member. Every command here applies several of the
queue's own commands at a single log index, so no intermediate state is visible.
"""

from __future__ import annotations

import dataclasses

import failover
from failover.machines import QueueMachine, queue_machine
from failover.machines.changes import DONE, NO_CONSUMER, NOT_HELD, read_reply, reply
from failover.machines.coding import Reader, number, sized

POP, RECEIVE, FINISH, GIVE_BACK, KEEP = range(4, 9)
"""The first byte of each kind of command. These values are stored in the Raft log and must never change."""
_CONSUMER_PREFIX = b"http"
"""Prefix of the synthetic 12-byte sender ID under which an HTTP client uses the queue.

Real member IDs are 32 bytes long, so a synthetic ID cannot collide with one.
"""


def pop(topic: bytes) -> bytes:
    """Encode a command that permanently removes and returns the oldest item of a topic."""
    return number(POP, 1) + sized(topic, 1)


def receive(topic: bytes, hold_s: float) -> bytes:
    """Encode a command that receives a topic's oldest item and hides it from other consumers for `hold_s`."""
    return number(RECEIVE, 1) + number(round(hold_s * 1_000_000)) + sized(topic, 1)


def settle(kind: int, receipt: int, item: int) -> bytes:
    """Encode a command for a received item: `FINISH` (ack), `GIVE_BACK` (nack) or `KEEP` (restart its timeout)."""
    return number(kind, 1) + number(receipt) + number(item)


class Receipts:
    """Applies HTTP clients' queue commands, which identify each received item by a receipt number."""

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
        # The receipt is the consumer's ID, which the queue defines as the log index at which the consumer
        # registers.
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
