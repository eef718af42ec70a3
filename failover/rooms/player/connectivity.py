"""Tracks whether a room is paused or split, and translates the member's events into the player's."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import astuple
from typing import NoReturn

import trio

import failover
from failover import Generation, GenerationMet, Member, OutageWatch
from failover.rooms.events import HostMigrated, MoveRejected, OutOfSync, Paused, Resumed, Split, SplitEnded
from failover.rooms.player.notifier import Notifier
from failover.rooms.protocol.view import RoomView

PAUSE_POLL_S = 0.25
ENDING_S = 2.0


class Connectivity:
    """A room can be paused and split at once. Any thread may read the public attributes."""

    def __init__(self, notifier: Notifier, continue_after_s: float | None) -> None:
        self._notifier = notifier
        self._continue_after_s = continue_after_s
        self._outages: OutageWatch | None = None
        """The watch of the member that is running, if any."""
        self.host_name = ""
        """The name of the latest host."""
        self.paused: Paused | None = None
        """The event that describes the current pause."""
        self.split: tuple[GenerationMet, ...] = ()
        """The players who have their own copy of the game. Those whose copy is running come first."""
        self._last_met: tuple[str, ...] = ()
        """The name of the player who was last found in another copy of the game, if any."""
        self._given_up: Generation | None = None
        """The generation in which the player has called `rejoin`, until the member has been reopened."""
        self._is_out_of_sync = False
        """Whether `OutOfSync` has been emitted for the current member."""

    def on_opened(self, member: Member[RoomView]) -> None:
        """Handle a newly opened member, before any of its events."""
        if self._given_up == member.status().generation:
            reason = "The other game did not admit you, so you are still in this one."
            self._notifier.notify(MoveRejected("rejoin", reason))
        self._given_up = None
        self._is_out_of_sync = False
        with suppress(failover.Closed):  # it may already have stopped in order to rejoin
            self._outages = member.watch_outages(continue_after_s=self._continue_after_s)

    def on_event(self, member: Member[RoomView], event: failover.Event) -> None:
        """Handle one of the member's events."""
        match event:
            case failover.QuorumLost():
                self._pause(member.missing_voters or event.missing)
            case failover.QuorumRegained():
                self._resume()
            case failover.HostChanged():
                self.host_name = event.name
                self._resume()
                if event.cause != "founded":
                    self._notifier.notify(HostMigrated(event.name))
            case failover.StateDiverged() if not self._is_out_of_sync:
                self._is_out_of_sync = True
                self._notifier.notify(OutOfSync())
            case failover.GenerationMet():
                self._last_met = (event.name,)
                split = [each for each in self.split if each.member != event.member]
                if event.is_split:
                    split.append(event)
                self._set_split(split)
            case failover.Stopped():
                self._outages = None
                self._set_split([])

    def on_slow_rejoin(self) -> None:
        """Report a pause while the member is waiting to be admitted to the other copy of the game."""
        if self.paused is None or not _is_plain_wait(self.paused):
            self._pause(self._last_met)

    async def rejoin(self, generation: Generation, member: Member[RoomView]) -> None:
        """Give up this copy of the game for that of `generation`. The member stops, and the session reopens it."""
        own = member.status().generation
        member.rejoin(generation)
        self._given_up = own

    async def keep_pause_current(self, member: Member[RoomView]) -> NoReturn:
        """Repeat `Paused` whenever the reason or the missing players change.

        Presence events cannot drive this. A resumed member may emit none until a host lets it apply its log.
        """
        changed_s = 0.0
        while True:
            await trio.sleep(PAUSE_POLL_S)
            if self.paused is None:
                changed_s = 0.0
                continue
            paused = self._describe(member.missing_voters or self.paused.missing)
            # A pause that is just ending looks like a plain wait for a moment, which is not worth a message.
            may_be_ending = _is_plain_wait(paused) and not _is_plain_wait(self.paused)
            changed_s = changed_s + PAUSE_POLL_S if may_be_ending else 0.0
            if not may_be_ending or changed_s >= ENDING_S:
                self._pause(paused.missing)

    def _describe(self, missing: tuple[str, ...]) -> Paused:
        if self._outages is None:
            return Paused(missing)
        delay_s = None if self._outages.continues_in_s is None else self._continue_after_s
        return Paused(missing, self._outages.is_offline, delay_s)

    def _pause(self, missing: tuple[str, ...]) -> None:
        paused = self._describe(missing)
        if self.paused is None or astuple(paused) != astuple(self.paused):
            self.paused = paused
            self._notifier.announce(paused)

    def _resume(self) -> None:
        if self.paused:
            self.paused = None
            self._notifier.announce(Resumed())

    def _set_split(self, split: list[GenerationMet]) -> None:
        before = self._split_event()
        self.split = tuple(sorted(split, key=lambda each: not each.has_host))
        after = self._split_event()
        if after != before:
            self._notifier.announce(after)

    def _split_event(self) -> Split | SplitEnded:
        if not self.split:
            return SplitEnded()
        return Split(tuple(each.name for each in self.split), can_rejoin=self.split[0].has_host)


def _is_plain_wait(paused: Paused) -> bool:
    return not paused.is_offline and paused.continue_after_s is None
