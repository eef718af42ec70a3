"""The classes and decorators with which an author writes a game's rules."""

import inspect
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from os import PathLike
from random import Random
from typing import Any, ClassVar, Concatenate, Protocol, overload

from failover import DeterministicRandom, FailoverError, UsageError

ROLE = "_failover_role"
"""The attribute in which the decorators record whether a method is a move or a timer."""
DURING_MATCH = "_failover_during_match"
"""The attribute that only a lobby move has. It records whether the move is allowed during a match."""
TICK_RATE = "_failover_tick_rate"
"""The attribute in which `tick` records its rate."""
IS_STREAMED = "_failover_is_streamed"
TICK_RATE_MAX = 240
NO_SEAT = -1
"""The seat number of a spectator. Of the game's rules, only a lobby move can see it."""
GUEST_PREFIX = b"guest r"
BOT_PREFIX = b"bot "
"""The ids of guests and bots start with these prefixes."""
BOT_DELAY_S = 1.0


class InvalidMove(FailoverError):
    """A move was rejected and changed nothing.

    Raise it in a move, with a sentence for the player: `raise InvalidMove("It is not your turn.")`.
    """


class ActionsFailed(UsageError):
    """`Game.actions` raised an exception, or did not return actions."""


@dataclass(frozen=True)
class Player:
    """A person or a bot that has a seat in the room."""

    seat: int
    """The player's index in `players`. A match with n players uses the seats 0 to n - 1.

    A player keeps the seat for the whole match. Between matches, later seats move up to fill any gaps.
    """
    name: str
    """The name that the player chose. Two players can have the same name."""
    id: bytes
    """Identifies the player for as long as the room exists. On a computer, this is the `MemberId`.

    If a damaged save is replaced, the player gets a new id, which also replaces the old one in the state.
    """
    is_connected: bool = True
    """False after the player has quit, crashed or been unreachable for a few seconds.

    That includes a guest whose phone is merely locked; see `GameContext.is_away`.
    """
    is_ready: bool = False
    """Whether the player has called `Room.ready` for the next match."""
    is_owner: bool = False
    """Whether the player may start a match early, add bots and kick players.

    The owner is the connected person with the lowest seat, whichever computer is the host. A latecomer who takes
    a vacated seat ranks after the earlier players. In a game with guests, the first connected person at a computer
    is an owner too, and so is every shared screen. In a listed room, a screen that joins needs an owner's
    approval, unless no other connected computer is an owner.
    """
    is_bot: bool = False
    """Whether the seat was created by `Room.add_bot`. `Game.run_on_host` makes the moves of bots."""
    has_left: bool = False
    """Whether the player has left for good. The seat stays in `players` until the next match starts."""

    @property
    def is_spectator(self) -> bool:
        """Whether this person has no seat, so that `seat` is -1. Only lobby moves can come from spectators."""
        return self.seat == NO_SEAT

    @property
    def is_guest(self) -> bool:
        """Whether this person plays in a browser; see `Game.guests`."""
        return self.id.startswith(GUEST_PREFIX)


@dataclass(frozen=True)
class Action:
    """A move that a player can make now. `action` creates one, and `Game.actions` returns a list of them."""

    method: Callable[..., Any]
    """The move."""
    args: tuple[object, ...]
    """The positional arguments that were passed to `action`."""
    kwargs: Mapping[str, object]
    """Its keyword arguments."""
    label: str | None
    """The text of the button, or None for the default."""


def action(method: Callable[..., Any], /, *args: object, label: str | None = None, **kwargs: object) -> Action:
    """Describe a move for `Game.actions`: `action(Cards.play, card, label="7 of hearts")`.

    The player supplies each argument that you omit, unless it has a default. Such an argument must be an int, a
    float, a str, a bool, an enum or a `Literal`, or an optional one. To limit an int, pass a `range` as its value.

    Args:
        label: The text of the button. The default is made from the move's name and the arguments. If the move has
            a parameter named `label`, pass that one by position.
    """
    return Action(method, args, kwargs, label)


