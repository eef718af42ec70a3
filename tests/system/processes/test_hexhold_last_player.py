"""Hexhold on real processes continues down to its last player, and every crashed player gets their seat back."""

import math
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from demo_game.play import journal
from demo_game.showcase.figures import Departure
from demo_game.showcase.players import Players, Speed
from demo_game.showcase.verdict import judge
from demo_game.table.commands import Accepted, decode_reply_untrusted
from tests.support.instrumentation import Observer
from tests.support.tiers import long
from tests.support.waiting import wait_for

QUESTIONS = {"QuorumLost", "GenerationBegan", "GenerationMet", "Rejoined", "Stopped"}
"""The events that make Hexhold pause, ask or warn."""


class Match:
    """A game between headless players. Each of them restarts with the command line that first started it."""

    def __init__(self, players: Players, observer: Observer) -> None:
        self._players, self._observer = players, observer
        players.start()
        self._until(players.playing, "the game to start")
        self.running = list(players.records)
        self._seats = self._seating()
        self._game = players.table.game

    def _until(self, condition: Callable[[], object], what: str) -> None:
        def is_met() -> object:
            self._players.poll()
            return condition()

        wait_for(is_met, lambda: f"{what}: {self._observer.reports()}, {self._players.failed_exits()}")

    def _seating(self) -> list[tuple[str, bytes, int]]:
        return [(seat.name, seat.member, seat.colour) for seat in self._players.table.seats]

    def wait_until_protected(self) -> str:
        """Wait until the voters suit the running players and would survive a crash. Return the host's name."""
        count = len(self.running)
        host = self._observer.wait_for_host(voters=3 if count == 4 else count).name
        if count == 2:
            records = self._players.records
            self._until(lambda: all(journal.survives_crash(records[name]) for name in self.running), "watchdogs")
        return host

    def kill(self, name: str) -> None:
        self._players.take_down(name, Departure.CRASH)
        self.running.remove(name)

    def restart(self, *names: str) -> None:
        for name in names:
            self._players.spawn(name)
            self.running.append(name)

    def play(self) -> None:
        """Wait until each running player has had more requests accepted, and only the others count as away."""
        self._players.poll()
        read = {name: len(self._players.records[name]) for name in self.running}

        def accepted(name: str) -> int:
            replies = [
                each["reply"] for each in self._players.records[name][read[name] :] if each["kind"] == "answer"
            ]
            return sum(isinstance(decode_reply_untrusted(bytes.fromhex(each)), Accepted) for each in replies)

        def present() -> set[str]:
            return {seat.name for seat in self._players.table.seats if not seat.away_ms}

        self._until(lambda: min(map(accepted, self.running)) >= 5, f"requests from {self.running}")
        self._until(lambda: present() == set(self.running), f"only {self.running} to be present")

    def questions(self) -> list[tuple[str, str]]:
        """Return (player, event) for each event so far that would have interrupted a player."""
        self._players.poll()
        events = [(name, each.get("event")) for name, records in self._players.records.items() for each in records]
        return [each for each in events if each[1] in QUESTIONS]

    def check_history(self) -> None:
        """End the game, and check that nothing was lost or repeated and that the players kept their seats."""
        assert (self._players.table.game, self._seating()) == (self._game, self._seats)
        self._players.end()
        self._players.poll()
        verdict = judge(self._players.records)
        assert (verdict.lost, verdict.doubled) == (0, 0)
        assert verdict.digests_agree and verdict.orders_agree and self._players.replay_agrees()
        assert not self._players.failed_exits()


@pytest.fixture
def start(tmp_path: Path, observer: Observer, relaxed_timing: None) -> Iterator[Callable[[int], Match]]:
    with ExitStack() as stack:

        def start(count: int) -> Match:
            # The large map keeps the first match running. A rematch would drop the absent players.
            players = Players(tmp_path, count, "large", math.inf, Speed(pace_s=0.3, rounds=99), timeout_factor=2)
            stack.callback(players.close)
            stack.callback(players.end)
            return Match(players, observer)

        yield start


@pytest.mark.long
def test_five_players_are_killed_one_after_another_and_all_return(start):
    match = start(5)
    everyone = list(match.running)
    while len(match.running) > 1:
        host = match.wait_until_protected()
        guest = next(name for name in match.running if name != host)
        match.kill(guest if len(match.running) == 3 else host)
        match.play()
    (last,) = match.running
    match.kill(last)

    # Only the last player has every move, so the others would wait if they were first to return.
    match.restart(last)
    match.play()
    match.restart(*(name for name in everyone if name != last))
    match.play()
    match.wait_until_protected()
    assert match.questions() == []
    match.check_history()


@pytest.mark.parametrize("rounds", [1, *long(20)])
def test_two_players_are_killed_in_turn_and_return(start, rounds):
    match = start(2)
    for number in range(rounds):
        host = match.wait_until_protected()
        victim = next(name for name in match.running if name != host) if number % 2 else host
        match.kill(victim)
        match.play()
        match.restart(victim)
        match.play()
    assert match.questions() == []
    match.check_history()
