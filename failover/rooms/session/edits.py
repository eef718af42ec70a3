"""Decides whether this computer may drop a saved value that its types cannot hold.

Such a value has two explanations: the author has removed it from the game, or this is an older copy of a game that
has gained it. The storage file cannot tell them apart, but the summary records the types with which this computer
last had the room open. Only if those have changed, or the game's version has, is the opening an edit. If
there is no record, as in a save from failover 0.7.0, it is one only if no other computer is in the room.

An edit first archives the room, and may then drop values from exactly the archived state. Any later state comes
from a running game, in which another player has the value.
"""

from dataclasses import replace
from hashlib import blake2b
from pathlib import Path

from failover import WrongVersion
from failover.logs import player_logger
from failover.rooms import saved
from failover.rooms.protocol.state import RoomState
from failover.rooms.rules.migration import describe_drops, state_digest
from failover.rooms.rules.schema import Schema
from failover.rooms.saved import Summary
from failover.rooms.session.options import RoomOptions
from failover.rooms.session.saved_check import Checked

log = player_logger()


class Resumption:
    """A saved state, and what this program's types would lose of it. Raises WrongVersion for a likely rename."""

    def __init__(self, options: RoomOptions, summary: Summary | None, checked: Checked) -> None:
        self.view = checked.view
        room = checked.view.room
        loss = checked.loss
        self._options = options
        self._room = room
        self._loss = loss
        self._digest = state_digest(room) if any(loss) else ""
        self._is_archived = summary is not None and summary.droppable == self._digest
        last_types = summary.types if summary else ""
        may_be_edit = last_types != types_digest(options.schema)
        computers = sum(not each.is_guest for each in room.people)
        has_new_types = may_be_edit and (bool(last_types) or computers <= 1)
        self._is_edit = self._is_archived or has_new_types or room.version < options.schema.game.version
        drop_index = self.view.last_drop.index if self.view.last_drop else 0
        self._earlier_drop = drop_index if may_be_edit else None
        """A field that this program has only just gained, or regained, was not dropped from its game."""
        if loss.rename and may_be_edit:
            raise WrongVersion(loss.rename)

    def accept(self, path: Path, summary: Summary) -> Summary:
        """Archive the room if an edit will drop anything, and return the summary with which to open it."""
        if self._earlier_drop is not None:
            summary = replace(summary, reported_drop=self._earlier_drop)
        if not self._is_edit or not any(self._loss):
            return replace(summary, droppable="")
        if not self._is_archived:
            source = self._options.runtime.storage_at(path)
            earlier = replace(summary, version=self._room.version)
            saved.keep_earlier(source, path, earlier, self._options.surroundings.entropy)
            summary = replace(summary, droppable=self._digest)
            saved.write_summary(path, summary)
            if self._loss.dropped:
                log.warning(
                    "the game no longer has %s; the earlier save is kept among the games that were given up",
                    ", ".join(self._loss.dropped),
                )
        return summary

    def check(self, running: RoomState | None) -> None:
        """Raise WrongVersion if this copy cannot hold the saved state, unless a running game has replaced that."""
        if self._is_edit or not self._loss.dropped:
            return
        if running is None or state_digest(running) == self._digest:
            raise WrongVersion(
                f"{describe_drops(self._loss.dropped)} The saved game is unchanged. If you have removed that from "
                "the game yourself, raise the game's version."
            )


def types_digest(schema: Schema) -> str:
    """Return `Summary.types`, which is "" if a server script has not reported its types."""
    if not schema.codec.types_digest:
        return ""
    timers = [
        (name, [(each.name, each.shape) for each in method.arguments.values()])
        for name, method in schema.methods["timer"].items()
    ]
    described = schema.codec.types_digest, schema.lobby and schema.lobby.shape, timers
    return blake2b(ascii(described).encode(), digest_size=8).hexdigest()
