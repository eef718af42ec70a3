"""Connects a `Room` to its member: sends the player's calls in order, and publishes the state and the events.

`Link.run` executes in the member's trio loop. Other threads read the link's attributes, which hold immutable
values, and call `send`, `spawn` and `next_change`.
"""

from __future__ import annotations

import itertools
import math
import threading
from collections import deque
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Any, Literal, NoReturn, cast

import trio

import failover
from failover import Closed, FailoverError, Member, MemberId, NotAdmitted, OutcomeUnknown, WrongVersion
from failover.logs import player_logger
from failover.rooms.conversion import Mismatch, encode
from failover.rooms.event_log import Inbox
from failover.rooms.events import (
    HostMigrated,
    MoveRejected,
    MovesDiscarded,
    OutOfSync,
    Paused,
    Resumed,
    RoomClosed,
    RoomEvent,
    Split,
    SplitEnded,
)
from failover.rooms.frame import EVENTS_MAX
from failover.rooms.game import InvalidMove
from failover.rooms.guest_referee import OUTDATED
from failover.rooms.host import TICK_S
from failover.rooms.live import LiveValues
from failover.rooms.machine import NOT_APPLIED, TICK, TICK_AS_WATCHER, RoomView, Signal, count_discarded
from failover.rooms.migration import check_readable
from failover.rooms.referee import BATCH_MAX, parse_reply
from failover.rooms.reply import Reply, trio_caller
from failover.rooms.schema import PAYLOAD_MAX, Schema
from failover.rooms.state import RoomState

log = player_logger()

PENDING_MAX = 256
"""How many calls may wait to be sent. Further calls are rejected."""
ENTRY_RETRY_S = 0.05
MUST_UPDATE = "Every player must update the game before anyone can choose to watch."
REJOIN_PAUSE_S = 1.0
MISSING_POLL_S = 0.5
CODE_WAIT_S = 2.0
CLOSE_TIMEOUT_S = 3.0
"""How long closing waits for pending calls."""


@dataclass(frozen=True)
class Call:
    """A command that waits to be sent. `load` converts the plain value of its reply to the result."""

    name: str
    command: list[Any]
    reply: Reply[Any]
    load: Callable[[object], object]
    run: int = 0
    """The `Link._runs` of the state that the player was looking at, or 0 if there was none."""


