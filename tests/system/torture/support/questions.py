"""Counts the questions that an evening's players were asked, and lists those that no fault explains.

An unexplained question is not a violation, because a busy computer causes faults of its own. It deserves a look.
"""

import bisect
import itertools
import math
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from operator import itemgetter
from typing import Any

from tests.system.torture.support.evening_checks import PHONE_NAME
from tests.system.torture.support.people import Record

AFTEREFFECT_S = 5.0
"""How long a player may need to reconnect and to regain a vote, once the fault is over and the game is open."""
TOPICS = {"alone": "pause", "wait": "pause", "keep": "split", "rejoin": "split"}


@dataclass(frozen=True)
class Absence:
    """A period in which the others cannot count on a player."""

    name: str
    since: float
    until: float


def count_questions(records: list[Record], actions: list[Record]) -> dict[str, Any]:
    """Return figures for the report. `actions` is the driver's log of faults and repairs."""
    screens = sorted((each for each in records if each["kind"] == "screen"), key=itemgetter("process", "at"))
    absences = [*_faults(actions), *_openings(screens)]
    questions = list(_questions(screens))
    unexplained = [
        f"{screen['process']} at {screen['at']:.1f}: {screen['prompt']}"
        for topic, screen in questions
        if not (_is_split(screen, actions) if topic == "split" else _lacks_majority(screen, absences))
    ]
    return {"questions": dict(Counter(topic for topic, _ in questions)), "unexplained_questions": unexplained}


def _questions(screens: list[Record]) -> Iterator[tuple[str, Record]]:
    """Yield the topic and the first screen of each question."""
    for topic in ("pause", "split"):

        def asks(screen: Record, topic: str = topic) -> tuple[str, bool]:
            return screen["process"], any(TOPICS.get(each) == topic for each in screen["choices"])

        for (_, is_asked), group in itertools.groupby(screens, asks):
            if is_asked:
                yield topic, next(group)


def _faults(actions: list[Record]) -> Iterator[Absence]:
    for index, fault in enumerate(actions):
        if fault.get("is_fault"):
            repairs = (each for each in actions[index:] if each["action"] == "repair")
            repaired_at = next((each["at"] for each in repairs if each["name"] == fault["name"]), math.inf)
            yield Absence(fault["name"], fault["at"], repaired_at + AFTEREFFECT_S)
        elif fault["action"] == "kick":  # a spare member takes over the vote only after the removal
            yield Absence(fault["name"], fault["at"], fault["at"] + AFTEREFFECT_S)


def _openings(screens: list[Record]) -> Iterator[Absence]:
    """Yield the time from each program's start until it has been playing for a while."""
    for _, group in itertools.groupby(screens, itemgetter("process")):
        own = list(group)
        playing_at = next((each["at"] for each in own if each["view"] and not each["prompt"]), own[-1]["at"])
        yield Absence(own[0]["name"], own[0]["at"], playing_at + AFTEREFFECT_S)


def _lacks_majority(screen: Record, absences: list[Absence]) -> bool:
    """A pause needs a fault of the player's own, or faults of half of the laptops that would vote."""
    absent = {each.name for each in absences if each.since <= screen["at"] <= each.until}
    listed = {name for name, _ in screen["players"]}
    present = {name for name, is_connected in screen["players"] if is_connected} - absent - {PHONE_NAME}
    return screen["name"] in absent or len(absent & listed) >= len(present)


def _is_split(screen: Record, actions: list[Record]) -> bool:
    """A split needs a player who has chosen to continue alone in the same round."""
    earlier = actions[: bisect.bisect(actions, screen["at"], key=itemgetter("at"))]
    this_round = itertools.takewhile(lambda each: each["action"] != "recovered", reversed(earlier))
    return any(each["action"] == "continue alone" for each in this_round)
