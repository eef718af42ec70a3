"""Interactive play in a terminal. The `help` command prints the rest of this docstring.

Commands: ready, start, B3xC1 or b3 c1 (attack), end, say TEXT, bot hard, map small, turn 60, rounds 20, players 4,
kick NAME, sit (take a seat after a kick), surrender, rematch, code (show the code for joining),
alone (continue without missing players), wait (keep waiting for them),
rejoin (after a split, give up this game and join the other), quit
"""

import math
import sys
import threading
import time
from collections import deque
from contextlib import suppress

from rich.console import Console

import failover
from demo_game.client.client import Client
from demo_game.client.config import SessionConfig
from demo_game.client.error_text import one_line
from demo_game.client.host_changes import HostChange
from demo_game.client.split import split_text
from demo_game.play.host_change_text import OFFLINE, OTHER_IS_PAUSED, WHY_WAIT, awaited_players, undone_removals
from demo_game.play.network_text import IN_TERMINAL, code_reach
from demo_game.portability import stdin_is_terminal
from demo_game.table.commands import Back
from demo_game.table.table import Phase
from demo_game.terminal.board_text import Scene, render, top_line
from demo_game.terminal.session import TICK_S, run_client
from demo_game.terminal.typed_commands import parse_command

LINES_KEPT = 2
TYPED_MAX = 100
"""How many lines are read ahead of the game. A longer script waits in its pipe."""
BANNER_S = 6.0
BOARD_SIZE_MIN = 80, 20
_SAVE_CURSOR_AND_GO_HOME, _RESTORE_CURSOR = "\x1b7\x1b[H", "\x1b8"

HELP = __doc__.split("\n\n", 1)[1]
HOW_TO_REJOIN = "  Keep playing, or type  rejoin  to give up this game and join theirs."
HOW_TO_SIT = "  You are spectating. Type  sit  to take a seat again."


def play_in_terminal(config: SessionConfig) -> None:
    """Host or join a game and play it in the terminal until `quit`, end of input or a shutdown signal."""
    terminal = Terminal(Console(highlight=False))
    threading.Thread(target=terminal.read_input, name="hexhold input", daemon=True).start()
    run_client(config, terminal.step, terminal.notify)


def invitation_with(ticket: str) -> str:
    """Return the instructions that tell other players how to join with `ticket`.

    The instructions ask players to paste the ticket at a prompt, because a command-line argument would end up in
    their shell history.
    """
    return f"To join, your friends run  demo-game join  and paste this ticket:  {ticket}"


def code_lines(code: str, status: failover.Status, *, maps_port: bool) -> tuple[str, str]:
    """Return a line with the short code, and a line that explains where the code works."""
    where = "anywhere" if status.relay is not None and status.relay.is_connected else "on this network"
    reach = code_reach(status, IN_TERMINAL, maps_port=maps_port)
    return f"Players {where} can join with the code:  {code}", f"  {reach}"