class RoomRandom(DeterministicRandom, Random):  # type: ignore[misc]  # the two classes name their parameters differently
    """The type of `ctx.random`: a `random.Random` whose numbers match `DeterministicRandom`'s."""

    gauss_next = None

    def seed(self, a: object = None, version: int = 2) -> None:
        self.setstate(((a,), 0, None))

    def getstate(self) -> tuple[Any, ...]:
        return self._seed, self._drawn, self.gauss_next

    def setstate(self, state: tuple[Any, ...]) -> None:
        self._seed, self._drawn, self.gauss_next = state

    def getrandbits(self, k: int, /) -> int:
        return int.from_bytes(b"".join(self._bits().to_bytes(8) for _ in range(0, k, 64))) >> (-k % 64)

    def sample[T](  # type: ignore[override]
        self, items: Sequence[T], count: int = 0, *, k: int | None = None, counts: Iterable[int] | None = None
    ) -> list[T]:
        if k is None and counts is None:
            return DeterministicRandom.sample(self, items, count)
        return Random.sample(self, items, count if k is None else k, counts=counts)


class GameContext[Lobby = Any](Protocol):
    """The `ctx` argument of `setup`, moves, ticks, timers and hooks. `GameContext[YourLobby]` types `lobby`."""

    @property
    def player(self) -> Player:
        """The player who made the move, or whom the hook is about. `setup`, ticks and timers have no player."""
        ...

    @property
    def players(self) -> tuple[Player, ...]:
        """All players of this match, indexed by seat. This includes those who have disconnected or left.

        In a lobby move between matches, this is who would play next, as in `Room.lineup`.
        """
        ...

    @property
    def lobby(self) -> Lobby:
        """The state that outlasts matches; see `Game.lobby_type`. Change it in place, like the match's state."""
        ...

    @property
    def match(self) -> int:
        """The number of the current or latest match: 1 for the first, and 0 before that."""
        ...

    @property
    def random(self) -> RoomRandom:
        """A `random.Random` that `LocalRoom` seeds, so tests are repeatable. The `random` module works too."""
        ...

    @property
    def time(self) -> float:
        """The room's clock, in seconds. Store this instead of `time.time()`.

        It stops while the room is paused or saved, after `stop_clock`, and during any call of your rules that
        takes more than a quarter of a second. A tick must also take more than five of its periods.
        """
        ...

    @property
    def live(self) -> Mapping[int, Any]:
        """The latest value that each connected player has passed to `Room.publish`, by seat.

        A seat is missing until its player publishes a value, and after that player disconnects. Bots and guests
        have no live values.
        """
        ...

    @property
    def is_clock_stopped(self) -> bool:
        """Whether the clock is stopped; see `stop_clock`."""
        ...

    def is_away(self, player: Player, /) -> bool:
        """Return whether a player is a guest who has been disconnected for less than `Game.guest_away_s`.

        The phone is probably just locked, so wait for such a player as you would for a connected one.
        """
        ...

    def stop_clock(self) -> None:
        """Stop `time`, the ticks and the timers, until `start_clock` or the end of the match.

        Moves and hooks still run, so check `is_clock_stopped` in those that must wait.
        """
        ...

    def start_clock(self) -> None:
        """Let the clock continue from where it was stopped. This does nothing if it is running."""
        ...

    def start_timer[**Arguments](
        self,
        method: Callable[Concatenate[Any, GameContext, Arguments], None],
        seconds: float,
        /,
        *args: Arguments.args,
        **kwargs: Arguments.kwargs,
    ) -> None:
        """Call a `@timer` method once, after `seconds`: `ctx.start_timer(self.out_of_time, 30)`.

        Further arguments are passed to the method. A timer that is already running with the same arguments is
        restarted.
        """
        ...

    def cancel_timer[**Arguments](
        self,
        method: Callable[Concatenate[Any, GameContext, Arguments], None],
        /,
        *args: Arguments.args,
        **kwargs: Arguments.kwargs,
    ) -> None:
        """Cancel the timer that was started with these arguments, if it is running."""
        ...

    def time_left[**Arguments](
        self,
        method: Callable[Concatenate[Any, GameContext, Arguments], None],
        /,
        *args: Arguments.args,
        **kwargs: Arguments.kwargs,
    ) -> float | None:
        """Return the seconds until the timer with these arguments fires, or None if it is not running."""
        ...

    def emit(self, value: object, to: int | Player | Iterable[int | Player] | None = None) -> None:
        """Send a `GameEvent`, which the players receive together with this method's changes.

        If the method fails, nothing is sent. One call of a method can emit 256 events, with 60,000 bytes in all.

        Args:
            value: What happened. It must match `Game.event_type`.
            to: A seat or a `Player`, or several. The default is everyone, including the spectators.
        """
        ...

    def reset_ready(self) -> None:
        """Mark everyone as not ready, so that they can agree to what a lobby move has changed."""
        ...

    def end(self, result: object = None) -> None:
        """End the match when the current method returns, and cancel all timers.

        `result` becomes `Room.result`. It can be a number, a string, None, or a list or dict of such values.
        """
        ...


