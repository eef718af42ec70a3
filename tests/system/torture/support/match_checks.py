"""Judges the matches, seats and options of an evening with a server script.

A match is known by a random ID, which a server gives to each world that it creates. Besides the players' records,
these checks use what the script has seen through `attach`:

    loaded    a server has started, with this match and these options
    seats     `host.seats` has changed
    ending    the server is about to call `host.end`, with this text and this history
    ended     the reply of that call has completed

A client records `reached` for each connection that a server answers. That record and each view carry the time at
which the client asked, so an answer that was already in flight is never mistaken for a new contact.
"""

import bisect
import itertools
import math
from collections import defaultdict
from collections.abc import Iterator
from operator import itemgetter
from typing import Any

from tests.system.torture.programs.mine import MAX_PLAYERS, find_result
from tests.system.torture.support.checks import Verdict
from tests.system.torture.support.people import Record
from tests.system.torture.support.records import grouped


class Matches:
    """`records` must be sorted by time. At each of `round_ends`, all players were in one copy of the game."""

    def __init__(self, records: list[Record], round_ends: list[float]) -> None:
        self._kinds = grouped(records, itemgetter("kind"))
        self._processes = grouped(records, itemgetter("process")).values()
        self._round_ends = round_ends
        self._rejoins = [each for each in self._kinds["chose"] if each["choice"] == "rejoin"]
        self._reports = [each for each in records if _result_text(each)]
        """Each record that proves a committed end."""
        self._kept = [each for each in self._reports if not self._is_given_up(each)]

    def last_worlds(self) -> dict[str | None, Record]:
        """Return the world that must hold each match's confirmed moves. Other workloads have one match, None."""
        endings = {each["text"]: each for each in self._kinds["ending"]}
        reported = [endings[_result_text(each)] for each in self._reports]
        kept = [endings[_result_text(each)] for each in self._kept]
        return {each.get("match"): each for each in reported + self._kinds["world"][-1:] + kept}

    def judge(self, verdict: Verdict) -> None:
        verdict.count("old world", itertools.chain(self._revived_matches(), self._late_contacts()))
        verdict.count("result", itertools.chain(self._different_results(), self._missed_results()))
        verdict.count("closed", self._closings())
        verdict.count("seats", itertools.chain(self._wrong_seats(), self._changed_seats()))
        verdict.count("options", self._wrong_options())

    def count(self, kicked: set[str]) -> dict[str, Any]:
        """Return figures for the report. `kicked` has the names that the driver has kicked."""
        began_at = {each["match"]: each["at"] for each in reversed(self._kinds["confirmed"])}
        ended_at = _first_reports(self._reports)
        ends = sorted(ended_at.values())
        lobbies = {bisect.bisect(ends, each["at"]) for each in self._kinds["screen"] if shows_lobby(each)}
        spans = [(began_at[match], ended_at[match]) for match in began_at.keys() & ended_at.keys()]
        lingering = {
            (each["name"], match)
            for each in self._reports
            if each["kind"] == "screen"
            for match in [find_result(each["prompt"]).match]
            if any(ended_at[match] < at < each["at"] for at in began_at.values())
        }
        return {
            "matches": len(began_at),
            "lobbies": len(lobbies),
            "lingered_into_next_match": len(lingering),
            "returners_who_missed_a_match": sum(self._count_missed(spans)),
            "replaced_players": len(kicked & self._replaced_names()),
        }

    # --- old worlds ---

    def _revived_matches(self) -> Iterator[str]:
        ended_at = _first_reports(self._kept)
        for load in self._kinds["loaded"]:
            if load["at"] > ended_at.get(load["match"], math.inf) and not self._is_given_up(load):
                yield f"{load['process']} loaded the ended match {load['match']} at {load['at']:.1f}"
        sent_at = {each["entry"]: each["at"] for each in self._kinds["sent"]}
        for move in self._kinds["confirmed"]:
            is_late = sent_at.get(move["entry"], 0.0) > ended_at.get(move.get("match"), math.inf)
            if is_late and not self._is_given_up(move):
                yield f"{move} was sent after the end of its match"

    def _late_contacts(self) -> Iterator[str]:
        """Only rejoining another copy can lead a player back to a match whose result they have seen."""
        results = grouped((each for each in self._reports if each["kind"] == "screen"), itemgetter("name"))
        shown_at = {name: _first_reports(own) for name, own in results.items()}
        reported = set()
        for record in self._kinds["reached"] + self._kinds["screen"]:
            answer = record.get("view") or record
            name = record["name"]
            match = answer.get("match")
            since = shown_at.get(name, {}).get(match)
            if since is None or answer["asked_at"] <= since or (name, match) in reported:
                continue
            if not self._has_rejoined(name, since, record["at"]):
                reported.add((name, match))
                yield f"{record['process']} reached match {match} at {record['at']:.1f}, after its result"

    # --- results ---

    def _different_results(self) -> Iterator[str]:
        results = {find_result(_result_text(each)) for each in self._kept}
        for match, own in grouped(results, lambda each: each.match).items():
            if len(own) > 1:
                yield f"match {match} has the results {sorted(each.text for each in own)}"

    def _missed_results(self) -> Iterator[str]:
        for process in self._processes:
            yield from _withdrawn_results(process)
            yield from _skipped_results(process)

    def _closings(self) -> Iterator[str]:
        """Only the player, a kick and the final end may close the game."""
        for process in self._processes:
            for record in process:
                if record["kind"] == "chose" and record["choice"] in ("quit", "leave"):
                    break
                is_closed = record["kind"] == "closed" and not _is_removal(record["text"])
                if is_closed or (record.get("has_ended") and find_result(record["prompt"])):
                    yield f"the game has closed: {record}"
                    break

    # --- seats and options ---

    def _wrong_seats(self) -> Iterator[str]:
        for record in self._kinds["seats"]:
            seats = [seat for _, seat in record["seats"]]
            if len(set(seats)) < len(seats) or not set(seats) <= set(range(MAX_PLAYERS)):
                yield f"{record['process']} has the seats {record['seats']} at {record['at']:.1f}"

    def _changed_seats(self) -> Iterator[str]:
        """A player who was kicked or has left never comes back under the same name."""
        for name, own in grouped(self._seatings(), itemgetter("name")).items():
            for before, after in itertools.pairwise(own):
                if before["seat"] != after["seat"] and not self._has_rejoined(name, before["at"], after["at"]):
                    yield f"{name} moved from seat {before['seat']} to {after['seat']} at {after['at']:.1f}"

    def _seatings(self) -> list[Record]:
        """Return each seat that `host.seats` or `player_at` has reported, in order."""
        listed = [
            {"at": each["at"], "name": name, "seat": seat}
            for each in self._kinds["seats"]
            for name, seat in each["seats"]
        ]
        return sorted(listed + self._kinds["reached"], key=itemgetter("at"))

    def _wrong_options(self) -> Iterator[str]:
        """Each laptop passes options that name its own player."""
        for load in self._kinds["loaded"]:
            if load["options"] != {"chosen_by": self._kinds["created"][0]["name"]}:
                yield f"{load['process']} has the options {load['options']} at {load['at']:.1f}"

    # --- figures ---

    def _count_missed(self, spans: list[tuple[float, float]]) -> Iterator[bool]:
        """For each return to the game, yield whether a whole match was played since the program last ran."""
        for own in grouped(self._kinds["screen"], itemgetter("name")).values():
            for before, after in itertools.pairwise(own):
                if before["process"] != after["process"]:
                    yield any(before["at"] < began and ended < after["at"] for began, ended in spans)

    def _replaced_names(self) -> set[str]:
        holders = defaultdict(dict)
        for seating in self._seatings():
            holders[seating["seat"]][seating["name"]] = None
        return {name for names in holders.values() for name in list(names)[:-1]}

    # --- split games ---

    def _is_given_up(self, record: Record) -> bool:
        """Return whether the record's laptop has gone on to rejoin another copy in the same round."""
        index = bisect.bisect(self._round_ends, record["at"])
        until = self._round_ends[index] if index < len(self._round_ends) else math.inf
        return self._has_rejoined(record["name"], record["at"], until)

    def _has_rejoined(self, name: str, since: float, until: float) -> bool:
        return any(each["name"] == name and since <= each["at"] <= until for each in self._rejoins)


