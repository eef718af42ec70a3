"""Checks that this program's rules can read each state of a running room, without loading every one."""

from failover import WrongVersion
from failover.rooms.protocol.state import RoomState
from failover.rooms.rules.migration import check_contents, check_readable, describe_drops
from failover.rooms.rules.model import saved_world
from failover.rooms.rules.schema import Schema
from failover.worlds import FORMS_MAX
from failover.worlds.annotated.shapes import Mismatch


class FitCheck:
    """Loads a state only if the host's rules differ from these, and the state holds something new.

    A difference is often harmless, such as an extra import, or matters only once a certain class enters the state.
    """

    def __init__(self, schema: Schema) -> None:
        self._schema = schema
        self._accepted: RoomState | None = None
        self._known_forms: set[bytes] = set()
        """The classes, constants and sets of attributes that have loaded under the host's current rules."""

    def check(self, room: RoomState) -> None:
        """Raise WrongVersion if the state was written by rules that differ too much."""
        previous = self._accepted
        self._accepted = None  # after a failure, the next check starts afresh
        dropped = []
        if previous is None or _rules_of(previous) != _rules_of(room):
            self._known_forms.clear()
            dropped = check_readable(self._schema, room, is_from_peer=True)
        elif self._state_is_due(previous, room) or self._lobby_is_due(previous, room):
            dropped = check_contents(self._schema, room, is_from_peer=True)
        if dropped:
            raise WrongVersion(describe_drops(dropped))
        self._accepted = room

    def _lobby_is_due(self, previous: RoomState, room: RoomState) -> bool:
        lobby = self._schema.lobby
        return lobby is not None and room.lobby_shape != lobby.shape and room.lobby != previous.lobby

    def _state_is_due(self, previous: RoomState, room: RoomState) -> bool:
        if room.shape == self._schema.codec.shape:
            return False
        if room.match != previous.match or room.constants != previous.constants:
            return True
        if room.game == previous.game:
            return False
        try:
            forms = saved_world(room).forms()
        except Mismatch:
            return True  # loading reports this
        if forms is not None:
            return self._record_forms(forms)
        # An annotated state has no table of its classes, and a game loop cannot afford to load each state twice.
        return not self._schema.tick_rates

    def _record_forms(self, forms: set[bytes]) -> bool:
        """Remember the forms of a state, and return whether any is new."""
        if forms <= self._known_forms:
            return False
        if len(self._known_forms) > FORMS_MAX:
            self._known_forms.clear()
        self._known_forms |= forms
        return True


def _rules_of(room: RoomState) -> object:
    return room.version, room.shape, room.lobby_shape