class RoomHost[State](Protocol):
    """The `host` argument of `Game.run_on_host`."""

    @property
    def state(self) -> State:
        """A copy of the current state. Changing the copy has no effect; send a move instead.

        In a game with ticks, the copies share their `static` parts, so try out changes to those on a deep copy.
        """
        ...

    @property
    def players(self) -> tuple[Player, ...]:
        """All players of this match, indexed by seat."""
        ...

    @property
    def is_clock_stopped(self) -> bool:
        """Whether the rules have stopped the clock. That does not affect `sleep`, so a bot should check it."""
        ...

    async def sleep(self, seconds: float) -> None:
        """Wait for `seconds` without blocking the room."""
        ...

    async def run_in_thread[**Arguments, Result](
        self, function: Callable[Arguments, Result], /, *args: Arguments.args, **kwargs: Arguments.kwargs
    ) -> Result:
        """Call a slow function in another thread, and return its result. The room keeps running meanwhile.

        Pass it `host.state` as an argument, because the function must not use `host`. If the match ends or the
        host changes, the function runs to its end, and its result is discarded.
        """
        ...

    async def send[**Arguments, Result](
        self,
        seat: int,
        method: Callable[Concatenate[Any, Any, GameContext, Arguments], Result],
        /,
        *args: Arguments.args,
        **kwargs: Arguments.kwargs,
    ) -> Result:
        """Make a move for the player in `seat`, and return the move's return value.

        Raises:
            InvalidMove: The move was rejected.
        """
        ...

    async def send_random(self, seat: int) -> bool:
        """Make a random move from `Game.actions` for the player in `seat`. Return False if there is none.

        Raises:
            InvalidMove: The move was rejected.
        """
        ...


def move[Method: Callable[..., Any]](method: Method) -> Method:
    """Mark a method as a move that players can send: `def play(self, state, ctx, card: int)`.

    The method changes `state` in place. Its other arguments are checked against their annotations first. If it
    raises `InvalidMove` or any other exception, all of its changes are undone, and the sender gets a
    `MoveRejected` event. Its return value goes to the sender.
    """
    setattr(method, ROLE, "move")
    return method


@overload
def lobby_move[Method: Callable[..., Any]](method: Method, /) -> Method: ...
@overload
def lobby_move[Method: Callable[..., Any]](*, during_match: bool) -> Callable[[Method], Method]: ...
def lobby_move(method: Any = None, /, *, during_match: bool = False) -> Any:
    """Mark a method as a move that changes the lobby: `def choose_team(self, lobby, ctx, team: str)`.

    It works like `move`, but receives the lobby (see `Game.lobby_type`) in place of the match's state. Anyone in
    the room can send it, including spectators, but only before and between matches. For a move that is always
    allowed, such as a chat message, write `@lobby_move(during_match=True)`.
    """

    def mark[Method: Callable[..., Any]](method: Method) -> Method:
        setattr(method, DURING_MATCH, during_match)
        return move(method)

    return mark if method is None else mark(method)


def timer[Method: Callable[..., Any]](method: Method) -> Method:
    """Mark a method as a timer that `ctx.start_timer` can schedule: `def out_of_time(self, state, ctx)`.

    A timer fires exactly once, even if the host changes or the room is saved and resumed. If the method raises an
    exception, its changes are undone, the traceback is logged, and the players get a `RulesFailed` event.
    """
    setattr(method, ROLE, "timer")
    return method


def tick[Method: Callable[..., Any]](rate: float, *, stream: bool = False) -> Callable[[Method], Method]:
    """Mark the game loop, with `@tick(60, stream=True)` above `def update(self, state, ctx, dt)`.

    During a match, the host calls it `rate` times a second, and runs the moves in between. The players' input is
    in `ctx.live`. `dt` is always `1 / rate` seconds. A host that falls behind catches up by four ticks, drops the
    rest, and logs one warning.

    An exception undoes that one tick, and is logged once. If every tick fails for a second, the players get a
    `RulesFailed` event. A game can have several such methods, each with a rate of up to 240.

    Args:
        rate: The number of ticks per second.
        stream: Whether players see each tick at once, as with a plain server. A few ticks a second are committed,
            so a host migration can set the view back slightly. Replies, events and results still wait for their
            commit. In a game that streams no tick, players see only committed ticks, about a round trip later.
    """
    if callable(rate):
        raise UsageError("@tick needs the number of ticks per second, as in @tick(60)")
    if not isinstance(rate, int | float) or not 0 < rate <= TICK_RATE_MAX:
        raise UsageError(f"a tick rate must be above 0 and at most {TICK_RATE_MAX} per second, got {rate!r}")
    if not isinstance(stream, bool):
        raise UsageError(f"the stream option of @tick must be True or False, got {stream!r}")

    def mark(method: Method) -> Method:
        setattr(method, TICK_RATE, float(rate))
        setattr(method, IS_STREAMED, stream)
        return method

    return mark


