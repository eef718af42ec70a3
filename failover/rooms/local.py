"""`LocalRoom`: a room for unit tests, with no network, no files and a manual clock."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, Concatenate, Generic, cast

from failover import Epoch, Generation, Term, UsageError
from failover.rooms.context import RESULT
from failover.rooms.conversion import Mismatch, encode
from failover.rooms.game import Arguments, Game, GameContext, InvalidMove, Player, Result, RoomRandom, State
from failover.rooms.referee import Referee, parse_reply
from failover.rooms.room import Frame
from failover.rooms.schema import schema_of
from failover.rooms.state import RoomState


class LocalRoom(Generic[State]):
    """Runs a match in memory, so that a test can play every seat.

    The constructor seats the players and starts the match. An exception in your code is raised to the test.
    `Game.run_on_host` does not run.

    Args:
        game: Your `Game` subclass.
        players: The players' names, in seat order.
        seed: Determines the numbers from `ctx.random`.
    """

    def __init__(self, game: type[Game[State]], players: Sequence[str], seed: int = 0) -> None:
        self._schema = schema_of(game)
        if not game.min_players <= len(players) <= game.max_players:
            counts = " to ".join(map(str, sorted({game.min_players, game.max_players})))
            raise UsageError(f"the game needs {counts} players, got {len(players)}")
        self._edited: State | None = None
        """The object that `state` last returned, whose changes are stored before the next call."""
        self._bugs: list[Exception] = []
        self._referee = Referee(self._schema, lambda _, bug: self._bugs.append(bug))
        self._room = RoomState(version=game.version)
        self._epoch = Epoch(Generation(bytes(16)), Term(seed))
        self._index, self._time = 0, 0.0
        self._members: dict[bytes, tuple[str, bool]] = {}
        for name in players:
            self.join(name)
        self.rematch()

    @property
    def state(self) -> State:
        """The whole state. To set up a situation, change it before the next call: `room.state.turn = 2`."""
        if self._edited is None:
            self._edited = self._schema.load(self._room)
        return cast(State, self._edited)

    @property
    def phase(self) -> str:
        """The phase: "playing" or "over"."""
        return self._room.phase

    @property
    def result(self) -> Any:
        """The value that was passed to `ctx.end`."""
        return RESULT.load(self._room.result)

    @property
    def players(self) -> tuple[Player, ...]:
        """The players, indexed by seat."""
        return self._room.players

    def view(self, seat: int | None) -> Any:
        """Return what the player in `seat` sees, or what a spectator sees if `seat` is None."""
        self._store_edits()
        return Frame(self._schema, self._room, None if seat is None else self.players[seat]).view

    def send(
        self,
        seat: int,
        method: Callable[Concatenate[Any, Any, GameContext, Arguments], Result],
        /,
        *args: Arguments.args,
        **kwargs: Arguments.kwargs,
    ) -> Result:
        """Make a move for the player in `seat`, and return its value. Raises InvalidMove if it is rejected."""
        move = self._schema.find("move", method)
        try:
            command = ["move", self._room.match, move.name, move.encode_arguments(args, kwargs)]
        except Mismatch as error:
            raise InvalidMove(str(error)) from None
        result: Result = move.result.load(self._apply(command, self.players[seat].id))
        return result

    def advance(self, seconds: float) -> None:
        """Advance the clock, and fire the timers that become due."""
        end = self._time + seconds
        while (timers := self._room.timers) and self._time < timers[0].deadline < end:
            self._time = timers[0].deadline
            self._apply(["tick"])
        self._time = end
        self._apply(["tick"])

    def rematch(self) -> None:
        """Start the next match, as if every player had called `Room.ready`."""
        self._apply(["start"], next(each.id for each in self._room.people if each.is_owner))

    def join(self, name: str) -> None:
        """Add a player, who gets a seat now if `Game.join_in_progress` is true, or else in the next match.

        Raises InvalidMove if `Game.on_join` refuses the seat.
        """
        member = b"member %d" % self._index
        self._set_member(member, (name, True))
        if member in self._room.refusals:
            raise InvalidMove(self._room.refusals[member])

    def disconnect(self, seat: int) -> None:
        """Disconnect the player in `seat`."""
        self._set_member(self.players[seat].id, (self.players[seat].name, False))

    def reconnect(self, seat: int) -> None:
        """Reconnect the player in `seat`."""
        self._set_member(self.players[seat].id, (self.players[seat].name, True))

    def leave(self, seat: int) -> None:
        """Make the player in `seat` leave for good."""
        self._set_member(self.players[seat].id, None)

    def _set_member(self, member: bytes, name_and_presence: tuple[str, bool] | None) -> None:
        if name_and_presence is None:
            del self._members[member]
        else:
            self._members[member] = name_and_presence
        self._apply(["members", [(each, *values) for each, values in self._members.items()]])

    def _store_edits(self) -> None:
        if self._edited is not None:
            self._room = self._schema.store(self._room, self._edited)

    def _apply(self, command: Sequence[object], sender: bytes | None = None) -> object:
        self._store_edits()
        self._edited = None
        self._index += 1
        self._bugs.clear()
        random = RoomRandom(self._epoch, self._index, self._time)
        self._room, reply = self._referee.run(self._room, encode(command), sender, self._time, random)
        if self._bugs:
            raise self._bugs[0]
        _, error, value = parse_reply(reply)
        if error is not None:
            raise InvalidMove(error)
        return value
