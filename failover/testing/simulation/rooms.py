"""Adapts a `failover.rooms.Game` to the simulator."""

from __future__ import annotations

import random
import reprlib
import warnings
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from typing import Any

import trio

from failover.member import Member
from failover.rooms.failures import describe
from failover.rooms.game import ActionsFailed, Game, has_actions, has_guests
from failover.rooms.machine import RoomMachine
from failover.rooms.player.link import Link
from failover.rooms.room import Room
from failover.rooms.rules.actions import match_offers, random_call
from failover.rooms.rules.schema import schema_of
from failover.rooms.session.members import serve_room
from failover.rooms.session.options import room_settings
from failover.settings import Settings
from failover.testing.checkers import Violation
from failover.testing.simulation.world import Program

ACT_EVERY_S = (0.1, 0.5)
GATHER_S = 2.0
"""How long the players wait for a full lobby before they are ready, so that the first match includes everyone."""
CHOICES_MAX, LATE_CHOICE_CHANCE = 4, 0.1
"""A player calls `lobby` a few times before getting ready, and rarely later, because it may reset readiness."""

Act = Callable[[Room[Any], random.Random], object]


class _TracedRoom(Room[Any]):
    """A room that adds each move that its player sends to the trace."""

    trace: Callable[[str], None]

    def send(self, method: Any, /, *args: Any, **kwargs: Any) -> Any:
        reply = super().send(method, *args, **kwargs)
        arguments = [*map(reprlib.repr, args), *(f"{key}={reprlib.repr(each)}" for key, each in kwargs.items())]
        self.trace(f"sends {getattr(method, '__name__', method)}({', '.join(arguments)})")
        return reply


class SimulatedRoom:
    """Runs a room on each simulated computer. The players get ready for every match, and then call `play`."""

    def __init__(self, game: type[Game[Any]], play: Act | None, members: int, lobby: Act | None = None) -> None:
        self._schema, self._play, self._lobby = schema_of(game), play, lobby
        if play is None and has_actions(game):
            self._play = self._play_at_random
        self._bugs: list[tuple[str, BaseException]] = []
        self._has_acted = False
        self.trace: Callable[[str], None] = lambda line: None
        """Adds a line to the trace of the current run."""
        self.matches = 0
        """How many matches have started in the current run, as far as the players have seen."""
        self.members = min(max(members, game.min_players), game.max_players + game.max_spectators)
        """The requested number of members, adjusted to the game's limits."""

    def program(self, settings: Settings) -> Program:
        """Return the program for the simulated computers."""

        def on_bug(name: str, error: BaseException) -> None:
            self._bugs.append((name, error))
            self.trace(f"{name} raises {describe(error)}")

        async def call(function: Callable[[], object]) -> object:  # threads do not work in virtual time
            await trio.lowlevel.checkpoint()
            return function()

        return Program(
            machine=partial(RoomMachine, self._schema, on_bug),
            serve=partial(serve_room, self._schema, partial(on_bug, "migrate"), on_bug=on_bug, call=call),
            play=self._run_player,
            settings=room_settings(settings),
            traces_raft=False,
        )

    def check(self, check: Callable[[Any], None] | None, machine: Any) -> None:
        """Report any bug in the game's code, and pass the game's state to `check` if a match has started."""
        self._raise_bug()
        if check is not None and machine.room.match:
            check(self._schema.load(machine.room))

    @contextmanager
    def seeded(self, seed: int, trace: Callable[[str], None]) -> Iterator[None]:
        """Begin a run. Seed the `random` module, so that the seed also replays a game that uses it."""
        previous, self.matches, self.trace = random.getstate(), 0, trace
        random.seed(seed)
        try:
            yield
        finally:
            random.setstate(previous)

    def _play_at_random(self, room: Room[Any], rng: random.Random) -> None:
        try:
            offers = match_offers(self._schema, room._frame.room, room.player)
        except ActionsFailed as error:
            if self._has_acted or has_guests(self._schema.game):
                raise
            # The game may be older than `Game.actions`, and use that name for a helper.
            warnings.warn(f"the simulated players make no moves, because {error}", stacklevel=1)
            self._play = None
            return
        if offers:
            self._has_acted = True
            method, arguments = random_call(offers, rng)
            room.send(method, **arguments)

    def _raise_bug(self) -> None:
        if self._bugs:
            name, error = self._bugs[0]
            raise Violation(f"{name} raised {describe(error)}") from error

    async def _run_player(self, member: Member[Any], rng: random.Random) -> None:
        link = Link(self._schema, trio.current_time)
        room = _TracedRoom(self._schema, link, lambda is_leaving: None)
        room.trace = lambda line: self.trace(f"{room.player.name} {line}")
        link.attach(member)

        async def forward_events() -> None:
            async for event in member.events():
                link.on_event(event)

        async with trio.open_nursery() as nursery:
            nursery.start_soon(forward_events)
            nursery.start_soon(link.run)
            with trio.move_on_after(GATHER_S):
                await link.notifier.wait_until(
                    lambda: link.publisher.latest and len(link.publisher.latest.room.people) >= self.members
                )
            ready, seen_stage, choices_left = None, -1, 0
            while True:
                await trio.sleep(rng.uniform(*ACT_EVERY_S))
                self._raise_bug()
                room._refresh()  # unlike `poll`, this leaves the events for `play`
                if room.match > self.matches:
                    self.matches = room.match
                    self.trace(f"match {room.match} has started")
                if room.phase == "playing" and room.seat is not None:
                    if self._play is not None:
                        self._play(room, rng)
                    continue
                if self._lobby is not None and room.phase != "connecting":
                    stage = room._frame.room.stage
                    was_refused = ready is not None and ready.done() and ready.exception() is not None
                    if was_refused or seen_stage != stage:
                        ready, seen_stage, choices_left = None, stage, rng.randint(1, CHOICES_MAX)
                    if room.phase == "playing" or choices_left > 0 or rng.random() < LATE_CHOICE_CHANCE:
                        choices_left -= 1
                        self._lobby(room, rng)
                        continue
                if room.phase in ("lobby", "over") and (ready is None or ready.done()):
                    ready = room.ready()
