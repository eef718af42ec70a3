"""The replay file format.

A replay holds the initial game state (a `Table`) and every log entry that follows, which is enough to re-run the
game. A file consists of `MAGIC` followed by an encoded `Replay` (see `coding`).

Two kinds of checksums let `verify` detect and locate a modification. A hash chain covers the whole file. In
addition, the file stores a hash of the game state (a digest) after every eighth entry and after every phase
change.

The file is not signed, so a forger can recompute all the checksums. Only a comparison with another player's file
reveals such a forgery.
"""

import hashlib
import os
import secrets
import struct
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from demo_game.portability import replace_file
from demo_game.rules.coding import U16, U64, Malformed, decode_untrusted, encode
from demo_game.table.commands import Reply
from demo_game.table.machine import apply_order_untrusted, digest_of
from demo_game.table.plausibility import validation_error
from demo_game.table.table import Table, has_controls

MAGIC: Final = b"Hexhold replay\n"
VERSION: Final = 2
"""Version of the file format. Files in older versions can still be read.

Version 2 appended fields to some of the stored dataclasses. The `coding` module explains how such fields are
encoded.
"""
ENTRIES_MAX: Final = 50_000
FILE_SIZE_MAX: Final = 16 * 2**20
DIGEST_EVERY: Final = 8
"""A replay stores a hash of the game state (a digest) once per this many log entries.

Hashing after every entry would be slow, because encoding the whole state takes about 50 microseconds. The log
index determines which entries get a digest, so all members hash the same states.
"""
DIGEST_SIZE: Final = 16
LINK_SIZE: Final = 8
SEAL_SIZE: Final = 32


class BadReplay(Exception):
    """The file is not a replay that this version can play. The message gives the reason in one line."""


@dataclass(frozen=True, slots=True)
class Entry:
    """One command from the replicated log, as every member applied it."""

    index: U64
    """The entry's index in the Raft log.

    The indexes in a replay can have gaps, because the log also holds internal entries of the library, which are
    not recorded.
    """
    term: U64
    """The Raft term of the host that appended the entry."""
    time_ms: U64
    """The entry's timestamp in milliseconds, on the clock that the cluster shares (cluster time)."""
    sender: bytes
    """ID of the authenticated member that sent the command, or empty if the host itself issued it."""
    order: bytes
    """The player's or host's command, as an encoded `Order`.

    The bytes are stored exactly as they were received, even if the command was refused.
    """


@dataclass(frozen=True, slots=True)
class Claim:
    """The checksums that a replay file stores for one log entry.

    `verify` recomputes the checksums and compares them with these stored values.
    """

    link: bytes
    """The first 8 bytes of a running hash over the replay, up to and including this entry."""
    digest: bytes = b""
    """The 16-byte hash of the game state after this entry.

    Only some entries have such a hash; see `is_digest_due`. For all other entries, this field is empty.
    """


@dataclass(frozen=True, slots=True)
class Replay:
    """A recorded game, or the part of it that one member saw."""

    version: U16
    names: tuple[str, ...]
    """The players' names at the end of the recording, in turn order."""
    is_cut: bool
    """Whether the recording was truncated at a size limit, such as `ENTRIES_MAX`, while the game continued."""
    start: Table
    """The game state before the first entry.

    This is normally the lobby just before the game started. If the member that made the recording joined mid-game,
    it is the state at the time of joining.
    """
    entries: tuple[Entry, ...]
    claims: tuple[Claim, ...]
    """The stored checksums. `claims[0]` belongs to `start`, and `claims[i + 1]` belongs to `entries[i]`."""
    digest: bytes
    """The digest of the final game state."""
    seal: bytes
    """The checksum of the whole replay. It is the final value of a running hash over all the other fields."""

    def save(self, path: Path) -> None:
        """Write the replay to `path` atomically, replacing any existing file.

        Raises:
            OSError: If the file cannot be written.
        """
        part = path.with_name(f".{path.name}.{secrets.token_hex(4)}")
        try:
            with part.open("xb") as out:
                out.write(MAGIC + encode(self))
                out.flush()
                os.fsync(out.fileno())
            replace_file(part, path)
        finally:
            part.unlink(missing_ok=True)


def load_untrusted(path: Path) -> Replay:
    """Load an untrusted replay file. This checks only the format; use `verify` to check the contents.

    Raises:
        BadReplay: If the file cannot be read or is not a replay in a supported version.
    """
    try:
        with path.open("rb") as file:
            data = file.read(FILE_SIZE_MAX + 1)
    except OSError as error:
        raise BadReplay(f"{path.name}: {error.strerror or error}") from error
    try:
        return decode_replay_untrusted(data)
    except BadReplay as error:
        raise BadReplay(f"{path.name}: {error}") from error


