"""The showcase's measurements: the final results, and the running totals shown while it runs."""

import json
import math
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from enum import Enum
from functools import partial
from pathlib import Path

from demo_game.showcase.verdict import Record, Verdict, judge
from demo_game.table.commands import Accepted, Back, decode_order_untrusted, decode_reply_untrusted

VERDICT_INTERVAL_S = 2.0
"""Seconds between consistency checks of the players' journals while the showcase runs.

Each check rereads all records, so checking more often would take CPU time from the player processes.
"""


class Departure(Enum):
    """A way in which the showcase takes the host down.

    The enum values are used as keys in the JSON results.
    """

    QUIT = "quits"
    CRASH = "kills"
    FREEZE = "freezes"

    @property
    def verb(self) -> str:
        """The verb that describes this departure in a message, such as "crashed" in "Ada crashed"."""
        return {"quits": "quit", "kills": "crashed", "freezes": "froze"}[self.value]


@dataclass(frozen=True, slots=True)
class Failover:
    """One measured host migration: how the old host went down, which player took over and how long it took."""

    departure: Departure
    source: str
    target: str
    gap_ms: float
    """How long the game was unavailable during the migration, in milliseconds.

    The function `verdict.gap_ms` defines when this downtime starts and ends.
    """


@dataclass(slots=True)
class Figures:
    """The results of a showcase run."""

    failovers: list[Failover] = field(default_factory=list)
    verdict: Verdict | None = None
    replayed: bool = False
    """Whether a local replay of all commands produced the same state digests as the players reported."""
    folder: Path | None = None
    """The folder with the players' data, or None if it was deleted.

    The folder is kept if the user passed --keep or the run failed.
    """
    complaints: list[str] = field(default_factory=list)
    """Descriptions of everything that went wrong. Empty if the run succeeded."""
    pauses: list[str] = field(default_factory=list)
    """For each freeze that paused a two-player game instead of causing a migration, the frozen host's name."""
    has_timed_out: bool = False
    """Whether the run ended because a step took too long."""

    def summary(self) -> str:
        """Return the results of a run without complaints as a sentence."""
        gaps = [each.gap_ms for each in self.failovers]
        survived = []
        if len(gaps) == 1:
            survived.append(f"1 host migration, which took {gaps[0]:,.0f} ms")
        elif gaps:
            survived.append(f"{len(gaps)} host migrations, the slowest of which took {max(gaps):,.0f} ms")
        if self.pauses:
            noun = "pause" if len(self.pauses) == 1 else "pauses"
            survived.append(f"{len(self.pauses)} {noun} for a frozen host")
        outcome = f"survived {', and '.join(survived)}" if survived else "ran without a host migration"
        return f"The game {outcome}; no move was lost or applied twice, and all players agree on the state."

    def json(self) -> str:
        """Return the results as a JSON string."""
        verdict = self.verdict
        lists = {
            departure.value: [
                {"from": each.source, "to": each.target, "gap_ms": round(each.gap_ms, 1)}
                for each in self.failovers
                if each.departure is departure
            ]
            for departure in Departure
        }
        crash_gap = partial(gap_at, self.failovers, Departure.CRASH)
        return json.dumps(
            {
                **lists,
                **({"pauses": [{"frozen": name} for name in self.pauses]} if self.pauses else {}),
                "gap_ms": {"p50": crash_gap(0.5), "worst": crash_gap(1.0)},
                "commands": verdict.commands if verdict else 0,
                "lost": verdict.lost if verdict else None,
                "doubled": verdict.doubled if verdict else None,
                "digests_agree": verdict is not None and verdict.digests_agree and self.replayed,
            },
            ensure_ascii=False,
        )


def gap_at(failovers: Sequence[Failover], departure: Departure, part: float) -> float | None:
    """Return a quantile of the host migration downtimes, in milliseconds.

    `part` selects the quantile: 0.5 is the median and 1 is the maximum. Only migrations in which the host was
    taken down in the way given by `departure` are counted. Returns None if there are no such migrations.
    """
    gaps = sorted(each.gap_ms for each in failovers if each.departure is departure)
    return round(gaps[max(0, math.ceil(part * len(gaps)) - 1)], 1) if gaps else None


class RunningFigures:
    """Live statistics for a running showcase.

    The number of moves is updated as new journal records arrive. Every `VERDICT_INTERVAL_S` seconds, all records
    are checked for consistency, and the result is stored in `verdict`.
    """

    def __init__(self) -> None:
        self.moves = 0
        """Number of accepted player requests, excluding the no-op requests that only measure availability."""
        self.verdict: Verdict | None = None
        self._read: Counter[str] = Counter()
        self._judged_at = -math.inf

    def update(self, records: Mapping[str, list[Record]], polled_at: float) -> None:
        """Update the statistics with the records added since the last call.

        Args:
            records: All journal records, by player name.
            polled_at: The `time.perf_counter` time at which the caller began to read the journals.
        """
        for name, of_player in records.items():
            self.moves += sum(_is_move(record) for record in of_player[self._read[name] :])
            self._read[name] = len(of_player)
        if polled_at - self._judged_at >= VERDICT_INTERVAL_S:
            self._judged_at = polled_at
            self.verdict = judge(settled(records, polled_at))


def settled(records: Mapping[str, list[Record]], polled_at: float) -> dict[str, list[Record]]:
    """Return the journal records, leaving out any reply that was recorded after `polled_at`.

    `polled_at` is the time at which the caller began to read the journals, one after another. If a request
    completes after that time, the caller might read its reply but miss its log entry. A reply without a log entry
    counts as a lost request. Leaving out the late replies prevents this false alarm.
    """
    return {
        name: [record for record in of_player if record["kind"] != "answer" or record["time"] <= polled_at]
        for name, of_player in records.items()
    }


def _is_move(record: Record) -> bool:
    if record["kind"] != "answer":
        return False
    if isinstance(decode_order_untrusted(bytes.fromhex(record["order"])).command, Back):
        return False
    return isinstance(decode_reply_untrusted(bytes.fromhex(record["reply"])), Accepted)
