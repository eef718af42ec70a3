"""`run_script`: lets a test crash, cut off and revive the players of a server script."""

import json
import os
import pickle
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from typing import Any

from failover.errors import Refused, UsageError
from failover.rooms.tryout import OWN_NETWORK_OPTIONS
from failover.rooms.tryout_folder import Tryout
from failover.testing.checkers import NoProgress
from failover.testing.tryout import player_program
from failover.testing.tryout.player_program import POLL_S, Status
from failover.testing.tryout.processes import NAMES, Process, Processes, write_line

REPORTED_LINES_MAX = 60
"""How much of each player's output an error includes."""


@contextmanager
def run_script(
    server: str | os.PathLike[str] | Sequence[str | os.PathLike[str]],
    *,
    players: int | None = None,
    timeout_s: float = 60.0,
    **options: Any,
) -> Iterator[ScriptGame]:
    """Run a server script's players as real processes on loopback, for the duration of a `with` block.

    The block starts once all players can reach the server. The saved games are in a temporary folder. Neither it
    nor a process outlives the block, even if the test is killed. An exception in the block gets a note with each
    player's prompt and output. As under `failover try`, a frozen script keeps the host role.

    Args:
        server: As for `share_hosting`. A script's path is relative to the working directory.
        players: How many players to start, up to 8. The default is three, or `max_players` if that is less.
        timeout_s: How long each wait may take before it raises `NoProgress`. After a cut, the players occasionally
            need up to 40 seconds to find their direct paths again.
        options: Further arguments for `share_hosting`, such as `version`. They must be picklable.
    """
    if fixed := sorted(options.keys() & {"name", "code", *OWN_NETWORK_OPTIONS}):
        raise UsageError(f"run_script chooses the names, the game and the network; remove {', '.join(fixed)}")
    if players is None:
        players = min(3, options.get("max_players", 3))
    with ExitStack() as cleanup:
        game = ScriptGame(pickle.dumps({"server": server, **options}), timeout_s, cleanup)
        try:
            game.add_players(players)
            yield game
        except BaseException as error:  # this includes `pytest.fail`, and Ctrl+C in a test that hangs
            if not isinstance(error, NoProgress):
                error.add_note(game._report())
            raise


class ScriptPlayer:
    """One player of a `ScriptGame`. The object stays the same when the player is revived."""

    def __init__(self, files: Tryout) -> None:
        self.name: str = files.name
        """Ada, Ben, Cyn and so on."""
        self._files = files
        self._process: Process | None = None
        self._last_status = Status()

    @property
    def address(self) -> tuple[str, int]:
        """Where this player's client reaches the server; see `Hosting.address`. A crash may change it."""
        return "127.0.0.1", self._status.port

    @property
    def player_id(self) -> str:
        """This player's `Hosting.player_id`, which is the `id` that the script sees."""
        return self._status.player_id

    @property
    def prompt(self) -> str:
        """The text of this player's `Hosting.prompt`, or "" if there is none."""
        return self._status.prompt

    @property
    def output(self) -> str:
        """This player's events so far, and everything that the script has printed on this player's computer."""
        return self._files.marker("log").read_text("utf-8", "replace")

    @property
    def _status(self) -> Status:
        if text := self._files.read("status"):
            self._last_status = Status(**json.loads(text))
        return self._last_status


