"""`Client`: one player's connection to one game, without any user interface.

The member runs in its own thread, together with the `_serve` task. A front end calls `poll` whenever the client
wakes it, reads the properties, and calls the methods for the player's actions. None of them blocks.
"""

import logging
import time
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import suppress
from dataclasses import fields, replace
from typing import Any, NoReturn

import trio

import failover
from demo_game.client.attack_queue import AttackQueue
from demo_game.client.calls import Call, Calls
from demo_game.client.config import SessionConfig
from demo_game.client.error_text import one_line, opening_error, sentence
from demo_game.client.host_changes import HostChanges
from demo_game.client.host_crash import CRASH, crash
from demo_game.client.replay_saver import ReplaySaver
from demo_game.client.seat import SeatKeeper, new_order, send, send_order, table_of
from demo_game.client.split import JOINING, split_notice
from demo_game.play.home_folder import STORAGE, has_game, remove_game
from demo_game.play.host_change_text import OTHER_IS_PAUSED
from demo_game.play.host_function import server
from demo_game.play.network_text import CrashWarning
from demo_game.play.player import Player
from demo_game.table.agreement import BROADCAST_INTERVAL_S, Agreement
from demo_game.table.commands import Command, Kick, Leave, Refused, Reply
from demo_game.table.machine import Hexhold
from demo_game.table.table import Phase, Table

log = logging.getLogger("demo_game")


STATUS_S = 0.25
"""Seconds between status updates. They are four times as frequent while there is no host."""
INVITATION_POLL_S = 0.1
INVITE_USES = 64
"""How often a ticket or code can be used: enough for all players and spectators."""
LATE_TICKET_S = 3_600.0
LEAVE_TIMEOUT_S = 8.0
REMOVED = "You were removed from the table."


