"""Checks a run's client history, final member states and host sessions.

The checks see only the workers' records, and know nothing about the injected faults.
"""

import itertools
import json
from collections.abc import Iterable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from failover.testing import KeyValue, Result, Violation, check_linearizable, check_order
from tests.system.torture.support.histories import Name, Row, as_history
from tests.system.torture.support.records import read_notes

STEPS_FIRST, STEPS_EACH = 500_000, 40
"""Step budget of the linearizability search: a base amount, plus an amount per operation."""
SHOWN_MAX = 5
"""The maximum number of violations described per call to `Verdict.count`."""


@dataclass
class Verdict:
    """The violations that the checks found."""

    violations: list[str] = field(default_factory=list)
    """Descriptions of the first few violations of each kind. The rest are only counted."""
    counts: dict[str, int] = field(default_factory=dict)
    """The number of violations of each kind."""

    def count(self, kind: str, found: Iterable[str]) -> None:
        """Record violations of one kind. If there are none, the kind is still listed with a count of zero."""
        words = list(found)
        self.counts[kind] = self.counts.get(kind, 0) + len(words)
        self.violations += [f"{kind}: {each}" for each in words[:SHOWN_MAX]]

    @property
    def total(self) -> int:
        """The total number of violations."""
        return sum(self.counts.values())


@dataclass(frozen=True)
class HostInterval:
    """An interval in which a member was definitely the host, in nanoseconds of true time."""

    who: str
    term: int
    since: int
    until: int


def judge(rows: list[Row], books: dict[str, Any], folder: Path, verdict: Verdict) -> None:
    """Run all checks. `books` maps worker names to final states, and is empty if the run did not finish."""
    judge_tenures(tenures_in(folder), verdict)
    judge_news(folder, verdict)
    if books:
        judge_states(rows, books, verdict)
    judge_order(rows, books, verdict)


def judge_states(rows: list[Row], books: dict[str, Any], verdict: Verdict) -> None:
    """Check that all states are equal, and that each contains every acknowledged operation exactly once."""
    lost: dict[Name, str] = {}
    doubled: dict[Name, str] = {}
    unasked: dict[Name, str] = {}
    back: dict[int, str] = {}
    digests = {book["digest"] for book in books.values()}
    values = {json.dumps(book["values"], sort_keys=True) for book in books.values()}
    if len(digests) != 1 or len(values) != 1:
        verdict.count("diverged", [f"the final states differ: {sorted(books)}"])
    asked = {_name(row) for row in rows}
    for who, book in books.items():
        places = places_in(book)
        for row in rows:
            held = places.get(_name(row))
            if row["ok"] and row["via"] == "log" and held != row["place"]:
                lost.setdefault(
                    _name(row), f"was acknowledged at index {row['place']}, but {who} has it at {held}"
                )
        doubled |= {(client, number): f"was applied again at index {at}" for client, number, at in book["again"]}
        unasked |= {name: f"was never requested, but {who} applied it" for name in places if name not in asked}
        back |= dict.fromkeys(book["epochs_back"], f"in the state of {who}")
    for kind, found in (("lost", lost), ("doubled", doubled), ("unasked", unasked), ("epochs back", back)):
        verdict.count(kind, (f"{what} {text}" for what, text in found.items()))


def judge_order(rows: list[Row], books: dict[str, Any], verdict: Verdict) -> None:
    """Check that the history is linearizable, and that the log order is a valid linearization.

    The first check ignores log indexes. If its search runs out of steps, the second check decides, because a valid
    order proves linearizability.
    """
    places = places_in(next(iter(books.values()))) if books else {}
    history = as_history(rows, places)
    found = check_linearizable(history, KeyValue(), steps_max=STEPS_FIRST + STEPS_EACH * len(rows))
    verdict.count("not linearizable", [found.explanation] if found.result is Result.VIOLATED else [])
    misplaced = []
    if books:  # without a final state, operations with an unknown outcome cannot be placed in the log
        try:
            check_order(history, KeyValue())
        except Violation as violation:
            misplaced.append(str(violation))
    elif found.result is Result.UNDECIDED:
        misplaced.append(found.explanation)
    verdict.count("order of the log", misplaced)


def judge_tenures(tenures: list[HostInterval], verdict: Verdict) -> None:
    """Check that no two host sessions overlap, and that each term has at most one host."""
    overlaps, latest = [], None
    for each in sorted(tenures, key=lambda tenure: tenure.since):
        if latest is not None and each.since <= latest.until:
            both_ms = (min(each.until, latest.until) - each.since) / 1e6
            overlaps.append(f"{each} and {latest} overlap for {both_ms:.1f} ms")
        if latest is None or each.until > latest.until:
            latest = each
    verdict.count("two hosts", overlaps)
    owners: dict[int, set[str]] = {}
    for each in tenures:
        owners.setdefault(each.term, set()).add(each.who)
    verdict.count("two hosts", (f"in term {term}: {sorted(who)}" for term, who in owners.items() if len(who) > 1))


def judge_news(folder: Path, verdict: Verdict) -> None:
    """Check that no member reported that it diverged or stopped."""
    for path in sorted(folder.glob("*.news")):
        bad = (note for note in read_notes(path) if note["kind"] != "trouble")
        verdict.count("bad news", (f"{path.stem}: {note['kind']} {note['text']}" for note in bad))


def tenures_in(folder: Path) -> list[HostInterval]:
    """Return all host sessions, each with the longest interval that was recorded for it."""
    found: dict[tuple[str, int], HostInterval] = {}
    for path in sorted(folder.glob("*.tenures")):
        for note in read_notes(path):
            found[path.stem, note["term"]] = HostInterval(path.stem, **note)
    return list(found.values())


def longest_gap_s(rows: list[Row], windows: Iterable[tuple[int, int]]) -> float:
    """Return the longest time without a successful operation inside any of the windows, in seconds."""
    heard = sorted(row["ret"] for row in rows if row["ok"])
    longest = 0
    for since, until in windows:
        moments = [since, *(moment for moment in heard if since < moment < until), until]
        longest = max(longest, *(after - before for before, after in itertools.pairwise(moments)))
    return longest / 1e9


def places_in(book: dict[str, Any]) -> dict[Name, int]:
    """Return the log index at which each operation took effect, according to one member's final state."""
    return {
        (client, number): place
        for client, places in book["places"].items()
        for number, place in enumerate(places)
        if place
    }


def _name(row: Row) -> Name:
    return row["client"], row["number"]
