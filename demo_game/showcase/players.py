"""Manages the showcase's player processes: starts, kills, restarts and stops them, and follows their journals."""

import os
import subprocess
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, TextIO

import psutil

import failover
from demo_game.play import journal as records
from demo_game.showcase.figures import Departure
from demo_game.showcase.process_end import ask_to_end, game_command, game_environment, group_flags
from demo_game.showcase.verdict import Applied, Record, applied
from demo_game.table.machine import Hexhold
from demo_game.table.table import Phase, Table
from demo_game.terminal.board_text import NetworkRow

NAMES = ("Ada", "Björn", "Chloé", "Dmitri", "Eve", "Farid", "Grace", "Hana")
START_S_MAX = 45.0
"""Timeout in seconds for each of two steps: starting the first player, and starting the game.

The timeout is generous because a first run is slow. Python has to compile every module, and on Windows a virus
scanner also reads every module.
"""
_QUIT_S_MAX = 10.0
STOPPED_EARLY = "the showcase was stopped early"


class ShowcaseFailed(Exception):
    """The showcase cannot continue. The message gives the reason."""


class ShowcaseTimedOut(ShowcaseFailed):
    """A step took too long, although no player has exited."""


@dataclass(frozen=True, slots=True)
class Area:
    """The position and size of a player's window. A restarted player gets the same area again."""

    x: int
    y: int
    width: int
    height: int


@dataclass(frozen=True, slots=True)
class Speed:
    """The pace of the showcase's games.

    The defaults give fast games. A showcase with windows slows the games down, so that viewers can follow them.
    """

    pace_s: float = 0.05
    linger_s: float = 0.0
    """Pause before and after each game, in seconds."""
    rounds: int = 30


@dataclass(slots=True)
class _Process:
    """The state of one player's process. The same object is reused when the player restarts."""

    name: str
    arguments: list[str]
    report: Path
    errors: Path
    running: subprocess.Popen[bytes] | None = None
    is_gone: bool = False
    """Whether the showcase has killed this process, suspended it or asked it to quit."""
    is_frozen: bool = False
    lines: TextIO | None = None
    rest: str = ""
    """An incomplete last line of the journal, buffered until the rest is written."""
    applied_index: int = 0
    """Index of the last log entry that this player has applied since its process last started."""


def _resume(process: _Process) -> None:
    assert process.running is not None
    with suppress(psutil.NoSuchProcess):
        psutil.Process(process.running.pid).resume()
    process.is_frozen = process.is_gone = False


def _apply(machine: Hexhold, entry: Applied) -> None:
    """Apply a log entry from a player's journal to a local state machine, just as that player applied it."""
    epoch = failover.Epoch(failover.Generation(bytes(16)), failover.Term(entry.term))
    sender = failover.MemberId(bytes.fromhex(entry.sender)) if entry.sender else None
    context = failover.Context(failover.LogIndex(entry.index), epoch, sender, entry.at, machine.version)
    machine.apply(bytes.fromhex(entry.order), context)


