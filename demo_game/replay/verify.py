"""Verifies a replay by re-running it, and checks whether two replays record the same game.

Verification proves that a file is internally consistent: its hashes match, and re-running its commands produces
the recorded game states and dice. Verification does not prove that the players really sent those commands, because
a forger can recompute every hash. To detect a forged file, use `compare` to check it against another player's
file.
"""

from dataclasses import dataclass
from itertools import zip_longest

from demo_game.replay.replay import (
    LINK_SIZE,
    BadReplay,
    Claim,
    Entry,
    Replay,
    digest_untrusted,
    extend_chain,
    finish_chain,
    is_digest_due,
    names_of,
    start_chain,
    tables,
)
from demo_game.table.table import Phase, Table


@dataclass(frozen=True, slots=True)
class Verification:
    """The result of verifying one replay."""

    problem: str
    """The first problem found, or "" if the replay is valid."""
    index: int | None
    """Log index of the entry with the problem, or None if no single entry is at fault."""
    table: Table
    """The final game state or, if verification failed, the last valid state before the problem."""
    entries: int
    """Number of entries that were verified successfully."""
    host_changes: int
    """Number of host migrations in the verified entries."""
    digest: bytes
    """The digest of the final game state, or empty if verification failed."""

    @property
    def is_valid(self) -> bool:
        """Whether the replay passed verification."""
        return not self.problem

    @property
    def rounds(self) -> int:
        """The number of rounds that were started."""
        return self.table.position.round if self.table.position else 0

    @property
    def is_over(self) -> bool:
        """Whether the game has ended."""
        return self.table.phase is Phase.OVER


@dataclass(frozen=True, slots=True)
class Comparison:
    """The result of comparing two replays."""

    common: int
    """Number of log entries that are identical in both replays and lead to identical game states."""
    problem: str
    """The reason why the replays do not match, or "" if they record the same game."""


class _Mismatch(Exception):
    """A replay failed one of the verification checks."""


def verify(replay: Replay) -> Verification:
    """Re-run a replay and check all of its stored checksums, stopping at the first mismatch."""
    table, count, host_changes = replay.start, 0, 0
    entry: Entry | None = None
    try:
        chain = start_chain(table)
        _check(Claim(chain[:LINK_SIZE], digest_untrusted(table)), replay.claims[0])
        for claim, (now, after, _) in zip(replay.claims[1:], tables(replay), strict=True):
            _check_order(entry, now)
            entry = now
            digest = digest_untrusted(after) if is_digest_due(now, table, after) else b""
            chain = extend_chain(chain, now, digest)
            _check(Claim(chain[:LINK_SIZE], digest), claim)
            host_changes += after.host != table.host
            table, count = after, count + 1
        entry = None
        _check_end(replay, chain, table)
    except (_Mismatch, BadReplay) as problem:
        if isinstance(problem, BadReplay):
            return Verification(str(problem), None, table, count, host_changes, b"")
        where = f"entry {entry.index}" if entry else "end of replay" if count else "start of replay"
        return Verification(f"{where}: {problem}", entry.index if entry else None, table, count, host_changes, b"")
    return Verification("", None, table, count, host_changes, replay.digest)


def _check_order(before: Entry | None, now: Entry) -> None:
    if before is not None and now.index <= before.index:
        raise _Mismatch("this entry's log index is not greater than that of the previous entry")
    if before is not None and now.time_ms < before.time_ms:
        raise _Mismatch("this entry's timestamp is earlier than that of the previous entry")


def _check(computed: Claim, claimed: Claim) -> None:
    if computed.digest != claimed.digest:
        raise _Mismatch("the game state does not match the stored digest")
    if computed.link != claimed.link:
        raise _Mismatch("the contents do not match the stored checksum")


def _check_end(replay: Replay, chain: bytes, last: Table) -> None:
    names, digest = names_of(last), digest_untrusted(last)
    if replay.names != names:
        raise _Mismatch("the player names stored in the replay do not match those in the final game state")
    if replay.digest != digest:
        raise _Mismatch("the game state does not match the stored digest")
    if replay.seal != finish_chain(chain, names, digest, is_cut=replay.is_cut, version=replay.version):
        raise _Mismatch("the contents do not match the stored checksum")


def compare(one: Replay, other: Replay) -> Comparison:
    """Compare the log entries and resulting game states of two verified replays where they overlap.

    Two replays of the same game can cover different ranges of the log, because one member may have joined later or
    saved its replay earlier.
    """
    low = max(each.entries[0].index for each in (one, other))
    high = min(each.entries[-1].index for each in (one, other))
    if low > high:
        return Comparison(0, "the replays have no entries in common")
    both = [[(e, t) for e, t, _ in tables(each) if low <= e.index <= high] for each in (one, other)]
    for count, (ours, theirs) in enumerate(zip_longest(*both)):
        if ours != theirs:
            index = min(each[0].index for each in (ours, theirs) if each)
            return Comparison(count, f"the replays differ at entry {index}")
    return Comparison(len(both[0]), "")
