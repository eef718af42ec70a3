"""A wrapper around `failover.MemberThread` that never blocks the window's thread.

Opening, leaving and closing can take seconds, so they run in background threads. `Link.poll` collects their
results, along with replies to requests, member events and unreliable messages from other players.
"""

from __future__ import annotations

import secrets
import threading
import time
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any, TypeVar

import failover
from demo_game.play.home_folder import STORAGE, has_game, remove_game
from demo_game.play.host_function import server
from demo_game.play.network_text import CrashWarning
from demo_game.play.player import Player
from demo_game.play.recorder import GameRecorder
from demo_game.play.session import SessionConfig
from demo_game.replay.replay import Replay
from demo_game.table.agreement import Agreement
from demo_game.table.commands import Accepted, Chat, Command, Join, Leave, Reply
from demo_game.table.machine import Hexhold
from demo_game.table.table import Phase, Table
from demo_game.window.member.attack_queue import AttackQueue, NewDice
from demo_game.window.member.auto import play_seat
from demo_game.window.member.host_changes import HostChanges
from demo_game.window.member.host_crash import CRASH, crash
from demo_game.window.member.invitation import Invitation
from demo_game.window.member.opening_errors import opening_error
from demo_game.window.member.requests import Requests, automatic_command, one_line
from demo_game.window.member.status_poll import StatusPoll

T = TypeVar("T")

LATE_TICKET_S = 3_600.0
AUTO_RETRY_S = 1.0
"""Seconds between retries of a command that needs no player input, such as a request for a seat."""


