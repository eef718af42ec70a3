"""`failover try`: runs several players of a game in one room. `failover.rooms.tryout` is the players' side."""

import os
import queue
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

import click
from click.core import ParameterSource

from failover.cli.tryout_terminal import CUT_KEY, Terminal, read_text
from failover.rooms.tryout import PHONE
from failover.rooms.tryout_folder import Tryout
from failover.testing.tryout.processes import NAMES, Process, Processes, write_line
from failover.util.portability import shutdown_signals

COLORS = ("cyan", "green", "magenta", "yellow", "bright_blue", "bright_red", "bright_cyan", "bright_green")
QUIET_S, HOLD_S = 0.03, 0.3
"""Output is printed once its player has been quiet for `QUIET_S`, so that the lines of a board stay together.

A steady stream, or a prompt without a newline, is printed after `HOLD_S`.
"""
HEAD_START_S = 2.0
"""How long the first player runs alone, unless its program asks for a room or exits before that."""
HOST_WAIT_S = 5.0
"""How long a key waits for a room that has just changed to have a host, and to be able to survive its crash."""


@click.command("try", context_settings={"allow_interspersed_args": False})
@click.option("--players", "-n", type=click.IntRange(1, len(NAMES)), default=3, show_default=True,
              help="The number of players, if the game holds that many.")  # fmt: skip
@click.option("--wait", "wait_s", type=click.FloatRange(1, 3600), default=20, show_default=True, metavar="SECONDS",
              help="How long a player waits for the others to open the room, such as from a menu.")  # fmt: skip
@click.option("-m", "is_module", is_flag=True, help="PROGRAM is a module, as in `python -m`.")
@click.option("--timeout-factor", default=1.0, hidden=True, help="Stretches the fixed limits, for tests.")
@click.argument("program")
@click.argument("arguments", nargs=-1, type=click.UNPROCESSED)
def try_(
    players: int, wait_s: float, is_module: bool, timeout_factor: float, program: str, arguments: tuple[str, ...]
) -> None:
    """Run several players of a Python game on this computer, in one room.

    PROGRAM runs once for each of Ada, Ben, Cyn and so on, and the argument NAME is replaced by the player's name.
    Whichever of `create_room`, `join_room`, `resume_room`, `open_room`, `share_hosting` and `open_hosting` it
    calls, it enters the same room under that name, and `start_screen` asks nothing. The call returns when all
    players are in the room.

    Press `k` to kill the host, and `r` to restart the players that were killed or have exited. After an edit,
    press `e` to restart everyone in the same game, or `n` for a new room. To send a line to a player's standard
    input, press the player's number, or `a` for all, and type the line. Further lines go to the same player, until
    you press Esc or enter an empty line. `q` or Ctrl+C quits. If the standard input is not a terminal, each line
    is one command, such as `k` or `2 ready`.

    To cut a player's network, press `c`, type the player's number or nothing for the host, and press Enter. The
    same keys with that number restore it, and `r` restores all. The cut drops the library's datagrams, which carry
    a server script's traffic too. It does not affect phones, a custom `transport`, or the game's own sockets.

    Press `i` for the host's tick rate, the size of the state, and the host's upload to all other players together.
    For a real-time game, that line also appears once for each host.

    In a game with guests, the players leave one seat free, and the call also waits until a phone has joined. Press
    `s` to start without a phone. With `--players`, the command neither leaves a seat nor waits.

    A breakpoint in the rules stops the room's clock, and the host keeps its role. To use `breakpoint()`, send the
    debugger's commands to that player, as in `1 p state` and `1 continue`.

    The room is saved in a temporary folder, which is deleted on exit. The players share the working directory, so
    a game's own files survive `k`, unlike on separate computers. Unless PROGRAM passes `relay`, `bind` or
    `addresses`, the room uses only loopback, and its code admits no other players. A fixed `port` is ignored.
    To test a late joiner, start the programs yourself.

    Example: failover try --players 4 play.py
    """
    if not is_module and not Path(program).exists():
        raise click.ClickException(f"cannot find {program}; name a Python file, as in: failover try play.py")
    for each in shutdown_signals():
        signal.signal(each, signal.default_int_handler)
    terminal = Terminal()
    command = ["-m", program, *arguments] if is_module else [program, *arguments]
    expects_phone = click.get_current_context().get_parameter_source("players") is ParameterSource.DEFAULT
    with suppress(KeyboardInterrupt), closing(Processes(wait_s)) as processes, terminal.single_keys():
        party = Party(command, NAMES[:players], timeout_factor, processes, terminal, expects_phone=expects_phone)
        sys.exit(party.run())


