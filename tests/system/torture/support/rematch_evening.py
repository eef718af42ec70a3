"""Extends an evening with the lobbies and rematches of a game that has a server script."""

import random
import time
from collections.abc import Callable, Sequence
from operator import itemgetter
from typing import Any

from tests.system.torture.programs.mine import MAX_PLAYERS
from tests.system.torture.support.evening import (
    END_FAULT_AFTER_S,
    FAULTS,
    LASTS_S,
    SPLITS_EVERY,
    Evening,
    has_played,
)
from tests.system.torture.support.intermissions import Intermissions, match_of, shows_result
from tests.system.torture.support.match_checks import Matches, shows_lobby
from tests.system.torture.support.people import Person, Record

SERIES_ROUND = 2
"""Of every `SPLITS_EVERY` rounds, this one is a series of matches, followed by a replacement in a lobby."""
REMATCHES_MAX = 2
"""How many requests for a rematch any other round can have."""
OWNER_SHARE = 0.25
FIRST_LOBBY_FAULTS = [each for each in FAULTS if each != "quit"]
"""Quitting the first lobby gives up the seat, as `leave` does."""


class RematchEvening(Evening):
    """The players react to every result and lobby, whatever the round is waiting for; see `Intermissions`."""

    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        rng = random.Random(f"choices {self._seed}")  # timing decides how many numbers this draws
        self._intermissions = Intermissions(rng, self._fault_s / LASTS_S[-1], self._note)

    # --- additions to the rounds ---

    def _count_matches(self, records: list[Record]) -> dict[str, Any]:
        kicked = {each.name for each in self._everyone if each.is_kicked}
        return Matches(sorted(records, key=itemgetter("at")), self._round_ends).count(kicked)

    def _play_first_round(self) -> None:
        self._play_series(missed=1 if self._has_long_script_faults else 0)
        super()._play_first_round()

    def _play_random_round(self, number: int, extra_actions: Sequence[str] = ()) -> None:
        if number % SPLITS_EVERY == SERIES_ROUND:
            self._play_series(missed=self._rng.choice([1, 2]))
            self._replace_in_lobby()
        else:
            rematches = ["rematch"] * self._rng.randint(0, REMATCHES_MAX)
            super()._play_random_round(number, [*extra_actions, *rematches])

    def _act(self, action: str) -> None:
        if action == "rematch":
            self._request_rematch()
        else:
            super()._act(action)

    def _target_of(self, action: str) -> Person:
        """Also aim at the owner, who starts the matches."""
        owners = [each for each in self._players if each.screen.get("is_owner") and each not in self._outages]
        prefers_owner = self._rng.random() < OWNER_SHARE
        if owners and prefers_owner:
            return owners[0]
        return super()._target_of(action)

    def _refresh(self) -> None:
        super()._refresh()
        for person in self._intermissions.step(self._players):
            if person not in self._outages:
                self._inject("quit", person, self._rng.choice(LASTS_S))

    # --- matches ---

    def _invite_first_guest(self, creator: Person) -> None:
        """Hold the first match back until a second player is waiting too, on a start screen."""
        self._intermissions.is_gathering = True
        self._wait(lambda: creator.screen.get("lobby") and self._code, "the first lobby")
        self._join()
        guest = self._players[-1]
        if self._has_long_script_faults:
            self._wait(lambda: _is_in_lobby(guest), "a guest in the first lobby")
            self._inject(self._rng.choice(FIRST_LOBBY_FAULTS), creator, self._rng.choice(LASTS_S))
        self._wait_with_help(lambda: not self._outages and _is_in_lobby(guest), "everyone in the first lobby")
        self._intermissions.is_gathering = False

    def _request_rematch(self) -> None:
        """Ask once, whatever else is going on, so that a fault can lose the request or interrupt the end."""
        if playing := [each for each in self._players if match_of(each) and each not in self._outages]:
            person = self._rng.choice(playing)
            self._note("rematch", person)
            person.type(f"rematch {match_of(person)}")

    def _play_series(self, missed: int) -> None:
        """One player lingers at a result while the next match runs, and one quits and misses some matches."""
        while len(self._players) < 3:
            if self._away:
                self._return()
            else:
                self._join()
            self._recover()
        lingerer, quitter = self._rng.sample(self._players, 2)
        self._intermissions.may_quit = False
        self._intermissions.lingering = {lingerer, quitter}
        self._intermissions.is_gathering = True  # a player who restarts during the next match skips the result
        match = self._end_match(self._players)
        self._wait_for_result([lingerer, quitter], match)
        self._intermissions.is_gathering = False
        self._note("choose quit", quitter)
        quitter.type("choose quit")
        self._depart("close", quitter)  # a start screen has no "quit" among its choices
        others = [each for each in self._players if each is not lingerer]
        self._wait_for_next_match(others, match)
        self._wait_for_result([lingerer], match)
        for _ in range(missed):
            self._wait_for_next_match(others, self._end_match(others))
        self._intermissions.lingering = set()
        self._intermissions.may_quit = True
        while self._away:
            self._return()
        self._recover()

    def _replace_in_lobby(self) -> None:
        if len(self._players) == MAX_PLAYERS:  # a full lobby would start by itself
            self._depart("leave")
            self._recover()
        self._intermissions.is_gathering = True
        self._intermissions.may_quit = False
        self._end_match(self._players, has_fault=False)
        self._wait_with_help(lambda: all(map(_is_in_lobby, self._players)), "everyone in the lobby")
        self._kick()
        self._wait_with_help(lambda: not any(each.is_kicked for each in self._players), "the kick in the lobby")
        self._join()
        newcomer = self._players[-1]
        self._wait_with_help(lambda: _is_in_lobby(newcomer) or match_of(newcomer), "the replacement")
        self._intermissions.is_gathering = False
        self._intermissions.may_quit = True
        self._play_round(self._rng.choices(self._faults, k=1))

    def _end_match(self, playing: list[Person], *, has_fault: bool = True) -> str:
        """End the running match just before a fault, and return its ID once a player has seen the result."""
        began = time.monotonic()
        match = match_of(playing[0])

        def has_ended() -> bool:
            if any(shows_result(screen, match) for each in playing for screen in each.since(began, "screen")):
                return not self._outages
            for person in playing:
                person.type(f"rematch {match}")
            self._sleep(0.2)
            return False

        self._note("rematch", playing[0])
        playing[0].type(f"rematch {match}")
        if has_fault:
            fault = self._rng.choice(self._faults)
            target = self._target_of(fault)
            self._sleep(self._rng.uniform(*END_FAULT_AFTER_S))
            self._inject(fault, target, self._rng.choice(LASTS_S))
        self._wait_with_help(has_ended, "the result")
        return match

    def _wait_for_result(self, people: list[Person], match: str) -> None:
        began = time.monotonic()

        def is_reading(person: Person) -> bool:
            return shows_result(person.screen, match) and person.screen["at"] > began

        self._wait_with_help(lambda: all(map(is_reading, people)), "the result to be on the screen")

    def _wait_for_next_match(self, people: list[Person], ended: str) -> None:
        began = time.monotonic()

        def is_playing(person: Person) -> bool:
            return match_of(person) not in (None, ended) and has_played(person, began)

        self._wait_with_help(lambda: all(map(is_playing, people)), "the next match")

    def _wait_with_help(self, condition: Callable[[], Any], what: str) -> None:
        def check() -> Any:
            self._help_players()
            return condition()

        self._wait(check, what)


def _is_in_lobby(person: Person) -> bool:
    return shows_lobby(person.screen)


def evening_class(workload: str) -> type[Evening]:
    return RematchEvening if workload == "script" else Evening
