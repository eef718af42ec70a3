"""Inspects a `Game` subclass: validates its attributes, and converts its state, moves and timers."""

import copy
import dataclasses
import enum
import functools
import inspect
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from typing import Any

from failover import MalformedBytes, UsageError, WrongVersion
from failover.node.recovery.pauses.outage_watch import check_delay
from failover.rooms.game import DURING_MATCH, IS_STREAMED, ROLE, TICK_RATE, Game, Player, has_actions
from failover.rooms.protocol.state import RoomState, Timer
from failover.rooms.protocol.versions import GAME_VERSION_MAX
from failover.rooms.rules.model import model_of, saved_world
from failover.rooms.rules.saved_types import saved_lobby_layout
from failover.util.signatures import signature_of
from failover.worlds import (
    SharingWarnings,
    StaticCache,
    WorkingCopy,
    World,
    WorldCodec,
    new_codec,
    new_observer,
    new_working_copy,
    using_clock,
)
from failover.worlds.annotated.conversion import (
    Converter,
    Mismatch,
    Plain,
    decode_untrusted,
    encode,
    thaw,
    type_hints,
)
from failover.worlds.annotated.shapes import NeedsAnnotation, too_large

PAYLOAD_MAX = 60_000
"""The size limit, in bytes, for the arguments of a move or timer and for the return value of a move."""
LOBBY_MAX = 1_000_000
LIVE_MAX = 500
"""The size limit for a live value, which keeps eight players at 60 Hz near the rate limit of their messages."""
PEOPLE_MAX = 28
_LOBBY_NEEDED = "the game must set lobby_type to a dataclass whose fields all have defaults"
_HOOKS = ("setup", "view", "spectator_view", "on_join", "on_disconnect", "on_reconnect", "on_leave")


class Method:
    """A move or a timer, with converters for its arguments and its return value."""

    def __init__(self, name: str, function: Callable[..., Any], is_legacy: bool) -> None:
        self.name = name
        self._dump_size_max = None if is_legacy else PAYLOAD_MAX
        self.is_lobby_move = hasattr(function, DURING_MATCH)
        self.during_match: bool = getattr(function, DURING_MATCH, True)
        parameters = list(signature_of(function).parameters.values())
        is_named = (each.kind in (each.POSITIONAL_OR_KEYWORD, each.KEYWORD_ONLY) for each in parameters[3:])
        if len(parameters) < 3 or not all(is_named) or inspect.iscoroutinefunction(function):
            raise UsageError(
                f"{function.__qualname__} must have the form `def {name}(self, state, ctx, ...)`, without async, "
                "*args or **kwargs"
            )
        self.signature = inspect.Signature(parameters[3:])
        hints = type_hints(function)
        self.arguments = {
            each: Converter(hints.get(each, Any), f"{name}: {each}", is_legacy=is_legacy)
            for each in self.signature.parameters
        }
        self.result = Converter(hints.get("return", Any), f"{name}: the return value", is_legacy=is_legacy)

    def encode_arguments(self, args: Sequence[object], kwargs: Mapping[str, object]) -> bytes:
        """Check and encode a call's arguments. Raises Mismatch, which names the argument."""
        try:
            bound = self.signature.bind(*args, **kwargs)
        except TypeError as error:
            raise Mismatch(str(error), f"{self.name}:") from None
        bound.apply_defaults()
        plain = {
            name: self.arguments[name].dump(value, size_max=self._dump_size_max)
            for name, value in bound.arguments.items()
        }
        data = encode(plain)
        if len(data) > PAYLOAD_MAX:
            largest = max(plain, key=lambda name: len(encode(plain[name])))
            raise too_large(f"{self.name}: {largest}", len(data), PAYLOAD_MAX)
        return data

    def decode_arguments_untrusted(self, data: bytes) -> dict[str, Any]:
        """Decode and check a call's arguments. Raises Mismatch or MalformedBytes."""
        plain = decode_untrusted(data)
        if type(plain) is not dict or plain.keys() != self.arguments.keys():
            raise Mismatch(f"takes the arguments ({', '.join(self.arguments)})", self.name)
        return {name: converter.load(plain[name]) for name, converter in self.arguments.items()}

    def adapt_arguments(self, data: bytes) -> dict[str, Any]:
        """Decode arguments that may predate an edit of the method. Raises Mismatch or TypeError."""
        with suppress(Mismatch):
            return self.decode_arguments_untrusted(data)
        arguments = self.signature.bind(**thaw(decode_untrusted(data))).arguments
        return {name: self.arguments[name].adapt(value) for name, value in arguments.items()}

    def dump_result(self, value: object) -> Plain:
        """Check a move's return value, and convert it to plain data. Raises Mismatch."""
        plain = self.result.dump(value, size_max=self._dump_size_max)
        if plain is not None and (size := len(encode(plain))) > PAYLOAD_MAX:
            raise too_large(f"{self.name}: the return value", size, PAYLOAD_MAX)
        return plain


