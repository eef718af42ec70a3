"""Judges an evening from what the players' programs recorded. The checks know nothing about the faults.

Every move, timer and lap adds an entry to the world's history. A reply or an event reports the entry's position,
at which the last world of its match must still have it. Only the workload "script" has several matches.
"""

import bisect
import itertools
import re
from collections import Counter
from collections.abc import Iterator
from operator import itemgetter
from typing import Any

from tests.system.torture.programs import mine
from tests.system.torture.support.checks import Verdict
from tests.system.torture.support.match_checks import Matches
from tests.system.torture.support.people import Record
from tests.system.torture.support.records import grouped

PHONE_NAME = "Phone"
UNEXPLAINED_MAX_S = {"room": 8.0, "hosting": 8.0, "script": 5.0}
SCREEN_GAP_MAX_S = 0.3
"""A longer gap between two screens means that the program itself was frozen or starved."""
PHONE_REPLY_S = 5.0
"""A phone resolves a call up to four seconds after its reply, so a notice of its loss can come first."""
AUTOMATIC = ("bell", "lap")
"""The sources of the entries that are not moves."""
LAPS_WITHOUT_BELL_MAX = 10


def judge(records: list[Record], round_ends: list[float], verdict: Verdict, workload: str) -> dict[str, Any]:
    """Add the violations to `verdict`, and return figures for the report.

    At each of `round_ends`, all players were in one game, whose world they recorded right afterward.
    """
    records = sorted(records, key=itemgetter("at"))
    kinds = grouped(records, itemgetter("kind"))
    processes = grouped(records, itemgetter("process")).values()
    matches = Matches(records, round_ends)
    histories = {match: world["history"].split() for match, world in matches.last_worlds().items()}
    judged_until = max(round_ends, default=0.0)
    reported = [each for each in kinds["confirmed"] + kinds["event"] if each["at"] < judged_until]
    missing = [each for each in reported if not _is_in(histories.get(each.get("match"), []), each)]
    consent = Consent(kinds, round_ends)
    waits = [wait for process in processes for wait in _unexplained_waits(process)]
    applied = set().union(*histories.values())
    warned = {each["process"] for each in kinds["screen"] if "cannot take over" in each["prompt"]}

    verdict.count("lost", (str(each) for each in missing if not consent.covers(each)))
    verdict.count("doubled", (entry for history in histories.values() for entry in _doubled(history)))
    verdict.count("rejected but applied", (str(each) for each in kinds["rejected"] if each["entry"] in applied))
    verdict.count("out of order", (text for history in histories.values() for text in _out_of_order(history)))
    verdict.count("events", (text for process in processes for text in _skipped_or_repeated_events(process)))
    verdict.count("map", _wrong_maps(kinds["world"] + kinds["ending"], kinds["screen"]))
    verdict.count("no reason", (text for seconds, text in waits if seconds > UNEXPLAINED_MAX_S[workload]))
    verdict.count("lost seat", _changed_identities(kinds["screen"]))
    verdict.count("ending", _wrong_endings(kinds["screen"], kinds["confirmed"], judged_until))
    verdict.count("rules failed", map(str, kinds["RulesFailed"] + kinds["OutOfSync"]))
    if workload == "script":
        matches.judge(verdict)
    return {
        "confirmed": len(kinds["confirmed"]),
        "given_up_by_choice": sum(each["kind"] == "confirmed" and consent.covers(each) for each in missing),
        "launched_clients": len(kinds["client"]),
        "warned_of_standby": len(warned),
        "retries": len(kinds["retried"]),
        "events": len(kinds["event"]),
        "gaps_in_events": len(kinds["EventsMissed"]),
        "pauses": len(kinds["Resumed"]),
        "longest_unexplained_wait": max(waits, default=(0, None))[1],
    }


class Consent:
    """A choice to rejoin gives up what that player has seen in the same round, until the loss is reported."""

    def __init__(self, kinds: dict[str, list[Record]], round_ends: list[float]) -> None:
        self._round_ends = round_ends
        rejoins = {(each["name"], self._round_of(each)) for each in kinds["chose"] if each["choice"] == "rejoin"}
        self._discards = [
            each for each in kinds["MovesDiscarded"] if (each["name"], self._round_of(each)) in rejoins
        ]
        self._announcements = kinds["announcement"]

    def covers(self, record: Record) -> bool:
        names = {each["name"] for each in self._discards if self._follows(each, record)}
        if record["name"] != PHONE_NAME:
            return record["name"] in names
        # A phone has no copy to give up. It must be notified if a laptop gives up its moves.
        is_notified = any(self._follows(each, record) for each in self._announcements)
        return bool(names) and (is_notified or record["kind"] == "event")

    def _follows(self, notice: Record, record: Record) -> bool:
        margin_s = PHONE_REPLY_S if record["name"] == PHONE_NAME else 0.0
        return notice["at"] >= record["at"] - margin_s and self._round_of(notice) == self._round_of(record)

    def _round_of(self, record: Record) -> int:
        return bisect.bisect(self._round_ends, record["at"])


