"""Tracks whether a room is paused or split, and translates the member's events into the player's."""

from __future__ import annotations

from typing import NoReturn

import trio

import failover
from failover import Generation, GenerationMet, Member
from failover.rooms.events import HostMigrated, MoveRejected, OutOfSync, Paused, Resumed, Split, SplitEnded
from failover.rooms.player.notifier import Notifier
from failover.rooms.protocol.view import RoomView

MISSING_POLL_S = 0.5


class Connectivity:
    """A room can be paused and split at once. Any thread may read the public attributes."""

    def __init__(self, notifier: Notifier) -> None:
        self._notifier = notifier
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
                self._set_split([])

    def on_slow_rejoin(self) -> None:
        """Report a pause while the member is waiting to be admitted to the other copy of the game."""
        if self.paused is None:
            self._pause(self._last_met)

    async def rejoin(self, generation: Generation, member: Member[RoomView]) -> None:
        """Give up this copy of the game for that of `generation`. The member stops, and the session reopens it."""
        own = member.status().generation
        member.rejoin(generation)
        self._given_up = own

    async def report_missing(self, member: Member[RoomView]) -> NoReturn:
        """Repeat `Paused` whenever the missing players change.

        Presence events cannot drive this. A resumed member may emit none until a host lets it apply its log.
        """
        while True:
            await trio.sleep(MISSING_POLL_S)
            if self.paused and (missing := member.missing_voters):
                self._pause(missing)

    def _pause(self, missing: tuple[str, ...]) -> None:
        paused = Paused(missing)
        if paused != self.paused:
            self.paused = paused
            self._notifier.notify(paused)

    def _resume(self) -> None:
        if self.paused:
            self.paused = None
            self._notifier.notify(Resumed())

    def _set_split(self, split: list[GenerationMet]) -> None:
        before = self._split_event()
        self.split = tuple(sorted(split, key=lambda each: not each.has_host))
        after = self._split_event()
        if after != before:
            self._notifier.notify(after)

    def _split_event(self) -> Split | SplitEnded:
        if not self.split:
            return SplitEnded()
        return Split(tuple(each.name for each in self.split), can_rejoin=self.split[0].has_host)
