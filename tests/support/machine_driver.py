"""Helpers that drive a state machine without a cluster: they apply commands and copy it through a snapshot."""

from collections.abc import Callable

import failover
from failover.ids import Epoch, Generation, LogIndex, MemberId, Term

ANN, BEN = MemberId(b"a" * 32), MemberId(b"b" * 32)
EPOCH = Epoch(Generation(b"g" * 16), Term(1))
CORRUPTIONS: tuple[Callable[[bytes], bytes], ...] = (
    lambda data: data[:-1],
    lambda data: data + b"x",
    lambda data: b"X" + data[1:],
)
"""Ways to corrupt a snapshot: truncate it, append a byte, or change the first byte."""


class Log:
    """Applies commands to a state machine at consecutive log indexes."""

    def __init__(self, machine: failover.StateMachine) -> None:
        self.machine = machine
        self.index = 0
        self.time = 0.0

    def __call__(self, command: bytes, sender: MemberId | None = ANN) -> bytes:
        self.index += 1
        return self.machine.apply(command, failover.Context(LogIndex(self.index), EPOCH, sender, self.time))


def copied(machine: failover.StateMachine, make: Callable[[], failover.StateMachine], cut: int = 7) -> object:
    """Return a new state machine restored from a snapshot of `machine`, re-split into chunks of `cut` bytes."""
    data = b"".join(machine.snapshot())
    other = make()
    other.restore(data[at : at + cut] for at in range(0, len(data), cut))
    return other