class Message:
    """Converts events or live values. Unlike the state, each is sent whole, and decoded by its recipients."""

    def __init__(self, kind: type[Game[Any]], attribute: str, name: str, size_max: int, is_legacy: bool) -> None:
        declared = getattr(kind, attribute)
        self.converter = Converter(declared, name)
        self._name = name
        self._size_max = size_max
        self._dump_size_max = None if is_legacy else size_max
        self._hint = f"; set {kind.__name__}.{attribute}" if declared is Any else ""

    def encode(self, value: object) -> bytes:
        """Check and encode a value. Raises Mismatch, which names the field."""
        try:
            plain = self.converter.dump(value, size_max=self._dump_size_max)
        except NeedsAnnotation as error:
            raise Mismatch(error.problem + self._hint, error.path) from None
        return _encode_within(plain, self._name, self._size_max)

    def decode_untrusted(self, data: bytes) -> Any:
        """Decode a value, whose sender may have edited the rules. Raises Mismatch or MalformedBytes."""
        return self.converter.load(decode_untrusted(data))


class Schema:
    """Everything that a room needs to know about a game. Use `schema_of` to get one.

    Args:
        codec: Stores the state, in place of the codec that the class implies.
        explain_misfit: Words the error for a saved state that does not fit, given its version and the problem.
    """

    noun = "room"
    """What the players' messages call the room. The players of a game with its own server know no rooms."""

    shows_world = True
    """Whether the players read anything that changes with `WORLD_FIELDS`."""

    has_script = False
    """Whether the library runs the game's server script."""

    def __init__(
        self,
        kind: type[Game[Any]],
        is_legacy: bool = False,
        *,
        is_strict: bool = False,
        codec: WorldCodec | None = None,
        explain_misfit: Callable[[int, object], WrongVersion] | None = None,
    ) -> None:
        _check_attributes(kind)
        self._is_legacy = is_legacy
        self.game = kind()
        self.codec = codec or new_codec(model_of(kind), is_test=is_strict, is_legacy=is_legacy)
        self.explain_misfit = explain_misfit
        self.observer = new_observer(self.codec)
        self.lobby = None if kind.lobby_type is None else Converter(kind.lobby_type, "lobby")
        self.event = Message(kind, "event_type", "event", PAYLOAD_MAX, is_legacy)
        self.live = Message(kind, "live_type", "live", LIVE_MAX, is_legacy)
        self._warnings = SharingWarnings(kind.__name__)
        self.methods: dict[str, dict[str, Method]] = {"move": {}, "timer": {}}
        """The game's moves and timers, by role and name."""
        self.tick_rates: dict[str, float] = {}
        """The rate of each `@tick` method, by name."""
        for name, function in inspect.getmembers(kind, inspect.isfunction):
            if hasattr(function, TICK_RATE):
                _check_tick(name, function)
                self.tick_rates[name] = getattr(function, TICK_RATE)
            if hasattr(function, ROLE):
                self.methods[getattr(function, ROLE)][name] = Method(name, function, is_legacy)
            if hasattr(function, DURING_MATCH) and self.lobby is None:
                raise UsageError(f"{self.qualified(name)} is a lobby move, so {_LOBBY_NEEDED}")
        self.streamed_ticks = {name for name in self.tick_rates if getattr(getattr(kind, name), IS_STREAMED)}
        self.is_streamed = bool(self.streamed_ticks)
        self._first_lobby = b"" if self.lobby is None else self.store_lobby(RoomState(), _new_lobby(kind)).lobby

    def overrides(self, name: str) -> bool:
        """Return whether the game defines one of `Game`'s optional methods. A move of that name does not count."""
        method = getattr(type(self.game), name)
        return method is not getattr(Game, name) and not hasattr(method, ROLE)

    @functools.cached_property
    def legacy(self) -> Schema:
        """The schema for protocol 1, which checks less."""
        return self if self._is_legacy else Schema(type(self.game), is_legacy=True)

    @functools.cached_property
    def strict(self) -> Schema:
        """The schema for tests, which checks every call."""
        if self.codec.model.entries is not None:
            return Schema(type(self.game), is_strict=True)
        schema = copy.copy(self)
        schema.observer = new_observer(self.codec, is_test=True)
        return schema

    def with_sampled_checks(self) -> Schema:
        """Return a copy for one room under `failover try`, which warns of the mistakes that a test would find."""
        schema = copy.copy(self)
        schema.observer = new_observer(self.codec, samples=True)
        return schema

    def qualified(self, name: str) -> str:
        """Return the name of one of the game's methods, with its class."""
        return f"{type(self.game).__name__}.{name}"

    def describe_version(self, version: int) -> str:
        """Return the start of a sentence that states the room's `Game.version`."""
        return f"The room uses version {version} of the game"

    def new_working_copy(self) -> WorkingCopy:
        """Return what holds the game's objects for one period as host."""
        return new_working_copy(self.codec, self.observer)

    def load(self, room: RoomState) -> Any:
        """Return a copy of the game's state. Raises Mismatch if it was written by rules that differ too much."""
        return self.load_world(room).state

    def load_world(
        self,
        room: RoomState,
        on_drop: Callable[[str], None] = lambda path: None,
        cache: StaticCache | None = None,
        *,
        is_from_peer: bool = True,
    ) -> World:
        """Like `load`, but include the stored variables. See `WorldCodec.restore`.

        A running room's state is always from a peer, because the host fits a save before any player reads it.
        """
        codec = self.legacy.codec if room.is_legacy else self.codec
        return codec.restore(saved_world(room, is_from_peer=is_from_peer), on_drop, cache)

    @contextmanager
    def reading(self, room: RoomState, world: World | None = None) -> Iterator[Any]:
        """Yield a copy of the state for a hook such as `view`, with the stored variables and the clock set."""
        world = world or self.load_world(room)
        with self.codec.installed(world), using_clock(lambda: room.clock.read(room.time)):
            yield world.state

    def load_lobby(self, room: RoomState, on_drop: Callable[[str], None] = lambda path: None) -> Any:
        """Return a copy of the lobby, like `load`. Raises UsageError if the game has none."""
        if self.lobby is None:
            raise UsageError(f"to use ctx.lobby, {_LOBBY_NEEDED}")
        if not room.lobby:
            return _new_lobby(type(self.game))
        plain = decode_untrusted(room.lobby)
        if room.lobby_shape == self.lobby.shape:
            return self.lobby.copy(plain)
        return self.lobby.restore(plain, saved_lobby_layout(room, self.lobby), on_drop)

    def has_changed_lobby(self, room: RoomState) -> bool:
        return room.lobby not in (b"", self._first_lobby)

    def store_lobby(self, room: RoomState, lobby: object) -> RoomState:
        """Return the room with a new lobby. Raises Mismatch if that cannot be stored."""
        assert self.lobby is not None
        plain = self.lobby.dump(lobby, self._warnings.report, size_max=None if self._is_legacy else LOBBY_MAX)
        data = _encode_within(plain, "lobby", LOBBY_MAX)
        return dataclasses.replace(room, lobby=data, lobby_shape=self.lobby.shape)

    def store(self, room: RoomState, world: World) -> RoomState:
        """Return the room with a new world. Raises Mismatch if that cannot be stored."""
        return self.with_state(room, self.codec.capture(world))

    def with_state(self, room: RoomState, data: bytes) -> RoomState:
        """Return the room with a world that this program has encoded."""
        return room.with_fields(game=data, shape=self.codec.shape, constants=self.codec.record_constants(data))

    def with_new_id(self, room: RoomState, former_id: bytes, new_id: bytes) -> RoomState:
        """Return the room after moving whatever the game has stored under a player's id to another one.

        An id is too long to occur by chance, and replacing it with one of equal length leaves any encoding valid.
        """

        def moved(data: bytes) -> bytes:
            return data.replace(former_id, new_id).replace(former_id.hex().encode(), new_id.hex().encode())

        timers = tuple(dataclasses.replace(each, arguments=moved(each.arguments)) for each in room.timers)
        return dataclasses.replace(room, game=moved(room.game), lobby=moved(room.lobby), timers=timers)

    def decode_live(self, players: Sequence[Player], values: Mapping[bytes, bytes]) -> dict[int, Any]:
        """Return the connected players' live values by seat, given their encodings by id."""
        live = {}
        for player in players:
            if player.is_connected and (data := values.get(player.id)):
                with suppress(Mismatch, MalformedBytes):  # the sender's program has another `live_type`
                    live[player.seat] = self.live.decode_untrusted(data)
        return live

    def timer_arguments(self, timer: Timer) -> dict[str, Any] | None:
        """Return the arguments for a timer's method, or None if the rules have no method that accepts them."""
        with suppress(KeyError, TypeError, Mismatch):
            return self.methods["timer"][timer.name].adapt_arguments(timer.arguments)
        return None

    def find(self, role: str, function: object) -> Method:
        """Return the move or timer for a bound or unbound method. Raises UsageError if it lacks the decorator."""
        name = getattr(function, "__name__", repr(function))
        if not hasattr(function, ROLE) or name not in self.methods[role]:
            game = type(self.game).__name__
            raise UsageError(f"{name} is not a {role} of {game}; pass a method that is decorated with @{role}")
        return self.methods[role][name]