class Terminal:
    """Shows a client's game as text, and passes typed commands to the client."""

    def __init__(self, console: Console) -> None:
        self._console = console
        self.typed: deque[str] = deque()
        """The lines that have been read but not handled yet."""
        self._messages: deque[str] = deque(maxlen=LINES_KEPT)
        self._status: list[str] = []
        self._shown: object = None
        self._announced: HostChange | None = None
        self._timer_due_at = math.inf
        """When to repaint the turn timer. This is infinite while the top line may have scrolled off the screen."""

    def read_input(self) -> None:
        """Read standard input until it ends, which counts as `quit`.

        The exception is input that is empty from the start, as in a service, in a container or under `nohup`.
        """
        is_interactive = stdin_is_terminal()
        with suppress(OSError):  # `nohup` makes standard input unreadable
            while line := sys.stdin.readline():
                is_interactive = True
                self.typed.append(line.removeprefix("\ufeff"))
                while len(self.typed) >= TYPED_MAX:
                    time.sleep(TICK_S)
        if is_interactive:
            self.typed.append("quit")

    def step(self, client: Client) -> bool:
        """Update the screen, and handle the next typed line if it is due. Return False if that line is `quit`."""
        self._update_screen(client)
        # Lines are handled one at a time, so that a script's commands take effect in order. Without a quorum, a
        # request stays in flight, but the player must still be able to type `alone`.
        is_due = client.is_idle or client.host_changes.interruption.is_paused
        if self.typed and self.typed[0].strip().lower() == "quit":
            return not is_due and client.pending is not None
        if self.typed and is_due:
            self._handle(client, self.typed.popleft())
        return True

    def notify(self, text: str) -> None:
        """Print a message, and keep it visible below the board on later redraws."""
        self._messages.append(text)
        self._print(text)

    # --- output ---

    def _print(self, text: str) -> None:
        self._console.print(text, markup=False, emoji=False, soft_wrap=True)
        self._timer_due_at = math.inf

    def _update_screen(self, client: Client) -> None:
        before, self._status = self._status, _status_lines(client)
        for line in self._status:
            if line not in before and line not in self._messages:
                self._print(line)
        # A notice about a lasting condition is shown among the status lines instead, for as long as it holds.
        self._messages = deque((each for each in self._messages if each not in self._status), LINES_KEPT)
        table, changes = client.table, client.host_changes
        change = changes.recent[-1] if changes.recent and not changes.is_pending else None
        if not client.is_known or client.is_rejoining or (client.config.solo and table.position is None):
            return  # there is nothing to show yet, or a solo game is about to start by itself
        # The turn timer is left out, because a redraw erases the line that the player is typing.
        visible = table.turn, table.step, table.options, table.seats, table.host, table.lines, change
        if visible != self._shown:
            is_new = change is not None and change is not self._announced
            self._shown, self._announced = visible, change
            self._draw(client, changes.announcement(changes.recent[-1], table).text if is_new else "")
        elif time.perf_counter() >= self._timer_due_at and table.enforced_limit_ms:
            self._repaint_timer(client)

    def _draw(self, client: Client, banner: str) -> None:
        console = self._console
        width, height = console.size
        below = [*self._messages, *self._status]
        height -= sum(1 + len(line) // width for text in below for line in text.splitlines()) + 2
        if console.is_terminal:
            console.clear()
        console.print(render(_scene(client, banner), *map(max, BOARD_SIZE_MIN, (width, height), strict=True)))
        for line in below:
            self._print(line)
        fits = width >= BOARD_SIZE_MIN[0] and height >= BOARD_SIZE_MIN[1]
        if fits and console.is_terminal and not (console.legacy_windows or console.is_dumb_terminal):
            self._timer_due_at = time.perf_counter() + (BANNER_S if banner else 1.0)

    def _repaint_timer(self, client: Client) -> None:
        console = self._console
        console.file.write(_SAVE_CURSOR_AND_GO_HOME)
        console.print(top_line(_scene(client, ""), console.width), end="", no_wrap=True)
        console.file.write(_RESTORE_CURSOR)
        console.file.flush()
        self._timer_due_at = time.perf_counter() + 1.0

    # --- input ---

    def _handle(self, client: Client, line: str) -> None:
        match line.lower().split():
            case ["help" | "?"]:
                self.notify(HELP)
            case ["alone"] | ["alone", "anyway"] as words:
                self._continue_alone(client, accept_loss="anyway" in words)
            case ["wait"]:
                client.keep_waiting()
            case ["rejoin"]:
                client.rejoin()
            case _ if client.host_changes.interruption.is_paused:
                self._status = []  # prints the reason for the pause again
            case ["code"] if client.code:
                self._status = []
            case ["code"]:
                client.invite()
            case ["sit"]:
                client.sit_down()
            case ["ready"]:
                client.ask(client.ready())
            case []:
                client.ask(Back(b""), quiet=True)
                self._shown = None
            case _:
                try:
                    client.ask(parse_command(line, client.table))
                except ValueError as error:
                    self.notify(str(error))

    def _continue_alone(self, client: Client, *, accept_loss: bool) -> None:
        """Continue without a quorum. If moves are known to be missing, ask the player to confirm first."""
        if (advice := client.host_changes.interruption.outage.advice) and not accept_loss:
            self.notify(f"{advice} To split the game instead, type  alone anyway")
            return
        try:
            lost = 0 if accept_loss else client.loss().result().entries
        except failover.FailoverError as error:
            self.notify(one_line(error))
            return
        if lost:
            self.notify(
                f"This computer is missing {lost} confirmed {'move' if lost == 1 else 'moves'}, which will be "
                "lost. To continue regardless, type  alone anyway"
            )
        else:
            client.continue_alone()


def _scene(client: Client, banner: str) -> Scene:
    table, now = client.table, time.perf_counter()
    now_ms = table.clock.mark_ms + client.used_ms(now) - table.clock.used_ms
    return Scene(table, now_ms, client.me, digest=client.agreement.summary_text(now), banner=banner, names=True)


def _status_lines(client: Client) -> list[str]:
    """Return the lines that stay below the board for as long as they apply."""
    lines, changes = [], client.host_changes
    is_lobby = client.table.phase is Phase.LOBBY
    ticket = client.lasting_ticket or (client.ticket if client.code_error else "")
    if ticket and is_lobby:
        lines.append(invitation_with(ticket))
    if client.code and client.status is not None:
        lines += code_lines(client.code, client.status, maps_port=client.config.map_port)
    elif client.code_error:
        lines.append(f"  Could not create a code. {client.code_error}")
    if client.was_kicked and is_lobby:
        lines.append(HOW_TO_SIT)
    if client.crash_warning:
        lines.append(f"Warning: {client.crash_warning}")
    if client.crash_note and is_lobby:
        lines.append(client.crash_note)
    status = changes.interruption
    if status.outage.problem:
        lines.append(f"  {status.outage}")
    elif (lost := changes.quorum) is not None:
        lines += _pause_lines(client, lost)
    if status.split:
        lines += [split_text(status), HOW_TO_REJOIN if status.can_rejoin else f"  {OTHER_IS_PAUSED}"]
        if removals := undone_removals(status.split[0].kicked):
            lines.append(f"  {removals}")
    return lines


def _pause_lines(client: Client, lost: failover.QuorumLost) -> list[str]:
    status = client.host_changes.interruption
    awaited = awaited_players(lost).format(*lost.missing)
    lines = [f"  Waiting for {awaited} to reconnect."]
    if status.outage.is_offline:
        lines = [f"  {OFFLINE}"]
    elif status.outage.why_no_countdown and client.is_caught_up:
        lines.append(f"  Play does not continue by itself, because {status.outage.why_no_countdown}.")
    if not client.is_caught_up:
        lines.append(f"  {WHY_WAIT}")
    if "wait" in status.offers:  # the number is fixed, because each new line would interrupt the player's typing
        lines.append(f"  Play continues within {client.config.continue_after_s:g} s, unless you type  wait")
    elif "alone" in status.offers:
        lines.append("  Keep waiting, or type  alone  to continue from this computer's copy of the game.")
    elif status.outage.advice:
        lines.append(f"  {status.outage.advice}")
    return lines
