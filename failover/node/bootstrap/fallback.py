"""Keeps a rejoining member's old history until it has downloaded the new one.

A member discards its log before the download. If the host is lost in between, `continue_alone` would have nothing
to continue from. It then asks for the fallback, which the next start puts back.

The member never returns to its old generation, because others rely on its departure (see `forks.histories`). It
starts a new one from the old history, as if it had continued alone instead of rejoining.
"""

from typing import Annotated, cast

from failover.encoding.bounds import MaxSize
from failover.encoding.codec import Codec
from failover.errors import MalformedBytes
from failover.ids import LogIndex, Term, immutable
from failover.logs import player_logger
from failover.messages import LINEAGE_MAX, WIRE, JoinAccepted
from failover.node.bootstrap.history_notes import term_ends
from failover.node.bootstrap.join_client import NOTE_CLUSTER
from failover.node.runtime.surroundings import Entropy
from failover.raft.effects import HardState, SnapshotMeta, Write
from failover.raft.messages import Entry
from failover.state.log_records import Ancestor
from failover.storage.contract import Storage, Stored

log = player_logger()

NOTE_FALLBACK = "fallback"
"""The key of the metadata record that stores the old history. It is written atomically with the log's reset."""
NOTE_FALL_BACK_NOW = "fall back"
"""The key of the metadata record that asks the next start to fall back. It names the generation to abandon."""
NOTE_FALLBACK_PLAY = "fallback play"
"""The key of the metadata record that stores a `Play`. It is written before the plan to rejoin."""
SIZE_MAX = 32 * 1024 * 1024
"""A larger history is kept only in its archive."""


@immutable
class _History:
    term: Term
    snapshot: SnapshotMeta | None
    data: Annotated[bytes, MaxSize(SIZE_MAX)]
    entries: Annotated[tuple[Entry, ...], MaxSize(SIZE_MAX)]


@immutable
class Play:
    """Locates the old history's play, so that it can be compared with a peer's history during the download."""

    line: Annotated[tuple[Ancestor, ...], MaxSize(LINEAGE_MAX)]
    last_index: LogIndex


_CODEC = Codec({1: _History})
PLAY_CODEC = Codec({1: Play})


def stored_play(storage: Storage) -> Play | None:
    """Return None if the record is missing, as after a rejoin that 0.7.0 has begun."""
    try:
        return cast(Play, PLAY_CODEC.decode_untrusted(storage.get_note(NOTE_FALLBACK_PLAY) or b""))
    except MalformedBytes:
        return None


def encode_history(storage: Storage) -> bytes | None:
    """Return the value for `NOTE_FALLBACK`, or None if the history cannot be continued or is too large."""
    stored = storage.load()
    snapshot_index = stored.snapshot.last_index if stored.snapshot else 0
    entries = tuple(entry for entry in stored.entries if entry.index > snapshot_index)
    data = bytearray()
    for chunk in storage.read_snapshot():
        data += chunk
        if len(data) > SIZE_MAX:
            return None
    if not _lists_member(storage, stored) or len(data) + sum(len(entry.command) for entry in entries) > SIZE_MAX:
        return None
    return _CODEC.encode(_History(stored.hard_state.term, stored.snapshot, bytes(data), entries))


def _lists_member(storage: Storage, stored: Stored) -> bool:
    """Return whether the history's latest membership includes this member as a player."""
    identity = storage.identity()
    memberships = [stored.snapshot.membership] if stored.snapshot else []
    memberships += [entry.membership for entry in stored.entries if entry.membership is not None]
    if identity is None or not memberships:
        return False
    return identity.member in memberships[-1].members - memberships[-1].witnesses


def restore_history(storage: Storage, notes: dict[str, bytes | None], entropy: Entropy) -> None:
    """Replace the log with a fork of the old history, and set `notes`. This can be repeated after a crash."""
    from failover.node.bootstrap.detached_copy import fork_stored  # noqa: PLC0415  # few starts need this import

    try:
        history = cast(_History, _CODEC.decode_untrusted(storage.get_note(NOTE_FALLBACK) or b""))
    except MalformedBytes:  # the member keeps waiting, and `continue_alone` then names its archive
        log.warning("cannot read the game that this member had before rejoining")
        storage.set_note(NOTE_FALLBACK, b"")
        storage.set_note(NOTE_FALL_BACK_NOW, b"")
        return
    promise_ceiling_s = storage.load().hard_state.promise_ceiling_s
    storage.begin_anew(HardState(history.term, None, promise_ceiling_s), notes)
    if history.snapshot is not None:
        storage.save_snapshot(history.snapshot, [history.data], replaces_log=True)
    storage.write((Write(number=1, entries=history.entries),))
    info = fork_stored(storage, term_ends(storage.load()), entropy).cluster_info
    assert info is not None
    # Name the old generation, as after a crash during `continue_alone`, so that `GenerationBegan` is emitted.
    known = JoinAccepted(info.secrets, info.generation, (), info.version, info.level)
    storage.set_note(NOTE_CLUSTER, WIRE.encode(known))
    storage.set_note(NOTE_FALL_BACK_NOW, b"")
