"""The torture test's state machine: named registers, and a record of the index at which each operation applied.

The record is part of the replicated state, so the members must agree on it; `checks` compares it with what the
clients saw. It grows during the run, and operations beyond the limits below are refused.
"""

import hashlib
import json
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

import failover

CLIENTS_MAX = 20_000
OPERATIONS_MAX = 100_000
"""The maximum number of operations per client."""
AGAIN_MAX = 1_000
"""The maximum number of duplicates and epoch violations recorded. Even one fails the run."""


@dataclass(frozen=True)
class View:
    """An immutable view of the registers."""

    index: int
    """The log index of the last applied command."""
    values: Mapping[str, str]


class Registers:
    """Applies reads, writes and compare-and-sets, and tracks each by its client and sequence number."""

    def __init__(self) -> None:
        self.values: dict[str, str] = {}
        self.places: dict[str, list[int]] = {}
        """For each client, the index at which each of its operations was first applied, or 0 if it has not
        been.
        """
        self.again: list[tuple[str, int, int]] = []
        """Operations that were applied more than once, as (client, sequence number, index)."""
        self.epochs_back: list[int] = []
        """Indexes of commands that were applied under the wrong epoch, or after a later host's commands."""
        self._term = 0
        self._index = 0
        self._order = b""

    def apply(self, command: bytes, context: failover.Context) -> bytes:
        """Apply an operation, and reply with its result and its log index."""
        asked = json.loads(command)
        self._index = context.index
        self._order = hashlib.sha256(self._order + b"%d " % context.index + command).digest()
        self._check_epoch(asked["term"], context)
        if not self._count(asked["client"], asked["number"]):
            return json.dumps({"refused": "too many operations"}).encode()
        return json.dumps({"out": self._carry_out(asked), "place": context.index}).encode()

    def _carry_out(self, asked: dict[str, Any]) -> str | bool | None:
        key, held = asked["key"], self.values.get(asked["key"])
        match asked["op"]:
            case "w":
                self.values[key] = asked["arg"]
            case "cas":
                if held != asked["arg"]:
                    return False
                self.values[key] = asked["arg2"]
                return True
        return held

    def _check_epoch(self, term: int, context: failover.Context) -> None:
        """Record a violation unless the command is applied in its proposer's term, before any later host's."""
        if (term != context.epoch.term or term < self._term) and len(self.epochs_back) < AGAIN_MAX:
            self.epochs_back.append(context.index)
        self._term = max(self._term, context.epoch.term)

    def _count(self, client: str, number: int) -> bool:
        if (client not in self.places and len(self.places) >= CLIENTS_MAX) or number >= OPERATIONS_MAX:
            return False
        places = self.places.setdefault(client, [])
        places.extend([0] * (number + 1 - len(places)))
        if not places[number]:
            places[number] = self._index
        elif len(self.again) < AGAIN_MAX:
            self.again.append((client, number, self._index))
        return True

    def view(self) -> View:
        return View(self._index, dict(self.values))

    def snapshot(self) -> Iterator[bytes]:
        """Serialize everything except `places` as one line, followed by one line of `places` per client."""
        head = [self.values, self.again, self.epochs_back, self._term, self._index, self._order.hex()]
        frozen = [(client, tuple(places)) for client, places in self.places.items()]
        return _lines(json.dumps(head), frozen)

    def restore(self, chunks: Iterable[bytes]) -> None:
        head, *rows = (json.loads(line) for line in b"".join(chunks).splitlines())
        self.values, again, self.epochs_back, self._term, self._index, order = head
        self.again = [(client, number, index) for client, number, index in again]
        self._order = bytes.fromhex(order)
        self.places = dict(rows)

    def digest(self) -> bytes:
        """Return a hash that matches only after the same commands at the same indexes."""
        return hashlib.sha256(self._order + b"%d" % self._index).digest()


def _lines(head: str, frozen: list[tuple[str, tuple[int, ...]]]) -> Iterator[bytes]:
    yield head.encode() + b"\n"
    for row in frozen:
        yield json.dumps(row).encode() + b"\n"
