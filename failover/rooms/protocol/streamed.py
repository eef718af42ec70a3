"""The states that `@tick(rate, stream=True)` sends ahead of the log, and when each may be shown or adopted.

A host's working states form a line, which is called a branch. Each has a higher revision than the one before, and
some enter the log. Whenever a host starts from the committed state, it begins a new branch, which can reuse the
revisions of states that were never committed. So a streamed state descends from the committed one exactly if it
has the same branch and a higher revision.

The encoding is the game's state, a CBOR array of the other fields, and that array's size in 4 bytes. The state
comes first, so that it lines up with a committed `RoomState.game` in a delta.
"""

from dataclasses import fields, replace
from operator import attrgetter
from typing import NamedTuple

from failover import MalformedBytes
from failover.rooms.protocol.state import RoomState
from failover.worlds.annotated.conversion import decode_untrusted, encode

KEPT_MAX = 64
TIME_MAX_S = 2.0**40
NUMBER_MAX = 2**62
_SIZE_BYTES = 4


class StreamedState(NamedTuple):
    """The part of a room that a tick can change without a commit. See `RoomState` for the fields they share."""

    game: bytes
    branch: bytes
    revision: int
    time: float
    show_after: int
    """The revision that last changed the match, its seats or its clock, with which a view must agree."""
    adopt_after: int
    """The last revision that holds a move, a timer, an event, or anything else that must happen exactly once."""
    constants: bytes
    inputs: tuple[int, ...]
    input_revision: int
    parent: bytes = b""
    """The branch that was committed when this one began."""

    def can_show(self, committed: RoomState) -> bool:
        """Return whether this state is ahead of the committed one, and has the same seats."""
        if self.branch == committed.branch:
            return self.show_after <= committed.revision < self.revision
        # A new host's ticks need not wait for the first change of their branch.
        return self.parent == committed.branch and self.show_after == committed.revision < self.revision

    def can_adopt(self, committed: RoomState) -> bool:
        """Return whether only plain ticks lie between the committed state and this one."""
        return self.branch == committed.branch and self.adopt_after <= committed.revision < self.revision

    def over(self, committed: RoomState) -> RoomState:
        """Return the room that players see. Its revision, events, timers and result are the committed ones."""
        return committed.with_fields(game=self.game, constants=self.constants, time=self.time)

    def adopted(self, committed: RoomState) -> RoomState:
        """Return the room from which a host continues."""
        room = self.over(committed)
        return replace(room, revision=self.revision, inputs=self.inputs, input_revision=self.input_revision)

    def encode(self) -> bytes:
        """Return the bytes that `parse_streamed_untrusted` reads."""
        game, *others = self
        trailer = encode(others)
        return b"".join((game, trailer, len(trailer).to_bytes(_SIZE_BYTES)))


logged_fields = attrgetter(
    *(each.name for each in fields(RoomState) if each.name not in (*StreamedState._fields, "events"))
)
"""Returns the fields of a room that reach the players only through the log. `event_count` covers the events."""


def parse_streamed_untrusted(data: bytes) -> StreamedState:
    """Decode a `StreamedState`, or raise MalformedBytes."""
    end = len(data) - _SIZE_BYTES - int.from_bytes(data[-_SIZE_BYTES:])
    if end <= 0:
        raise MalformedBytes("a streamed state is truncated")
    match decode_untrusted(data[end:-_SIZE_BYTES]):
        case [
            bytes(branch),
            revision,
            float(time),
            show,
            adopt,
            bytes(constants),
            list(inputs),
            input_revision,
            bytes(parent),
        ]:
            numbers = (revision, show, adopt, input_revision, *inputs)
            has_numbers = all(type(each) is int and 0 <= each < NUMBER_MAX for each in numbers)
            if branch and has_numbers and 0 <= time < TIME_MAX_S:
                return StreamedState(
                    data[:end],
                    branch,
                    revision,
                    time,
                    show,
                    adopt,
                    constants,
                    tuple(inputs),
                    input_revision,
                    parent,
                )
    raise MalformedBytes("a streamed state is malformed")


class StreamedStates:
    """The streamed states that one member may still show or adopt. Only the member's trio loop may use this."""

    def __init__(self) -> None:
        self._kept: list[StreamedState] = []
        """Oldest first. Of the states that depend on the same commit, only the newest is of any use."""

    def add(self, state: StreamedState, committed: RoomState) -> None:
        """Record the host's latest state."""
        kept = [each for each in self._kept if each.revision > committed.revision]
        if kept and (kept[-1].branch, kept[-1].adopt_after) == (state.branch, state.adopt_after):
            kept.pop()
        elif len(kept) >= KEPT_MAX:
            # The oldest states are the first to become safe, and the view must not go back.
            is_shown = kept[-1].can_show(committed) and not state.can_show(committed)
            kept.pop(-2 if is_shown else -1)
        self._kept = [*kept, state]

    def shown_over(self, committed: RoomState) -> StreamedState | None:
        """Return the newest state that players may see, unless that is the committed one."""
        return next((each for each in reversed(self._kept) if each.can_show(committed)), None)

    def shown_room(self, committed: RoomState) -> RoomState:
        """Return the room as players see it."""
        state = self.shown_over(committed)
        return committed if state is None else state.over(committed)

    def adoptable(self, committed: RoomState) -> StreamedState | None:
        """Return the newest state from which a host may continue, unless that is the committed one."""
        return next((each for each in reversed(self._kept) if each.can_adopt(committed)), None)
