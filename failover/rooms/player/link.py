"""Connects a `Room`, which the player's threads use, to whichever member is running in the trio loop.

A link consists of parts that each own their fields. Other code reads a part's public attributes, which hold
immutable values, and changes them only through its methods. The link itself owns the current member.
"""

import enum
from collections import Counter, deque
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import NoReturn

import trio

import failover
from failover import (
    Closed,
    FailoverError,
    MalformedBytes,
    Member,
    MemberId,
    NotAdmitted,
    NotHost,
    OutcomeUnknown,
    WrongVersion,
)
from failover.node.member_internals import MemberInternals
from failover.rooms.events import MoveRejected, MovesDiscarded, PlayerRefused, RoomClosed
from failover.rooms.game import InvalidMove, Player
from failover.rooms.player.connectivity import Connectivity
from failover.rooms.player.copies import Copies
from failover.rooms.player.crash_warning import CrashWarning
from failover.rooms.player.drops import DropWatch
from failover.rooms.player.guest_url import GuestUrl
from failover.rooms.player.invitation import RoomInvitation
from failover.rooms.player.lag import report_lag
from failover.rooms.player.live import LiveValues
from failover.rooms.player.notifier import Notifier
from failover.rooms.player.outbox import Outbox
from failover.rooms.player.printer import Printer
from failover.rooms.player.publisher import Publisher
from failover.rooms.player.requests import send_command
from failover.rooms.player.seat_requests import SeatRequests
from failover.rooms.protocol.commands import Reclaim, Tick, WatcherTick
from failover.rooms.protocol.event_log import Inbox
from failover.rooms.protocol.play import count_discarded
from failover.rooms.protocol.streamed import StreamedState, StreamedStates, parse_streamed_untrusted
from failover.rooms.protocol.versions import OWN_SERVER_SUFFIX, PROTOCOL_VERSION
from failover.rooms.protocol.view import Drop, RoomView
from failover.rooms.reply import Reply
from failover.rooms.rules.schema import Schema
from failover.rooms.stream.receiver import StateReceiver
from failover.state.application import member_with_key

ENTRY_RETRY_S = 0.05
CONVERSION_WAIT_S = 5.0
HOST_MUST_UPDATE = "The host has an older version of the game, and must update it."
REFUSALS_MAX = 64
REJOIN_PAUSE_S = 1.0
"""A rejoin that takes longer than this is shown as a pause."""
ABSENCE_WAIT_S = 8.0
"""The host needs three seconds to notice a crash, and may have to be elected first."""
PRESENCE_WAIT_S = 1.0
"""A returning player can catch up before the host has polled who is connected."""
SEAT_NOT_FOUND = (
    "You are joining as a new player, because that saved game no longer leads to a seat. It can get one back only "
    "once."
)
SEAT_IN_USE = "Your seat is in use, from another copy of this saved game. Play there, or close that game first."
HOST_CANNOT_RECLAIM = (
    "Your saved game is unusable, and the host's copy of the game is too old to give your seat back. Ask the host "
    "to update, or delete the saved game to join as a new player."
)

MemberTask = Callable[[Member[RoomView]], Awaitable[object]]


class LinkState(enum.Enum):
    """Each member takes the link through these states in order, and back to the first when it stops."""

    DETACHED = enum.auto()
    """No member is running, because the room is opening, rejoining or closed."""
    ENTERING = enum.auto()
    """The member is waiting for the answer to its first command. Calls wait, and nothing is published, because the
    member may still be replaying old log entries."""
    ENTERED = enum.auto()
    """The player is in the room. Calls are sent, and each new state is published."""


