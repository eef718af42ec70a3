"""`LocalRoom`: a room for unit tests, with no network, no files and a manual clock."""

from collections.abc import Callable, Sequence
from typing import Any, Concatenate, cast

from failover import Epoch, Generation, Term, UsageError
from failover.rooms.events import RoomEvent
from failover.rooms.game import Game, GameContext, InvalidMove, Player, RoomRandom
from failover.rooms.host.referee import Referee
from failover.rooms.host.ticker import Ticker
from failover.rooms.player.frame import Frame, Reader
from failover.rooms.protocol import commands
from failover.rooms.protocol.answers import parse_answer_untrusted
from failover.rooms.protocol.commands import Command, Presence, encode_command, parse_command_untrusted
from failover.rooms.protocol.event_log import EventLog, Inbox
from failover.rooms.protocol.state import RoomState
from failover.rooms.rules.context import RESULT
from failover.rooms.rules.schema import schema_of
from failover.worlds import World, show_clock
from failover.worlds.annotated.conversion import Mismatch


class LocalRoom[State]:
    """Runs a match in memory, so that a test can play every seat.

    The constructor seats the players and starts the match. An exception in your code is raised to the test.
    `Game.run_on_host` does not run. Where a method takes a `seat`, you can also pass a name, such as a
    spectator's. In annotations, write `LocalRoom[YourState]`.

    Args:
        game: Your `Game` subclass.
        players: The players' names, in seat order.
        seed: Determines the numbers from `ctx.random`.
        start: Pass False to stay in the lobby, so that the test can send lobby moves and then call `start`.
    """

    def __init__(
        self, game: type[Game[State]], players: Sequence[str], seed: int = 0, *, start: bool = True
    ) -> None:
        self._schema = schema_of(game).strict
        if not (game.min_players if start else 0) <= len(players) <= game.max_players:
            counts = " to ".join(map(str, sorted({game.min_players, game.max_players})))
            raise UsageError(f"the game needs {counts} players, got {len(players)}")
        self._edited: World | None = None
        """The object that `state` last returned, whose changes are stored before the next call."""
        self._edited_lobby: Any = None
        self._bugs: list[BaseException] = []
        self._live: dict[bytes, bytes] = {}
        self._referee = Referee(
            self._schema, lambda _, bug: self._bugs.append(bug), live=self._live.copy, checks_places=False
        )
        self._room = RoomState(version=game.version)
        self._epoch = Epoch(Generation(bytes(16)), Term(seed))
        self._index = 0
        self._time = 0.0
        self._members: dict[bytes, Presence] = {}
        self._events = EventLog()
        self._readers: dict[bytes, Reader] = {}
        self._ticker = Ticker(self._schema)
        if self._schema.lobby is not None:
            self._room = self._schema.store_lobby(self._room, self._schema.load_lobby(self._room))
        for name in players:
            self.join(name)
        if start:
            self.start()

    @property
    def state(self) -> State:
        """The whole state. To set up a situation, change it before the next call: `room.state.turn = 2`."""
        if not self._room.match:
            raise UsageError("there is no state before the first match; call start() first")
        if self._edited is None:
            self._edited = self._schema.load_world(self._room)
        show_clock(self._schema.codec.clocked, self._room_time)
        return cast(State, self._edited.state)

    @property
    def lobby(self) -> Any:
        """The lobby, or None if the game has none. You can change it like `state`."""
        if self._edited_lobby is None:
            self._edited_lobby = self._frame().lobby
        return self._edited_lobby

    @property
    def live(self) -> dict[int, Any]:
        """The latest value that each connected player has published, by seat."""
        return self._schema.decode_live(self.players, self._live)

    @property
    def match(self) -> int:
        """The number of the current or latest match: 1 for the first, and 0 before that."""
        return self._room.match

    @property
    def phase(self) -> str:
        """The phase: "lobby", "playing" or "over"."""
        return self._room.phase

    @property
    def is_clock_stopped(self) -> bool:
        """Whether the rules have stopped the clock, so that `advance` has no effect."""
        return self._room.clock.is_stopped

    @property
    def result(self) -> Any:
        """The value that was passed to `ctx.end`."""
        return RESULT.load(self._room.result)

    @property
    def players(self) -> tuple[Player, ...]:
        """The players, indexed by seat."""
        return self._room.players

    @property
    def lineup(self) -> tuple[Player, ...]:
        """Who would play if a match started now, with the seats that they would get."""
        return self._room.next_players(self._schema.game)

    @property
    def spectators(self) -> tuple[str, ...]:
        """The names of those who are connected but not in `players`."""
        return self._frame().spectators

    def view(self, seat: int | str | None) -> Any:
        """Return what the player in `seat` sees, or what a spectator sees if `seat` is None."""
        self._store_edits()
        show_clock(self._schema.codec.clocked, self._room_time)
        return self._frame(None if seat is None else self._find(seat)).view

    def poll(self, seat: int | str) -> list[RoomEvent]:
        """Return the events that `Room.poll` would return to the player in `seat`."""
        member = self._find(seat).id
        self._readers[member].advance(self._room, member)
        events, state_changed = self._readers[member].take()
        return [*events, *state_changed]

    def time_left[**Arguments](
        self,
        method: Callable[Concatenate[Any, Any, GameContext, Arguments], None],
        /,
        *args: Arguments.args,
        **kwargs: Arguments.kwargs,
    ) -> float | None:
        """Return the seconds until a timer fires, or None if it is not running."""
        timer = self._schema.find("timer", method)
        return self._room.time_left(timer.name, timer.encode_arguments(args, kwargs), self._room_time())

    def publish(self, seat: int | str, value: object) -> None:
        """Set the live value of the player in `seat`, which the rules see in `ctx.live`."""
        self._live[self._find(seat).id] = self._schema.live.encode(value)

    def send[**Arguments, Result](
        self,
        seat: int | str,
        method: Callable[Concatenate[Any, Any, GameContext, Arguments], Result],
        /,
        *args: Arguments.args,
        **kwargs: Arguments.kwargs,
    ) -> Result:
        """Make a move for the player in `seat`, and return its value. Raises InvalidMove if it is rejected."""
        move = self._schema.find("move", method)
        try:
            command = commands.Move(self._room.match, move.name, move.encode_arguments(args, kwargs))
        except Mismatch as error:
            raise InvalidMove(str(error)) from None
        result: Result = move.result.load(self._apply(command, self._find(seat).id))
        return result

    def advance(self, seconds: float) -> None:
        """Advance the clock, and run the ticks and timers that become due."""
        end = self._time + seconds
        while (deadline := self._ticker.next_call(self._room, after=self._time)) < end:
            self._advance_to(deadline)
        self._advance_to(end)

    def ready(self, seat: int | str, is_ready: bool = True) -> None:
        """Mark the player in `seat` as ready. The next match starts once everyone is."""
        self._apply(commands.Ready(bool(is_ready)), self._find(seat).id)

    def start(self) -> None:
        """Start the next match, as if every player had called `Room.ready`."""
        self._apply(commands.Start(), next((each.id for each in self._room.people if each.is_owner), None))

    def rematch(self) -> None:
        """The same as `start`."""
        self.start()

    def join(self, name: str, *, plays: bool = True) -> None:
        """Add a player, who gets a seat now if `Game.join_in_progress` is true, or else in the next match.

        With `plays=False`, add a spectator. Raises InvalidMove if `Game.on_join` refuses the seat.
        """
        member = b"member %d" % self._index
        inbox = Inbox()
        inbox.follow(self._events, self._room, member, self._index)
        try:
            self._apply(commands.Enter(member, name, plays))
        finally:
            if self._room.find(member) is not None:
                self._members[member] = Presence(member, name, True)
                self._readers[member] = Reader(self._schema, inbox)
                self._readers[member].advance(self._room, member)
        if member in self._room.refusals:
            raise InvalidMove(self._room.refusals[member])

    def watch(self, seat: int | str) -> None:
        """Make the player in `seat` give it up and watch."""
        self._apply(commands.Watch(True), self._find(seat).id)

    def take_seat(self, name: str) -> None:
        """Give a free seat to someone who has chosen to watch."""
        self._apply(commands.Watch(False), self._find(name).id)

    def disconnect(self, seat: int | str) -> None:
        """Disconnect the player in `seat`."""
        self._set_connected(self._find(seat), False)

    def reconnect(self, seat: int | str) -> None:
        """Reconnect the player in `seat`."""
        self._set_connected(self._find(seat), True)

    def leave(self, seat: int | str) -> None:
        """Make the player in `seat` leave for good."""
        del self._members[self._find(seat).id]
        self._apply_members()

    def _room_time(self) -> float:
        return self._room.clock.read(self._time)

    def _advance_to(self, time: float) -> None:
        self._time = time
        self._apply(commands.Tick(), ticker=self._ticker)
        while self._ticker.is_due(self._room, self._room.clock.read(time)):
            self._apply(commands.Tick(), ticker=self._ticker)

    def _find(self, seat: int | str) -> Player:
        if not isinstance(seat, str):
            return self.players[seat]
        for person in self._room.people:
            if person.name == seat:
                return person
        raise UsageError(f"there is no player or spectator named {seat!r}")

    def _frame(self, me: Player | None = None) -> Frame:
        reader = self._readers.get(me.id) if me else None
        return reader.frame_of(self._room, me) if reader else Frame(self._schema, self._room, me)

    def _set_connected(self, player: Player, is_connected: bool) -> None:
        self._members[player.id] = Presence(player.id, player.name, is_connected)
        self._apply_members()

    def _apply_members(self) -> None:
        self._apply(commands.Members(tuple(self._members.values())))

    def _store_edits(self) -> None:
        if self._edited is not None:
            self._room = self._schema.store(self._room, self._edited)
        if self._edited_lobby is not None:
            self._room = self._schema.store_lobby(self._room, self._edited_lobby)

    def _apply(self, command: Command, sender: bytes | None = None, *, ticker: Ticker | None = None) -> object:
        self._store_edits()
        self._edited = self._edited_lobby = None
        self._index += 1
        self._bugs.clear()
        random = RoomRandom(self._epoch, self._index, self._time)
        before = self._room
        # The command and its answer are encoded, so that the values are checked and copied as on a network.
        received = parse_command_untrusted(encode_command(command))
        self._room, answer = self._referee.run(before, received, sender, self._time, random, ticker=ticker)
        self._ticker.follow(self._room)
        self._events.on_change(before, self._room, self._index)
        if self._bugs:
            raise self._bugs[0]
        error, value = parse_answer_untrusted(answer.encode()).outcome
        if error is not None:
            raise InvalidMove(error)
        return value