def decode_replay_untrusted(data: bytes) -> Replay:
    """Decode the contents of a replay file. Raises BadReplay if they are malformed."""
    if len(data) > FILE_SIZE_MAX:
        raise BadReplay(f"file is too large for a replay (the limit is {FILE_SIZE_MAX // 2**20} MiB)")
    if not data.startswith(MAGIC):
        raise BadReplay("not a Hexhold replay")
    body = data[len(MAGIC) :]
    version = int.from_bytes(body[:2], "big")
    if not 1 <= version <= VERSION:
        raise BadReplay(
            f"unsupported replay format version {version}; this release of Hexhold reads format versions 1 "
            f"to {VERSION}"
        )
    try:
        replay = decode_untrusted(Replay, body)
    except Malformed as error:
        raise BadReplay(f"the replay is damaged: {error}") from None
    if problem := _format_error(replay) or validation_error(replay.start):
        raise BadReplay(f"the replay is damaged: {problem}")
    return replay


def _format_error(replay: Replay) -> str | None:
    """Check the sizes of a replay's fields and its player names. Return the first problem found, or None."""
    if not 0 < len(replay.entries) <= ENTRIES_MAX:
        return "it has no entries or too many"
    if len(replay.claims) != len(replay.entries) + 1:
        return "the number of checksums does not match the number of entries"
    if any(len(each.link) != LINK_SIZE or len(each.digest) not in (0, DIGEST_SIZE) for each in replay.claims):
        return "a checksum has the wrong size"
    if len(replay.digest) != DIGEST_SIZE or len(replay.seal) != SEAL_SIZE:
        return "the final digest or seal has the wrong size"
    if any(map(has_controls, replay.names)):
        return "a player name contains control characters"
    return None


def tables(replay: Replay) -> Iterator[tuple[Entry, Table, Reply]]:
    """Re-run a replay, and yield each entry together with the resulting game state and the reply.

    Raises:
        BadReplay: If the rules fail on an entry because the replay's initial game state is invalid.
    """
    table = replay.start
    for entry in replay.entries:
        try:
            table, reply = apply_order_untrusted(table, entry.order, entry.sender or None, entry.time_ms)
        except _INVALID_STATE_ERRORS as error:
            raise BadReplay(
                f"cannot apply log entry {entry.index}: the replay's initial game state is invalid"
            ) from error
        yield entry, table, reply


# Exceptions that the game rules may raise when a forged game state has slipped through validation.
_INVALID_STATE_ERRORS = (ArithmeticError, AssertionError, LookupError, ValueError, struct.error)


def digest_untrusted(table: Table) -> bytes:
    """Return the hash of a game state. The state may come from an untrusted replay.

    Raises:
        BadReplay: If the state contains a number that is too large to encode.
    """
    try:
        return digest_of(table)
    except struct.error as error:
        raise BadReplay("the game state contains a number that is out of range") from error


# --- hash chain ----------------------------------------------------------------------


def is_digest_due(entry: Entry, before: Table, after: Table) -> bool:
    """Return True if a replay stores a digest of the game state that results from this entry."""
    return entry.index % DIGEST_EVERY == 0 or before.phase is not after.phase


def start_chain(start: Table) -> bytes:
    """Return the first hash of a replay's hash chain. It covers the initial game state."""
    return hashlib.sha256(MAGIC + encode(start)).digest()


def extend_chain(chain: bytes, entry: Entry, digest: bytes) -> bytes:
    """Add a log entry to the hash chain, and return the chain's new value.

    Args:
        chain: The chain's value before the entry.
        entry: The entry to add.
        digest: The hash of the game state after the entry, or empty if the replay stores none for this entry.
    """
    return hashlib.sha256(chain + encode(entry) + digest).digest()


@dataclass(frozen=True, slots=True)
class _End:
    version: U16
    names: tuple[str, ...]
    is_cut: bool
    digest: bytes


def finish_chain(
    chain: bytes, names: tuple[str, ...], digest: bytes, *, is_cut: bool, version: int = VERSION
) -> bytes:
    """Finish the hash chain, and return the checksum of the whole replay (stored in `Replay.seal`).

    The checksum covers `chain`, the player names, the digest of the final game state and the file format version.
    It also covers `is_cut`, which records whether the recording stopped early at a size limit.
    """
    return hashlib.sha256(chain + encode(_End(version, names, is_cut, digest))).digest()


def names_of(table: Table) -> tuple[str, ...]:
    """Return the players' names in seat order."""
    return tuple(seat.name for seat in table.seats)


def build_replay(
    start: Table, entries: Sequence[Entry], claims: Sequence[Claim], chain: bytes, last: Table, *, is_cut: bool
) -> Replay:
    """Build a `Replay` from a recording, and compute the replay's final checksums.

    Args:
        start: The game state before the first entry.
        entries: The recorded entries.
        claims: The checksums for the initial state and for each entry.
        chain: The value of the hash chain after the last entry.
        last: The game state after the last entry.
        is_cut: Whether the recording was truncated.
    """
    names, digest = names_of(last), digest_of(last)
    seal = finish_chain(chain, names, digest, is_cut=is_cut)
    return Replay(VERSION, names, is_cut, start, tuple(entries), tuple(claims), digest, seal)