@dataclass(slots=True)
class Players:
    """The showcase's player processes, and a local replica of the game that is rebuilt from their journals."""

    folder: Path
    count: int
    size: str
    deadline: float
    """The `time.monotonic` time by which the whole showcase must finish."""
    speed: Speed = field(default_factory=Speed)
    areas: tuple[Area, ...] = ()
    """The position and size of each player window. The other players run headless."""
    stop: threading.Event = field(default_factory=threading.Event)
    """Set this event to end the showcase early."""
    timeout_factor: int = 1
    """Factor by which the timeout of every `wait_for` call is multiplied, for slow computers."""
    polled_at: float = 0.0
    """The `time.perf_counter` time at which the latest poll of the journals began."""
    records: dict[str, list[Record]] = field(default_factory=dict)
    """The journal records read so far, by player name."""
    _machine: Hexhold = field(default_factory=Hexhold)
    """The showcase's own copy of the game. The log entries from the players' journals are applied to it."""
    index: int = 0
    """Index of the last log entry that was applied to the showcase's own copy of the game."""
    time_ms: int = 0
    _term: int = 0
    _digests: dict[int, dict[str, str]] = field(default_factory=dict)
    """The hashes of the game state that the players reported, by log index and then by player name."""
    _processes: dict[str, _Process] = field(default_factory=dict)
    _names: dict[str, str] = field(default_factory=dict)
    """Maps member IDs (in hex) to player names."""

    def start(self, show: Callable[[], None] = lambda: None) -> None:
        """Start the player that creates the game, wait for its ticket, and let the other players join."""
        options = ["--players", str(self.count), "--map", self.size, "--turn", "10"]
        self._start_player(NAMES[0], ["host", *options, "--rounds", str(self.speed.rounds)])
        founder = self.records[NAMES[0]]
        ticket = self.wait_for(
            lambda: next((r["ticket"] for r in founder if r["kind"] == "ticket"), None),
            START_S_MAX,
            "the first player did not create a game in time",
            show,
        )
        for name in NAMES[1 : self.count]:
            self._start_player(name, ["join", "-"], ticket)
            # Open the windows one at a time. Opening them all at once could overload the CPU and trigger an
            # unplanned host migration.
            if self.areas:
                timeout_message = f"{name}'s window did not open in time"
                self.wait_for(lambda name=name: self.applied_index(name) or None, 30.0, timeout_message, show)  # type: ignore[misc]

    def _start_player(self, name: str, arguments: list[str], ticket: str = "") -> None:
        data = self.folder / name
        data.mkdir()
        if ticket:
            (data / "ticket").write_text(ticket, encoding="utf-8")
            arguments = [arguments[0], f"@{data / 'ticket'}"]
        speed = ["--pace", str(self.speed.pace_s), "--linger", str(self.speed.linger_s)]
        pace = [*speed, "--heartbeat", "0.05", "--bind", "127.0.0.1", *self._display_arguments(name)]
        pace.append("--relay=")  # forbids any relay, even if FAILOVER_RELAY is set
        files = ["--data", str(data), "--report", str(data / "report"), "--log", str(data / "log")]
        whole = [*game_command(), *arguments, "--name", name, *pace, *files]
        self._processes[name] = _Process(name, whole, data / "report", data / "errors")
        self.records[name] = []
        self.spawn(name)

    def _display_arguments(self, name: str) -> list[str]:
        """Return the command-line arguments that give a player a window or run it headless."""
        if not self.has_window(name):
            return ["--headless"]
        area = self._areas_by_name[name]
        where = ["--size", f"{area.width}x{area.height}", "--place", f"{area.x},{area.y}"]
        arguments = ["--auto", "--no-sound", "--anim", "fast", *where, "--shots", str(self.shots(name))]
        if self._has_lone_board:
            arguments += ["--fitness", "1"]
        return arguments

    @property
    def _has_lone_board(self) -> bool:
        """Whether there is only one window, and enough other players to take turns as the host.

        A host's window closes or freezes just when there is a migration to watch. So the only window goes to the
        player that joins last, with the lowest fitness.
        """
        return len(self.areas) == 1 and self.count > 2

    @property
    def _areas_by_name(self) -> dict[str, Area]:
        first = self.count - 1 if self._has_lone_board else 0
        return dict(zip(NAMES[first:], self.areas, strict=False))

    def has_window(self, name: str) -> bool:
        """Return True if the player has a window."""
        return name in self._areas_by_name

    def shots(self, name: str) -> Path:
        """Return the folder that a player's window watches for screenshot requests."""
        return self.folder / name / "shots"

    def spawn(self, name: str) -> None:
        """Start a player's process, or restart it with its existing storage file."""
        process = self._processes[name]
        process.is_gone, process.applied_index = False, 0
        with process.errors.open("ab") as errors:
            process.running = subprocess.Popen(  # noqa: S603 - our own program
                process.arguments,
                stdin=subprocess.DEVNULL,
                stdout=errors,
                stderr=errors,
                env=game_environment(),
                creationflags=group_flags(),
            )

    def take_down(self, name: str, departure: Departure) -> float | None:
        """Ask a player's process to quit, kill it or suspend it, depending on `departure`.

        The player's watchdog keeps running. The watchdog is a separate process that reports a crash to the other
        members.

        Returns:
            The `time.perf_counter` time at which the player was taken down, or None if the request to quit could
            not be sent. On Windows, sending that request requires a console.
        """
        process = self._processes[name]
        assert process.running is not None
        at = time.perf_counter()
        match departure:
            case Departure.QUIT:
                if not ask_to_end(process.running):
                    return None
            case Departure.CRASH:
                process.running.kill()
                process.running.wait()
            case Departure.FREEZE:
                process.is_frozen = True
                psutil.Process(process.running.pid).suspend()
        process.is_gone = True
        return at

    def bring_back(self, name: str, departure: Departure, show: Callable[[], None]) -> None:
        """Bring back a player that `take_down` removed from the game.

        A suspended process is resumed. Otherwise, wait for the old process to exit and start a new one with the
        same storage file.
        """
        process = self._processes[name]
        assert process.running is not None
        if departure is Departure.FREEZE:
            _resume(process)
            return
        status = self.wait_for(process.running.poll, _QUIT_S_MAX, f"{name} did not quit in time", show)
        if departure is Departure.QUIT and status != 0:
            raise ShowcaseFailed(f"{name} was asked to quit, but exited with status {status} instead of 0")
        self.spawn(name)

    def end(self) -> None:
        """Ask all player processes to quit, and wait for them to exit.

        A process is killed if the request cannot be sent, or if it is still running after 10 seconds.
        """
        alive = [p for p in self._processes.values() if p.running and p.running.poll() is None]
        for process in alive:
            assert process.running is not None
            if process.is_frozen:
                _resume(process)
            if not ask_to_end(process.running):
                self.take_down(process.name, Departure.CRASH)
        deadline = time.monotonic() + _QUIT_S_MAX * self.timeout_factor
        for process in alive:
            assert process.running is not None
            try:
                process.running.wait(max(0.1, deadline - time.monotonic()))
            except subprocess.TimeoutExpired:
                process.running.kill()
                process.running.wait()

    def close(self) -> None:
        """Close the players' journals, because Windows cannot delete open files."""
        for process in self._processes.values():
            if process.lines is not None:
                process.lines.close()

    def failed_exits(self) -> list[tuple[str, str]]:
        """Return (name, description) for each player whose process did not exit cleanly.

        The description holds the exit status and the last line of output. Players that the showcase took down on
        purpose are left out.
        """
        ends = []
        for process in self._processes.values():
            code = process.running.poll() if process.running else None
            if not process.is_gone and code != 0:
                output_lines = process.errors.read_text(encoding="utf-8", errors="replace").strip().splitlines()
                ends.append((process.name, f"{code} ({output_lines[-1] if output_lines else 'no output'})"))
        return ends

    # --- reading the journals ------------------------------------------------------------

    def poll(self) -> None:
        """Read the new records from every journal, and update the showcase's own copy of the game."""
        self.polled_at = time.perf_counter()
        for process in self._processes.values():
            if process.lines is None and process.report.exists():
                process.lines = process.report.open(encoding="utf-8", errors="replace")
            if process.lines is not None:
                # Under Wine, a file that has grown keeps reporting end of file until the next seek.
                os.lseek(process.lines.fileno(), 0, os.SEEK_CUR)
                *whole, process.rest = (process.rest + process.lines.read()).split("\n")
                for record in records.parsed(whole):
                    self._add_record(process, record)

    def _add_record(self, process: _Process, record: dict[str, Any]) -> None:
        self.records[process.name].append(record)
        if record["kind"] == "player":
            self._names[record["member"]] = process.name
        elif record["kind"] == "applied":
            process.applied_index = record["index"]
            if record["digest"]:
                self._digests.setdefault(record["index"], {})[process.name] = record["digest"]
            self._replay(record)

    def _replay(self, record: Record) -> None:
        """Apply a log entry from a player's journal to the showcase's own copy of the game.

        The same entry appears in several journals, so entries that were already applied are ignored. Each journal
        lists its entries in order and without gaps, so the copy never misses an entry.
        """
        entry = applied(record)
        if entry.index <= self.index:
            return
        self.index, self._term, self.time_ms = entry.index, entry.term, int(entry.at * 1_000)
        _apply(self._machine, entry)

    @property
    def table(self) -> Table:
        """The current game state, as rebuilt from the players' journals."""
        return self._machine.view()

    def replay_agrees(self) -> bool:
        """Apply all log entries to a new state machine, and compare its state hashes with the players' hashes.

        Returns True if at least one hash was compared and all compared hashes match.
        """
        entries = {
            r["index"]: applied(r) for name in self.records for r in self.records[name] if r["kind"] == "applied"
        }
        machine, compared = Hexhold(), 0
        for index in sorted(entries):
            _apply(machine, entries[index])
            if index in self._digests:
                compared += 1
                if {machine.digest().hex()} != set(self._digests[index].values()):
                    return False
        return compared > 0

    def host(self) -> tuple[str, int] | None:
        """Return the current host's name and Raft term, or None if no running player is the host."""
        name = self._names.get(self.table.host.hex())
        return (name, self._term) if name and not self._processes[name].is_gone else None

    def network_rows(self) -> tuple[NetworkRow, ...]:
        """Return the rows for the display's network panel: the name and role of each player."""
        hosting = self.host()
        roles = [(p.name, "gone" if p.is_gone else "player") for p in self._processes.values()]
        return tuple(NetworkRow(n, "host" if hosting and hosting[0] == n else role) for n, role in roles)

    def digest(self) -> str:
        """Return a line that shows how many running players agree on the game state.

        For example, `9c1e77a0 on 3 of 3` means that all three players reported the state hash 9c1e77a0. The hashes
        are compared at the latest log index for which every running player has reported a hash.
        """
        living = [p.name for p in self._processes.values() if not p.is_gone]
        for index in sorted(self._digests)[-20:][::-1]:
            taken = [self._digests[index].get(name) for name in living]
            if None not in taken and taken:
                first = str(taken[0])
                return f"{first[:8]} on {taken.count(first)} of {len(living)}"
        return ""

    def playing(self) -> bool | None:
        """Return True if a game is in progress, and None otherwise.

        This method is a condition for `wait_for`, which keeps waiting only while the result is None.
        """
        return self.table.phase is Phase.PLAY or None

    def survives_crash(self) -> bool | None:
        """Return True if every player reports that the game would survive a crash, and None otherwise."""
        return all(map(records.survives_crash, self.records.values())) or None

    def applied_index(self, name: str) -> int:
        """Return the index of the last log entry that a player's current process applied."""
        return self._processes[name].applied_index

    # --- waiting -------------------------------------------------------------------------

    def wait_for[T](
        self, seen: Callable[[], T | None], at_most_s: float, or_else: str, show: Callable[[], None] = lambda: None
    ) -> T:
        """Poll the journals until the callback `seen` returns a value other than None, and return that value.

        `or_else` is the error message for a timeout.

        Raises:
            ShowcaseFailed: If the wait times out, a player exits unexpectedly or the showcase is stopped.
        """
        deadline = min(self.deadline, time.monotonic() + at_most_s * self.timeout_factor)
        while True:
            self.poll()
            show()
            if (value := seen()) is not None:
                return value
            if self.stop.is_set():
                raise ShowcaseFailed(STOPPED_EARLY)
            for name, code in self._died():
                raise ShowcaseFailed(f"{name} exited with status {code}")
            if time.monotonic() > deadline:
                raise ShowcaseTimedOut(or_else)
            time.sleep(0.05)

    def pause(self, seconds: float, show: Callable[[], None], kill_now: threading.Event | None = None) -> None:
        """Wait for the given number of seconds, while still polling the journals and updating the display.

        Returns early if the `kill_now` event is set.
        """
        until = time.monotonic() + seconds
        timeout_message = "the showcase exceeded its time limit"

        def is_over() -> bool | None:
            return time.monotonic() >= until or (kill_now is not None and kill_now.is_set()) or None

        self.wait_for(is_over, seconds + 1.0, timeout_message, show)

    def _died(self) -> list[tuple[str, str]]:
        present = [p for p in self._processes.values() if not p.is_gone]
        dead = {p.name for p in present if p.running and p.running.poll() is not None}
        return [(name, status) for name, status in self.failed_exits() if name in dead]
