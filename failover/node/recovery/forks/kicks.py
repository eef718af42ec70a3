"""Remembers who was kicked at which log index, so that a split can show the kicks that rejoining would undo."""

from functools import partial

from failover.ids import LogIndex
from failover.node.bootstrap.history_notes import KICKS_MAX, NOTE_KICKS, Kick, encode_kicks, stored_kicks
from failover.node.runtime.context import NodeContext


class Kicks:
    """Keeps its list in the storage, because a member that resumes without a quorum applies no entries."""

    def __init__(self, context: NodeContext) -> None:
        self._context = context
        self._kicks = stored_kicks(context.storage)

    def record(self, index: LogIndex, name: str) -> None:
        """Record a kick. A kick that is replayed after a restart has no further effect."""
        self._store({*self._kicks, Kick(index, name)})

    def record_snapshot(self, index: LogIndex) -> None:
        """Record that this member has skipped entries, which may have held kicks."""
        self._store({*(each for each in self._kicks if each.name), Kick(index, "")})

    def after(self, index: LogIndex) -> tuple[str, ...]:
        """Return the value of `GenerationMet.kicked` for two logs that match up to `index`."""
        return tuple(dict.fromkeys(each.name for each in self._kicks if each.index > index))

    def _store(self, kicks: set[Kick]) -> None:
        latest = tuple(sorted(kicks, key=lambda each: (each.index, each.name))[-KICKS_MAX:])
        if latest != self._kicks:
            self._kicks = latest
            note = partial(self._context.storage.set_note, NOTE_KICKS, encode_kicks(latest))
            self._context.loop.engine.writer.run(note, lambda _: None)