def _is_in(history: list[str], record: Record) -> bool:
    position = record["position"]
    return history[position : position + 1] == [record["entry"]]


def _doubled(history: list[str]) -> list[str]:
    return [entry for entry, count in Counter(history).items() if count > 1]


def _out_of_order(history: list[str]) -> Iterator[str]:
    """Each process's moves are applied in order, and the timer and the laps skip no number."""
    last: dict[str, int] = {}
    laps_without_bell = 0
    for entry in history:
        source, digits = entry.split(".")
        step = int(digits) - last.get(source, -1)
        if step < 1 or (step > 1 and source in AUTOMATIC):
            yield f"{entry} follows {source}.{last.get(source)}"
        last[source] = int(digits)
        if source == "bell":
            laps_without_bell = 0
        elif source == "lap":
            laps_without_bell += 1
            if laps_without_bell == LAPS_WITHOUT_BELL_MAX:
                yield f"the timer has stopped before {entry}"


def _skipped_or_repeated_events(process: list[Record]) -> Iterator[str]:
    events = [each for each in process if each["kind"] in ("event", "EventsMissed")]
    for before, after in itertools.pairwise(events):
        if before["kind"] == after["kind"] == "event" and after["position"] != before["position"] + 1:
            yield f"{after} follows position {before['position']}"
    # Timers and laps run in both copies of a split game, but a move has only one event.
    moves = Counter((each["position"], each["entry"]) for each in events if _is_move(each))
    for (_, entry), count in moves.items():
        if count > 1:
            yield f"{process[0]['process']} got the event of {entry} {count} times"


def _is_move(record: Record) -> bool:
    return "entry" in record and not record["entry"].startswith(AUTOMATIC)


def _wrong_maps(worlds: list[Record], screens: list[Record]) -> Iterator[str]:
    for world in worlds:
        digs = Counter(map(mine.tile_dug_by, world["history"].split()))
        if world["depths"] != [digs[tile] for tile in range(mine.TILES)]:
            yield f"the map of {world['process']} does not fit its history at {world['at']:.1f}"
    for screen in screens:
        if screen["view"] and not screen["view"]["is_whole"]:
            yield f"the map of {screen['process']} does not fit its view at {screen['at']:.1f}"


def _wrong_endings(screens: list[Record], confirmed: list[Record], since: float) -> Iterator[str]:
    """All players read the same result, which is never taken back, and counts every move of the last round."""
    endings = [each for each in screens if each.get("has_ended")]
    texts = {each["prompt"] for each in endings}
    found = {text: re.search(r"The mine has closed after (\d+) moves", text) for text in texts}
    yield from (f"the game has ended with another text: {text}" for text in texts if not found[text])
    lengths = {int(each[1]) for each in found.values() if each}
    if len(lengths) > 1:
        yield f"the game has ended after {sorted(lengths)} moves"
    for move in confirmed:
        if lengths and move["at"] >= since and move["position"] >= min(lengths):
            yield f"the result lacks {move}"
    ended = set()
    for screen in screens:
        if screen.get("has_ended"):
            ended.add(screen["process"])
        elif screen["process"] in ended:
            ended.remove(screen["process"])
            yield f"{screen['process']} no longer shows the end at {screen['at']:.1f}"


def _unexplained_waits(process: list[Record]) -> Iterator[tuple[float, str]]:
    """Yield each period in which the view was frozen or a move was pending, with no reason on the screen."""
    screens = [each for each in process if each["kind"] == "screen"]
    for awaited in (_awaited_tick, itemgetter("pending")):
        for what, group in itertools.groupby(screens, lambda each, key=awaited: not _reason(each) and key(each)):
            times = [each["at"] for each in group]
            if what:
                seconds = sum(min(after - before, SCREEN_GAP_MAX_S) for before, after in itertools.pairwise(times))
                yield seconds, f"{process[0]['process']} waited {seconds:.1f} s for {what}, from {times[0]:.1f}"


def _awaited_tick(screen: Record) -> str:
    return f"the tick after {screen['view']['ticks']}" if screen["view"] else "the first view"


def _reason(screen: Record) -> str:
    """A warning about a standby explains no wait."""
    is_about_standby = re.match(r"\w+'s computer cannot take over", screen["prompt"])
    prompt = "" if is_about_standby else screen["prompt"]
    return prompt or screen.get("lobby") or screen.get("notice", "")


def _changed_identities(screens: list[Record]) -> Iterator[str]:
    for name, own in grouped(screens, itemgetter("name")).items():
        ids = {each["id"] for each in own if each["id"]}
        if len(ids) > 1:
            yield f"{name} played as {sorted(ids)}"