def _label(name: str) -> str:
    return click.style(f"{NAMES.index(name) + 1} {name} |", fg=COLORS[NAMES.index(name)])


@dataclass
class Run:
    """One process of a player."""

    player: Tryout
    process: Process
    writer: ThreadPoolExecutor = field(default_factory=lambda: ThreadPoolExecutor(1))
    """Writes the input, which would block the command if the program did not read it."""
    output: str = ""
    """The output that has not been printed yet."""
    held_since: float = 0.0
    received_at: float = 0.0
    has_shown_figures: bool = False


class Party:
    """Starts, kills and restarts the players. Other threads only queue calls, which `run` executes."""

    def __init__(
        self,
        command: list[str],
        names: Sequence[str],
        timeout_factor: float,
        processes: Processes,
        terminal: Terminal,
        *,
        expects_phone: bool,
    ) -> None:
        self._command, self._processes, self._terminal = command, processes, terminal
        self._names, self._timeout_factor = names, timeout_factor
        self._players: list[Tryout] = []
        self._expects_phone = expects_phone
        """Whether to keep a seat for a phone, if the game turns out to have guests."""
        self._phone = Tryout(processes.folder, PHONE)
        self._capacity = 0
        """How many of the command's players the room holds, or 0 until a player has asked for it."""
        self._running: dict[str, Run] = {}
        self._calls: queue.Queue[Callable[[], None]] = queue.Queue(64)  # the limit slows a flood of output
        self._keys: list[tuple[str, str]] = []
        self._has_input, self._has_failed = True, False

    def run(self) -> int:
        """Run until `q`, or until the players have exited and the input has ended. Return the exit status."""
        if not self._restart(is_new=True):
            return int(self._has_failed)
        threading.Thread(target=self._read_input, daemon=True).start()
        while self._running or self._has_input or self._keys:
            self._poll()
            self._fit_capacity()
            for run in self._running.values():
                if not run.has_shown_figures and run.player.marker("loop").exists():
                    self._show_figures(run)
            if self._keys:
                key, line = self._keys.pop(0)
                if key == "q":
                    return 0
                self._on_key(key, line)
            elif not self._has_input:  # a script could never press `s`
                self._phone.mark(expected=False)
        return int(self._has_failed)

    def _on_key(self, key: str, line: str) -> None:
        if key == CUT_KEY:
            self._toggle_cut(line.strip())
        elif key in self._terminal.prompts:
            self._terminal.print(self._terminal.prompts[key] + line)
            for name in self._running if key == "a" else [NAMES[int(key) - 1]]:
                if run := self._running.get(name):
                    run.writer.submit(write_line, run.process, line)
                else:
                    self._report(f"{name} is not running. Press r to restart.")
        elif key == "k":
            self._kill_host()
        elif key == "i":
            if not any(map(self._show_figures, self._running.values())):
                self._report("There are no figures yet. They need a match that has run for a few seconds.")
        elif key == "s" and self._phone.marker("expected").exists():
            self._phone.mark(expected=False)
        elif key == "r":
            self._revive()
        elif key in ("e", "n"):
            self._kill(*self._running.values())
            self._restart(is_new=key == "n")
        else:
            self._print_keys()

    def _print_keys(self) -> None:
        numbers = f"1-{len(self._players)}" if len(self._players) > 1 else "1"
        self._report("k: kill host  c: cut network  r: revive  e: restart all  n: new game")
        self._report(f"{numbers}, a: type  i: info  q: quit")

    def _show_figures(self, run: Run) -> bool:
        """Print a player's figures as the host, and return whether there are any."""
        if figures := run.player.read("figures"):
            self._report(f"{run.player.name} hosts: {figures}. Press i to update.")
            run.has_shown_figures = True
        return bool(figures)

    def _revive(self) -> None:
        cut_off = [each for each in self._players if each.is_cut_off]
        for player in cut_off:
            self._set_cut(player, is_cut=False)
        if len(self._running) < len(self._players):
            self._restart(is_new=False)
        elif not cut_off:
            self._report("All players are running. Press e to restart them.")

    def _restart(self, *, is_new: bool) -> bool:
        """Start the players who are not running. Return False if the program exited before it opened a room."""
        if is_new:
            folder = Path(tempfile.mkdtemp(dir=self._processes.folder))
            self._players, self._capacity = [Tryout(folder, name) for name in self._names], 0
            self._phone = Tryout(folder, PHONE)
            self._phone.mark(expected=self._expects_phone)
        absent = [each for each in self._players if each.name not in self._running]
        absent.sort(key=lambda each: not each.has_saved_room)  # the others can join only a room that is running
        order, first = [each.name for each in absent], absent[0]
        self._has_failed = False
        for player in absent:
            player.mark(expected=True)
        # One player goes ahead, so that a broken program prints only one traceback, and the capacity is known.
        self._start(first, order)
        self._wait_until(lambda: _read_number(first) or first.name not in self._running, HEAD_START_S)
        if first.name not in self._running:
            return False
        self._fit_capacity()
        absent = [each for each in absent if each in self._players]
        for player in absent[1:]:
            self._start(player, order)
        prompts = {str(number): f"to {each.name}> " for number, each in enumerate(self._players, 1)}
        self._terminal.prompts |= prompts | {"a": "to all> ", CUT_KEY: "cut or restore (Enter: the host)> "}
        self._report(f"Started {', '.join(each.name for each in absent)}{' in a new game' if is_new else ''}.")
        if is_new:
            self._print_keys()
        return True

    def _fit_capacity(self) -> None:
        """Drop the players for whom the game has no space, as soon as that is known."""
        first = None if self._capacity else next(filter(_read_number, self._players), None)
        if first is None:
            return
        seats = _read_number(first, "seats")
        phones = 1 if seats and self._expects_phone else 0
        self._capacity = seats - phones if phones else _read_number(first)
        if (minimum := _read_number(first, "minimum")) > len(self._players) + phones:
            self._report(f"A match needs {minimum} players or bots. For more players, pass --players {minimum}.")
        if phones:
            self._report(
                "One seat is left for a phone. The players wait until it has joined; press s to skip that."
            )
        else:
            self._phone.mark(expected=False)
        if 0 < self._capacity < len(self._players):
            if not phones:
                self._report(f"The game holds only {self._capacity} of the {len(self._players)} players.")
            for player in self._players[self._capacity :]:
                player.mark(expected=False)
                if player.name in self._running:
                    self._kill(self._running[player.name])
            del self._players[self._capacity :]

    def _start(self, player: Tryout, order: list[str]) -> None:
        command = [player.name if each == "NAME" else each for each in self._command]
        variables = {}
        if "SDL_VIDEO_WINDOW_POS" not in os.environ:  # pygame would center all windows on top of each other
            number = NAMES.index(player.name)
            variables["SDL_VIDEO_WINDOW_POS"] = f"{40 + 120 * number},{60 + 60 * number}"
        process = self._processes.start(player, order, command, variables, subprocess.PIPE)
        run = self._running[player.name] = Run(player, process)
        threading.Thread(target=self._watch, args=[run], daemon=True).start()

    def _find_host(self) -> Run | None:
        """Return the host of the players whose network works, or report that there is none."""

        def online() -> list[Run]:
            return [run for run in self._running.values() if not run.player.is_cut_off]

        def hosts() -> list[Run]:
            return [run for run in online() if run.player.marker("host").exists()]

        def is_settled() -> bool:
            is_safe = all(run.player.marker("safe").exists() for run in online())
            return not online() or (len(hosts()) == 1 and (is_safe or len(online()) == 1))

        self._wait_until(is_settled, HOST_WAIT_S)
        for run in hosts():
            return run
        self._report("No player is the host right now.")
        return None

    def _kill_host(self) -> None:
        if run := self._find_host():
            self._kill(run)
            self._report(f"Killed {run.player.name}, the host. Press r to revive.")

    def _toggle_cut(self, number: str) -> None:
        by_number = {str(NAMES.index(name) + 1): run for name, run in self._running.items()}
        if number and number not in by_number:
            self._report(f"No running player has the number {number}.")
        elif run := by_number.get(number) or self._find_host():
            self._set_cut(run.player, is_cut=not run.player.is_cut_off)

    def _set_cut(self, player: Tryout, *, is_cut: bool) -> None:
        player.mark(cut=is_cut)
        if is_cut:
            self._report(f"Cut {player.name}'s network. Press r to restore it.")
        else:
            self._report(f"Restored {player.name}'s network.")

    def _kill(self, *runs: Run) -> None:
        self._processes.kill(*(run.process for run in runs))
        for run in runs:
            self._forget(run)

    def _forget(self, run: Run) -> None:
        self._print_output(run, is_complete=True)
        del self._running[run.player.name]
        run.player.clear()
        assert run.process.stdin is not None
        run.writer.submit(run.process.stdin.close)
        run.writer.shutdown(wait=False)

    def _on_exit(self, run: Run) -> None:
        self._print_output(run, is_complete=True)
        if self._running.get(run.player.name) is run:
            self._forget(run)
            self._has_failed |= run.process.returncode != 0
            hint = " Press r to restart." if self._terminal.prompts and self._has_input else ""
            self._report(f"{run.player.name} exited with status {run.process.returncode}.{hint}")

    def _on_output(self, run: Run, text: str) -> None:
        run.received_at = time.monotonic()
        if not run.output:
            run.held_since = run.received_at
        run.output += text

    def _print_output(self, run: Run, *, is_complete: bool) -> None:
        *lines, run.output = run.output.split("\n")
        if is_complete and run.output:
            lines, run.output = [*lines, run.output], ""
        if lines:
            run.held_since = time.monotonic()
            label = _label(run.player.name)
            self._terminal.print(*(f"{label} {line}".rstrip() for line in lines))

    def _report(self, text: str) -> None:
        self._terminal.print(click.style(f"-- {text}", bold=True))

    def _poll(self) -> None:
        with suppress(queue.Empty):
            self._calls.get(timeout=QUIET_S)()
        for run in self._running.values():
            now = time.monotonic()
            is_due = now > run.held_since + HOLD_S
            if is_due or now > run.received_at + QUIET_S:
                self._print_output(run, is_complete=is_due and "\n" not in run.output and self._calls.empty())

    def _wait_until(self, condition: Callable[[], object], timeout_s: float) -> None:
        deadline = time.monotonic() + timeout_s * self._timeout_factor
        while not condition() and time.monotonic() < deadline:
            self._poll()

    def _on_input(self, text: str | None) -> None:
        self._has_input = text is not None
        self._keys += self._terminal.commands(text or "")

    # --- other threads ---

    def _read_input(self) -> None:
        for text in self._terminal.read():
            self._calls.put(partial(self._on_input, text))
        self._calls.put(partial(self._on_input, None))

    def _watch(self, run: Run) -> None:
        def read_output() -> None:
            assert run.process.stdout is not None
            with run.process.stdout as output:
                for text in read_text(output.read):
                    self._calls.put(partial(self._on_output, run, text))

        reader = threading.Thread(target=read_output, daemon=True)
        reader.start()
        run.process.wait()
        reader.join(2)  # a child of the program may keep the pipe open
        self._calls.put(partial(self._on_exit, run))


def _read_number(player: Tryout, kind: str = "capacity") -> int:
    """Return the number in a marker file, or 0 until the player's program has asked for a room."""
    return int(player.read(kind) or 0)