class Link:
    """The member's side of a `Room`. It outlives a member that has to be reopened."""

    def __init__(self, schema: Schema, clock: Callable[[], float], name: str = "", plays: bool = True) -> None:
        self._schema, self.clock, self.name, self._plays = schema, clock, name, plays
        self.misfit: WrongVersion | NotAdmitted | None = None
        """Why this program's rules or this player do not fit the room, if they do not. `run` then returns."""
        self._asked_match = 0
        """The latest match that this player has asked for, or else the one in which the player arrived."""
        self.id = MemberId(b"")
        self.latest: tuple[RoomState, float, int] | None = None
        """The latest state, the local time of its arrival and the value of `_runs`, or None until this member has
        caught up.
        """
        self._runs = 0
        """How many members this link has served. Each may have a different history, with unrelated revisions."""
        self._discarded_run = 0
        """The last of those members whose play was discarded."""
        self._given_up: failover.Generation | None = None
        """The generation in which the player has called `rejoin`, until the member has been reopened."""
        self.split: tuple[failover.GenerationMet, ...] = ()
        """The players who have their own copy of the game. Those whose copy is running come first."""
        self.events: deque[RoomEvent] = deque(maxlen=EVENTS_MAX)
        self.paused: Paused | None = None
        self._met_names: tuple[str, ...] = ()
        """The name of the player who was last found in another copy of the game."""
        self.code = self.ticket = ""
        self.reach: Literal["internet", "lan", "nowhere"] = "nowhere"
        self.gateway: str | None = None
        """The "IP:PORT" at which this member serves guests, "" if it cannot, or None until that is known."""
        self._guest_code = ""
        self.is_url_shown = False
        """Whether the program has asked for `url`, so that the library need not print it."""
        self.is_closed = False
        self.changed = Signal()
        """Notified whenever one of the attributes above changes."""
        self.run_soon = trio_caller()
        self.inbox, self.live = Inbox(), LiveValues(self.run_soon)
        self._stored_index = 0
        self._lock = threading.Lock()
        self._waiter: Reply[None] | None = None
        self._calls: deque[Call] = deque()
        """The unanswered calls. Only one request is in flight, which keeps a player's moves in order."""
        self._running: tuple[Member[RoomView], trio.Nursery] | None = None
        self._member: Member[RoomView]
        self._is_out_of_sync = False

    # --- any thread ---

    @property
    def is_host(self) -> bool:
        """Whether this member is the host."""
        running = self._running
        return running is not None and running[0].is_host

    @property
    def failures_survived(self) -> int:
        """The member's `failures_survived`, or 0 if that is negative or no member is running."""
        running = self._running
        return max(0, running[0].failures_survived) if running is not None else 0

    @property
    def survives_crash(self) -> bool:
        """The member's `survives_crash`, or False if no member is running."""
        running = self._running
        return running is not None and running[0].survives_crash

    @property
    def witness(self) -> failover.MemberPresence | None:
        """The cluster's witness, or None if there is none or no member is running."""
        running = self._running
        return next((each for each in running[0].members if each.is_witness), None) if running else None

    @property
    def is_caught_up(self) -> bool:
        """Whether `latest` comes from the current member."""
        return self.latest is not None and self.latest[2] == self._runs

    @property
    def url(self) -> str:
        """See `Room.url`."""
        gateway, code = self.gateway, self._guest_code
        return f"http://{gateway}/{code}" if gateway and code and not self.is_closed else ""

    def room_time(self) -> float:
        """Estimate the room's clock, which stops without a host. Requires `latest`."""
        assert self.latest is not None
        room, arrived_at, _ = self.latest
        return room.time + min(self.clock() - arrived_at, 1.5 * TICK_S)

    def send(self, call: Call) -> None:
        """Queue a call."""
        with self._lock:
            is_closed, is_full = self.is_closed, len(self._calls) >= PENDING_MAX
            if not is_closed and not is_full:
                self._calls.append(call)
        if is_closed:
            call.reply.set_exception(Closed(f"the room is closed, so {call.name} was not sent"))
        elif is_full:
            self.reject(call.name, call.reply, InvalidMove(f"{PENDING_MAX} earlier moves are still pending."))
        else:
            self.run_soon(self.changed.notify)

    def spawn(
        self, name: str, function: Callable[[Member[RoomView]], Awaitable[object]], reply: Reply[None]
    ) -> None:
        """Run `await function(member)` without waiting for the pending calls."""

        async def run(member: Member[RoomView]) -> None:
            try:
                await function(member)
                reply.set_result(None)
            except FailoverError as error:
                self.reject(name, reply, error)
            finally:
                if not reply.done():
                    reply.set_exception(OutcomeUnknown(f"the room was closed during {name}"))

        def start() -> None:
            if self.is_closed:
                reply.set_exception(Closed(f"the room is closed, so {name} had no effect"))
            elif self._running is None:
                self.reject(name, reply, InvalidMove("The room is reconnecting."))
            else:
                self._running[1].start_soon(run, self._running[0])

        if self.is_closed:
            start()
        else:
            self.run_soon(start)

    def reject(self, name: str, reply: Reply[Any], error: Exception) -> None:
        """Report a failed call, both as an event and through its reply."""
        self.events.append(MoveRejected(name, str(error)))
        reply.set_exception(error)
        self._wake_reader()

    def next_change(self) -> Reply[None]:
        """Return a future that completes at the next event or change of state."""
        with self._lock:
            self._waiter = self._waiter or Reply()
            return self._waiter

    def _wake_reader(self) -> None:
        with self._lock:
            waiter, self._waiter = self._waiter, None
        if waiter is not None:
            waiter.set_result(None)

    # --- the member's trio loop ---

    async def remove(self, member: Member[RoomView], person: bytes) -> None:
        """Kick a person or the witness, and wait for the room's new state and code."""
        revoked = self.code or self.ticket
        if not member.state.room.is_legacy and (error := (await self.request(member, encode(["ban", person])))[0]):
            raise InvalidMove(error)
        await member.remove(MemberId(person))
        if member.state.room.public_id:  # the person may have received the guest code that the ban created
            await self.request(member, encode(["ban", person]))
        await self.wait_until(lambda: self.latest and self.latest[0].find(person) is None)
        with trio.move_on_after(CODE_WAIT_S):
            await self.wait_until(lambda: (self.code or self.ticket) != revoked)

    async def rejoin(self, generation: failover.Generation, member: Member[RoomView]) -> None:
        """Give up this copy of the game for that of `generation`."""
        own = member.status().generation
        member.rejoin(generation)
        self._given_up = own

    def notify(self, event: RoomEvent | None = None) -> None:
        """Queue an event, if one is given, and wake everything that waits for a change."""
        if event is not None:
            self.events.append(event)
        self.changed.notify()
        self._wake_reader()

    async def wait_until(self, condition: Callable[[], object]) -> None:
        """Wait until `condition` is true or the room is closed."""
        while not condition() and not self.is_closed:
            await self.changed.wait()

    def attach(self, member: Member[RoomView]) -> None:
        """Switch to a newly opened member, before any of its events is passed to `on_event`."""
        self._member, self._is_out_of_sync = member, False
        self.id, self._runs = member.id, self._runs + 1
        self._asked_match, self._stored_index = 0, member.status().durable_index
        if self._given_up == member.status().generation:
            self.notify(MoveRejected("rejoin", "The other game did not admit you, so you are still in this one."))
        self._given_up = None

    def on_misfit(self, error: WrongVersion | NotAdmitted) -> None:
        """End `run`, because this program's rules or this player do not fit the room."""
        self.misfit = self.misfit or error
        if self._running is not None:
            self._running[1].cancel_scope.cancel()

    async def run(self, member: Member[RoomView]) -> None:
        """Send the player's calls and publish the state, until canceled or until the member has stopped."""
        async with trio.open_nursery() as nursery:
            self._running = member, nursery
            try:
                if self.misfit is None:
                    await self._send_calls(member, nursery)
            except (Closed, OutcomeUnknown):
                pass  # the member has stopped, and its `Stopped` event reports why
            finally:
                self._running = None
                nursery.cancel_scope.cancel()

    async def pause_unless_reopened(self) -> None:
        """Emit `Paused` if the member has not joined the other copy of the game within `REJOIN_PAUSE_S`."""
        runs = self._runs
        with trio.move_on_after(REJOIN_PAUSE_S) as waiting:
            await self.wait_until(lambda: self._runs > runs)
        if waiting.cancelled_caught and self._runs == runs and not self.paused:
            self.paused = Paused(self._met_names)
            self.notify(self.paused)

    async def report_missing(self, member: Member[RoomView]) -> NoReturn:
        """Repeat `Paused` whenever the missing players change.

        Presence events cannot drive this. A resumed member may emit none until a host lets it apply its log.
        """
        while True:
            await trio.sleep(MISSING_POLL_S)
            if self.paused and (missing := member.missing_voters):
                self._pause(missing)

    async def flush(self) -> None:
        """Give the pending calls some time to be answered, unless the room is paused."""
        with trio.move_on_after(CLOSE_TIMEOUT_S):
            await self.wait_until(lambda: not self._calls or self.paused)

    def close(self, reason: str) -> None:
        """Fail the pending calls, and emit `RoomClosed`. Does nothing if the link is already closed."""
        with self._lock:
            if not self.is_closed:
                self.events.append(RoomClosed(reason))  # first, so that a reader that sees `is_closed` gets it
            self.is_closed = True
            calls, self._calls = self._calls, deque()
        if calls:
            log.warning("the room was closed before these could be sent: %s", ", ".join(c.name for c in calls))
        for call in calls:
            call.reply.set_exception(Closed(f"the room is closed, so {call.name} was not sent"))
        self.notify()

    def on_event(self, event: failover.Event) -> None:
        """Translate one of the member's events into room events."""
        match event:
            case failover.QuorumLost():
                self._pause(self._member.missing_voters or event.missing)
            case failover.QuorumRegained():
                self._resume()
            case failover.HostChanged():
                self._resume()
                if event.cause != "founded":
                    self.notify(HostMigrated(event.name))
            case failover.StateDiverged() if not self._is_out_of_sync:
                self._is_out_of_sync = True
                self.notify(OutOfSync())
            case failover.GenerationMet():
                self._met_names = (event.name,)
                others = (each for each in self.split if each.member != event.member)
                self._set_split((*others, event) if event.is_split else tuple(others))
            case failover.Rejoined() if event.kept_in:
                if event.had_play:
                    self._discarded_run = self._runs - 1
                self.notify(MovesDiscarded(count_discarded(event.kept_in, event.kept_entries), event.kept_in))
            case failover.Stopped():
                self._set_split(())

    def _set_split(self, split: tuple[failover.GenerationMet, ...]) -> None:
        before = self._split_event()
        self.split = tuple(sorted(split, key=lambda each: not each.has_host))
        if (event := self._split_event()) != before:
            self.notify(event)

    def _split_event(self) -> Split | SplitEnded:
        if not self.split:
            return SplitEnded()
        return Split(tuple(each.name for each in self.split), can_rejoin=self.split[0].has_host)

    def _pause(self, missing: tuple[str, ...]) -> None:
        paused = Paused(missing)
        if paused != self.paused:
            self.paused = paused
            self.notify(paused)

    def _resume(self) -> None:
        if self.paused:
            self.paused = None
            self.notify(Resumed())

    async def _send_calls(self, member: Member[RoomView], nursery: trio.Nursery) -> None:
        # Publish nothing until a command of our own has been applied. Until then, the member is replaying old log
        # entries, and the room's clock is out of date.
        if not await self._enter(member):
            return
        if self.latest is None:
            self._asked_match = member.state.room.match
        self.inbox.follow(member.state.events, member.state.room, self.id, self._stored_index)
        self._publish(member.state.room)
        nursery.start_soon(self._publish_changes, member)
        nursery.start_soon(self.live.run, member)
        while True:
            while not self._calls:
                await self.changed.wait()
            if self._is_outdated(call := self._calls[0]):
                self.reject(call.name, call.reply, InvalidMove(OUTDATED))
                self._forget(1)
            else:
                await self._send_next(member)

    def _is_outdated(self, call: Call) -> bool:
        """Return whether the player chose a call while looking at play that has been discarded since."""
        return 0 < call.run <= self._discarded_run

    async def _enter(self, member: Member[RoomView]) -> bool:
        """Ask to enter the room, and return whether this player is in it. See `Proposer.answer`."""
        while True:
            error, _ = await self.request(member, TICK if self._plays else TICK_AS_WATCHER)
            if member.state.room.find(self.id) is not None:
                if error:
                    self.events.append(MoveRejected("watch", MUST_UPDATE))
                return True
            if error and member.state.is_current:
                self.on_misfit(NotAdmitted(error))
                return False
            await trio.sleep(ENTRY_RETRY_S)

    def _next_calls(self, can_batch: bool) -> list[Call]:
        """Return the first call, and if that is a move, the moves after it that fit into the same request."""
        with self._lock:
            calls = list(itertools.islice(self._calls, BATCH_MAX if can_batch else 1))
        moves = list(
            itertools.takewhile(lambda call: call.command[0] == "move" and not self._is_outdated(call), calls)
        )
        sizes = itertools.accumulate(len(call.command[-1]) + len(call.name.encode()) for call in moves)
        return moves[: sum(size <= PAYLOAD_MAX for size in sizes)] or calls[:1]

    async def _send_next(self, member: Member[RoomView]) -> None:
        calls = self._next_calls(member.state.is_current)
        command = calls[0].command
        if command[0] == "move":  # only now is it known whether an earlier `start` or `ready` was accepted
            moves = [[max(call.command[1], self._asked_match, 1), *call.command[2:]] for call in calls]
            command = ["batch", moves] if len(moves) > 1 else ["move", *moves[0]]
        error: str | None = MUST_UPDATE
        value: object = None
        try:
            if command[0] != "watch" or member.state.is_current:
                error, value = await self.request(member, encode(command))
        except BaseException:
            for call in calls:
                self.events.append(MoveRejected(call.name, "The connection ended before the move was confirmed."))
                call.reply.set_exception(OutcomeUnknown(f"the connection ended while {call.name} was pending"))
            self._forget(len(calls))
            raise
        self._publish(member.state.room)
        outcomes = cast(list[Any], value) if len(calls) > 1 and error is None else [(error, value)] * len(calls)
        for call, outcome in zip(calls, outcomes, strict=False):  # the host may have run only the first few
            self._complete(call, member.state.room, *outcome)
        self._forget(len(outcomes))

    def _complete(self, call: Call, room: RoomState, error: str | None, value: object) -> None:
        if error is not None:
            self.reject(call.name, call.reply, InvalidMove(error))
            return
        if call.command in (["start"], ["ready", True]):  # under protocol 1, the reply has no value
            self._asked_match = value if isinstance(value, int) else room.match + (room.phase != "playing")
        elif call.command in (["ready", False], ["watch", True]):
            self._asked_match = 0
        try:
            call.reply.set_result(call.load(value))
        except Mismatch as mismatch:  # the move was applied, but the host's rules return another type
            call.reply.set_exception(mismatch)

    def _forget(self, count: int) -> None:
        with self._lock:
            for _ in range(count):
                self._calls.popleft()
        self.changed.notify()

    async def request(self, member: Member[RoomView], command: bytes) -> tuple[str | None, object]:
        """Send a command, and wait until this member's own state includes it."""
        while (reply := await member.request(command, math.inf)) == NOT_APPLIED:
            pass
        revision, error, value = parse_reply(reply)
        while member.state.room.revision < revision:
            await member.state.changed.wait()
        return error, value

    async def _publish_changes(self, member: Member[RoomView]) -> None:
        while True:
            self._publish(member.state.room)
            await member.state.changed.wait()

    def _publish(self, room: RoomState) -> None:
        previous = self.latest
        self._guest_code = room.guest_code or self._guest_code  # after a kick, the next one takes a moment
        if previous is None or _rules_of(previous[0]) != _rules_of(room):
            try:
                check_readable(self._schema, room)
            except WrongVersion as error:
                self.on_misfit(error)
                return
        if room.is_legacy and room.event_count and not (previous and previous[0].event_count):
            log.warning("ctx.emit has no effect until every player has opened this room with the newer library")
        if previous is None or previous[0] is not room:
            self.latest = room, self.clock(), self._runs
            if previous is None or (previous[0].revision, previous[2]) != (room.revision, self._runs):
                self.notify()


def _rules_of(room: RoomState) -> object:
    return room.version, room.shape, room.lobby_shape
