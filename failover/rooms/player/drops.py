"""Notices that a host has dropped values which this computer still stores, so that they can be archived.

The room then closes, and `SaveSlot.keep_earlier` copies the stored history up to the drop. Until that is recorded
in the summary, no snapshot may replace this history. After a crash, the next opening thus finds the drop again.
"""

from failover import Member
from failover.node.member_internals import MemberInternals
from failover.rooms.protocol.view import Drop, RoomView
from failover.rooms.rules.migration import dropped_by_host
from failover.rooms.rules.schema import Schema


class DropWatch:
    """Finds a drop in the log, or between this member's state and a snapshot from the leader."""

    def __init__(self, schema: Schema) -> None:
        self._schema = schema
        self.reported_index = 0
        """See `Summary.reported_drop`. `Arrival` sets this."""
        self.saved: RoomView | None = None
        """The state at the end of the stored log, until the member has caught up. `Arrival` sets this too.

        A member applies its stored log only once it knows it to be committed, and a snapshot can arrive first.
        """
        self.given_up: RoomView | None = None
        """The state that a rejoin has archived, until the member has caught up with the other copy of the game.

        That copy's own history is of no use, because this player may have had no vote in it before the drop.
        """

    def on_rejoin(self, last: RoomView) -> None:
        """Record that the member has reopened, to join another copy of the game."""
        if self.given_up is None:
            self.given_up = self._later_of(last)

    def find_after_rejoin(self, member: Member[RoomView], stored_index: int) -> Drop | None:
        """Once the member has caught up, return what the other copy lacks. `given_up` remains only if it does."""
        if self.given_up is None:
            return None
        view = member.state
        drop = self.find_in_log(member, stored_index)
        if drop is None and (paths := dropped_by_host(self._schema, self.given_up.room, view.room)):
            drop = Drop(view.last_drop.index if view.last_drop else view.index, paths, {member.id})
        if drop is None:
            self.given_up = None
        return drop

    def find_in_log(self, member: Member[RoomView], stored_index: int) -> Drop | None:
        """Return an applied drop that must be reported. `stored_index` is where the log ended at the opening."""
        drop = member.state.last_drop
        return drop if drop is not None and self._is_unreported(drop, member, stored_index) else None

    def find_in_snapshot(self, member: Member[RoomView], stored_index: int, replaced: RoomView) -> Drop | None:
        """Like `find_in_log`, once the member has restored a snapshot that it has not stored yet."""
        before = self._later_of(replaced)
        if before.last_drop is not None and self._is_unreported(before.last_drop, member, stored_index):
            return before.last_drop
        paths = dropped_by_host(self._schema, before.room, member.state.room)
        intact_index = max(before.index, MemberInternals(member).log_status().snapshot_index)
        drop = Drop(intact_index + 1, paths, {each.id for each in before.room.people})
        return drop if paths and self._is_unreported(drop, member, stored_index) else None

    def _later_of(self, applied: RoomView) -> RoomView:
        """Return the latest state of a history that is being replaced."""
        saved = self.saved
        self.saved = None
        return saved if saved is not None and saved.index >= applied.index else applied

    def _is_unreported(self, drop: Drop, member: Member[RoomView], stored_index: int) -> bool:
        # A lower index means an earlier drop only in the stored log, because a rejoin can shorten the history.
        if drop.index == self.reported_index or drop.index <= min(self.reported_index, stored_index):
            return False
        return member.id in drop.people and MemberInternals(member).log_status().snapshot_index < drop.index
