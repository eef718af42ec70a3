"""Runs the member behind a room from opening to closing, and reopens it when needed."""

import enum
import logging
from collections.abc import AsyncIterator, Collection
from contextlib import AsyncExitStack, asynccontextmanager
from typing import TYPE_CHECKING, NoReturn

import trio

import failover
from failover import Member, Superseded
from failover.logs import player_logger
from failover.node.member_internals import MemberInternals
from failover.rooms import progress_mark
from failover.rooms.events import MoveRejected, RoomClosed
from failover.rooms.game import has_guests
from failover.rooms.host.stragglers import Stragglers
from failover.rooms.player.connectivity import continue_when_asked
from failover.rooms.player.link import Link
from failover.rooms.player.notifier import CALLBACK_WORKER
from failover.rooms.player.outbox import Call
from failover.rooms.protocol.commands import ListRoom
from failover.rooms.protocol.view import RoomView
from failover.rooms.session import departure, log_filter
from failover.rooms.session.arrival import Arrival
from failover.rooms.session.edits import Resumption
from failover.rooms.session.members import open_room_member
from failover.rooms.session.options import RoomOptions
from failover.rooms.session.runtime import Runtime
from failover.rooms.session.save_slot import SaveSlot
from failover.rooms.session.way_back import WayBack
from failover.util.trio_tools import ki_protected, open_unwrapping_nursery

if TYPE_CHECKING:
    from failover.rooms.guests.server import GatewayServer

DISK_GRACE_S = 0.5
"""A storage error that ends within this time is not reported."""
CLOSE_TIMEOUT_S = 3.0
"""How long closing waits for pending calls."""
CALLBACK_TIMEOUT_S = 2.0
"""A callback that is older than this no longer delays closing. It may be waiting for the thread that closes."""
CALLBACK_POLL_S = 0.005
INVITATION_WAIT_S = 2.0
"""How long opening a room waits for its code. If it arrives later, `Room.code` is empty until then."""
NEW_CODE_WAIT_S = 8.0
"""The same limit for a room that may have to create its code, which first waits for the relay and the router."""


class SessionState(enum.Enum):
    """A player's standing in the cluster. It decides how an error is reported, and what closing keeps on disk."""

    ARRIVING = enum.auto()
    """No member has opened yet. An error is raised to the program, and a cancellation takes effect at once."""
    JOINED = enum.auto()
    """The session has a saved room, which closing keeps. An error closes the room with `RoomClosed`."""
    LEFT = enum.auto()
    """The others have confirmed the player's departure, so closing deletes the saved room."""
    REMOVED = enum.auto()
    """The member has learned that it is no longer in the cluster. The saved room is archived."""


def _closed_event(state: SessionState, noun: str) -> RoomClosed:
    """Return the event for a session that ends without an error.

    Events compare by `reason`, so that is the same in a game with its own server.
    """
    match state:
        case SessionState.LEFT:
            return RoomClosed("You left the room.", "left")._with_text(f"You left the {noun}.")
        case SessionState.REMOVED:
            event = RoomClosed("You were removed from the room.", "removed")
            return event._with_text(f"You were removed from the {noun}.")
        case _:
            return RoomClosed("The room was closed.", "closed")._with_text(f"You disconnected from the {noun}.")


@ki_protected
@asynccontextmanager
async def open_session(options: RoomOptions) -> AsyncIterator[Session]:
    """Open a room, keep it running during the `async with` block, and then close it."""
    settings = options.network.get("settings")
    if isinstance(settings, failover.Settings) and settings.confirm_identity:
        player_logger().warning(
            "rooms do not support Settings.confirm_identity: no computer can join while this one is the host; "
            "turn it off"
        )
    async with open_unwrapping_nursery() as nursery:
        session = Session(options, nursery)
        try:
            await session.connect()
            if session.is_copy:  # the file is now marked, so the next opening replaces it
                await session.set_aside()
                session = Session(options, nursery)
                await session.connect()
            seatless: list[SaveSlot] = []
            while options.code is not None and session.has_no_seat:
                # Only a code or ticket from after the removal can admit the player again, with another key.
                await session.set_aside()
                seatless.append(session.slot)
                session = Session(options, nursery, seatless)
                await session.connect()
            await session.wait_for_invitations()
            if session.link.misfit is not None:
                session.record_refusal()
                raise session.link.misfit
            session.slot.update()
            nursery.start_soon(session.link.printer.run, options.runtime.print_line)
            yield session
        finally:
            session.request_close(wants_to_leave=False)


