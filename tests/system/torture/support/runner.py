"""Drives one run: five members under load go through alternating fault phases and recovery phases.

The test runs in real time, so two runs with the same seed differ in timing. The faults and their order are the
same.
"""

import heapq
import itertools
import json
import random
import shutil
import time
from collections import Counter
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

from tests.support.waiting import DEADLINE_S, TimedOut, wait_for
from tests.system.support.children import ChildFailed
from tests.system.torture.support import checks, histories
from tests.system.torture.support.checks import Verdict
from tests.system.torture.support.clocks import true_ns
from tests.system.torture.support.fault_schedule import (
    CUTS,
    FALSE_EXITS,
    Fault,
    Kind,
    generate_clock,
    generate_faults,
)
from tests.system.torture.support.planted import SHOWS_IN
from tests.system.torture.support.records import read_notes
from tests.system.torture.support.seats import OPEN_S, Seat, host_among
from tests.system.torture.support.testbed import Ground

MEMBERS = 5
STORM_S, CALM_S = 14.0, 3.0
LOOK_S = 0.02
COUNTED = (
    "storms",
    "lives",
    "kills",
    "pauses",
    "cuts",
    "fills",
    "replacements",
    "hand-overs asked",
    "false exits",
)
NEEDED = ("kills", "pauses", "cuts", "fills", "tenures", "operations", "exit notices")
"""Counts that must be nonzero for a run to pass."""


class NoProgress(Exception):
    """The cluster failed to make progress although all faults were cleared."""


