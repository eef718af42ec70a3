"""Runs commands on the host, and proposes the changes that result.

The host does not wait for one change to be committed before it runs the next command. It works on the state as of
its last proposal, from which it schedules ticks and timers. The working state ends with the host's session, and
the next host runs the retried commands again.

In a streamed game, ticks and timers change the working state without a proposal, and the players see it at once.
The next change covers all of them; see `checkpoints`.

A move is applied exactly once because its change is the log entry that answers the request. A timer fires exactly
once because the change that holds its effects also removes it.

The library skips a committed entry if its sender has been removed or has restarted meanwhile. The changes that
build on the skipped one then name the wrong revision, so every member rejects them. Their senders try again, and
the host returns to the committed state.
"""

import itertools
import math
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import NamedTuple

import trio

from failover import Host, Request
from failover.node.member_internals import HostInternals
from failover.rooms.game import RoomRandom
from failover.rooms.host import appending
from failover.rooms.host.branches import adopt_streamed, new_branch
from failover.rooms.host.checkpoints import Checkpoints
from failover.rooms.host.draft import Pace
from failover.rooms.host.guest_presence import GuestPresence
from failover.rooms.host.loop_log import LoopLog
from failover.rooms.host.referee import LiveSource, Referee
from failover.rooms.host.stalls import STALL_S, off_the_clock
from failover.rooms.host.ticker import Ticker
from failover.rooms.protocol import commands
from failover.rooms.protocol.answers import Answer, Outcome, parse_answer_untrusted
from failover.rooms.protocol.changes import RoomConverter, encode_change, encode_room
from failover.rooms.protocol.commands import TICK_S, Command, Presence, encode_command, parse_command_untrusted
from failover.rooms.protocol.play import record_of
from failover.rooms.protocol.state import RoomState
from failover.rooms.protocol.streamed import StreamedState, StreamedStates
from failover.rooms.protocol.view import RoomView
from failover.rooms.rules.calls import Runner
from failover.rooms.rules.schema import Schema
from failover.util.signals import Signal

ENTRY_S = 5.0
"""How long a place is kept for a newcomer who was admitted, but is disconnected and has not entered the room."""
BATCH_SHARE = 0.2
"""A batch of moves may take this share of the time since its sender's previous request, within the limits below.

A player on a slow link thus gets many moves into each round trip, while a flood on a fast link is cut into slices
that barely delay the other players.
"""
BATCH_MIN_S = 0.001
BATCH_MAX_S = 0.02


class Proposal(NamedTuple):
    """A change that has been appended to the log."""

    log_index: int
    size: int
    reply: bytes


