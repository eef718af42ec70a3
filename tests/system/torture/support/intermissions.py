"""Decides what the people of an evening do between two matches: at a result, and in a lobby."""

import random
import time
from collections.abc import Callable
from dataclasses import dataclass

from tests.system.torture.programs.mine import find_result
from tests.system.torture.support.people import Person, Record

READING_S = (0.0, 0.0, 0.5, 2.0, 8.0)
"""How long a player reads a result. The longest time outlasts the start of the next match."""
GATHERING_S = (0.0, 0.5, 3.0)
"""How long the owner waits for the others in a lobby."""
QUIT_SHARE = 0.15
RETRY_S = 1.0


@dataclass
class Plan:
    """The button that a person is going to press."""

    situation: tuple[str, str]
    """The process, and the result or the lobby that it shows."""
    choice: str
    due_at: float
    is_repeated: bool = False


class Intermissions:
    """Presses the buttons after random delays, which `pace` multiplies. `note` logs an action."""

    def __init__(self, rng: random.Random, pace: float, note: Callable[[str, Person], None]) -> None:
        self.lingering: set[Person] = set()
        """These people leave their result on the screen."""
        self.is_gathering = False
        """While this is true, no owner starts a match."""
        self.may_quit = True
        self._rng = rng
        self._pace = pace
        self._note = note
        self._plans: dict[Person, Plan] = {}

    def step(self, players: list[Person]) -> list[Person]:
        """Press the buttons that are due, and return the people who have chosen to quit."""
        quitters = []
        for person in players:
            plan = self._update_plan(person)
            if plan is None or time.monotonic() < plan.due_at:
                continue
            if not plan.is_repeated:
                self._note(f"choose {plan.choice}", person)
            person.type(f"choose {plan.choice}")
            plan.due_at = time.monotonic() + RETRY_S
            plan.is_repeated = True
            if plan.choice == "quit":
                quitters.append(person)
        return quitters

    def _update_plan(self, person: Person) -> Plan | None:
        screen = person.screen
        if "again" in screen.get("choices", ()) and person not in self.lingering:
            situation = screen["process"], find_result(screen["prompt"]).text
            choice = "quit" if self.may_quit and self._rng.random() < QUIT_SHARE else "again"
            delays = READING_S
        elif "start" in screen.get("choices", ()) and not self.is_gathering:
            situation = screen["process"], "lobby"
            choice = "start"
            delays = GATHERING_S
        else:
            self._plans.pop(person, None)
            return None
        plan = self._plans.get(person)
        if plan is None or plan.situation != situation:
            due_at = time.monotonic() + self._pace * self._rng.choice(delays)
            plan = self._plans[person] = Plan(situation, choice, due_at)
        return plan


def match_of(person: Person) -> str | None:
    """Return the match that the person's client has last drawn."""
    return (person.screen.get("view") or {}).get("match")


def shows_result(screen: Record, match: str) -> bool:
    result = find_result(screen.get("prompt", ""))
    return result is not None and result.match == match