class Link:
    """The window's connection to a game. A link opens, owns and closes one cluster member.

    Args:
        opening: The options for creating, joining or resuming the game.
        wake: A function that the link calls when `poll` has work to do. The call can come from any thread.
        setup_commands: Commands that set up the lobby of a newly created game.
        solo: True for a game against bots. Such a game starts automatically and creates no invites.
        dev: True to let other players crash this process while it is the host, for testing.
        after: Earlier links that are still closing. They may still be using the same storage file or port, so this
            link opens its member only after they have closed.
        clock: Returns the current time in seconds.
    """

    def __init__(
        self,
        opening: SessionConfig,
        wake: Callable[[], None],
        *,
        setup_commands: tuple[Command, ...] = (),
        solo: bool = False,
        dev: bool = False,
        after: tuple[Link, ...] = (),
        clock: Callable[[], float] = time.perf_counter,
    ) -> None:
        self.opening = opening
        self.error = ""
        """A one-line error if the member failed to open or stopped unexpectedly, or "" otherwise."""
        self.was_removed = False
        """True if another member removed this one from the cluster."""
        self.is_rejoining = False
        """True from when the member stops to join another copy of the game until it has that game's state."""
        self.is_closed = False
        self.host_changes = HostChanges()
        self._status_poll = StatusPoll()
        self._crash_warning = CrashWarning()
        self.toasts: list[str] = []
        """Messages that are waiting to be shown to the player. The window takes them from this list."""
        self.spectates = False
        """True if the player is a spectator, after being refused a seat or removed from a seat."""
        self.is_paused = False
        """True if the bots should pause. Ignored if the game has more than one human player."""
        self.solo, self._after = solo, after
        self._wake, self._dev, self._clock = wake, dev, clock
        self._setup_commands = setup_commands
        self._member: failover.MemberThread | None = None
        self._opening_member: failover.MemberThread | None = None
        self._player: Player | None = None
        self._secret = secrets.token_bytes(32)
        self._requests = Requests(opening.journal, wake)
        self._invitation = self._new_invitation()
        self._auto_sent_at, self._saved_game = -1e9, 0
        self._last_auto_command: Command | None = None
        self._mark: tuple[int, int, int, float] = (0, 0, 0, 0.0)
        self._last = Table()
        self._had_seat = False
        self._machine = self._new_machine()
        self._threads: list[threading.Thread] = []
        self._in_thread(self._open)

    # --- opening and closing ---

    def _new_machine(self) -> Hexhold:
        self.recorder, self._attacks = GameRecorder(), AttackQueue(self._wake)
        return Hexhold(self.recorder, self.opening.journal, self.agreement, self._attacks)

    def _in_thread(self, work: Callable[[], object]) -> None:
        thread = threading.Thread(target=work, name="hexhold link", daemon=True)
        self._threads.append(thread)
        thread.start()

    def _open(self) -> None:
        opening = self.opening
        for link in self._after:
            link.join(5.0)
        self._after = ()
        # Truncate the name, because the library limits member names to 64 bytes. The game stores the player's name
        # separately, and shows it in full.
        called = opening.name.encode()[:64].decode("utf-8", "ignore") or "player"
        options = {
            "storage": opening.data / STORAGE,
            "ticket": opening.ticket,
            "create": opening.create,
            "serve": server(opening.pace, lambda: self.is_paused),
            "name": called,
            "port": opening.port,
            "bind": opening.bind,
            "addresses": opening.addresses,
            "relay": opening.relay,
            "settings": opening.settings,
            "wake": self._wake,
        }
        is_new = not has_game(opening.data)
        try:
            opening.data.mkdir(parents=True, exist_ok=True)
            member = self._opening_member = failover.MemberThread(self._machine, options)
            if self.is_closed:
                self._in_thread(member.close)
            member.start()
        except Exception as error:  # catch every error, so that the menu can show it to the player
            was_unused = is_new and not isinstance(error, failover.StorageInUse)
            if was_unused or isinstance(error, failover.StorageMissing):
                # The member never joined a game. Delete its files, so that the next attempt can reuse the folder.
                remove_game(opening.data)
            self.error = opening_error(error)
        else:
            self._player = Player(member.id, opening.name, secret=self._secret)
            opening.journal.write("player", member=member.id.hex(), name=opening.name)
            self._member = member
            self.host_changes.me = member.id
            if opening.plays is not None:
                seat = replace(opening.plays(member.id), name=opening.name, secret=self._secret)
                self._toast_on_error(member.run(lambda inner: play_seat(inner, seat, opening.journal)))
        self._wake()

    @property
    def is_open(self) -> bool:
        """True if the member has started and has not been closed."""
        return self._member is not None and not self.is_closed

    def close(self) -> None:
        """Close the member in the background. Call `join` to wait until it has closed.

        The player keeps their seat. If this member is the host, it hands the role over to another member first.
        """
        if not self.is_closed:
            self.is_closed = True
            if self.opening.save_replay is not None and self.table.phase is Phase.PLAY:
                self._save(self.opening.save_replay)
            # If the member is still connecting, close it now instead of waiting for the attempt to finish, which
            # could take a long time.
            member = self._member or self._opening_member
            if member is not None:
                self._in_thread(member.close)

    def leave(self) -> None:
        """Give up the seat, leave the cluster and delete the local game data, all in the background."""
        member = self._member
        if member is None or self.is_closed:
            self.close()
            return
        if self.place >= 0:
            self.ask(Leave(), quiet=True)
        self.is_closed = True

        def work() -> None:
            # `leave` fails if this is the cluster's last member, or if the other members are unreachable. Ignore
            # the error and close the member anyway.
            with suppress(failover.FailoverError, TimeoutError):
                member.leave().result(timeout=8.0)
            member.close()
            remove_game(self.opening.data)

        self._in_thread(work)

    def join(self, at_most_s: float = 10.0) -> None:
        """Block until the background threads have finished or `at_most_s` seconds have passed."""
        deadline = time.monotonic() + at_most_s
        for thread in self._threads:
            thread.join(max(0.0, deadline - time.monotonic()))

    # --- current state ---

    @property
    def status(self) -> failover.Status | None:
        """The member's latest status, or None before the first status arrives."""
        return self._status_poll.status

    @property
    def crash_warning(self) -> str:
        """A warning if one crash would pause the game although three or more players are connected, or ""."""
        return self._crash_warning.text

    @property
    def agreement(self) -> Agreement:
        """The object that checks whether all members have the same game state, by comparing hashes."""
        return self._status_poll.agreement

    @property
    def table(self) -> Table:
        """The latest game state.

        The state is empty until the member has opened. While the member is reopening, this is the last known
        state.
        """
        if self._member is not None and isinstance(state := self._member.state, Table):
            self._last = state
        return self._last

    @property
    def is_known(self) -> bool:
        """True once this member has received the game state from the cluster."""
        return self.table.hosts > 0

    @property
    def me(self) -> bytes:
        """This member's ID, or `b""` if the member is not open."""
        return self._member.id if self._member is not None else b""

    @property
    def place(self) -> int:
        """The index of this player's seat, or -1 for a spectator."""
        return self.table.seat_of(self.me, 0) if self._member is not None else -1

    @property
    def is_host(self) -> bool:
        """True if this member is the host."""
        return self._member is not None and self._member.is_host

    @property
    def pending(self) -> Command | None:
        """The oldest command that the player sent and that is still awaiting a reply, or None."""
        return self._requests.pending

    @property
    def pending_s(self) -> float:
        """Seconds that the `pending` command has been waiting, or 0 if there is none."""
        return self._requests.pending_s

    def used_ms(self, now: float) -> int:
        """Return how many milliseconds of the current turn have passed, for display on the turn timer.

        The game state records the elapsed time only at intervals. This method adds the time that has passed
        locally since the latest recorded value arrived. While there is no host, the turn timer is paused and the
        result does not increase.
        """
        clock = self.table.clock
        key = (clock.epoch, clock.used_ms, clock.mark_ms)
        if key != self._mark[:3]:
            self._mark = (*key, now)
        runs = self.host_changes.quorum is None and (self.status is None or self.status.host is not None)
        if not runs:
            self._mark = (*self._mark[:3], now)
        return clock.used_ms + int((now - self._mark[3]) * 1_000)

    def battles(self) -> list[Table]:
        """Return the attacks made since the previous call, each as the game state after the attack."""
        return self._attacks.pop_attacks()

    def new_dice(self) -> list[NewDice]:
        """Return the reinforcements placed since the previous call."""
        return self._attacks.pop_new_dice()

    # --- requests ---

    def ask(self, command: Command, then: Callable[[Reply], None] | None = None, *, quiet: bool = False) -> None:
        """Send a command, and call `then` with the reply.

        If the command is refused, the reason is also shown to the player as a toast, unless `quiet` is True.
        """
        if self._member is None or self.is_closed:
            self.toasts.append("You are not at a table.")
            return
        self._requests.ask(self._member, command, then, quiet=quiet)

    def ready(self) -> Command:
        """Return the command that marks this player as ready.

        The random seed for the dice is built from one secret value per player. The command includes the hash of
        this player's secret value, so that the player cannot change the value later.
        """
        assert self._player is not None
        return self._player.ready(self.table)

    def sit_down(self) -> None:
        """Stop spectating, so that the next call to `poll` requests a seat for the player."""
        self.spectates = False
        self._auto_sent_at = -1e9

    def send_chat(self, text: str) -> None:
        """Send a chat message."""
        self.ask(Chat(text))

    @property
    def ticket(self) -> str:
        """The ticket with which other players can join, or "" if there is none."""
        return self._invitation.ticket

    @property
    def code(self) -> str:
        """The short code with which other players can join, or "" if there is none."""
        return self._invitation.code

    @property
    def code_error(self) -> str:
        """A one-line error message if no short code could be created, or "" otherwise."""
        return self._invitation.error

    def invite(self) -> None:
        """Ask this window's member to issue a new ticket and short code."""
        if self._member is not None and not self.is_closed:
            self._invitation.request(self._member, self.table)

    def late_ticket(self) -> Future[str] | None:
        """Request a single-use ticket, for example to add a witness.

        This method works even after the game has started.
        """
        if self._member is None or self.is_closed:
            return None
        return self._wake_when_done(self._member.invite(expires_s=LATE_TICKET_S))

    def loss(self) -> Future[failover.Loss] | None:
        """Request a report of the commands that would be lost by calling `continue_alone` now."""
        return (
            self._wake_when_done(self._member.loss()) if self._member is not None and not self.is_closed else None
        )

    def continue_alone(self) -> None:
        """Continue the game without a quorum, accepting any data loss. Warn the player before calling this."""
        if self._member is not None and not self.is_closed:
            self._toast_on_error(self._member.continue_alone(accept_loss=True))

    def rejoin(self) -> None:
        """End a split by giving up this copy of the game. Warn the player before calling this."""
        generation = self.host_changes.split.generation
        if self._member is not None and not self.is_closed and generation is not None:
            self._toast_on_error(self._member.rejoin(generation))

    def remove(self, member: failover.MemberId) -> None:
        """Permanently remove another member from the cluster."""
        if self._member is not None and not self.is_closed:
            self._toast_on_error(self._member.remove(member))

    def hand_over(self) -> None:
        """Transfer the host role to another member."""
        if self._member is not None and not self.is_closed:
            self._toast_on_error(self._member.hand_over())

    def crash_host(self) -> None:
        """Kill the current host's process.

        If the host is another member, send it a request to crash. It obeys only if it was started with `--dev`.
        """
        if self._member is not None and not self.is_closed:
            if self.is_host:
                crash()
            self._member.send_unreliable(CRASH, failover.MemberId(self.table.host))
            self.toasts.append("Crash request sent. It works only if the host runs with --dev.")

    def _wake_when_done(self, future: Future[T]) -> Future[T]:
        future.add_done_callback(lambda _: self._wake())
        return future

    def _toast_on_error(self, future: Future[Any]) -> None:
        def done(done: Future[Any]) -> None:
            error = done.exception() if not done.cancelled() else None
            if error is not None:
                self.toasts.append(one_line(error))
            self._wake()

        future.add_done_callback(done)

    # --- polling ---

    def poll(self) -> bool:
        """Process all new events, replies and messages, and return True if anything changed."""
        now = self._clock()
        if self._member is None or self.is_closed:
            return bool(self.error)
        changed = False
        # Read the game state first and the events second. The events then include every event that led to this
        # state, so they are all handled before the state is processed below.
        table = self.table
        for event in self._member.poll():
            self._on_event(event, now)
            changed = True
        if self._member is None:
            return True  # the member is being reopened
        self.is_rejoining &= not self.is_known
        self.host_changes.on_table(table, now)
        messages = self._requests.collect_replies()
        self.toasts += messages or []
        changed |= messages is not None
        changed |= self._status_poll.poll(self._member, self.host_changes, now, self._wake_when_done)
        changed |= self._invitation.poll(self._member, self.table, solo=self.solo)
        changed |= self._update_crash_warning(now)
        self._unreliable_messages(self._member, now)
        self._keep_replay(table)
        self._send_automatic_commands(now)
        return changed

    def _update_crash_warning(self, now: float) -> bool:
        before = self.crash_warning
        if self.status is not None and self._crash_warning.update(self.status, now):
            self.toasts.append(self.crash_warning)
        return self.crash_warning != before

    def _on_event(self, event: failover.Event, now: float) -> None:
        self.host_changes.on_event(event, self.table, now)
        notice = self.host_changes.split.on_event(event)
        if notice and not isinstance(event, failover.Stopped):  # the loading screen announces the reopening
            self.toasts.append(notice)
        match event:
            case failover.Stopped(error=failover.Superseded()):
                self._reopen()
            case failover.Stopped(error=error):
                self.was_removed = error is None
                self.error = "You were removed from the table." if error is None else one_line(error)
            case failover.MemberJoined(name=name, is_witness=True):
                self.toasts.append(
                    f"{name} joined as a witness. A two-player game now continues if one player crashes."
                )
            case failover.MemberDisconnected(member, name) if self._is_witness(member):
                # A disconnected player is marked as away on their seat, but a witness has no seat.
                self.toasts.append(f"{name} disconnected. A two-player game now pauses if one player crashes.")
            case failover.MemberLeft(name=name, was_removed=True):
                self.toasts.append(f"{name} was removed from the table. Existing tickets no longer work.")
            case _:
                pass

    def _is_witness(self, member: failover.MemberId) -> bool:
        members = self._member.members if self._member is not None else ()
        return any(each.id == member and each.is_witness for each in members)

    def _reopen(self) -> None:
        """Close and reopen the member, to rejoin a game that the other players continued without it."""
        member, self._member = self._member, None
        self.opening = replace(self.opening, create=False, ticket=None)
        self.host_changes, self._requests = HostChanges(), Requests(self.opening.journal, self._wake)
        self._status_poll, self.is_rejoining = StatusPoll(), True
        self._machine = self._new_machine()
        self._invitation, self._had_seat = (
            self._new_invitation(),
            False,
        )

        def work() -> None:
            if member is not None:
                member.close()
            self._open()

        self._in_thread(work)

    def _unreliable_messages(self, member: failover.MemberThread, now: float) -> None:
        """Handle the messages that other members sent with `send_unreliable`.

        A message contains either a hash of the sender's game state, or a request that the host crash for testing
        (`--dev`).
        """
        for message in member.poll_unreliable():
            if message.body == CRASH and self._dev and self.is_host:
                crash()
            self.agreement.receive_untrusted(message.sender, message.body, now)

    def _keep_replay(self, table: Table) -> None:
        """If the command line specifies a replay file, save the replay there when a game ends."""
        path = self.opening.save_replay
        if path is None or table.phase is not Phase.OVER or table.game == self._saved_game:
            return
        self._saved_game = table.game
        self._in_thread(lambda: self._save(path))

    def _save(self, path: Path) -> None:
        self._stored(lambda replay: replay.save(path))

    def _stored(self, store: Callable[[Replay], None]) -> None:
        replay = self.recorder.replay()
        try:
            if replay is not None:
                store(replay)
        except OSError as error:
            self.toasts.append(f"Could not save the replay: {one_line(error)}")

    def store_replay(self, store: Callable[[Replay], None]) -> None:
        """Call `store` with the current game's replay, in a background thread."""
        self._in_thread(lambda: self._stored(store))

    def _new_invitation(self) -> Invitation:
        opening = self.opening
        is_showcase = opening.plays is not None and opening.is_on_loopback
        return Invitation(opening.name, opening.journal, self._wake_when_done, has_code=not is_showcase)

    def _send_automatic_commands(self, now: float) -> None:
        """Send the commands that need no player input, such as setting up the lobby and taking a seat."""
        table = self.table
        if self._setup_commands and self.place >= 0:
            setup_commands, self._setup_commands = self._setup_commands, ()
            # Send the setup commands only in a new game, because a resumed game keeps its settings. `table.hosts`
            # increases every time a member becomes the host, including on resume. A value of 1 therefore means a
            # new game.
            for setup_command in setup_commands if table.hosts == 1 else ():
                self.ask(setup_command, quiet=True)
        command = None
        if self._player is not None and table.host and self.opening.plays is None:
            command = automatic_command(self._player, table, wants_seat=not self.spectates, solo=self.solo)
        if self._had_seat and self.place < 0 and table.phase is Phase.LOBBY:
            # The player was kicked, so do not request a seat again automatically.
            self.spectates, command = True, None
            self.toasts.append("You were removed from your seat and are now spectating.")
        self._had_seat = self.place >= 0
        self.spectates &= not self._had_seat
        if command is not None and (
            command != self._last_auto_command or now - self._auto_sent_at >= AUTO_RETRY_S
        ):
            self._auto_sent_at, self._last_auto_command = now, command
            self.ask(command, self._on_join_reply if isinstance(command, Join) else None, quiet=True)

    def _on_join_reply(self, reply: Reply) -> None:
        if not isinstance(reply, Accepted):
            self.spectates = True
            self.toasts.append(f"You are spectating: {reply.reason}.")