class Proposer:
    """Holds the working state for one period as host.

    Args:
        is_resuming: Whether this host has just opened a saved room, rather than taken over a running one.
        migrate: Fits a state to this program's rules; see `migrated`.
        streamed: The streamed states that this member has received.
        stream: Shows a state to all players. It returns False instead if this member is about to close.
        on_command: Receives each command, with the working states before and after it.
        on_refused: Receives the name of a newcomer for whom the room has no place, and the reason.
    """

    def __init__(
        self,
        schema: Schema,
        host: Host[RoomView],
        log: LoopLog,
        live: LiveSource,
        *,
        is_resuming: bool,
        migrate: Callable[[RoomState], RoomState],
        streamed: StreamedStates,
        stream: Callable[[StreamedState], bool],
        on_command: Callable[[Command, RoomState, RoomState], None],
        on_refused: Callable[[str, str], None],
        runner: Runner,
    ) -> None:
        self.schema = schema
        self._host = host
        self._referee = Referee(schema, log.on_bug, live=live, earliest_member=lambda: member_presence(host)[0].id)
        self.log = log
        self._ticker = Ticker(schema)
        self._must_stop_clock = is_resuming and schema.game.stop_clock_on_resume
        self._migrate = migrate
        self.deadline = math.inf
        """The cluster time at which `advance` is due."""
        self.rescheduled = Signal()
        """Notified when `deadline` becomes earlier."""
        self._guests = GuestPresence(host)
        self._lock = trio.StrictFIFOLock()
        """Held from running a command until its change is proposed, so that the changes enter the log in order."""
        self._draws = itertools.count()
        """Gives each command its own random numbers."""
        self._room = host.state.room
        """The working state: the room as of the last proposal or streamed tick."""
        self._encoded = host.state.encoded
        """The encoded room as of the last proposal, against which the next delta is computed."""
        self._encoded_revision = self._room.revision
        self._converter = RoomConverter()
        self._streamed = streamed
        self._stream = stream
        self._on_command = on_command
        self._on_refused = on_refused
        self._runner = runner
        self._checkpoints = Checkpoints(self._room, self._room)
        self._last_rejected: int | None = None
        """`RoomView.last_rejected` when the working state was last reset, or None before the first reset."""
        self._may_have_proposed = False
        self._people: list[Presence] | None = None
        """The list in the last `Members` command, or None if the next one is due in any case."""
        self._settled_inputs: object = None
        """The members and the room's people for which `_update_people` has nothing more to do."""
        self._served_at: dict[bytes | None, float] = {}
        self._absent_since: dict[bytes, float] = {}

    async def answer(self, request: Request) -> None:
        """Run a player's command, and propose its change.

        A newcomer enters the room with their first request, because only that shows whether they want a seat.
        """
        command = parse_command_untrusted(request.body)
        async with self._lock:
            await self._catch_up()
            if isinstance(command, commands.Tick | commands.WatcherTick):
                entry = self._entry(request.sender, plays=isinstance(command, commands.Tick))
                if self._room.find(request.sender) is None:
                    self._people = None  # if the newcomer leaves at once, the list will look unchanged
                proposal = await self._propose(entry, request)
                refusal = parse_answer_untrusted(proposal.reply).outcome.error
                if refusal and isinstance(entry, commands.Enter):
                    self._on_refused(entry.name, refusal)
            else:
                await self._propose(command, request, request.sender)

    async def commit(self, command: Command) -> bytes:
        """Run one of the host's own commands, and return its encoded `Answer` once it is committed."""
        while True:
            async with self._lock:
                await self._catch_up()
                proposal = await self._propose(command)
            await self.wait_for(proposal.log_index)
            if proposal.log_index not in self._host.state.rejected:
                return proposal.reply

    async def commit_edit(self, edit: Callable[[RoomState], RoomState], record: bytes = b"") -> None:
        """Commit an edit of a room that has no rules, and thus no timers, ticks or events to run.

        Args:
            edit: Returns the new room, or its argument if nothing changes. It may be called again.
            record: The `Change.moves` that make a change count as play.
        """
        while True:
            await trio.lowlevel.checkpoint_if_cancelled()
            await self._acquire_quickly()
            try:
                await self._catch_up()
                proposal = await self._propose_edit(edit, record)
            finally:
                self._lock.release()
            await self.wait_for(proposal.log_index)
            if proposal.log_index not in self._host.state.rejected:
                return

    async def advance(self, *, is_congested: bool) -> Proposal | None:
        """Run the timers and the tick that are due. Propose the change, unless there is none or it can wait."""
        await self._acquire_quickly()
        try:
            await self._catch_up()
            room, answer = self._run(commands.Tick(), None, self._ticker)
            with off_the_clock(self._host):
                self.log.review(room)
            if self.schema.is_streamed and room.revision != self._room.revision:
                self._stream_tick(room)
                room = self._room
            if is_congested:
                self._checkpoints.postpone(room.time)
            if room.revision == self._room.revision and room.time < self._entry_deadline():
                self._reschedule()
                return None
            return await self._propose_result(room, answer, b"", None)
        finally:
            self._lock.release()

    def must_wait(self, *, is_congested: bool) -> bool:
        """Return whether the ticks and timers must wait for a commit."""
        if is_congested and (not self.schema.is_streamed or self._checkpoints.is_full):
            return True
        return self._checkpoints.is_far_ahead(self._host.state.room, self._host.time)

    async def log_ticks(self) -> Proposal:
        """Propose a change that covers all the streamed ticks so far."""
        async with self._lock:
            await self._catch_up()
            return await self._propose(commands.Tick())

    async def wait_for(self, index: int) -> None:
        """Wait until the log entry at `index` has been applied."""
        while (view := self._host.state).index < index:
            await view.changed.wait()

    async def update(self) -> None:
        """Propose whatever is due that no command asks for: a migration, or a change of the member list.

        Raises:
            WrongVersion: This program's rules cannot use the room's state.
        """
        async with self._lock:
            await self._catch_up()

    @property
    def has_timeouts(self) -> bool:
        """Whether `update` can become due without a new log entry or a change of presence."""
        room = self._room
        return bool(room.guests or room.claims or room.away) or len(self._absent_since) > room.absent_members

    async def _acquire_quickly(self) -> None:
        """`async with` would yield to trio, which polls for I/O, and so can lose the GIL to a busy renderer."""
        try:
            self._lock.acquire_nowait()
        except trio.WouldBlock:
            await self._lock.acquire()

    def _entry(self, sender: bytes | None, *, plays: bool) -> Command:
        for member in self._host.members:
            if member.id == sender and member.is_connected:
                return commands.Enter(member.id, member.name, plays)
        return commands.Tick()  # the member repeats its request until it is in the room

    async def _catch_up(self) -> None:
        """Prepare the working state for a command. A player's return thus always precedes their first command."""
        if self._host.state.last_rejected != self._last_rejected:
            await self._start_from_committed_state()
        inputs = self._host.members, self._room.people
        had_timeouts = self.has_timeouts
        if inputs != self._settled_inputs or self._people is None or had_timeouts:
            self._settled_inputs = None
            await self._update_people()
            if not had_timeouts:
                self._settled_inputs = inputs

    async def _update_people(self) -> None:
        people = member_presence(self._host)
        entered = {each.id for each in self._room.people}
        await self._count_absent([each for each in people if each.id not in entered])
        people = [each for each in people if each.id in entered]
        people += self._guests.update(self._room)
        if people != self._people:
            await self._propose(commands.Members(tuple(people)))
            self._people = people
        for command in self._guests.expired(self._room, self.schema.game.guest_away_s):
            await self._propose(command)

    async def _count_absent(self, newcomers: Sequence[Presence]) -> None:
        """Record how many of the newcomers have been disconnected for `ENTRY_S`."""
        now = self._host.time
        absent = [each.id for each in newcomers if not each.is_connected]
        self._absent_since = {each: self._absent_since.get(each, now) for each in absent}
        count = sum(now - since >= ENTRY_S for since in self._absent_since.values())
        if count != self._room.absent_members:
            await self._propose(commands.Absent(count))

    async def _start_from_committed_state(self) -> None:
        """Replace the working state with the committed one or a safe successor, fitted to this program's rules."""
        if self._may_have_proposed:  # wait until all proposals are applied, by committing one more entry
            await appending.commit(self._host, encode_command(commands.Tick()))
        self._may_have_proposed = True
        self._people = None
        view = self._host.state
        must_stop_clock = self._must_stop_clock and view.room.phase == "playing"
        start = adopt_streamed(self._host, self._streamed)
        with off_the_clock(self._host):
            room = self._migrate(start)
        if must_stop_clock:
            room = replace(room, clock=room.clock.stopped(room.clock.read(room.time)))
        self._must_stop_clock = False
        self._encoded = view.encoded
        self._encoded_revision = view.room.revision
        branch = new_branch(self._host) if self.schema.is_streamed else b""
        is_fitted = room is not start
        # A delta names its base by revision, so another encoding of the same room needs a new revision too.
        if is_fitted or room.branch != branch or encode_room(room, self._converter) != view.encoded:
            room = replace(room, branch=branch, revision=start.revision + 1)
            if is_fitted or not branch:  # a new branch alone can share the change that lists the members
                await self._commit_start(view, room)
        self._room = room
        self._checkpoints = Checkpoints(view.room, room)
        self._last_rejected = view.last_rejected
        self._reschedule()

    async def _commit_start(self, view: RoomView, room: RoomState) -> None:
        encoded = encode_room(room, self._converter)
        if view.room.version:
            change = encode_change(view.room.revision, view.encoded, encoded, b"")
        else:  # a room's first change holds all of it, and depends on nothing earlier in the log
            change = encode_change(None, b"", encoded, b"")
        await self.wait_for(await self._append(change, None))
        self._encoded = encoded
        self._encoded_revision = room.revision

    async def _propose(
        self, command: Command, request: Request | None = None, sender: bytes | None = None
    ) -> Proposal:
        """Run a command for `sender` or the host, and propose its change."""
        if self._checkpoints.events and isinstance(command, commands.Members | commands.Enter):
            await self._propose(commands.Tick())  # a player gets all the events of the change in which they arrive
        room, answer = self._run(command, sender)
        self._on_command(command, self._room, room)
        return await self._propose_result(room, answer, record_of(command, answer), request)

    def _run(
        self, command: Command, sender: bytes | None, ticker: Ticker | None = None
    ) -> tuple[RoomState, Answer]:
        began = trio.current_time()
        idle_s = began - self._served_at.get(sender, -math.inf)
        pace = Pace(
            elapsed_s=lambda: trio.current_time() - began,
            batch_s=min(max(BATCH_SHARE * idle_s, BATCH_MIN_S), BATCH_MAX_S),
            on_behind=self.log.on_behind,
            timing=self.log.timing_rules,
            runner=self._runner,
        )
        stall_s = STALL_S
        if ticker is not None:
            stall_s = max(stall_s, ticker.slack_s(self._room, self._host.time))
        with off_the_clock(self._host, stall_s) as now, self.log.timing_work():
            random = RoomRandom(self._host.epoch, next(self._draws), now)
            result = self._referee.run(self._room, command, sender, now, random, pace, ticker)
        self._served_at[sender] = trio.current_time()
        return result

    def _stream_tick(self, room: RoomState) -> None:
        if room.inputs != self._room.inputs:
            room = room.with_fields(input_revision=room.revision)
        is_streamed = self._ticker.last_run in self.schema.streamed_ticks
        state = self._checkpoints.record_tick(self._room, room, is_streamed=is_streamed)
        self._room = room
        with self.log.timing_work():
            if not self._stream(state):
                self._checkpoints.force()

    async def _propose_result(
        self, room: RoomState, answer: Answer, moves: object, request: Request | None
    ) -> Proposal:
        before = self._room
        room = self._checkpoints.with_events(before, room)
        proposal = await self._propose_change(room, answer, moves, request)
        self._checkpoints.record_change(before, room)
        self._reschedule()
        if room.match:
            with self.log.timing_work():
                self._referee.prepare(room)
        return proposal

    async def _propose_edit(self, edit: Callable[[RoomState], RoomState], record: bytes) -> Proposal:
        before = self._room
        room = edit(before)
        has_changed = room is not before
        room = room.with_fields(time=self._host.time, revision=before.revision + has_changed)
        answer = Answer(room.revision, Outcome(value=has_changed if record else None))
        proposal = await self._propose_change(room, answer, record if has_changed else b"", None)
        if room.match != before.match:  # an existing deadline is renewed when it is due
            self._reschedule()
        elif record and not self.schema.shows_world and not room.ending:
            HostInternals(self._host).skip_notice(proposal.log_index)
        return proposal

    async def _propose_change(
        self, room: RoomState, answer: Answer, moves: object, request: Request | None
    ) -> Proposal:
        reply = answer.encode()
        with self.log.timing_work():
            encoded = encode_room(room, self._converter)
            change = encode_change(self._encoded_revision, self._encoded, encoded, reply, moves)
        index = await self._append(change, request)
        # Only now, because a task that is canceled while it appends must leave the working state as it was.
        self._room = room
        self._encoded = encoded
        self._encoded_revision = room.revision
        return Proposal(index, sum(map(len, change)), reply)

    def _reschedule(self) -> None:
        self._ticker.follow(self._room)
        deadline = min(self._ticker.next_call(self._room), self._entry_deadline())
        if deadline < self.deadline:
            self.rescheduled.notify()
        self.deadline = deadline

    def _entry_deadline(self) -> float:
        """Return when the log needs another entry for the streamed ticks, or to record the time; see `TICK_S`."""
        if self._checkpoints.deadline < math.inf:
            return self._checkpoints.deadline
        has_clocked_model = self.schema.codec.clocked and self._room.phase == "playing"
        is_waiting = self._room.timers or self._ticker.watches_time or has_clocked_model
        if not is_waiting or self._room.clock.is_stopped:
            return math.inf
        return self._room.time + TICK_S

    async def _append(self, change: list[bytes], request: Request | None) -> int:
        """Propose a change, whose last part answers `request`. If this is canceled, the parts have no effect."""
        *parts, last_part = change
        for part in parts:
            await appending.propose(self._host, part)
        return await appending.propose(self._host, last_part, request)


def member_presence(host: Host[RoomView]) -> list[Presence]:
    """Return the members of the cluster, except for a witness."""
    return [Presence(each.id, each.name, each.is_connected) for each in host.members if not each.is_witness]