class Game[State]:
    """The base class for a game's rules. Subclass `Game[YourState]`, and define `id`, `setup` and the moves.

    The state is a dataclass, a dict or a list. It can contain dataclasses, named tuples, typed dicts, enums,
    flags, lists, tuples, sets, dicts, `collections.Counter`, `defaultdict`, `deque`, `frozendict`, sentinels, str,
    bytes, int, float, bool, None and unions of these. It is checked against its annotations after every change.
    Each field is stored separately, so an object that is in two fields becomes two objects, and causes a warning.
    To keep other classes, subclasses and shared objects, set `state_types`.

    Only the host runs `setup`, moves, ticks, timers and the `on_...` hooks, and the other computers receive the
    changes. These methods can therefore use any Python, including `random` and `time`. If the host fails before a
    change is committed, the next host runs the method again, so it should affect nothing but the state and `ctx`.
    """

    id: ClassVar[str]
    """A name that is unique to your game, such as "org.example.cards". Other games cannot join its rooms."""
    version: ClassVar[int] = 1
    """Increase this when you release new rules. Only players with the same version can share a room."""
    min_players: ClassVar[int] = 2
    """How many players, including bots, a match needs in order to start."""
    max_players: ClassVar[int] = 8
    """The number of seats."""
    max_spectators: ClassVar[int] = 0
    """How many people may watch without a seat. Seats and spectators together are limited to 28."""
    join_in_progress: ClassVar[bool] = False
    """Whether a player can take a free seat during a match; see `on_join`."""
    stop_clock_on_resume: ClassVar[bool] = False
    """Whether a saved match resumes with its clock stopped. A move must then call `ctx.start_clock`."""
    continue_after_s: ClassVar[float | None] = None
    """How long one of two computers waits for the other before it continues alone, such as 5. The minimum is 3.

    A computer continues only if its own connection has stayed up: the same link and address, and a responding
    relay if the other was reached over the internet. One that was offline, asleep or frozen, has lost two peers at
    once, or has just resumed a saved room, waits for `Room.continue_alone`, as all do with the default of None.

    If only the path between two healthy computers fails, both continue, so handle `Split`.
    """
    state_types: ClassVar[Sequence[object] | None] = None
    """The modules, packages and classes of which the state consists, such as `[model, pygame.sprite]`.

    With this list, the state keeps its objects as they are, with subclasses, shared references and cycles, and
    needs no annotations. The list can also hold functions, `adapter(...)`, `transient(...)`, `stored(...)`,
    `static(...)`, `room_clock(...)`, and dicts that give names to constants or former names to classes. It does
    not affect the lobby, events or a move's arguments.
    """
    # Pyright would not match `lobby_type` and `live_type` to `GameTypes` if they were declared as ClassVar.
    lobby_type: Any = None
    """The class of a second state that lasts as long as the room, for teams, options or a running score.

    Use a dataclass whose fields all have defaults. The rules reach the instance as `ctx.lobby`, and everyone sees
    all of it as `Room.lobby`. Seats change between matches, so refer to a player by `Player.id`.
    """
    event_type: ClassVar[Any] = Any
    """The type of the values for `ctx.emit`, such as `Played | Drew | str`. The default allows any plain data."""
    live_type: Any = Any
    """The type of the values for `Room.publish`, such as a `Position`. The default allows any plain data."""
    guests: ClassVar[bool] = False
    """Whether people can join from a phone's browser, at `Room.url`. Each computer then opens a TCP port."""
    guest_page: ClassVar[str | PathLike[str] | None] = None
    """A folder with an `index.html` that replaces the built-in page for guests, relative to this class's file.

    Anyone on the network can download the files in it.
    """
    guest_away_s: ClassVar[float] = 300
    """For how many seconds a disconnected guest is only away, and stays in `Room.lineup`, ready or not.

    A locked phone and a closed tab look the same. After this time, the next match no longer waits for the guest.
    """

    def __setattr__(self, name: str, value: object) -> None:
        raise UsageError(
            f"cannot set self.{name}, because attributes of a Game are not shared with the other players; "
            "put the value in the state that setup() returns"
        )

    def setup(self, ctx: GameContext, /) -> State:
        """Return the initial state. Called at the start of each match, when `ctx.players` is known."""
        raise NotImplementedError

    def migrate(self, state: Any, version: int, /) -> Any:
        """Convert the state of a room that was saved by an older `version`, and return it.

        `state` is plain data: a dataclass is a dict, an enum member is its name, and a union other than `X | None`
        is `[index, value]`. Edit and return that data, or return a new state object. The host calls this once.

        A named tuple is a list. Saved indexes and lists have the positions of the old types, and keep their
        meaning if you leave them alone. Those that you write yourself must have the positions of the new types.

        You need no migration to add a field with a default, to remove a field, to add or reorder the alternatives
        of a union, or to change a move.

        If the room was saved with `state_types`, `state` consists of objects of your current classes instead. They
        have the attributes with which they were saved, and their transient attributes are not rebuilt yet.
        """
        return state

    def migrate_lobby(self, lobby: Any, version: int, /) -> Any:
        """Do for the lobby what `migrate` does for the state of the match."""
        return lobby

    def view(self, state: State, player: Player, /) -> State | Any:  # `Any` lets an override return any type
        """Return what `player` may see, which becomes `Room.view`. The default is the whole state.

        A view hides information only from an unmodified program. Every computer in the room stores the whole
        state, so a player who modifies the game can read it. A guest receives nothing but the view.
        """
        return state

    def spectator_view(self, state: State, /) -> Any:
        """Return what spectators see. The default is None if you override `view`, or else the whole state."""
        return state if type(self).view is Game.view else None

    def actions(self, state: State, player: Player, /) -> Iterable[Action]:
        """Return the moves that `player` can make now, each created with `action`.

        They become the buttons of the built-in page for guests, and the choices of the default bot and of
        `simulate`. They do not restrict what a player can send, so each move must still check that it is allowed.
        Without this method, guests are offered every move whose arguments they can type.
        """
        raise NotImplementedError

    def on_join(self, state: State, ctx: GameContext, /) -> None:
        """Called when `ctx.player` takes a seat during a match, which requires `join_in_progress`.

        It is not called for the players that `setup` has seen. The seat may have belonged to a player who left.
        If it raises `InvalidMove`, the player gets that message and no seat, and watches until the next match.
        """

    def on_disconnect(self, state: State, ctx: GameContext, /) -> None:
        """Called when `ctx.player` quits, crashes or loses the connection during a match. The seat is kept.

        For a guest, a locked phone is enough. If a match starts while a guest is away, this call follows `setup`.
        """

    def on_reconnect(self, state: State, ctx: GameContext, /) -> None:
        """Called when `ctx.player` returns after `on_disconnect`."""

    def on_leave(self, state: State, ctx: GameContext, /) -> None:
        """Called when `ctx.player` calls `Room.leave` or is kicked during a match."""

    async def run_on_host(self, host: RoomHost[State], /) -> None:
        """Run bots or other code that must run on only one computer.

        It starts with each match, and is canceled when the match ends. After a host migration, it starts again on
        the new host. If it raises an exception, it is restarted after a second. It runs under trio and must not
        block: wait with `await host.sleep(...)`, and think with `await host.run_in_thread(...)`.

        By default, each bot makes a random move from `actions` every second, if the game defines that method.
        """
        while has_actions(type(self)):
            await host.sleep(BOT_DELAY_S)
            if host.is_clock_stopped:
                continue
            failure = None
            for bot in [each for each in host.players if each.is_bot and not each.has_left]:
                try:
                    await host.send_random(bot.seat)
                except InvalidMove:
                    pass  # another player has moved first
                except ActionsFailed as error:
                    failure = error  # the other bots still get their turn
            if failure is not None:
                raise failure


def has_actions(game: type[Game[Any]]) -> bool:
    """Return whether a game defines `Game.actions`, rather than a move or a constant that has the same name."""
    return (
        game.actions is not Game.actions and inspect.isfunction(game.actions) and not hasattr(game.actions, ROLE)
    )


def has_guests(game: Game[Any]) -> bool:
    """Return whether a game has set `Game.guests`, rather than an attribute of its own with the same name."""
    return game.guests is True