@ki_protected
class Session:
    """One stay of a player in a room. It runs in `nursery`, and uses one storage file.

    Args:
        seatless: The saved rooms that earlier sessions have tried for the same code or ticket.
    """

    def __init__(self, options: RoomOptions, nursery: trio.Nursery, seatless: Collection[SaveSlot] = ()) -> None:
        schema = options.schema
        if not options.plays and not schema.game.max_spectators and not has_guests(schema.game):
            setting = schema.qualified("max_spectators")
            raise failover.UsageError(f"plays=False needs a place for a spectator; set {setting}")
        self._options = options
        self._noun = schema.noun
        self._nursery = nursery
        self._gateway = _new_gateway(options)
        continue_after_s = schema.game.continue_after_s if options.runtime.may_fork else None
        self.link = Link(schema, options.surroundings.clock, options.name, options.plays, continue_after_s)
        self.link.copies.set_digest(options.source_digest)
        self.state = SessionState.ARRIVING
        self.slot: SaveSlot
        """The saved room, in every state but ARRIVING."""
        self._close_requested = trio.Event()
        self._wants_to_leave = False
        self._stopped_by: BaseException | None = None
        """The error in the latest `Stopped` event."""
        self._seatless = tuple(seatless)
        self._way_back: WayBack
        self._was_saved = False
        self._resumption: Resumption | None = None
        self._may_leave = True
        self._intact_index: int | None = None
        """`Link.intact_index`, if the player got its notice. Otherwise, the next opening reports the drop."""
        self._has_ended = trio.Event()

    @property
    def has_no_seat(self) -> bool:
        """Whether this session has opened a saved room, whose key the game has since removed."""
        return self._was_saved and (self.state is SessionState.REMOVED or self._way_back.is_turned_away)

    @property
    def is_copy(self) -> bool:
        """Whether a peer has proved that the saved room is a copy or an old backup."""
        return isinstance(self._stopped_by, failover.StorageCopied)

    async def set_aside(self) -> None:
        """Close a room that the player has not seen, and so never leave it. Wait until its files are settled."""
        self._may_leave = False
        self.request_close(wants_to_leave=False)
        await self._has_ended.wait()

    def record_refusal(self) -> None:
        """Record that the player gets `Link.misfit`, so that closing archives what a host has dropped."""
        self._intact_index = self.link.intact_index

    def request_close(self, wants_to_leave: bool) -> None:
        """Start closing the room. Any thread may call this."""
        if wants_to_leave:
            self._wants_to_leave = True
        self.link.notifier.run_soon(self._close_requested.set)

    async def connect(self) -> None:
        """Open the member, and wait until the room is connected, paused or closed."""
        link = self.link
        await self._nursery.start(self._run)

        def is_settled() -> bool:
            has_outcome = link.publisher.latest or link.connectivity.paused or self.has_no_seat
            return bool(has_outcome) and not self._way_back.is_undecided

        await link.notifier.wait_until(is_settled)
        if self._resumption is not None and not self.has_no_seat:
            latest = link.publisher.latest
            self._resumption.check(latest.room if latest else None)

    async def wait_for_invitations(self) -> None:
        """Wait briefly for the code and the guests' URL, because programs show them right after opening."""
        link = self.link
        with trio.move_on_after(NEW_CODE_WAIT_S if self._options.code is None else INVITATION_WAIT_S):
            await link.notifier.wait_until(lambda: link.invitation.ticket or link.connectivity.paused)
        if link.connectivity.paused:
            link.invitation.saved_code = self.slot.summary.code
        if self._gateway is not None:
            url = link.guest_url
            with trio.move_on_after(INVITATION_WAIT_S):
                await link.notifier.wait_until(lambda: url.text or url.has_failed or link.connectivity.paused)

    async def _run(self, task_status: trio.TaskStatus[None]) -> None:
        log_filter.filter_below(trio.lowlevel.current_task())
        closed = _closed_event(self.state, self._noun)
        try:
            await self._run_members(task_status)
            if not self._close_requested.is_set():
                self.state = SessionState.REMOVED
            closed = _closed_event(self.state, self._noun)
        except Exception as error:
            is_expected = isinstance(error, failover.FailoverError) or error is self._stopped_by
            if self.state is SessionState.ARRIVING or not is_expected:
                raise
            cause = error.__cause__ if isinstance(error, failover.MachineFailed) else None
            closed = RoomClosed(f"The {self._noun} was closed by an error: {cause or error}", "error")
            if self.is_copy:
                closed = RoomClosed(f"This saved {self._noun} is a copy or an old backup. Open it again.", "error")
            self._options.runtime.log_problem(logging.ERROR, closed.reason, cause)
        finally:
            self._settle_saved_room()
            self._close_link(closed)
            self._has_ended.set()

    async def _run_members(self, task_status: trio.TaskStatus[None]) -> None:
        """Run one member after another, until the room is closed or the player is no longer in it."""
        scope = trio.CancelScope()

        @asynccontextmanager
        async def open_next() -> AsyncIterator[Member[RoomView]]:
            async with AsyncExitStack() as stack:
                if self.state is SessionState.ARRIVING:
                    member = await self._arrive(stack)
                    scope.shield = True  # a canceled block must still send its last moves and leave
                    task_status.started()
                else:
                    member = await open_room_member(stack, self._options, self.link, self.slot.path, None)
                yield member

        with scope:
            await failover.run_member(open_next, self._serve, self._on_event)  # this reopens to rejoin

    async def _arrive(self, stack: AsyncExitStack) -> Member[RoomView]:
        no_seat = f"You are no longer in this {self._noun}."
        try:
            opened = await Arrival(stack, self._options, self.link, [each.path for each in self._seatless]).open()
        except failover.Unreachable as error:
            if self._seatless:
                raise failover.NotAdmitted(f"{no_seat} Ask for a new code.") from error
            raise
        except failover.NotAdmitted as error:
            if self._seatless:
                raise failover.NotAdmitted(f"{no_seat} {error}") from error
            raise
        self.slot = opened.slot
        self._was_saved = opened.was_saved
        self._resumption = opened.resumption
        self._way_back = WayBack(self._options, self.link, opened)
        self.state = SessionState.JOINED
        if self._seatless and not opened.was_saved:
            self._report_new_seat()
        if self._options.listed:
            self.link.outbox.send(Call("list", ListRoom()))
        return opened.member

    def _report_new_seat(self) -> None:
        for slot in self._seatless:
            if not slot.path.exists():
                self.slot.update(slot.summary.keys)  # these codes would otherwise lead to a dead end
        reason = (
            f"You were removed from this {self._noun}, so you have joined as a new player. "
            "Your old game is still saved."
        )
        self.link.notifier.announce(MoveRejected("rejoin", reason))

    def _on_event(self, event: failover.Event) -> None:
        self.link.on_event(event)
        self._options.extension.on_event(event)
        if isinstance(event, failover.Stopped):
            self._stopped_by = event.error
            if isinstance(event.error, Superseded):
                self.slot.update()  # the summary must not call the next copy ended
                self._nursery.start_soon(self.link.pause_unless_reopened)

    async def _serve(self, member: Member[RoomView]) -> None:
        """Run until the room is closed or must be reopened, or until `run_member` cancels this task."""
        link = self.link
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._way_back.run, member)
            nursery.start_soon(self.slot.keep_updated)
            if self._options.runtime.has_files:
                nursery.start_soon(progress_mark.keep_marking, self.slot.path, member)
            nursery.start_soon(_report_disk_errors, member, self._options.runtime)
            nursery.start_soon(link.invitation.keep_open, member, self._options.listed)
            nursery.start_soon(link.invitation.report_reach, member)
            nursery.start_soon(link.crash_warning.keep_current, member)
            nursery.start_soon(link.connectivity.keep_pause_current)
            nursery.start_soon(link.connectivity.follow_ending, member)
            nursery.start_soon(continue_when_asked, member)
            nursery.start_soon(Stragglers(member, link.on_stragglers).run)
            nursery.start_soon(self._run_link)
            if self._gateway is not None:
                nursery.start_soon(self._gateway.run, member, link)
            nursery.start_soon(self._options.extension.run)
            await self._close_requested.wait()
            with trio.CancelScope(shield=True):  # leaving stops the member, which cancels this task
                await self._depart(member)
            nursery.cancel_scope.cancel()

    async def _run_link(self) -> None:
        await self.link.run()
        if self.link.misfit is not None:
            self._close_link(RoomClosed(str(self.link.misfit), "refused"))
            self.record_refusal()
            self._close_requested.set()

    async def _depart(self, member: Member[RoomView]) -> None:
        """Give the pending calls some time to be answered, and then leave the cluster if the seat is not kept."""
        link = self.link
        await self._options.extension.finish()
        with trio.move_on_after(CLOSE_TIMEOUT_S):
            await self._wait_for_calls()
            await link.stop_streaming()
        schema = self._options.schema
        if self._may_leave and await departure.depart(schema, link, member, wants_to_leave=self._wants_to_leave):
            self.state = SessionState.LEFT
        else:  # even after an earlier departure, which a rejoin has undone
            self.state = SessionState.JOINED

    async def _wait_for_calls(self) -> None:
        """Wait for the pending calls, and for any that their callbacks make."""
        link = self.link
        callbacks = CALLBACK_WORKER.get()
        while True:
            await link.notifier.wait_until(lambda: link.outbox.is_empty or link.connectivity.paused)
            if link.connectivity.paused or link.notifier.is_closed:
                return
            # A callback sends its move before it ends, so the outbox must be checked second.
            is_calling_back = callbacks is not None and callbacks.is_working(CALLBACK_TIMEOUT_S)
            if not is_calling_back and link.outbox.is_empty:
                return
            await trio.sleep(CALLBACK_POLL_S)

    def _close_link(self, event: RoomClosed) -> None:
        if unsent := self.link.close(event, is_requested=self._close_requested.is_set()):
            message = f"the game was closed before these could be sent: {', '.join(unsent)}"
            self._options.runtime.log_problem(logging.WARNING, message)

    def _settle_saved_room(self) -> None:
        match self.state:
            case SessionState.REMOVED:
                self.slot.archive(self._options)
            case SessionState.LEFT:
                self.slot.delete()
            case SessionState.JOINED:
                if self._wants_to_leave:  # without a confirmation, the others may still need this copy
                    self.slot.hide()
                self.slot.update()
                if self._intact_index is not None:
                    self.slot.keep_earlier(self._options, self._intact_index)


def _new_gateway(options: RoomOptions) -> GatewayServer | None:
    if not has_guests(options.schema.game):
        return None
    return options.runtime.new_gateway(options.schema, options.surroundings, options.network)


async def _report_disk_errors(member: Member[RoomView], runtime: Runtime) -> NoReturn:
    internals = MemberInternals(member)
    reported = ""
    while True:
        while internals.storage_error == reported:
            await internals.status_changed.wait()
        await trio.sleep(DISK_GRACE_S)
        problem = internals.storage_error
        if problem and not reported:
            message = f"cannot save the game, so it may stall until this is fixed: {problem}"
            runtime.log_problem(logging.WARNING, message)
        reported = problem
