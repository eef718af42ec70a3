"""Tracks whether a room is paused, split or ended, and translates the member's events into the player's."""

from contextlib import suppress
from dataclasses import astuple, replace
from functools import partial
from typing import NoReturn

import trio

import failover
from failover import Choice, Generation, GenerationMet, Interruption, Member, Outage, OutageWatch
from failover.node.member_internals import MemberInternals
from failover.node.recovery.forks.game_search import GameSearch, search_of
from failover.node.recovery.interruption import ONLY_COPY, OTHER_ENDED, describe_split_end
from failover.node.recovery.pauses.outage_watch import SLOW_CALL
from failover.rooms.events import HostMigrated, MoveRejected, OutOfSync, Paused, Resumed, Split, SplitEnded
from failover.rooms.game import InvalidMove
from failover.rooms.player.crash_warning import CrashWarning
from failover.rooms.player.notifier import Notifier
from failover.rooms.protocol.view import RoomView
from failover.rooms.reply import Reply
from failover.util.signals import Poller, Signal

PAUSE_POLL_S = 0.25
ENDING_S = 2.0
LAST_MESSAGES_S = 7.0
"""How long after the end the server's last messages may be in flight. Continuing alone would cut them off."""
SEARCH_S = 15.0
"""How long the search for the running game may take before the pause gives advice."""
TRY_CURRENT_CODE = "If others are still playing, reopen the game on this computer with the code that they see."
"""A kick revokes the code. If all known members have gone too, only the new code leads to the game."""
ASK_FOR_TICKET = (
    "If they are online, their internet addresses may have changed. Ask one of them for a new ticket, reopen the "
    "game on this computer, and enter the ticket in place of a code."
)
SEND_TICKET = (
    "If they are online, the internet addresses may have changed. Send them your ticket. If you get one from them "
    "first, reopen the game on this computer, and enter that in place of a code."
)
"""The advice for a player whose router forwards a port. The others' tickets may be of no use."""
RELAY_DOWN = "The game's relay is not responding. Check your internet connection, or wait for the relay."
REJOINING = "this computer is joining the other game. If that stalls, check the network on both sides"
BLOCKED = SLOW_CALL.format("this computer")
STALE_CHOICE = "The situation has changed, so that choice had no effect."
CANNOT_CONTINUE = "You cannot continue alone now."
STILL_CONNECTED = "You cannot continue alone, because other players are still connected or have only just left."
REFUSALS = {
    "there is a host": STILL_CONNECTED,
    "wait for QuorumLost": STILL_CONNECTED,
    "it has not received the state yet": "You cannot continue alone, because you have not received the game yet.",
    "its membership is ending": "You cannot continue alone, because you are leaving this game.",
    "joining another generation": "The game is already resuming.",
}
"""The player's version of each refusal of `Member.continue_alone`, by the end of its reason."""


