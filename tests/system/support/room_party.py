"""Runs the players of one room in real processes, and checks that no move is lost or repeated."""

import json
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import asdict, replace
from pathlib import Path
from typing import Any, Self

from failover import Timing
from failover.raft.policy.leader_policy import SILENT_VOTER_S
from tests.support.instrumentation import RELAXED
from tests.support.waiting import wait_for
from tests.system.support.children import Child

PROGRAM = "tests.system.programs.room_player"
TIMING = replace(RELAXED.timing, notice_s=0.0)
ROUTINE = {"confirmed", "PlayerChanged", "PhaseChanged", "HostMigrated"}
"""The kinds of journal records that neither warn a player nor ask for a decision."""


def _changed_fields(timing: Timing) -> dict[str, float]:
    """Return only the values that differ from the defaults, because an older library lacks some fields."""
    return dict(asdict(timing).items() - asdict(Timing()).items())


class Party(ExitStack):
    """The players of one room, by name. Leaving the `with` block kills them.

    Args:
        folder: Gets a subfolder for each player's saved rooms and journals.
        timing: The players' timing, or None for the default of rooms.
        launch: Starts a player's process, given the program and its options.
    """

    def __init__(
        self, folder: Path, timing: Timing | None = TIMING, launch: Callable[..., Child] = Child, **options: Any
    ) -> None:
        super().__init__()
        self._folder, self._launch = folder, launch
        self._options = {"timing": _changed_fields(timing) if timing else {}, **options}
        self._journals: list[Path] = []
        self._seats: dict[str, int | None] = {}
        self.running: dict[str, Child] = {}
        self.code = ""

    def __enter__(self) -> Self:
        return self

    def launch(self, name: str) -> None:
        """Start a player's process. The first creates the room, and all later ones use its original code."""
        folder, label = self._folder / name, f"{name}{len(self._journals)}"
        folder.mkdir(parents=True, exist_ok=True)
        self._journals.append(folder / f"{label}.journal")
        options = {"name": name, "label": label, "folder": str(folder), "code": self.code, **self._options}
        self.running[name] = self.enter_context(self._launch(PROGRAM, options))

    def join(self, *names: str) -> None:
        """Start the players one by one, and wait until each is in the room, in the same seat as before."""
        for name in names:
            self.launch(name)
            self.wait_until_seated(name)

    def wait_until_seated(self, name: str, *, keeps_code: bool = True) -> None:
        status = self.wait_until(name, lambda status: status["phase"] != "connecting" and status["code"])
        self.code = self.code or status["code"]
        if keeps_code:
            assert status["code"] == self.code, status
        assert status["seat"] == self._seats.setdefault(name, status["seat"])

    def start_match(self, *names: str) -> None:
        """Let these players join, and start the match."""
        self.join(*names)
        next(each for name, each in self.running.items() if self._seats[name] == 0).ask("start")
        for name in self.running:
            self.wait_until(name, lambda status: status["phase"] == "playing")

    def kill(self, name: str) -> None:
        self.running.pop(name).kill()

    def status(self, name: str) -> dict[str, Any]:
        return self.running[name].ask("status")

    def wait_until(self, name: str, condition: Callable[[dict[str, Any]], object]) -> dict[str, Any]:
        """Wait until a player's status meets the condition, and return that status."""
        return wait_for(lambda: condition(status := self.status(name)) and status, self._describe)

    def wait_until_crash_is_survived(self) -> None:
        """Wait until all running players see exactly each other, and report that a crash would be survived."""
        names = sorted(self.running)
        voters = len(names) if len(names) < 3 else 3 if len(names) < 5 else 5

        def is_ready(status: dict[str, Any]) -> bool:
            has_settled = len(status["voters"]) == voters and set(status["voters"]) <= set(names)
            return has_settled and status["connected"] == names and status["survives_crash"]

        wait_for(lambda: all(is_ready(self.status(name)) for name in names), self._describe)

    def pick(self, *, is_host: bool) -> str:
        """Return the name of the host, or of another player."""
        host = wait_for(lambda: [name for name in self.running if self.status(name)["is_host"]], self._describe)[0]
        return host if is_host else next(name for name in self.running if name != host)

    def move(self) -> None:
        """Let every running player who has a seat make a move."""
        for name in self._seated():
            self.running[name].ask("move")

    @contextmanager
    def playing(self) -> Iterator[None]:
        """Keep moves in flight during the block. Afterward, wait until those of the survivors are confirmed."""
        players = [self.running[name] for name in self._seated()]
        for player in players:
            player.ask("play")
        yield
        resting = [(player, player.send("rest")) for player in players if player.is_running()]
        for player, number in resting:
            player.wait(number)

    def kill_during_play(self, name: str) -> None:
        """Kill a player while moves are in flight, and check that the others play on."""
        with self.playing():
            self.kill(name)
        self.move()

    def kill_in_turn(self, rounds: int, path: str = "") -> None:
        """Kill the host, the other player and the host again, and so on. Each returns before the next kill.

        Six rounds kill each of two players in both roles. If `path` is given, each kill waits for a path of that
        kind between the players.
        """
        for number in range(rounds):
            self.wait_until_crash_is_survived()
            for name in self.running if path else ():
                self.wait_until(name, lambda status: set(status["paths"].values()) == {path})
            victim = self.pick(is_host=number % 3 != 1)
            self.kill_during_play(victim)
            self.join(victim)
            self.move()
        self.check_history()
        assert self.alarms() == []

    def check_stays_paused(self, *names: str) -> None:
        """Check that these players pause, and stay paused for longer than the host waits to demote a voter."""
        for name in names:
            self.wait_until(name, lambda status: status["is_paused"])
        before = [self.running[name].ask("words")["words"] for name in names]
        time.sleep(SILENT_VOTER_S)
        assert [self.running[name].ask("words")["words"] for name in names] == before
        for status in map(self.status, names):
            assert status["is_paused"] and not status["is_host"] and not status["survives_crash"]
            assert len(status["voters"]) == 2

    def check_resumes(self) -> None:
        """Check that all players can move again, and that they got no event but the pause and its end."""
        self.move()
        for name in self.running:
            self.wait_until(name, lambda status: not status["is_paused"])
        self.check_history()
        events, about_relay = (
            {"Paused", "Resumed"},
            {"warning", "ReachChanged"},
        )  # a broken link can cut it off too
        wait_for(lambda: {kind for _, kind, _ in self.alarms()} - about_relay == events, self._describe)

    def check_history(self) -> int:
        """Check that all running players see one history, with every confirmed move once. Return its length."""

        def shared() -> list[str] | None:
            first, *others = (player.ask("words")["words"] for player in self.running.values())
            return first if all(each == first for each in others) else None

        words = wait_for(shared, self._describe)
        for _, kind, value in self._records():
            if kind == "confirmed":
                position, word = value
                assert words[position : position + 1] == [word], f"the confirmed move {word} was lost"
        numbers = defaultdict(list)
        for label, number in (word.split(".") for word in words):
            numbers[label].append(int(number))
        for label, each in numbers.items():
            assert each == list(range(len(each))), f"a move of {label} was skipped or repeated"
        assert not list(self._folder.rglob("*.left-*")), "entries were discarded"
        return len(words)

    def alarms(self) -> list[tuple[str, str, str]]:
        """Return the process, the kind and the text of every warning and every event that is not routine."""
        return [record for record in self._records() if record[1] not in ROUTINE]

    def _seated(self) -> list[str]:
        return [name for name in self.running if self._seats[name] is not None]

    def _records(self) -> Iterator[tuple[str, str, Any]]:
        for path in filter(Path.exists, self._journals):
            for line in path.read_bytes().split(b"\n")[:-1]:  # the last line may be incomplete
                yield path.stem, *json.loads(line)

    def _describe(self) -> str:
        statuses = {name: self.status(name) | {"ticket": "..."} for name in self.running}
        return f"the players: {statuses}, with the alarms {self.alarms()}"
