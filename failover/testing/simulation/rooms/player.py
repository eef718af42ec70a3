"""A simulated player at a laptop, who gets ready for every match and then calls the author's `play`."""

import reprlib
from collections.abc import Callable
from random import Random
from typing import Any, cast

import trio

from failover.rooms.reply import Reply
from failover.rooms.room import Room
from failover.rooms.session.session import Session
from failover.testing.simulation.rooms.ledger import AuditedMachine
from failover.testing.simulation.rooms.party import Act, Party

ACT_EVERY_S = (0.1, 0.5)
CHOICES_MAX = 4
"""A player calls `lobby` a few times before getting ready, and rarely later, because it may reset readiness."""
LATE_CHOICE_PROBABILITY = 0.1
CONTINUE_PROBABILITY = 0.05
"""With `splits`, the probability that a player who is about to act ends a pause by continuing alone."""
REJOIN_PROBABILITY = 0.1


class TracedRoom(Room[Any]):
    """A room that adds its player's moves and choices to the trace."""

    def __init__(self, party: Party, session: Session, close: Callable[[bool], None]) -> None:
        super().__init__(party.scenario.schema, session.link, close)
        self._party = party

    def send(self, method: Any, /, *args: Any, **kwargs: Any) -> Any:
        reply = super().send(method, *args, **kwargs)
        arguments = [reprlib.repr(each) for each in args]
        arguments += [f"{name}={reprlib.repr(each)}" for name, each in kwargs.items()]
        self._trace(f"sends {method.__name__}({', '.join(arguments)})")
        return reply

    def continue_alone(self) -> Reply[None]:
        self._trace("calls continue_alone()")
        return super().continue_alone()

    def rejoin(self) -> Reply[None]:
        """See `Room.rejoin`. This is the player's consent to lose the moves of this copy."""
        self._trace("calls rejoin()")
        member = self._link.member
        if member is not None and self.is_split:
            machine = cast(AuditedMachine, member._parts.replica.machine)
            self._party.ledger.give_up(member.status().generation, machine.moves)
        return super().rejoin()

    def _trace(self, line: str) -> None:
        self._party.world.trace(f"{self._link.name} {line}")


class SimulatedPlayer:
    """Uses one open room."""

    def __init__(self, party: Party, room: Room[Any]) -> None:
        self._party = party
        self._room = room
        self._rng = Random(party.world.rng.random())
        self._ready: Reply[None] | None = None
        self._stage = -1
        """The `RoomState.stage` for which `_choices_left` counts."""
        self._choices_left = 0

    async def run(self) -> None:
        """Act a few times per second, until the room is closed."""
        while True:
            await trio.sleep(self._rng.uniform(*ACT_EVERY_S))
            if self._room.is_closed:
                return
            if self._party.has_gathered:
                self._act()

    def _act(self) -> None:
        party = self._party
        scenario = party.scenario
        room = self._room
        room._refresh()  # unlike `poll`, this leaves the events for `play`
        if room.match > party.matches:
            party.matches = room.match
            party.world.trace(f"match {room.match} has started")
        if scenario.splits:
            self._choose_a_copy()
        if room.phase == "connecting":
            return
        if room.phase == "playing" and room.seat is not None:
            if scenario.play is not None:
                scenario.play(room, self._rng)
            return
        if scenario.lobby is not None and self._use_lobby(scenario.lobby):
            return
        if room.phase != "playing" and (self._ready is None or self._ready.done()):
            self._ready = room.ready()

    def _choose_a_copy(self) -> None:
        room = self._room
        if room.pause is not None and room.pause.continue_after_s is not None and self._party.has_faults:
            return  # the room ends this pause by itself
        if room.is_split and not self._party.must_stay_split and self._rng.random() < REJOIN_PROBABILITY:
            room.rejoin()
        elif room.is_paused and self._rng.random() < CONTINUE_PROBABILITY:
            room.continue_alone()

    def _use_lobby(self, lobby: Act) -> bool:
        """Call `lobby` if the player has more choices to make, and return whether it was called."""
        room = self._room
        stage = room._frame.room.stage
        was_refused = self._ready is not None and self._ready.done() and self._ready.exception() is not None
        if was_refused or stage != self._stage:
            self._ready = None
            self._stage = stage
            self._choices_left = self._rng.randint(1, CHOICES_MAX)
        if room.phase == "playing" or self._choices_left > 0 or self._rng.random() < LATE_CHOICE_PROBABILITY:
            self._choices_left -= 1
            lobby(room, self._rng)
            return True
        return False