class Connectivity:
    """A room can be paused and split at once. Any thread may read the public attributes."""

    def __init__(self, notifier: Notifier, crash_warning: CrashWarning, continue_after_s: float | None) -> None:
        self._notifier = notifier
        self._crash_warning = crash_warning
        self._continue_after_s = continue_after_s
        self._outages: OutageWatch | None = None
        """The watch of the member that is running, if any."""
        self._latest_host: failover.HostChanged | None = None
        self.paused: Paused | None = None
        """The event that describes the current pause."""
        self._is_host_busy = False
        """Whether a slow call of the rules is the cause of that pause, so that the host is still known."""
        self._is_blocked = False
        """Whether the game's code is blocking the event loop. Another thread sets it, and the loop resets it."""
        self.status = Interruption()
        self.ending = ""
        """`RoomState.ending`, even before a reopened room has a host. A pause is not announced after that."""
        self.return_ticket = ""
        """See `Prompt.ticket`."""
        self.ticket_advice = ""
        """See `RoomInvitation.ticket_advice`."""
        self._last_met: tuple[str, ...] = ()
        """The name of the player who was last found in another copy of the game, if any."""
        self._has_chosen_rejoin = False
        """Whether the player has called `rejoin`, until the member has been reopened."""
        self._search: GameSearch
        self._internals: MemberInternals | None = None
        self._status_changed = Signal()
        """The member's signal. It also wakes `keep_pause_current` after an event has changed `status`."""
        self._searched_s = 0.0
        """How long the search has found nothing. It is counted in steps, which excludes a freeze."""
        self._reported_obstacles: set[str] = set()
        self._is_out_of_sync = False
        """Whether `OutOfSync` has been emitted for the current member."""

    @property
    def host(self) -> failover.HostChanged | None:
        """The event that announced the host, or None while the room is connecting, paused or closed."""
        is_lost = self.paused is not None and not self._is_host_busy
        return None if is_lost or self._notifier.is_closed else self._latest_host

    @property
    def shown_status(self) -> Interruption:
        """Like `status`, with the pause that a blocked event loop cannot record."""
        return replace(self.status, outage=Outage(problem=BLOCKED)) if self._is_blocked else self.status

    @property
    def split(self) -> tuple[GenerationMet, ...]:
        """The players who have their own copy of the game. Those whose copy is running come first."""
        return self.status.split

    @property
    def is_resolving_code(self) -> bool:
        return self._search.typed_game.is_resolving

    @property
    def is_rejoining(self) -> bool:
        """Whether the player has chosen to give up this copy, and the member has yet to be reopened."""
        return self._has_chosen_rejoin

    def on_blocked(self) -> None:
        """Show a pause until the event loop runs again. The heartbeat thread calls this."""
        if self.paused is None and not self.ending:
            self._is_blocked = True
            self._notifier.queue(Paused((), problem=BLOCKED))
            self._notifier.wake_reader()
            self._notifier.run_soon(self._on_unblocked)

    def _on_unblocked(self) -> None:
        self._is_blocked = False
        self._notifier.notify(self.paused or Resumed())

    def set_ending(self, ending: str) -> None:
        if ending != self.ending:
            self.ending = ending
            if self._internals is not None:
                self._internals.mark_ended(bool(ending))
            self._notifier.notify()

    async def follow_ending(self, member: Member[RoomView]) -> NoReturn:
        """Keep an ended copy running, so that a player who has missed the end can join it.

        Continuing alone needs no consent here, because the missing players cannot have played on in this history.
        """
        while not self.ending and not member.state.room.ending:
            await member.state.rescheduled.wait()
        if not self.ending:
            self.set_ending(member.state.room.ending)
            await trio.sleep(LAST_MESSAGES_S)
        while True:
            await trio.sleep(PAUSE_POLL_S)
            if self.ending and self.status.is_quorum_lost:
                with suppress(failover.FailoverError):
                    await continue_together(member)

    def on_opened(self, member: Member[RoomView]) -> None:
        """Handle a newly opened member, before any of its events."""
        if self.status.outage.problem == REJOINING:  # the new member's events end the pause or explain it
            self.status = replace(self.status, outage=Outage(self._last_met))
        self._search = search_of(member)
        self._internals = MemberInternals(member)
        self._internals.mark_ended(bool(self.ending))
        self._status_changed = self._internals.status_changed
        failure = self._search.rejoin_failure
        if failure is not None and (self._has_chosen_rejoin or failure.refusal):
            reason = f"You could not join the other game, so you are still in this one. {failure.refusal}"
            self._notifier.announce(MoveRejected("rejoin", reason.strip()))
        self._has_chosen_rejoin = False
        self._is_out_of_sync = False
        with suppress(failover.Closed):  # it may already have stopped in order to rejoin
            self._outages = member.watch_outages(continue_after_s=self._continue_after_s)

    def on_event(self, event: failover.Event) -> None:
        status = self.status.after(event)
        if isinstance(event, failover.QuorumLost):
            status = status.with_outage(self._outage())
        if status != self.status:
            self._status_changed.notify()
        was_split = bool(self.split)
        self._set_status(status)
        if was_split and not self.split:
            self._notifier.announce(SplitEnded()._with_text(self._describe_split_end(event)))
        match event:
            case failover.HostChanged():
                self._latest_host = event
                if event.is_for_fitness:
                    self._notifier.notify(HostMigrated(event.name, event.cause)._with_text(str(event)))
                elif event.cause != "founded":
                    self._notifier.notify(HostMigrated(event.name, event.cause))
            case failover.StateDiverged() if not self._is_out_of_sync:
                self._is_out_of_sync = True
                self._notifier.notify(OutOfSync())
            case failover.GenerationMet():
                self._last_met = (event.name,)
            case failover.Stopped():
                self._outages = None

    def _describe_split_end(self, event: failover.Event) -> str:
        match event:
            case GenerationMet(ended_by="rejoin") if self._search.answers.has_found(event.generation):
                return f"{event.name} has left the other game."  # but a player who joined only that one has not
            case _:
                return describe_split_end(event)

    def on_slow_rejoin(self) -> None:
        """Report a pause while the member is waiting to be admitted to the other copy of the game."""
        outage = Outage(self._last_met, problem=REJOINING)
        self._set_status(replace(self.status, is_quorum_lost=True, outage=outage))

    async def rejoin(self, generation: Generation, member: Member[RoomView]) -> None:
        """Give up this copy of the game for that of `generation`. The member stops, and the session reopens it."""
        self._search.typed_game.on_rejoin_chosen(generation)
        member.rejoin(generation)
        self._has_chosen_rejoin = True
        self.set_ending("")

    async def choose(self, choice: Choice[Reply[None]], member: Member[RoomView]) -> None:
        """Act on a choice from a prompt. No other task runs between the check and the action."""
        status = self.status.with_outage(self._outage())
        if self._outages is None or not status.allows(choice):
            raise InvalidMove(STALE_CHOICE)
        match choice.name:
            case "wait":
                self._outages.keep_waiting()
                self._set_status(status.with_outage(self._outage()))
            case "alone":
                await continue_together(member)
            case "keep":
                self._set_status(replace(status, is_kept=True))
            case "rejoin":
                await self.rejoin(status.split[0].generation, member)

    def refresh(self) -> None:
        """Update the pause now, because `keep_pause_current` cannot run."""
        self._set_status(self.status.with_outage(self._outage()))

    async def keep_pause_current(self) -> NoReturn:
        """Report a stall, and repeat `Paused` whenever the reason or the missing players change.

        Presence events cannot drive this. A resumed member may emit none until a host lets it apply its log.
        """
        poller = Poller(self._status_changed, PAUSE_POLL_S)
        is_idle = False
        changed_s = 0.0
        while True:
            await poller.wait(is_idle=is_idle)
            self._report_obstacle()
            self._searched_s += PAUSE_POLL_S
            status = self.status.with_outage(self._outage())
            may_be_ending = status.is_quorum_lost and _may_be_ending(self.status.outage, status.outage)
            changed_s = changed_s + PAUSE_POLL_S if may_be_ending else 0.0
            if not may_be_ending or changed_s >= ENDING_S:
                changed_s = 0.0
                self._set_status(status)
                self._update_return_ticket()
            is_idle = not self.status.is_paused and self.status.outage == Outage()

    def _outage(self) -> Outage:
        if self._outages is None:
            return Outage()
        outage = self._outages.outage
        obstacle = self._search.answers.obstacle
        if outage.problem and obstacle:  # otherwise a kicked player would only wait for a full disk
            return replace(outage, problem=f"{outage.problem}. {_describe_obstacle(obstacle)}")
        if self.status.is_quorum_lost and outage.missing and _is_plain_wait(outage) and not outage.advice:
            if obstacle:
                return replace(outage, problem=obstacle)
            if self._searched_s >= SEARCH_S:
                return replace(outage, advice=self._advice())
        return outage

    def _advice(self) -> str:
        if name := self._search.answers.paused_newcomer:
            return f"{name} joined after you and is also waiting. Ask {name} who is missing now."
        if self._internals and (advice := self._crash_warning.advise_on_pause(self._internals)):
            return advice
        if self._internals is None or not self._internals.reach.needs_new_ticket:
            return TRY_CURRENT_CODE
        if self._internals.own_address.forwarded:
            return SEND_TICKET
        return RELAY_DOWN if self._internals.relay_status() else f"{ASK_FOR_TICKET} {self.ticket_advice}".rstrip()

    def _update_return_ticket(self) -> None:
        ticket = ""
        if self._searched_s >= SEARCH_S and self._internals and self._internals.reach.needs_new_ticket:
            ticket = self._internals.reach.return_ticket()
        if ticket != self.return_ticket:
            self.return_ticket = ticket
            self._notifier.notify()

    def _report_obstacle(self) -> None:
        """Emit an event too, because a copy that is running has no pause in which to show the obstacle."""
        obstacle = self._search.answers.obstacle
        if obstacle and obstacle not in self._reported_obstacles:
            self._reported_obstacles.add(obstacle)
            self._notifier.announce(MoveRejected("rejoin", f"{_describe_obstacle(obstacle)}."))

    def _set_status(self, status: Interruption) -> None:
        if self._internals is not None:
            status = replace(status, has_other_ended=self._internals.has_ended(status.other_generation))
            if status.outage != self.status.outage:
                self._is_host_busy = self._internals.has_slow_call
        if not _is_searching(status):
            self._searched_s = 0.0
            if not (status.is_quorum_lost and _names_whom_to_ask(status.outage)):
                status = replace(status, outage=replace(status.outage, advice=""))
        split_before = self._split_event()
        before = self.status
        self.status = status
        if status.is_paused:
            # A terminal prints the prompt only after an event.
            has_new_offer = status.offers.get("alone") not in (None, before.offers.get("alone"))
            self._pause(status.outage, must_repeat=has_new_offer)
        elif self.paused:
            self.paused = None
            self._announce_pause(Resumed())
        split = self._split_event()
        if split is not None and (split != split_before or status.has_other_ended > before.has_other_ended):
            self._notifier.announce(split)
        if (status.text, status.offers) != (before.text, before.offers):
            self._notifier.notify()  # last, because `announce` must still see that a reader is waiting

    def _pause(self, outage: Outage, *, must_repeat: bool) -> None:
        if outage.problem or outage.is_offline:  # the text of such a pause mentions no countdown
            paused = Paused(outage.missing, outage.is_offline, problem=outage.problem)
        elif outage.continues_in_s is not None:
            paused = Paused(outage.missing, continue_after_s=self._continue_after_s)
        else:
            paused = Paused(outage.missing, why_no_countdown=outage.why_no_countdown, advice=outage.advice)
        if must_repeat or self.paused is None or astuple(paused) != astuple(self.paused):
            self.paused = paused
            self._announce_pause(paused)

    def _announce_pause(self, event: Paused | Resumed) -> None:
        if self.ending:
            self._notifier.notify()
        else:
            self._notifier.announce(event)

    def _split_event(self) -> Split | None:
        if not self.split:
            return None
        others = tuple(each.name for each in self.split)
        event = Split(others, can_rejoin=self.status.can_rejoin, is_verified=self.split[0].is_verified)
        if self.status.has_other_ended:
            return event._with_text(f"The game has split: {', '.join(others)} continued separately. {OTHER_ENDED}")
        return event