class Torture:
    """One run of the torture test, optionally with the injected bug named by `planted`."""

    def __init__(
        self, seed: int, minutes: float, folder: Path, planted: str | None = None, storm_s: float = STORM_S
    ) -> None:
        self._seed, self._minutes, self._folder, self._storm_s = seed, minutes, folder, storm_s
        self._dice = random.Random(f"torture {seed}")
        self._planted = planted
        self._kinds = SHOWS_IN.get(planted or "", tuple(Kind))
        self._options = {"seed": seed, "planted": planted}
        self._verdict = Verdict()
        self._counts: Counter[str] = Counter(dict.fromkeys(COUNTED, 0))
        self._calm: list[tuple[int, int]] = []
        self._healed_s = 0.0
        self._log: list[dict[str, Any]] = []
        self._due: list[tuple[float, int, Callable[[], None]]] = []
        self._numbers = itertools.count()
        self._ground: Ground
        self._seats: list[Seat] = []

    def run(self) -> dict[str, Any]:
        """Run the test, check the results and return the report. The output files stay in the folder."""
        books: dict[str, Any] = {}
        with Ground(MEMBERS, self._folder) as self._ground:
            self._seats = [Seat(n, self._ground, self._folder, self._options) for n in range(MEMBERS)]
            try:
                self._open()
                until = time.monotonic() + 60 * self._minutes
                while not self._counts["storms"] or time.monotonic() < until - self._storm_s:
                    self._storm()
                    self._calm_down()
                books = self._end()
            except (NoProgress, ChildFailed) as error:
                self._verdict.count("no progress", [str(error)])
            finally:
                for seat in self._seats:
                    seat.kill()
                self._keep_evidence()
        return self._report(books)

    # --- phases ---

    def _open(self) -> None:
        """Create the cluster on the first seat, and join the other seats to it."""
        founder, *others = self._seats
        self._start(founder, create=True)
        founder.wait_until_open()
        self._until(lambda: founder.ask("status")["is_host"], "the first member is not the host", DEADLINE_S)
        ticket = founder.ask("invite", uses=len(others))["ticket"]
        for seat in others:
            self._start(seat, ticket=ticket)
            seat.wait_until_open()
        self._until(self._is_complete, "not all members are voters", DEADLINE_S)

    def _storm(self) -> None:
        """Run one fault phase: inject each fault on schedule, and undo it when its duration has passed."""
        began = time.monotonic()
        self._counts["storms"] += 1
        for stroke in generate_faults(self._dice, MEMBERS, self._storm_s, self._kinds):
            self._later(began + stroke.at_s, partial(self._strike, stroke))
        while self._due and self._due[0][0] < began + self._storm_s:
            for seat in self._seats:
                seat.is_open()
            time.sleep(min(LOOK_S, max(0.0, self._due[0][0] - time.monotonic())))
            while self._due and self._due[0][0] <= time.monotonic():
                heapq.heappop(self._due)[2]()
        self._due.clear()

    def _calm_down(self) -> None:
        """Run one recovery phase: clear all faults, require progress, wait, and sometimes replace a member."""
        self._note(what="heal")
        self._ground.heal()
        for seat in self._seats:
            seat.go_on()
        self._until(self._are_open, f"not all members are open: {[seat.failures for seat in self._seats]}", OPEN_S)
        self._demand_progress()
        since = true_ns()
        time.sleep(CALM_S)
        self._calm.append((since, true_ns()))
        is_due, seat = self._dice.random() < 0.5, self._dice.choice(self._seats)
        if not self._counts["replacements"]:
            # Killing the host of a healthy cluster guarantees that even a short run sees an exit notice.
            host = host_among(self._seats, true_ns())
            self._replace(seat if host is None else self._seats[host])
        elif is_due:
            self._replace(seat)

    def _demand_progress(self) -> None:
        """Require every member to get a request committed. Raises NoProgress on timeout."""
        began = time.monotonic()
        name = f"p{next(self._numbers)}"
        asked = [(seat, seat.child.send("probe", name=name)) for seat in self._seats if seat.child is not None]
        for seat, number in asked:
            assert seat.child is not None
            try:
                seat.child.wait(number, max(0.0, began + DEADLINE_S - time.monotonic()))
            except ChildFailed as error:
                raise NoProgress(f"{seat.name} could not commit a request after recovery: {error}") from None
        self._healed_s = max(self._healed_s, time.monotonic() - began)

    def _replace(self, seat: Seat) -> None:
        """Remove the seat's member permanently, and join a new member in its place."""
        self._note(what="replace", seat=seat.number)
        seat.kill()
        other = self._dice.choice([each for each in self._seats if each is not seat])
        other.ask("remove", member=seat.member)
        self._start(seat, ticket=other.ask("invite", uses=1)["ticket"])
        seat.wait_until_open()
        self._demand_progress()
        self._counts["replacements"] += 1

    def _end(self) -> dict[str, Any]:
        """Stop the clients, wait until all members have applied the same entries, and return their states."""
        asked = [(seat, seat.child.send("rest")) for seat in self._seats if seat.child is not None]
        for seat, number in asked:
            assert seat.child is not None
            seat.child.wait(number, DEADLINE_S)
        self._until(self._is_complete, "the members have not converged", DEADLINE_S)
        return {seat.name: json.loads(Path(seat.ask("dump")["path"]).read_text()) for seat in self._seats}

    # --- faults ---

    def _strike(self, stroke: Fault) -> None:
        host = host_among(self._seats, true_ns())
        down = [seat.number for seat in self._seats if not seat.is_running]
        struck = stroke.struck(host, down if stroke.kind in {Kind.KILL, Kind.PAUSE, *FALSE_EXITS} else ())
        self._note(what=stroke.kind.value, host=host, struck=struck, lasts_s=stroke.lasts_s)
        ends = time.monotonic() + stroke.lasts_s
        match stroke.kind:
            case Kind.KILL | Kind.KILL_ALL | Kind.PAUSE:
                for number in struck:
                    self._strike_process(self._seats[number], stroke.kind, ends)
            case Kind.FORK | Kind.EXEC | Kind.CLOSE_DESCRIPTORS:
                seat = self._seats[struck[0]]
                if seat.abandon(stroke.kind.name.lower()):
                    self._counts["false exits"] += 1
                    self._later(ends, partial(self._start_again, seat))
            case Kind.UNPLUG:
                self._ground.unplug(struck[0])
                self._later(ends, lambda: self._ground.plug_in(struck[0]))
            case Kind.FILL:
                for number in struck:
                    self._ground.fill(number)
                    self._later(ends, partial(self._ground.free, number))
                    self._counts["fills"] += 1
            case Kind.HAND_OVER:
                self._hand_over(self._seats[struck[0]])
            case _:
                cut = self._ground.cut(stroke.pairs(host))
                self._later(ends, lambda: self._ground.mend(cut))
        if stroke.kind in CUTS:
            self._counts["cuts"] += 1
            self._counts[f"cuts: {stroke.kind.value}"] += 1

    def _strike_process(self, seat: Seat, kind: Kind, ends: float) -> None:
        if kind is not Kind.PAUSE and seat.kill():
            self._counts["kills"] += 1
            self._later(ends, lambda: self._start_again(seat))
        elif kind is Kind.PAUSE and seat.pause():
            self._counts["pauses"] += 1
            name = seat.name
            self._later(ends, lambda: seat.go_on() if seat.name == name else None)

    def _hand_over(self, seat: Seat) -> None:
        """Ask a member to request a leadership transfer, without waiting for the result."""
        if seat.child is not None and seat.is_open():
            seat.child.send("hand_over")
            self._counts["hand-overs asked"] += 1

    def _start_again(self, seat: Seat) -> None:
        if seat.child is None:
            self._start(seat)

    def _start(self, seat: Seat, **options: Any) -> None:
        clock = generate_clock(self._dice)
        seat.start(clock, **options)
        self._counts["lives"] += 1
        self._note(what="start", name=seat.name, **clock)

    # --- helpers ---

    def _later(self, at: float, action: Callable[[], None]) -> None:
        heapq.heappush(self._due, (at, next(self._numbers), action))

    def _until(self, condition: Callable[[], bool], complaint: str, seconds: float) -> None:
        try:
            wait_for(condition, seconds=seconds)
        except TimedOut:
            raise NoProgress(f"{complaint} after {seconds:g} s") from None

    def _are_open(self) -> bool:
        """Restart any member that is down, perhaps because of a full disk, and return whether all are open."""
        for seat in self._seats:
            if not seat.is_open() and seat.child is None:
                self._start(seat)
        return all(seat.is_open() for seat in self._seats)

    def _is_complete(self) -> bool:
        """Return whether all members are voters and have the same applied index."""
        seen = [seat.ask("status") for seat in self._seats]
        voters = [sum(kind == "voter" for kind, _ in each["members"].values()) for each in seen]
        return set(voters) == {MEMBERS} and len({each["applied"] for each in seen}) == 1

    def _note(self, **values: Any) -> None:
        self._log.append({"at": true_ns(), **values})

    # --- results ---

    def _keep_evidence(self) -> None:
        """Save the log of injected faults and the members' storage files, for debugging."""
        with (self._folder / "strokes.jsonl").open("w", encoding="utf-8") as file:
            for each in self._log:
                file.write(json.dumps(each) + "\n")
        for number, disk in enumerate(self._ground.disks):
            shutil.copytree(disk, self._folder / f"storage-{number}", ignore=shutil.ignore_patterns("ballast"))

    def _report(self, books: dict[str, Any]) -> dict[str, Any]:
        rows = histories.join(self._folder)
        histories.write(rows, self._folder / "history.jsonl")
        verdict = self._verdict
        checks.judge(rows, books, self._folder, verdict)
        verdict.count("crashes", [failure for seat in self._seats for failure in seat.failures])
        tenures = checks.tenures_in(self._folder)
        felt = sum(
            note["kind"] == "trouble" and note["text"] != ""
            for path in self._folder.glob("*.news")
            for note in read_notes(path)
        )
        counts = dict(self._counts) | {"tenures": len(tenures), "operations": len(rows), "fills felt": felt}
        crashes = {note["term"] for path in self._folder.glob("*.crashes") for note in read_notes(path)}
        counts["exit notices"] = len(crashes)
        if self._planted is None:  # a run with an injected bug may use only a few kinds of fault
            verdict.count("not exercised", [f"no {name}" for name in NEEDED if not counts[name]])
        return {
            "seed": self._seed,
            "minutes": self._minutes,
            "violations": verdict.total,
            "lost": verdict.counts.get("lost", 0),
            "doubled": verdict.counts.get("doubled", 0),
            "two_hosts": verdict.counts.get("two hosts", 0),
            "found": verdict.violations,
            "by_kind": verdict.counts,
            **{name.replace(": ", "_").replace(" ", "_").replace("-", "_"): n for name, n in counts.items()},
            "acknowledged": sum(row["ok"] for row in rows),
            "unknown": sum(row["unknown"] for row in rows),
            "healed_within_s": round(self._healed_s, 3),
            "longest_gap_in_calm_s": round(checks.longest_gap_s(rows, self._calm), 3),
            "evidence": str(self._folder),
        }
