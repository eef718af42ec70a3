"""The metadata records in which a member keeps what it needs for comparing its history with another generation.

The log is compacted, and the format of snapshots is shared with older libraries, so neither can hold these facts.
A missing record is safe. At worst, a player is asked about a history that has nothing to lose.
"""

from collections.abc import Iterable
from typing import cast

from failover.encoding.codec import Codec
from failover.ids import Generation, LogEnd, LogIndex, Term, immutable
from failover.messages import Checkpoint
from failover.raft.effects import SnapshotMeta
from failover.state.log_records import TermEnd
from failover.storage.contract import Storage, Stored

NOTE_DEPARTURES = "departures"
"""Where the logs of this member and of the founders of forks ended when they left a generation."""
NOTE_GIVEN_UP = "given up"
"""The logs of other members whose loss was accepted when this member continued alone."""
NOTE_LAST_MOVE = "last move"
"""The index of the last play in the snapshot that this member took last."""
NOTE_TERMS = "terms"
"""Where the latest terms end in that snapshot. The first item is the snapshot's own last entry."""
NOTE_KICKS = "kicks"
"""The latest removals in this member's history."""
NOTE_CHECKPOINTS = "checkpoints"
"""Some of the entries that this member knew to be committed, and in which generation."""
OWN_TERMS_MAX = 64
KICKS_MAX = 16
LOG_ENDS_MAX = 32


@immutable
class _LogEnds:
    ends: tuple[LogEnd, ...]


@immutable
class _LastMove:
    snapshot_index: LogIndex
    snapshot_term: Term
    index: LogIndex


@immutable
class _Terms:
    ends: tuple[TermEnd, ...]


@immutable
class Kick:
    """A removal that another player requested."""

    index: LogIndex
    name: str
    """The removed player's name, or "" for any removals in a snapshot that ends at `index`."""


@immutable
class _Kicks:
    kicks: tuple[Kick, ...]


@immutable
class _Checkpoints:
    generation: Generation
    checkpoints: tuple[Checkpoint, ...]


_CODEC = Codec({1: _LogEnds, 2: _LastMove, 3: _Terms, 4: _Kicks, 5: _Checkpoints})


def encode_checkpoints(generation: Generation, checkpoints: tuple[Checkpoint, ...]) -> bytes:
    """Return the value for `NOTE_CHECKPOINTS`."""
    return _CODEC.encode(_Checkpoints(generation, checkpoints))


def stored_checkpoints(storage: Storage, generation: Generation) -> tuple[Checkpoint, ...]:
    """Return the items of `NOTE_CHECKPOINTS`, unless they are from another generation."""
    if note := storage.get_note(NOTE_CHECKPOINTS):
        found = cast(_Checkpoints, _CODEC.decode_untrusted(note))
        if found.generation == generation:
            return found.checkpoints
    return ()


def encode_kicks(kicks: tuple[Kick, ...]) -> bytes:
    """Return the value for `NOTE_KICKS`."""
    return _CODEC.encode(_Kicks(kicks))


def stored_kicks(storage: Storage) -> tuple[Kick, ...]:
    """Return the items of `NOTE_KICKS`, oldest first."""
    note = storage.get_note(NOTE_KICKS)
    return cast(_Kicks, _CODEC.decode_untrusted(note)).kicks if note else ()


def encode_log_ends(ends: Iterable[LogEnd]) -> bytes:
    """Return the value for `NOTE_DEPARTURES` or `NOTE_GIVEN_UP`. Only the last `LOG_ENDS_MAX` items are kept."""
    return _CODEC.encode(_LogEnds(tuple(ends)[-LOG_ENDS_MAX:]))


def stored_log_ends(storage: Storage, key: str) -> tuple[LogEnd, ...]:
    """Return the items of `NOTE_DEPARTURES` or `NOTE_GIVEN_UP`, oldest first."""
    note = storage.get_note(key)
    return cast(_LogEnds, _CODEC.decode_untrusted(note)).ends if note else ()


def term_ends(stored: Stored) -> list[TermEnd]:
    """Return the last index of each term in a stored history, newest first."""
    last_indexes = {stored.snapshot.last_term: stored.snapshot.last_index} if stored.snapshot else {}
    last_indexes |= {entry.term: entry.index for entry in stored.entries}
    return [TermEnd(term, index) for term, index in sorted(last_indexes.items(), reverse=True)]


def store_last_move(storage: Storage, snapshot: SnapshotMeta, index: LogIndex) -> None:
    """Record that a snapshot contains no play after `index`."""
    storage.set_note(NOTE_LAST_MOVE, _CODEC.encode(_LastMove(snapshot.last_index, snapshot.last_term, index)))


def stored_last_move(storage: Storage, snapshot: SnapshotMeta) -> LogIndex:
    """Return the index after which a snapshot is known to contain no play."""
    if note := storage.get_note(NOTE_LAST_MOVE):
        found = cast(_LastMove, _CODEC.decode_untrusted(note))
        if (found.snapshot_index, found.snapshot_term) == (snapshot.last_index, snapshot.last_term):
            return found.index
    return snapshot.last_index


def store_terms(storage: Storage, snapshot: SnapshotMeta, last_terms: Iterable[tuple[LogIndex, Term]]) -> None:
    """Record the part of `Log.last_terms` that a snapshot covers."""
    earlier = [TermEnd(term, index) for index, term in last_terms if term < snapshot.last_term]
    storage.set_note(
        NOTE_TERMS, _CODEC.encode(_Terms((TermEnd(snapshot.last_term, snapshot.last_index), *earlier)))
    )


def stored_terms(storage: Storage, snapshot: SnapshotMeta) -> list[tuple[LogIndex, Term]]:
    """Return what `store_terms` has recorded for this snapshot, if anything."""
    if note := storage.get_note(NOTE_TERMS):
        ends = [(each.last_index, each.term) for each in cast(_Terms, _CODEC.decode_untrusted(note)).ends]
        if ends[:1] == [(snapshot.last_index, snapshot.last_term)]:
            return ends
    return []