def _withdrawn_results(process: list[Record]) -> Iterator[str]:
    """A result stays until the player chooses, is kicked, or reads the final end."""
    shown = ""
    has_chosen = False
    for record in process:
        if record["kind"] == "chose":
            has_chosen |= record["choice"] in ("again", "quit", "rejoin")
        elif record["kind"] == "screen" and _result_text(record) != shown:
            if shown and not (has_chosen or record.get("has_ended") or _is_removal(record["prompt"])):
                yield f"{record['process']} lost the result at {record['at']:.1f}: {shown}"
            shown = _result_text(record)
            has_chosen = False


def _skipped_results(process: list[Record]) -> Iterator[str]:
    """A player who has moved in one match gets into another only by a choice."""
    played = None
    for record in process:
        if record["kind"] == "chose" and record["choice"] in ("again", "rejoin"):
            played = None
        elif record["kind"] == "reached" and played not in (None, record["match"]):
            yield f"{record['process']} left match {played} without a choice at {record['at']:.1f}"
            played = None
        elif record["kind"] == "confirmed":
            played = record.get("match")


def _result_text(record: Record) -> str:
    """Return the result that a screen shows, or that the library has confirmed to a server, or ""."""
    if record["kind"] == "ended":
        return record["text"]
    result = find_result(record.get("prompt", ""))
    return result.text if result else ""


def _first_reports(reports: list[Record]) -> dict[str, float]:
    return {find_result(_result_text(each)).match: each["at"] for each in reversed(reports)}


def shows_lobby(screen: Record) -> bool:
    """A start screen has the lobby in its prompt."""
    return bool(screen.get("lobby")) or screen.get("prompt", "").startswith("In the lobby")


def _is_removal(text: str) -> bool:
    return "you were removed" in text.lower()