class Link:
    """The member's side of a `Room`. It outlives a member that has to be reopened."""

    def __init__(
        self,
        schema: Schema,
        clock: Callable[[], float],
        name: str = "",
        plays: bool = True,
        continue_after_s: float | None = None,
    ) -> None:
        self.notifier = Notifier()
        self.printer = Printer(self.notifier)
        self.outbox = Outbox(self.notifier)
        self.inbox = Inbox()
        self._noun = schema.noun
        self.publisher = Publisher(schema, self.notifier, clock)
        self.streamed = StreamedStates()
        self.is_closing = False
        """Whether this member, if it is the host, must commit each tick instead of streaming it."""
        self.stragglers: set[MemberId] = set()
        """On the leader, the followers that get no streamed ticks, which leaves their links to the log."""
        self.copies = Copies(self.notifier)
        self.live = LiveValues(self.notifier.run_soon, self.copies.on_message, is_streamed=schema.is_streamed)
        self.crash_warning = CrashWarning(self.notifier)
        self.connectivity = Connectivity(self.notifier, self.crash_warning, continue_after_s)
        self.invitation = RoomInvitation(schema.game, schema.noun, self.notifier)
        self.guest_url = GuestUrl(self.notifier)
        self.seat_requests = SeatRequests()
        self.drops = DropWatch(schema)
        self.call_counts: Counter[str] = Counter()
        """How often this player's hosts have called each method of the game."""
        self.prepare_handover: Callable[[Player], Awaitable[None]] | None = None
        """Lets a game's own server get ready for `Room.hand_over`, or refuse it by raising `InvalidMove`."""

        self.name = name
        """The player's name as the others see it. `Arrival` sets this before it opens the first member."""
        self.former_key = b""
        """See `Summary.former_key`. `Arrival` sets this too."""
        self.droppable = ""
        """See `Summary.droppable`. `Arrival` sets this too."""
        self._plays = plays
        self._refusals: deque[PlayerRefused] = deque(maxlen=REFUSALS_MAX)
        """The latest refusals. They are compared by name, because each attempt has a new key."""
        self.state = LinkState.DETACHED
        self.misfit: WrongVersion | NotAdmitted | None = None
        """Why this program's rules or this player do not fit the room, if they do not. This is final."""
        self.intact_index: int | None = None
        """If the `misfit` is that a host has dropped values, the last log entry before that."""
        self.id = MemberId(b"")
        self._run = 0
        """How many members have been attached; see `Published.run`."""
        self._fork_indexes: dict[bytes, int] = {}
        """The `GenerationMet.index` of each other copy of the game."""
        self._member: Member[RoomView]
        self._stored_index = 0
        """Where the member's log ended when it was opened."""
        self._nursery: trio.Nursery
        """Holds the tasks that end with the member. It is open unless the state is DETACHED."""

    # --- any thread ---

    @property
    def member(self) -> Member[RoomView] | None:
        """The member that is running, if any."""
        if self.state is LinkState.DETACHED:
            return None
        return self._member

    def spawn(self, name: str, task: MemberTask, reply: Reply[None]) -> None:
        """Run `await task(member)` without waiting for the outbox, which cannot advance during a pause."""

        def start() -> None:
            if self.notifier.is_closed:
                reply.set_exception(Closed(f"the room is closed, so {name} had no effect"))
            elif self.state is LinkState.DETACHED:
                reason = f"The {self._noun} is reconnecting. Try again in a few seconds."
                self.notifier.reject(name, reply, InvalidMove(reason))
            else:
                self._nursery.start_soon(self._run_task, name, task, reply)

        if self.notifier.is_closed:  # the trio loop may have ended
            start()
        else:
            self.notifier.run_soon(start)

    # --- the member's trio loop ---

    def attach(self, member: Member[RoomView]) -> None:
        """Switch to a newly opened member, before `run` and before any of its events is passed to `on_event`."""
        if self._run:
            self.drops.on_rejoin(self._member.state)
        self._member = member
        self.id = member.id
        self._run += 1
        self._stored_index = member.status().durable_index
        self.connectivity.on_opened(member)
        MemberInternals(member).watch_refusals(self.on_refused)
        MemberInternals(member).guard_snapshots(self._may_store_snapshot)

    async def run(self) -> None:
        """Enter the room and play. Returns if the member has stopped, or if there is a `misfit`."""
        async with trio.open_nursery() as self._nursery:
            self.state = LinkState.ENTERING
            try:
                if self.misfit is None and await self._enter():
                    await self._play()
            except Closed, OutcomeUnknown:
                pass  # the member has stopped, and its `Stopped` event reports why
            finally:
                self.state = LinkState.DETACHED
                self._nursery.cancel_scope.cancel()

    def on_event(self, event: failover.Event) -> None:
        """Handle one of the member's events."""
        self.connectivity.on_event(event)
        if isinstance(event, failover.HostChanged):
            self.copies.on_host(event.host)
        elif isinstance(event, failover.MemberLeft) and event.was_removed:
            self.inbox.kicked.add(event.member)
        elif isinstance(event, failover.MemberConnected):  # joining another copy of the game can undo a kick
            self.inbox.kicked.discard(event.member)
        elif isinstance(event, failover.GenerationMet):
            self._fork_indexes[event.generation] = event.index
        elif isinstance(event, failover.Rejoined) and event.kept_in and event.had_play:
            self.outbox.on_play_discarded(self._run - 1)
            has_shared_moves = self._fork_indexes.get(event.generation) == 0  # the file then has the whole log
            count = 0 if has_shared_moves else count_discarded(event.kept_in, event.kept_entries)
            self.notifier.announce(MovesDiscarded(count, event.kept_in))

    def on_refused(self, name: str, reason: str) -> None:
        """Report that this host has refused a newcomer, unless that is a repetition."""
        event = PlayerRefused(name, reason.replace(f"{OWN_SERVER_SUFFIX})", ")"))
        if event not in self._refusals:
            self._refusals.append(event)
            self.notifier.announce(event)

    def on_misfit(self, error: WrongVersion | NotAdmitted) -> None:
        """End `run`, because this program's rules or this player do not fit the room."""
        if self.misfit is None:
            self.misfit = error
        if self.state is not LinkState.DETACHED:
            self._nursery.cancel_scope.cancel()

    async def pause_unless_reopened(self) -> None:
        """Emit `Paused` if the member has not joined the other copy of the game within `REJOIN_PAUSE_S`."""
        run = self._run
        with trio.move_on_after(REJOIN_PAUSE_S) as waiting:
            await self.notifier.wait_until(lambda: self._run > run)
        if waiting.cancelled_caught and self._run == run:
            self.connectivity.on_slow_rejoin()

    def on_stragglers(self, members: set[MemberId]) -> None:
        """Record which followers are far behind."""
        self.stragglers = members

    def show_streamed(self, state: StreamedState) -> None:
        """Handle the host's latest streamed state."""
        if self.state is LinkState.ENTERED:
            self.streamed.add(state, self._member.state.room)
            self._publish()

    async def stop_streaming(self) -> None:
        """If this member is the host, wait until every tick that the players have seen is committed."""
        self.is_closing = True
        member = self._member
        await self.notifier.wait_until(
            lambda: (
                not member.is_host or self.connectivity.paused or not self.streamed.shown_over(member.state.room)
            )
        )

    def close(self, event: RoomClosed, *, is_requested: bool) -> list[str]:
        """Emit `event` unless the room is already closed, and fail the pending calls. Return their names."""
        self.outbox.abandon_request()
        self.notifier.close(event, is_requested=is_requested)
        unsent = self.outbox.fail_all()
        self.notifier.notify()
        return unsent

    async def _enter(self) -> bool:
        """Ask to enter the room, and return whether this player is in it. See `Proposer.answer`."""
        member = self._member
        if self.former_key:
            if not await _wait_until_absent(member, member_with_key(self.former_key)):
                self.on_misfit(NotAdmitted(SEAT_IN_USE))
                return False
            outcome = await send_command(member, Reclaim(self.former_key))
            if member.state.room.find(self.id) is None:
                if outcome.error:
                    self.on_misfit(NotAdmitted(HOST_CANNOT_RECLAIM))
                    return False
                self.notifier.announce(MoveRejected("rejoin", SEAT_NOT_FOUND))
        while True:
            outcome = await send_command(member, Tick() if self._plays else WatcherTick())
            if member.state.room.is_legacy:
                if not await _convert_room(member):
                    self.on_misfit(WrongVersion(HOST_MUST_UPDATE))
                    return False
            elif member.state.room.find(self.id) is not None:
                await _wait_until_connected(member)
                return True
            elif outcome.error:
                self.on_misfit(NotAdmitted(outcome.error))
                return False
            await trio.sleep(ENTRY_RETRY_S)

    async def _play(self) -> NoReturn:
        view = self._member.state
        self.drops.saved = None
        arrival_match = view.room.match if self.publisher.latest is None else 0
        self.connectivity.set_ending(view.room.ending)
        self.inbox.follow(view.events, view.room, self.id, self._stored_index)
        self._publish()
        if self.misfit is None:
            self.state = LinkState.ENTERED
        receiver = StateReceiver(self._member, self._on_streamed)
        self._nursery.start_soon(self._publish_changes, receiver)
        self._nursery.start_soon(self.live.run, self._member)
        self._nursery.start_soon(self.copies.run, self._member)
        self._nursery.start_soon(report_lag, self._member, self.notifier, receiver)
        await self.outbox.run(self._member, arrival_match, self._publish)

    async def _publish_changes(self, receiver: StateReceiver) -> NoReturn:
        is_receiving = False
        while True:
            if self._member.state.room.branch and not is_receiving:  # the host's rules decide, not this program's
                is_receiving = True
                self._nursery.start_soon(receiver.run)
            self._publish()
            await self._member.state.changed.wait()

    def _on_streamed(self, data: bytes) -> None:
        with suppress(MalformedBytes):  # this is like a lost datagram
            self.show_streamed(parse_streamed_untrusted(data))

    def _publish(self) -> None:
        room = self._member.state.room
        while kicked := self._member.state.kicked_guests:
            index, guest = kicked.popleft()
            MemberInternals(self._member).record_kick(index, guest.name)
            self.inbox.kicked.add(guest.id)
        self.guest_url.on_code(room.guest_code)
        self.live.forget_disconnected(room)
        drop = self.drops.find_after_rejoin(self._member, self._stored_index)
        if drop := drop or self.drops.find_in_log(self._member, self._stored_index):
            self._on_drop(drop)
            return
        try:
            self.publisher.publish(room, self._run, self.streamed.shown_over(room))
        except WrongVersion as error:
            self.on_misfit(error)

    def _may_store_snapshot(self, replaced: RoomView | None) -> bool:
        if self.drops.given_up is not None:  # the rejoin's archive has the values
            return True
        if replaced is None:
            drop = self.drops.find_in_log(self._member, self._stored_index)
        else:
            drop = self.drops.find_in_snapshot(self._member, self._stored_index, replaced)
        if drop is not None:
            self._on_drop(drop)
        return drop is None

    def _on_drop(self, drop: Drop) -> None:
        """Stop while the storage still holds the values that a host has dropped, so that they can be archived."""
        if self.misfit is None:
            self.intact_index = drop.index - 1
        self.on_misfit(
            WrongVersion(
                f"Another release of the game has dropped {', '.join(drop.paths)}. The game from before that is "
                "among this computer's saved games. Check that every computer has the same release. Then continue "
                "that copy, or this one without those values."
            )
        )

    async def _run_task(self, name: str, task: MemberTask, reply: Reply[None]) -> None:
        try:
            await task(self._member)
            reply.set_result(None)
        except FailoverError as error:
            self.notifier.reject(name, reply, error)
        finally:
            if not reply.done():
                reply.set_exception(OutcomeUnknown(f"the room was closed during {name}"))