async def continue_together(member: Member[RoomView]) -> None:
    """End a pause without the missing players, from the newest copy among those who are present."""
    await MemberInternals(member).continuation.choose(partial(_continue_alone, member))


async def continue_when_asked(member: Member[RoomView]) -> NoReturn:
    """Act on the choice of a player whose copy is older than this one."""
    await MemberInternals(member).continuation.serve(partial(member.continue_alone, accept_loss=True))


async def _continue_alone(member: Member[RoomView]) -> None:
    try:
        await member.continue_alone(accept_loss=True)
    except failover.Refused as error:
        reason, _, archive = str(error).partition(ONLY_COPY)
        sentence = next((text for ending, text in REFUSALS.items() if reason.endswith(ending)), CANNOT_CONTINUE)
        if archive:
            sentence += f" Your earlier game is saved in {archive}"
        raise failover.Refused(sentence) from error


def _describe_obstacle(obstacle: str) -> str:
    return f"You are not in the other game, because {obstacle}"


def _is_plain_wait(outage: Outage) -> bool:
    return not outage.is_offline and outage.continues_in_s is None and not outage.problem


def _is_searching(status: Interruption) -> bool:
    return status.is_quorum_lost and _is_plain_wait(status.outage) and not status.can_rejoin


def _may_be_ending(before: Outage, after: Outage) -> bool:
    """A pause that is just ending looks like another kind of wait for a moment, which is not worth a message."""
    if _names_whom_to_ask(after) or (_names_whom_to_ask(before) and after.can_continue):
        return False
    has_other_text = (before.why_no_countdown, before.advice) != (after.why_no_countdown, after.advice)
    has_changed = not _is_plain_wait(before) or has_other_text
    return has_changed and _is_plain_wait(after)


def _names_whom_to_ask(outage: Outage) -> bool:
    """Return whether a connected player has a newer copy, and so must be the one who chooses to continue."""
    return bool(outage.ahead) and not outage.can_continue
