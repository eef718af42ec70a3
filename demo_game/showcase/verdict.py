"""Checks the players' journals for lost requests, duplicated requests and diverging replicas.

The functions in this module do no I/O. Their input is the journal records, which are written by `play.journal` and
`play.player`.
"""

from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any

from demo_game.table.commands import Accepted, decode_reply_untrusted

Record = Mapping[str, Any]


@dataclass(frozen=True, slots=True)
class Verdict:
    """The result of checking the players' journals for consistency."""

    commands: int
    """Number of distinct log entries that were applied."""
    lost: int
    """Number of lost requests.

    A request is lost if a player received a reply to it, but no member's log contains the request with that same
    reply.
    """
    doubled: int
    """Number of player requests that were applied more than once.

    Each request carries a unique serial number. If two log entries hold identical bytes, the same request was
    therefore applied twice.
    """
    digests_agree: bool
    """Whether the members reported equal hashes of the game state at every log index that was compared.

    False if there were no hashes to compare.
    """
    orders_agree: bool
    """Whether, at every log index, all members applied the same command and computed the same reply."""


@dataclass(frozen=True, slots=True)
class Applied:
    """A journal's record of one log entry that the member applied."""

    index: int
    term: int
    sender: str
    at: float
    """The entry's timestamp in seconds, on the clock that all members share."""
    order: str
    reply: str


def applied(record: Record) -> Applied:
    """Parse an `applied` journal record."""
    return Applied(*(record[name] for name in ("index", "term", "sender", "at", "order", "reply")))


def judge(records: Mapping[str, Iterable[Record]]) -> Verdict:
    """Compare all players' journal records, given by player name, and return the verdict."""
    entries: dict[int, Applied] = {}
    digests: dict[int, set[str]] = {}
    seen: Counter[int] = Counter()
    answers: list[tuple[str, str, str]] = []
    orders_agree = True
    for name, of_player in records.items():
        member = ""
        mine: dict[int, str] = {}
        for record in of_player:
            if record["kind"] == "player":
                member = record["member"]
            elif record["kind"] == "answer":
                assert member, f"{name}'s journal has a reply before its 'player' record"
                answers.append((member, record["order"], record["reply"]))
            elif record["kind"] == "applied":
                entry = applied(record)
                orders_agree &= entries.setdefault(entry.index, entry) == entry
                if record["digest"]:
                    orders_agree &= mine.setdefault(entry.index, record["digest"]) == record["digest"]
        for index, digest in mine.items():
            digests.setdefault(index, set()).add(digest)
            seen[index] += 1
    apply_counts = Counter((e.sender, e.order) for e in entries.values() if e.sender)
    applied_replies = {(e.sender, e.order, e.reply) for e in entries.values()}
    compared = max(seen.values(), default=0) > 1
    return Verdict(
        commands=len(entries),
        lost=sum(answer not in applied_replies for answer in answers),
        doubled=sum(count > 1 for count in apply_counts.values()),
        digests_agree=compared and all(len(values) == 1 for values in digests.values()),
        orders_agree=orders_agree,
    )


def gap_ms(
    records: Mapping[str, Iterable[Record]], killed: str, at: float, term: int, *, is_quit: bool = False
) -> float | None:
    """Return the downtime of a host migration in milliseconds, or None if the migration is not complete.

    The downtime starts when the old host goes down. It ends when a new host accepts a request from a surviving
    player.

    Args:
        records: All journal records, by player name.
        killed: The name of the host that was taken down.
        at: The `time.perf_counter` time at which the host was taken down.
        term: The old host's Raft term. Only a request that was committed in a later term ends the downtime.
        is_quit: True if the host was asked to quit, rather than killed or suspended. A quitting host keeps serving
            requests until it handles the shutdown signal, so the downtime starts at its last reply.
    """
    earlier: set[str] = set()
    later: set[str] = set()
    answers: list[tuple[float, str]] = []
    for name, of_player in records.items():
        for record in of_player:
            if record["kind"] == "applied":
                (later if record["term"] > term else earlier).add(record["order"])
            elif record["kind"] == "answer" and record["time"] > at and name != killed and _accepted(record):
                answers.append((record["time"], record["order"]))
    after = [time for time, order in answers if order in later]
    if not after:
        return None
    end = min(after)
    if is_quit:
        at = max((time for time, order in answers if order in earlier and time < end), default=at)
    return (end - at) * 1_000


def _accepted(record: Record) -> bool:
    return isinstance(decode_reply_untrusted(bytes.fromhex(record["reply"])), Accepted)