class Client:
    """Opens, owns and closes the player's member.

    Args:
        config: The options for creating, joining or resuming the game.
        wake: Called from any thread when `poll` has work to do.
        after: An earlier client that is still closing. It may be using the same storage file or port, so this
            client opens its member only after that one has closed.
        clock: Returns the current time in seconds.
    """

    def __init__(
        self,
        config: SessionConfig,
        wake: Callable[[], None],
        *,
        after: Client | None = None,
        clock: Callable[[], float] = time.perf_counter,
    ) -> None:
        self.config, self._wake, self._clock = config, wake, clock
        self.failure: BaseException | None = None
        """The error that prevented the member from opening or that stopped it, if any."""
        self.was_removed = False
        """True if another member removed this one from the cluster."""
        self.is_rejoining = False
        """True from when the member stops to join another copy of the game until it has that game's state."""
        self.is_caught_up = False
        """True once the member has applied everything that was committed before it opened or rejoined."""
        self.lasting_ticket = ""
        """See `SessionConfig.has_lasting_ticket`."""
        self.is_paused = False
        """Set this to pause the bots. It has no effect if the game has more than one human player."""
        self.notices: list[str] = []
        """Messages for the player, oldest first. The front end takes them from this list."""
        self.status: failover.Status | None = None
        """The member's latest status, or None before the first one arrives."""
        self.host_changes = HostChanges()
        self.agreement = Agreement()
        self.attacks = AttackQueue(wake)
        self.replays = ReplaySaver(config.save_replay, self._notify)
        self._calls = Calls(wake)
        self._crash_warning = CrashWarning()
        self._seat: SeatKeeper | None = None
        """None until the member has opened."""
        self._task: Future[None] | None = None
        self._sampled: tuple[float, failover.Status, failover.Outage] | None = None
        """The status that `poll` has yet to process, and when it was taken."""
        self._journaled = {"ticket": "", "code": ""}
        self._survives_crash = False
        """The value of `Status.survives_crash` that was last written to the journal."""
        self._is_giving_up = self._is_closing = self._is_discarded = False
        self._games_given_up = 0
        self._closed: Future[None] = Future()
        self._turn_mark: tuple[object, float] = (None, 0.0)
        options = {
            "storage": config.data / STORAGE,
            "ticket": config.ticket,
            "create": config.create,
            "serve": server(config.pace, lambda: self.is_paused),
            "name": config.member_name,
            "port": config.port,
            "bind": config.bind,
            "addresses": config.addresses,
            "relay": config.relay,
            "settings": config.settings,
            "fitness": lambda: config.fitness,
            "wake": wake,
        }
        self._member = failover.MemberThread(self._new_machine, options)
        self._predecessor = after._closed if after is not None else None
        self._after_predecessor(self._open)

    # --- opening and closing ---

    def _after_predecessor(self, function: Callable[[], None]) -> None:
        if self._predecessor is None:
            function()
        else:
            self._predecessor.add_done_callback(lambda _: function())

    def _new_machine(self) -> Hexhold:
        # The recording and the hashes of an abandoned copy of the game must not carry over.
        self.agreement = Agreement()
        self.replays.recorder.restored(Table())
        return Hexhold(self.replays.recorder, self.replays, self.config.journal, self.agreement, self.attacks)

    def _open(self) -> None:
        folder = self.config.data
        is_new, had_folder = not has_game(folder), folder.exists()

        def on_opened(opened: Future[None]) -> None:
            error = opened.exception()
            if error is None:
                self._seat = self._new_seat_keeper()
            else:
                was_unused = is_new and not isinstance(error, failover.StorageInUse)
                if was_unused or isinstance(error, failover.StorageMissing):
                    # The member never joined a game. Delete its files, so that the next attempt can start afresh.
                    remove_game(folder, keeps_folder=had_folder)
                self.was_removed = isinstance(error, failover.NotAdmitted) and "permanently removed" in str(error)
                self.failure = None if self._is_closing or self.was_removed else error
            self._wake()

        try:
            folder.mkdir(parents=True, exist_ok=True)
        except OSError as error:
            self.failure = error
            self._wake()
        else:
            self._member.start(wait=False).add_done_callback(on_opened)

    def _new_seat_keeper(self) -> SeatKeeper:
        config, me = self.config, self._member.id
        config.journal.write("player", member=me.hex(), name=config.name)
        self.host_changes.me = me
        player = replace(config.plays(me), name=config.name) if config.plays else Player(me, config.name)
        is_automatic = config.plays is not None
        return SeatKeeper(player, config.journal, is_automatic, config.solo, config.setup_commands, self._notify)

    def close(self) -> None:
        """Close the member in the background, even if it is still connecting. `wait_closed` waits for that.

        The player keeps their seat. If this member is the host, it hands the role over to another member first.
        """
        if not self._is_closing:
            self._is_closing = True
            self._close_member()

    def leave(self) -> None:
        """Give up the seat, leave the cluster and delete the local game data, all in the background."""
        if self._seat is None or self._is_closing:
            self.close()
            return
        self._seat.wants_seat = False
        self._is_closing = self._is_discarded = True

        async def leave(member: failover.Member) -> None:
            with trio.move_on_after(LEAVE_TIMEOUT_S):
                if self.place >= 0:
                    await send(member, Leave(), self.config.journal)
                await member.leave()

        # Leaving fails if this is the last member, or if the others are unreachable. Close the member anyway.
        self._member.run(leave).add_done_callback(lambda _: self._close_member())

    def _close_member(self) -> None:
        def finish() -> None:
            try:
                self.replays.close()
                if self._is_discarded:
                    remove_game(self.config.data)
            finally:
                self._closed.set_result(None)

        self._member.close(wait=False).add_done_callback(lambda _: self._after_predecessor(finish))

    def wait_closed(self, timeout: float | None = 10.0) -> None:
        """Block until this client and the ones before it have closed, or until the timeout."""
        with suppress(TimeoutError):
            self._closed.result(timeout)

    # --- current state ---

    @property
    def is_open(self) -> bool:
        """True if the member has opened and has not been closed."""
        return self._seat is not None and not self._is_closing

    @property
    def error(self) -> str:
        """One line that explains why the game has ended for this player, or "" while it is running."""
        if self.failure is None:
            return REMOVED if self.was_removed else ""
        return opening_error(self.failure) if self._seat is None else one_line(self.failure)

    pinned_table: Table | None = None
    """If set, `table` returns this until the next `poll`, although the member's thread keeps applying commands."""

    @property
    def table(self) -> Table:
        """The latest game state. It is empty until the member has opened."""
        if self.pinned_table is not None:
            return self.pinned_table
        return self._member.state if self._seat is not None else Table()

    @property
    def is_known(self) -> bool:
        """True once this member has received the game state from the cluster."""
        return self.table.hosts > 0

    @property
    def is_idle(self) -> bool:
        """True if the member has caught up, no call is in flight, and no automatic command is due.

        A front end that reads commands from a script waits for this before it sends the next one.
        """
        if self._seat is None or not self.is_caught_up or self.is_rejoining or self._is_giving_up:
            return False
        return not self._calls and (self._seat.is_automatic or self._seat.next_command(self.table) is None)

    @property
    def me(self) -> bytes:
        """This member's ID, or `b""` until the member has opened."""
        return self._seat.player.member if self._seat is not None else b""

    @property
    def place(self) -> int:
        """The index of this player's seat, or -1 for a spectator."""
        return self.table.seat_of(self.me, 0) if self._seat is not None else -1

    @property
    def was_kicked(self) -> bool:
        """True from when the player loses their seat until they call `sit_down`."""
        return self._seat is not None and not self._seat.wants_seat

    @property
    def is_host(self) -> bool:
        """True if this member is the host."""
        return self._seat is not None and self._member.is_host

    @property
    def crash_warning(self) -> str:
        """A warning if losing one computer would pause a game of three or more connected players, or ""."""
        return self._crash_warning.text

    @property
    def crash_note(self) -> str:
        """A note on what the game survives if it depends on exactly two computers, or ""."""
        return self._crash_warning.note

    @property
    def pending(self) -> Command | None:
        """The oldest command that the player sent and that is still awaiting a reply, or None."""
        call = self._calls.oldest_command
        return call.command if call is not None else None

    @property
    def pending_s(self) -> float:
        """Seconds that the `pending` command has been waiting, or 0 if there is none."""
        call = self._calls.oldest_command
        return time.monotonic() - call.started_at if call is not None else 0.0

    @property
    def ticket(self) -> str:
        """The ticket with which other players can join, or "" if there is none."""
        return self.lasting_ticket or self._invitation.ticket

    @property
    def code(self) -> str:
        """The short code with which other players can join, or "" if there is none."""
        return self._invitation.code

    @property
    def code_error(self) -> str:
        """A one-line error message if no short code could be created, or "" otherwise."""
        problem = self._invitation.problem
        return sentence(problem) if problem else ""

    @property
    def _invitation(self) -> failover.Invitation:
        invitation = self._member.invitation if self._seat is not None else None
        return invitation or failover.Invitation("", "", "")

    def used_ms(self, now: float) -> int:
        """Return how many milliseconds of the current turn have passed, for display on the turn timer.

        The game state records the elapsed time only at intervals. This method adds the time that has passed
        locally since the latest recorded value arrived. While there is no host, the turn timer is paused and the
        result does not increase.
        """
        clock = self.table.clock
        key = (clock.epoch, clock.used_ms, clock.mark_ms)
        runs = not self.host_changes.interruption.is_paused and (
            self.status is None or self.status.host is not None
        )
        if key != self._turn_mark[0] or not runs:
            self._turn_mark = key, now
        return clock.used_ms + int((now - self._turn_mark[1]) * 1_000)

    # --- the player's actions; call these only once the client is open ---

    def ask(self, command: Command, then: Callable[[Reply], None] | None = None, *, quiet: bool = False) -> None:
        """Send a command, and call `then` with the reply. Unless `quiet` is set, a failure becomes a notice."""

        def on_reply(reply: Reply) -> None:
            if then is not None:
                then(reply)
            if isinstance(reply, Refused) and not quiet:
                self._notify(sentence(reply.reason))

        if self.is_rejoining or self._is_giving_up:  # the command would wait, and then run in the other game
            on_reply(Refused("you are joining the other game"))
            return
        order = new_order(command)
        key = self._member.new_key()
        games_given_up = self._games_given_up

        def on_error(error: Exception) -> None:
            has_stopped = isinstance(error, failover.Closed | failover.OutcomeUnknown)
            if has_stopped and not self.error and self._games_given_up == games_given_up:
                attempt()  # the member is returning to the same game
            elif not quiet:
                self._report(error)

        def attempt() -> None:
            future = self._member.run(lambda member: send_order(member, order, self.config.journal, key))
            self._calls.add(Call(future, on_reply, on_error, None if quiet else command))

        attempt()

    def ready(self) -> Command:
        """Return the command that marks this player as ready.

        The random seed for the dice is built from one secret value per player. The command includes the hash of
        this player's secret value, so that the player cannot change the value later.
        """
        assert self._seat is not None
        return self._seat.player.ready(self.table)

    def sit_down(self) -> None:
        """Take the next free seat again, after being kicked."""
        assert self._seat is not None
        self._seat.wants_seat = True

    def invite(self) -> None:
        """Open a new short code and ticket. This also works during a game, for spectators."""
        self._track(self._member.short_code(uses=INVITE_USES, listed=self._title(self.table)))

    def late_ticket(self) -> Future[str]:
        """Request a single-use ticket, for example to add a witness. This also works during a game."""
        return self._wake_when_done(self._member.invite(expires_s=LATE_TICKET_S))

    def loss(self) -> Future[failover.Loss]:
        """Request a report of the commands that would be lost by calling `continue_alone` now."""
        return self._wake_when_done(self._member.loss())

    def continue_alone(self) -> None:
        """Continue the game without a quorum, accepting any data loss. Warn the player before calling this."""
        self._track(self._member.continue_alone(accept_loss=True))

    def keep_waiting(self) -> None:
        """Wait for the missing players, and cancel any countdown."""

        async def cancel_countdown(member: failover.Member) -> None:
            self._watch_outages(member).keep_waiting()

        self.host_changes.chose_to_wait = True
        self._track(self._member.run(cancel_countdown))

    def rejoin(self) -> None:
        """End a split by giving up this copy of the game. Warn the player before calling this."""

        def on_error(error: Exception) -> None:
            self._is_giving_up = False
            self._report(error)

        if (generation := self.host_changes.interruption.other_generation) is None:
            self._notify("The game is not split, so there is no other game to join.")
        elif not self.host_changes.interruption.can_rejoin:
            self._notify(OTHER_IS_PAUSED)
        else:
            self._is_giving_up = True
            self._games_given_up += 1
            self._calls.add(Call(self._member.rejoin(generation), lambda _: None, on_error))

    def remove(self, member: failover.MemberId) -> None:
        """Permanently remove another member from the cluster. If this player may, also give its seat to a bot."""
        if (place := self.table.seat_of(member, 0)) >= 0:
            self.ask(Kick(self.table.seats[place].colour), quiet=True)
        self._track(self._member.remove(member))

    def crash_host(self) -> None:
        """Kill the current host's process.

        If the host is another member, send it a request to crash. It obeys only if it was started with `--dev`.
        """
        if self.is_host:
            crash()
        self._member.send_unreliable(CRASH, failover.MemberId(self.table.host))
        self._notify("Crash request sent. It works only if the host runs with --dev.")

    def _track(self, future: Future[Any]) -> None:
        self._calls.add(Call(future, lambda _: None, self._report))

    def _wake_when_done[T](self, future: Future[T]) -> Future[T]:
        future.add_done_callback(lambda _: self._wake())
        return future

    def _report(self, error: Exception) -> None:
        self._notify(one_line(error))

    def _notify(self, notice: str) -> None:
        if notice:
            log.info("%s", notice)
            self.notices.append(notice)
            self._wake()

    # --- the front end's thread ---

    def poll(self) -> bool:
        """Process all new events and replies, and return True if there were any, or if there is an `error`."""
        self.pinned_table = None
        if not self.is_open or self.error:
            return bool(self.error)
        now = self._clock()
        # Read the events last. They then include every event that led to this state or that ended the task.
        table, has_task_ended = self.table, self._task is None or self._task.done()
        events = self._member.poll()
        for event in events:
            self._on_event(event, now)
        if has_task_ended and not self.error:
            self._start_task()
        if not self.is_rejoining:
            self.host_changes.on_table(table, now)
        self._update_status(now)
        for kind, value in (("ticket", self.ticket), ("code", self.code)):
            if value and value != self._journaled[kind]:
                self._journaled[kind] = value
                self.config.journal.write(kind, **{kind: value})
        return self._calls.finish() or bool(events)

    def _start_task(self) -> None:
        """Start `_serve`, at first and after each rejoin. An unexpected error in the last run is raised here."""
        if self._task is not None:
            with suppress(failover.Closed, failover.OutcomeUnknown):
                self._task.result()
        self._task = self._wake_when_done(self._member.run(self._serve))

    def _on_event(self, event: failover.Event, now: float) -> None:
        log.info("%s", event)
        values = {each.name: str(getattr(event, each.name)) for each in fields(event)}
        self.config.journal.write("event", event=type(event).__name__, **values)
        notice = split_notice(self.host_changes.interruption, event)
        self.host_changes.on_event(event, self.table, now)
        if not (self.is_rejoining and notice == JOINING):  # the member also stops in order to abandon a rejoin
            self._notify(notice)
        match event:
            case failover.Stopped(error=failover.Superseded()):
                self.is_rejoining, self._is_giving_up = True, False
                self.host_changes, self.status = HostChanges(self.me), None
                self.lasting_ticket = ""  # the other copy of the game may not know it
            case failover.GenerationMet() if not self.host_changes.interruption.can_rejoin:
                self._is_giving_up = False  # the other side may have given up first
            case failover.Stopped(error=error):
                self.failure, self.was_removed = error, error is None
            case failover.GenerationBegan():
                self._notify("You are continuing alone. The other players can rejoin.")
            case failover.MemberJoined(name=name, is_witness=True):
                self._notify(f"{name} joined as a witness. A two-player game now survives the loss of a computer.")
            case failover.MemberDisconnected(member, name):
                # A disconnected player is marked as away on their seat, but a witness has no seat.
                if any(each.id == member and each.is_witness for each in self._member.members):
                    self._notify(f"{name} disconnected. A two-player game now pauses if a computer is lost.")
            case failover.MemberLeft(member, name=name, was_removed=True) if member != self.me:
                self.lasting_ticket = ""
                self._notify(f"{name} was removed from the table. Existing tickets no longer work.")
            case _:
                pass

    def _update_status(self, now: float) -> None:
        sampled, self._sampled = self._sampled, None
        if sampled is not None:
            sampled_at, self.status, outage = sampled
            self.host_changes.on_outage(outage)
            self.host_changes.on_status(self.status, sampled_at, now)
            if self.status.survives_crash != self._survives_crash:
                self._survives_crash = self.status.survives_crash
                self.config.journal.write("protection", survives_crash=self._survives_crash)
        if self.status is not None:
            # A member's link stays up for seconds after a crash, so other evidence of a disconnect counts too.
            gone: set[bytes] = {each.id for each in self._member.members if not each.is_connected}
            self.status = _with_disconnected(self.status, gone | self.host_changes.failed_hosts(now))
        if self.status is not None and self._crash_warning.update(self.status, now):
            self._notify(self.crash_warning)

    # --- the member's thread ---

    async def _serve(self, member: failover.Member) -> None:
        assert self._seat is not None
        self.is_caught_up = False
        try:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(self._sample_status, member)
                nursery.start_soon(self._broadcast_digests, member)
                nursery.start_soon(self._receive_unreliable, member)
                await member.read_barrier()  # a returning player must not act on an outdated game state
                self.is_caught_up = True
                await self._open_lasting_ticket(member)
                nursery.start_soon(self._keep_invitation, member)
                self._wake()
                await self._seat.run(member)
        except* failover.Closed, failover.OutcomeUnknown:
            pass  # the member has stopped or no host has responded, and `poll` starts this task again if needed

    def _watch_outages(self, member: failover.Member) -> failover.OutageWatch:
        return member.watch_outages(continue_after_s=self.config.continue_after_s)

    async def _sample_status(self, member: failover.Member) -> NoReturn:
        watch = self._watch_outages(member)
        while True:
            member.check_open()  # a member that has stopped must not end `is_rejoining`
            if table_of(member).hosts > 0:
                self.is_rejoining = False
            status = member.status()
            self._sampled = self._clock(), status, watch.outage
            self._wake()
            await trio.sleep(STATUS_S if status.host is not None else STATUS_S / 4)

    async def _broadcast_digests(self, member: failover.Member) -> NoReturn:
        while True:
            if (message := self.agreement.outgoing_message()) is not None:
                member.send_unreliable(message, "all")
            await trio.sleep(BROADCAST_INTERVAL_S)

    async def _receive_unreliable(self, member: failover.Member) -> None:
        async for message in member.unreliable():
            if message.body == CRASH and self.config.dev and member.is_host:
                crash()
            self.agreement.receive_untrusted(message.sender, message.body, self._clock())

    async def _keep_invitation(self, member: failover.Member) -> NoReturn:
        """Keep a code open, but only in the lobby, which limits the time in which it can be misused."""
        while True:
            table = table_of(member)
            if self.config.has_code:
                member.keep_invitation(table.phase in (Phase.LOBBY, Phase.REVEAL), listed=self._title(table))
            await self._open_lasting_ticket(member)
            await trio.sleep(INVITATION_POLL_S)

    async def _open_lasting_ticket(self, member: failover.Member) -> None:
        if self.config.has_lasting_ticket and not self.lasting_ticket:
            self.lasting_ticket = await member.invite(uses=INVITE_USES)

    def _title(self, table: Table) -> str:
        """Return the game's title on the LAN, or "" if neither this player nor an earlier host has listed it."""
        if not (self.config.is_listed or self._invitation.title):
            return ""
        return f"{self.config.member_name[:24]} · {len(table.seats)} of {table.options.players} seats"


def _with_disconnected(status: failover.Status, gone: set[bytes]) -> failover.Status:
    gone = gone - {status.member}
    members = (replace(each, is_connected=False) if each.member in gone else each for each in status.members)
    return replace(status, members=tuple(members)) if gone else status
