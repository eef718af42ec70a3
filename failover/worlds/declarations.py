"""The entries of `Game.state_types` that are not modules, classes or functions."""

from collections.abc import Callable
from dataclasses import dataclass
from types import ModuleType
from typing import Any

from failover import UsageError


@dataclass(frozen=True)
class TypeAdapter:
    """The result of `adapter`."""

    cls: type
    dump: Callable[[Any], object]
    load: Callable[[Any], object]


@dataclass(frozen=True)
class Transient:
    """The result of `transient`."""

    owner: type | ModuleType
    name: str
    rebuild: Callable[[Any], object] | None


@dataclass(frozen=True)
class Transients:
    """The result of `transient` for several names."""

    entries: tuple[Transient, ...]


@dataclass(frozen=True)
class Stored:
    """The result of `stored`."""

    owner: type | ModuleType
    names: tuple[str, ...]


@dataclass(frozen=True)
class RoomClock:
    """The result of `room_clock`."""

    module: ModuleType


@dataclass(frozen=True)
class Static:
    """The result of `static`."""

    owner: type | ModuleType
    name: str


Declaration = TypeAdapter | Transient | Transients | Stored | RoomClock | Static


def adapter[T](cls: type[T], /, *, dump: Callable[[T], object], load: Callable[[Any], T]) -> object:
    """Return an entry for `Game.state_types` that stores the instances of a class in another form.

    For example: `adapter(chess.Board, dump=chess.Board.fen, load=chess.Board)`. A subclass needs its own adapter.

    Args:
        dump: Returns what to store for an instance. That can be anything else that the state can hold.
        load: Builds an instance from that value. The value comes from another player, who may have forged it, so
            never pass it to `pickle`, `eval` or `open`.
    """
    if not isinstance(cls, type) or not callable(dump) or not callable(load):
        raise UsageError(f"adapter takes a class and two functions, got {cls!r}, dump={dump!r} and load={load!r}")
    return TypeAdapter(cls, dump, load)


def transient[T](
    owner: type[T] | ModuleType, name: str, /, *others: str, rebuild: Callable[[T], object] | None = None
) -> object:
    """Return an entry for `Game.state_types` that leaves an attribute out of the state, such as a sprite's image.

    After loading, the attribute has its class's default, or else None.

    Args:
        owner: The class, which includes its subclasses. For a global variable that is only a cache, the module.
        name: The name of the attribute.
        others: Further names.
        rebuild: Receives each object once the whole state is loaded, and returns the attribute's value. It runs
            for every new view, and also in the room's own thread, so it should return cached images. If it raises
            an exception, a real room logs that and continues.
    """
    if not isinstance(owner, type | ModuleType) or not isinstance(name, str):
        raise UsageError(
            f"transient takes a class or a module, and an attribute's name, got {owner!r} and {name!r}"
        )
    if rebuild is not None and not (callable(rebuild) and isinstance(owner, type)):
        raise UsageError(f"rebuild must be a function that receives an instance of a class, got {rebuild!r}")
    if not all(isinstance(each, str) for each in others):
        raise UsageError(f"transient takes attribute names, and a function only as rebuild=..., got {others!r}")
    entries = tuple(Transient(owner, each, rebuild) for each in (name, *others))
    return Transients(entries) if others else entries[0]


def stored(owner: type | ModuleType, /, *names: str) -> object:
    """Return an entry for `Game.state_types` that adds class attributes or global variables to the state.

    For example: `stored(Bullet, "count")`. Each match starts with a copy of their values. They have the match's
    values only while the rules, `view` or `actions` run, so return from `view` what the drawing code needs.
    With `share_hosting`, they remain ordinary variables, which `save` reads and `load` assigns.

    Args:
        owner: The class or the module.
        names: The variables. The default is all that hold data, and are neither uppercase nor transient. The
            host then logs a warning if another one changes.
    """
    if not isinstance(owner, type | ModuleType) or not all(isinstance(each, str) for each in names):
        raise UsageError(
            f'stored takes a class or a module, and names, as in stored(Bullet, "count"), got {(owner, *names)!r}'
        )
    return Stored(owner, names)


def static(owner: type | ModuleType, name: str, /) -> object:
    """Return an entry for `Game.state_types` that marks a large part of the state that rarely changes.

    For example: `static(World, "map")`. The part is encoded only when it has changed, and a player's views share
    it until then, so drawing code should only read it. The rules may change it, but such a call is slow. Other
    objects may refer to the objects inside it, but those must not refer to the rest of the state.

    Args:
        owner: The class, which includes its subclasses. For a key, `dict`. For a `stored` global, the module.
        name: The name of the attribute, the key or the variable.
    """
    if not isinstance(owner, type | ModuleType) or not isinstance(name, str) or "." in name:
        raise UsageError(
            f'static takes a class and the name of one of its attributes, as in static(World, "map"), '
            f"got {owner!r:.80} and {name!r:.80}"
        )
    return Static(owner, name)


def room_clock(module: ModuleType, /) -> object:
    """Return an entry for `Game.state_types` that gives a module or a package the room's clock.

    In that module, `time.time`, `time.monotonic`, `time.perf_counter`, `datetime.now` and
    `pygame.time.get_ticks` then follow `ctx.time`. Outside the rules, they follow the clock of the room whose
    view the program last read, so drawing code can show a countdown. With `share_hosting`, they always follow
    the game's clock, which starts near zero and stops while there is no host.
    """
    if not isinstance(module, ModuleType) or module.__name__ in ("time", "datetime", "pygame", "pygame.time"):
        raise UsageError(f"room_clock takes the module of your game that reads the time, got {module!r}")
    return RoomClock(module)
