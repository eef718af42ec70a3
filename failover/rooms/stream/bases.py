"""Keeps the recent states to which a delta can refer.

The key of a streamed state is its number. The key of a committed `RoomState.game` is its negated revision.
"""

from failover.rooms.protocol.state import RoomState

COUNT_MAX = 48
SIZE_MAX = 32_000_000


class Bases:
    """A bounded collection that drops its oldest states."""

    def __init__(self) -> None:
        self.states: dict[int, bytes] = {}
        """The states by key, oldest first."""

    def add(self, key: int, state: bytes) -> None:
        states = self.states
        if key not in states:
            states[key] = state
            while len(states) > COUNT_MAX or sum(map(len, states.values())) > SIZE_MAX:
                del states[next(iter(states))]

    def add_committed(self, room: RoomState) -> int:
        """Keep a committed state, and return its key."""
        self.add(-room.revision, room.game)
        return -room.revision

    def drop_streamed(self) -> None:
        """Keep only the committed states, because each host numbers its states from 1."""
        self.states = {key: state for key, state in self.states.items() if key <= 0}