class ScriptGame:
    """The game that `run_script` yields.

    A method that adds or removes a player returns once the game has settled. The connected players can then reach
    one server and are ready for the next failure, or the game is paused or split, and they have to choose.

    A wait raises `NoProgress` with each player's prompt and output if it times out, or if a player's process
    exits by itself. A rejected choice or kick raises `Refused`.
    """

    def __init__(self, options: bytes, timeout_s: float, cleanup: ExitStack) -> None:
        self.players: list[ScriptPlayer] = []
        """All players in the order in which they first joined, including those who are gone."""
        self.timeout_s: float = timeout_s
        """How long each wait may take."""
        self._cleanup = cleanup
        self._processes = Processes(timeout_s)
        self._options_path = self._processes.folder / "options.pickle"
        cleanup.callback(self._processes.close)
        self._options_path.write_bytes(options)

    def add_players(self, count: int = 1) -> list[ScriptPlayer]:
        """Let new players join, and return them."""
        names = NAMES[len(self.players) :]
        if not isinstance(count, int) or not 1 <= count <= len(names):
            raise UsageError(f"the number of new players must be from 1 to {len(names)}, got {count!r}")
        added = [ScriptPlayer(Tryout(self._processes.folder, name)) for name in names[:count]]
        self.players += added
        self.revive(*added)
        return added

    def crash_host(self) -> ScriptPlayer:
        """Crash the host, and return that player."""
        host = self.wait_for_host()
        self.crash(host)
        return host

    def crash(self, player: ScriptPlayer, *others: ScriptPlayer) -> None:
        """Kill these players' processes at once, and so any server that they run."""
        self._kill([player, *others])
        self._settle()

    def cut_off(self, player: ScriptPlayer, *others: ScriptPlayer) -> None:
        """Drop all datagrams to and from these players, whose processes keep running."""
        for each in (player, *others):
            each._files.mark(cut=True)
        self._settle()

    def revive(self, player: ScriptPlayer, *others: ScriptPlayer) -> None:
        """Restore these players' network, and restart those who have crashed or quit, with their saved games."""
        players = [player, *others]
        self._kill([each for each in players if each._status.is_closed])
        stopped = [each for each in players if each._process is None]
        order = [each.name for each in stopped]
        for each in players:
            each._files.mark(cut=False, expected=each in stopped)
        for each in stopped:
            self._start(each, order)
        self._settle()

    def kick(self, player: ScriptPlayer) -> None:
        """Let the first connected player remove this one."""
        owner = self.wait_until(self._online, "a connected player")[0]
        self._call(owner, f"kick {player.name}")
        self._settle()

    def choose(self, player: ScriptPlayer, name: str) -> None:
        """Wait until a player's prompt has the choice with this name, such as "alone" or "again", and make it."""
        if player._process is None:
            raise UsageError(f"{player.name} is not running, and so cannot choose; call revive first")
        self.wait_until(lambda: name in player._status.choices, f"{player.name} to have the choice {name!r}")
        self._call(player, f"choose {name}")

    def wait_for_host(self) -> ScriptPlayer:
        """Wait until every connected player can reach one server, and return the player who runs it."""
        return self.wait_until(self._find_host, "a server")

    def wait_for_prompt(self, player: ScriptPlayer, text: str) -> None:
        """Wait until a player's prompt contains this text. An empty string waits until there is no prompt."""
        if text:
            self.wait_until(lambda: text in player.prompt, f"{player.name}'s prompt to contain {text!r}")
        else:
            self.wait_until(lambda: not player.prompt, f"{player.name}'s prompt to disappear")

    def wait_until[T](self, condition: Callable[[], T | None], description: str = "the condition") -> T:
        """Call `condition` until it returns a true value, and return that."""
        deadline = time.monotonic() + self.timeout_s
        while not (value := condition()):
            for player in self.players:
                if player._process is not None and player._process.poll() is not None:
                    self._kill([player])  # so that only one wait fails
                    raise NoProgress(f"{player.name} exited during the wait for {description}\n{self._report()}")
            if time.monotonic() > deadline:
                raise NoProgress(f"waited {self.timeout_s:g} s for {description}\n{self._report()}")
            time.sleep(POLL_S)
        return value

    def _start(self, player: ScriptPlayer, order: list[str]) -> None:
        command = ["-P", player_program.__file__, str(self._options_path)]
        paths = [os.environ.get("PYTHONPATH"), *sys.path]  # pytest adds the project's folders to `sys.path`
        variables = {"PYTHONPATH": os.pathsep.join(str(each) for each in paths if each)}
        player._last_status = Status()
        with player._files.marker("log").open("ab") as log:
            player._process = self._processes.start(player._files, order, command, variables, log)
        self._cleanup.enter_context(player._process)
        self._cleanup.callback(self._processes.kill, player._process)

    def _kill(self, players: Sequence[ScriptPlayer]) -> None:
        self._processes.kill(*(each._process for each in players if each._process is not None))
        for player in players:
            player._process = None
            player._files.clear()

    def _call(self, player: ScriptPlayer, call: str) -> None:
        assert player._process is not None
        index = len(player._status.errors)
        write_line(player._process, call)
        self.wait_until(lambda: len(player._status.errors) > index, f"{player.name} to {call}")
        if error := player._status.errors[index]:
            raise Refused(f"{player.name} cannot {call}: {error}")

    def _online(self) -> list[ScriptPlayer]:
        running = [each for each in self.players if each._process is not None]
        return [each for each in running if not each._files.is_cut_off and not each._status.is_closed]

    def _find_host(self) -> ScriptPlayer | None:
        online = self._online()
        hosts = {each._status.host for each in online}
        return next((each for each in online if hosts == {each.name}), None)

    def _settle(self) -> None:
        self.wait_until(self._is_settled, "the connected players to reach one server")

    def _is_settled(self) -> bool:
        running = [each for each in self.players if each._process is not None and not each._status.is_closed]
        if any(each._status.is_cut_off != each._files.is_cut_off or not each.player_id for each in running):
            return False
        names = {each.name for each in self._online()}
        statuses = [each._status for each in self._online()]
        if any("rejoin" in each.choices for each in statuses):
            return True
        if any(set(each.connected) != names for each in statuses):
            return False
        if all("alone" in each.choices for each in statuses):
            return True
        is_safe = all(each.survives_crash for each in statuses) or len(names) < 2
        is_redundant = all(each.failures_survived for each in statuses) or len(names) < 3
        return is_safe and is_redundant and self._find_host() is not None

    def _report(self) -> str:
        lines = []
        for player in self.players:
            state = "not running" if player._process is None else player._status
            lines.append(f"--- {player.name}: {state}")
            lines += player.output.splitlines()[-REPORTED_LINES_MAX:]
        return "\n".join(lines)
