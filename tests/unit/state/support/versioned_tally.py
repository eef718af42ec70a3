"""A state machine with several versions of its rules."""

from failover.state.state_machine import Context
from tests.support.tally import Tally


class Rules(Tally):
    """A state machine that supports a range of versions and records the version under which each command was
    applied.
    """

    def __init__(self, oldest: int, newest: int) -> None:
        super().__init__()
        self.oldest_version, self.version = oldest, newest

    def apply(self, command: bytes, context: Context) -> bytes:
        return super().apply(b"%s by %d" % (command, context.version), context)

    def migrate(self, version: int) -> None:
        self.items.append(f"to {version}")