def schema_of(kind: type[Any]) -> Schema:
    """Return the schema of a game class. Raises UsageError if the class is incomplete or invalid."""
    if not (isinstance(kind, type) and issubclass(kind, Game)):
        raise UsageError(f"the game must be a subclass of Game (the class itself, not an instance), got {kind!r}")
    return _cached_schema(kind)


_cached_schema: Callable[[Any], Schema] = functools.cache(Schema)


def check_version(name: str, version: object) -> None:
    """Raise UsageError unless `version` is a valid value for `Game.version`."""
    if type(version) is not int or not 1 <= version <= GAME_VERSION_MAX:
        raise UsageError(f"{name} must be an integer from 1 to {GAME_VERSION_MAX:,}, got {version!r}")


def _check_attributes(kind: type[Game[Any]]) -> None:
    name = kind.__name__
    if not isinstance(getattr(kind, "id", None), str) or not kind.id:
        raise UsageError(f'{name} needs a unique id, for example: id = "org.example.{name.lower()}"')
    if kind.setup is Game.setup:
        raise UsageError(f"{name} needs a method `setup(self, ctx)` that returns the initial state")
    if not 1 <= kind.min_players <= kind.max_players <= kind.max_players + kind.max_spectators <= PEOPLE_MAX:
        raise UsageError(
            f"{name} needs 1 <= min_players <= max_players, and at most {PEOPLE_MAX} players and spectators; got "
            f"min_players={kind.min_players}, max_players={kind.max_players}, max_spectators={kind.max_spectators}"
        )
    check_version(f"{name}.version", kind.version)
    check_delay(f"{name}.continue_after_s", kind.continue_after_s)
    if not isinstance(kind.guest_away_s, int | float) or not kind.guest_away_s >= 0:
        raise UsageError(f"{name}.guest_away_s must be a number of seconds, 0 or more, got {kind.guest_away_s!r}")
    if kind.guests and isinstance(kind.guests, int | str) and not isinstance(kind.guests, bool):
        raise UsageError(f"{name}.guests must be True or False, got {kind.guests!r:.80}")
    for attribute in ("lobby_type", "event_type", "live_type"):
        if isinstance(declared := getattr(kind, attribute), str | int | enum.Enum):
            raise UsageError(f"{name}.{attribute} must be a type, without quotes, got {declared!r:.80}")
    if has_actions(kind):
        _check_actions(kind)
    for hook in _HOOKS:
        if inspect.iscoroutinefunction(getattr(kind, hook)):
            raise UsageError(f"{name}.{hook} must not be async")
    if not inspect.iscoroutinefunction(kind.run_on_host):
        raise UsageError(f"{name}.run_on_host must be async; write `async def run_on_host(self, host)`")


