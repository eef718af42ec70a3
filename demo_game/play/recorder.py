"""Records the current game in memory, so that a replay can be saved at any time.

Two threads use the recording. The thread that applies log entries appends to it, and the window's thread reads it.
A reader holds the lock only long enough to copy the recording into an immutable `Replay`.
"""

import threading
from dataclasses import dataclass, field
from typing import Final

from demo_game.replay.replay import (
    ENTRIES_MAX,
    LINK_SIZE,
    Claim,
    Entry,
    Replay,
    build_replay,
    extend_chain,
    is_digest_due,
    start_chain,
)
from demo_game.table.machine import Applied, Observer, digest_of, whole_ms
from demo_game.table.table import Phase, Table

ORDERS_SIZE_MAX: Final = 8 * 2**20
"""Maximum total size of the commands in one recording, in bytes.

Every member records every player's commands. Without a limit, one player could exhaust the other members' memory
by sending long commands. The limit also keeps the replay file below its maximum size.
"""
ORDER_SIZE_MAX: Final = 65_535
"""Size in bytes of the largest command that a replay file can hold.

The library accepts commands of up to 65,536 bytes, so the recorder has to check this limit itself.
"""


@dataclass(slots=True)
class _Recording:
    """The recording of one game so far: its log entries and their checksums."""

    start: Table
    last: Table
    """The game state after the last recorded entry."""
    chain: bytes
    claims: list[Claim]
    entries: list[Entry] = field(default_factory=list)
    orders_size: int = 0
    is_cut: bool = False


class GameRecorder(Observer):
    """Records the log entries of the current game.

    Each accepted `Start` command begins a new recording. If the member joins in the middle of a game, the
    recording begins with the snapshot that the member receives. Between games, nothing is recorded, and the
    previous game's replay remains available.
    """

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._recording: _Recording | None = None

    def applied(self, entry: Applied) -> None:
        """Add an applied log entry to the recording.

        Nothing is added once the recording is full. Entries in the lobby are skipped too, except for the entry
        that starts a game.
        """
        recording = self._recording
        if entry.before.phase is Phase.LOBBY:
            if entry.after.phase is Phase.LOBBY:
                return
            recording = _recording(entry.before)
        if recording is not None and not recording.is_cut:
            self._keep(recording, entry)

    def _keep(self, recording: _Recording, applied: Applied) -> None:
        command, context = applied.command, applied.context
        size = recording.orders_size + len(command)
        fits = len(recording.entries) < ENTRIES_MAX and size <= ORDERS_SIZE_MAX and len(command) <= ORDER_SIZE_MAX
        if not fits:
            with self._lock:
                self._recording = recording
                recording.is_cut = True
            return
        entry = Entry(context.index, context.epoch.term, whole_ms(context.time), context.sender or b"", command)
        digest = digest_of(applied.after) if is_digest_due(entry, applied.before, applied.after) else b""
        chain = extend_chain(recording.chain, entry, digest)
        with self._lock:
            self._recording = recording
            recording.entries.append(entry)
            recording.claims.append(Claim(chain[:LINK_SIZE], digest))
            recording.orders_size, recording.chain, recording.last = size, chain, applied.after

    def restored(self, table: Table) -> None:
        """Discard the current recording, because the game state was replaced by a snapshot.

        `table` is the new state. If its game has already started, a new recording begins immediately. If the
        players are still in the lobby, recording resumes when the next game starts.
        """
        recording = None if table.phase is Phase.LOBBY else _recording(table)
        with self._lock:
            self._recording = recording

    def replay(self) -> Replay | None:
        """Return a replay of the current or most recent game, or None if there is none. Thread-safe."""
        with self._lock:
            recording = self._recording
            if recording is None or not recording.entries:
                return None
            entries, claims = tuple(recording.entries), tuple(recording.claims)
            start, last, chain, is_cut = recording.start, recording.last, recording.chain, recording.is_cut
        return build_replay(start, entries, claims, chain, last, is_cut=is_cut)


def _recording(start: Table) -> _Recording:
    chain = start_chain(start)
    return _Recording(start, start, chain, [Claim(chain[:LINK_SIZE], digest_of(start))])