async def _wait_until_connected(member: Member[RoomView]) -> None:
    """Wait until the room shows this player as connected, which also decides whether they own it."""
    with trio.move_on_after(PRESENCE_WAIT_S):
        while (player := member.state.room.find(member.id)) is not None and not player.is_connected:
            await member.state.changed.wait()


async def _wait_until_absent(member: Member[RoomView], player_id: MemberId) -> bool:
    """Return False if a player stays connected, as from the original of a saved room that was copied."""
    await member.read_barrier()
    with trio.move_on_after(ABSENCE_WAIT_S) as waiting:
        while (player := member.state.room.find(player_id)) is not None and player.is_connected:
            await member.state.changed.wait()
    return not waiting.cancelled_caught


async def _convert_room(member: Member[RoomView]) -> bool:
    """Take over a room of protocol 1 from a 0.7.0 host, which may never convert it. Return False on failure."""
    with trio.move_on_after(CONVERSION_WAIT_S):
        while member.state.room.is_legacy:
            other_hosts = [each for each in member.status().members if each.is_host and each.member != member.id]
            if any(each.versions.newest >= PROTOCOL_VERSION for each in other_hosts):
                with suppress(NotHost):
                    await member.hand_over(member.id)
            await trio.sleep(ENTRY_RETRY_S)
    return not member.state.room.is_legacy