def _check_actions(kind: type[Game[Any]]) -> None:
    with suppress(TypeError):
        signature_of(kind().actions).bind("state", "player")
        if not inspect.iscoroutinefunction(kind.actions):
            return
    raise UsageError(
        f"{kind.__name__}.actions must have the form `def actions(self, state, player)`, without async; if it is "
        "a helper of your own, rename it"
    )


def _check_tick(name: str, function: Callable[..., Any]) -> None:
    if hasattr(function, ROLE) or hasattr(Game, name):
        raise UsageError(f"{function.__qualname__} is a move, a timer or a hook, so it cannot also be a tick")
    with suppress(TypeError):
        signature_of(function).bind("self", "state", "ctx", "dt")
        if not inspect.iscoroutinefunction(function):
            return
    raise UsageError(
        f"{function.__qualname__} must have the form `def {name}(self, state, ctx, dt)`, without async"
    )


def _new_lobby(kind: type[Game[Any]]) -> Any:
    try:
        return kind.lobby_type()
    except TypeError as error:
        raise UsageError(f"cannot create the lobby of {kind.__name__} ({error}); {_LOBBY_NEEDED}") from None


def _encode_within(plain: Any, name: str, limit: int) -> bytes:
    """Encode plain data. If it is too large, raise Mismatch for the field that holds most of it."""
    if len(data := encode(plain)) <= limit:
        return data
    while True:
        match plain:
            case (int(), dict() as fields):  # an alternative of a union
                plain = fields
            case dict() if plain and all(type(key) is str for key in plain):
                size, key = max((len(encode(item)), key) for key, item in plain.items())
                if 2 * size < len(data):
                    break
                plain = plain[key]
                name = f"{name}.{key:.40}"
            case _:
                break
    raise too_large(name, len(data), limit)
