"""Stores a match's state as a graph of the game's own objects. This is what a game with `state_types` uses."""

from __future__ import annotations

import traceback
import typing
from collections.abc import Callable, Iterable
from contextlib import nullcontext, suppress
from functools import partial
from types import UnionType
from typing import Any, NamedTuple, TypeVar

from failover import UsageError
from failover.logs import player_logger
from failover.rooms.failures import describe, is_interruption
from failover.rooms.game import Game
from failover.rooms.objects.assembly import summarize
from failover.rooms.objects.catalog import Catalog, is_entry
from failover.rooms.objects.clocks import install_clock, warn_of_saved_times
from failover.rooms.objects.constants import Constants
from failover.rooms.objects.declarations import Transient
from failover.rooms.objects.encoding import (
    Numbering,
    is_object_graph,
    split_sections_untrusted,
    values_in_untrusted,
)
from failover.rooms.objects.forms import Form
from failover.rooms.objects.identities import Identities, Resolver
from failover.rooms.objects.notices import Notices
from failover.rooms.objects.problems import Survey
from failover.rooms.objects.reader import Incomplete, Loaded, read_untrusted
from failover.rooms.objects.sharing import GlobalObjects
from failover.rooms.objects.static_advice import StaticAdvice
from failover.rooms.objects.static_cache import StaticCache
from failover.rooms.objects.static_writer import StaticSection, StaticWriter
from failover.rooms.objects.strict import StrictChecks
from failover.rooms.objects.variables import StoredVariables, WholeState
from failover.rooms.objects.writer import Written, write
from failover.rooms.protocol.state import RoomState
from failover.rooms.rules.annotated_store import AnnotatedStore, OnDrop
from failover.rooms.values.conversion import Mismatch, decode_untrusted, thaw
from failover.rooms.values.layouts import Layout
from failover.rooms.values.shapes import combined, wrong

log = player_logger()

T = TypeVar("T")

TRIAL_TIME_SHARE = 0.25
"""The host must load a state in this share of the time limit, so that slower computers can load it too."""
TRIAL_OBJECTS_MIN = 50_000
"""A state with this many objects always gets a trial, because it could come close to that limit."""


class _Working(NamedTuple):
    """Objects that equal an encoded state, and that only the host's next call may use."""

    data: bytes
    whole: WholeState
    numbering: Numbering


def listed_types(game: Any) -> list[object] | None:
    """Return a game's `state_types`, or None if it has none, or predates them and keeps other data there."""
    declared = game.state_types
    if isinstance(declared, list | tuple) and (not declared or any(map(is_entry, declared))):
        return list(declared)
    return None


def annotated_store_for(game: type, annotation: Any, *, is_legacy: bool = False) -> AnnotatedStore:
    """Return the store for the rooms that a game saved before it had `state_types`."""
    try:
        return AnnotatedStore(game, annotation, is_legacy=is_legacy)
    except UsageError:
        return AnnotatedStore(game, Any, is_legacy=is_legacy)


class ObjectStore:
    """Keeps the host's objects between calls, and reloads them after a failure. Compare `AnnotatedStore`.

    Args:
        is_strict: Whether to act as if the host changed after every call, so that a test finds what would break.
    """

    def __init__(self, game: type[Game[Any]], annotation: Any, entries: list[object], *, is_strict: bool) -> None:
        self._game = game
        self._is_strict = is_strict
        root = typing.get_origin(annotation) or annotation
        is_class = (
            isinstance(root, type) and root.__module__ not in ("builtins", "typing") and root is not UnionType
        )
        is_checkable = is_class and not typing.is_typeddict(root) and not getattr(root, "_is_protocol", False)
        self._root: Any = root if is_checkable else object
        self._catalog = Catalog([*entries, root] if is_checkable else entries)
        self._constants = Constants(self._catalog)
        self._notices = Notices(is_test=is_strict)
        self.clocked = self._catalog.clocked
        for module in self.clocked:
            install_clock(module, self._notices)
        self.variables = StoredVariables(self._catalog, game)
        self._globals = GlobalObjects(self._catalog, game, self._notices)
        self._checks = StrictChecks(self._catalog, game, self._notices) if is_strict else None
        self._watching_globals = self._checks.watching_globals if self._checks else nullcontext
        self._watching_rules = self._checks.watching_rules if self._checks else nullcontext
        self.identities = Identities(self._catalog, self._globals.instances(), self._notices)
        self._annotated = annotated_store_for(game, annotation)
        self.converter = self._annotated.converter
        """Reads the rooms that the game saved before it had `state_types`."""
        digest = self._catalog.digest()
        self._released_shape = Layout("objects", digest).digest
        """The shape under failover 0.4.0, which covers the names of constants, but no contents."""
        self.layout = Layout("objects", digest + self.identities.digest(), self.variables.names)
        self.shape = self.layout.digest
        self.needs_new_format = bool(self.variables or self._catalog.statics)
        """Whether the game has an entry that failover 0.4.0 lacks, and that changes the stored bytes."""
        self._working: dict[int, _Working] = {}
        """At most one item, by the `id` of its data. Several threads can share it, because `pop` is atomic."""
        self._discarded: dict[int, _Working] = {}
        """Likewise, the objects of a call that has failed. Only the static ones can still be of use."""
        self._advice = StaticAdvice(self._catalog, game.__module__, self._notices)
        self._write_root: Callable[..., Written] = partial(write, self._catalog, self._constants)
        if self._catalog.statics:
            self._write_root = StaticWriter(
                self._catalog, self._constants, None if is_strict else self._advice
            ).write
        self._trial_cache = StaticCache(samples=True)
        self._has_checked_times = False
        self._failed_rebuilds: set[Transient] = set()

    def load(self, room: RoomState, on_drop: OnDrop = lambda path: None) -> Any:
        """Return new objects, which share nothing but constants with any others. Raises Mismatch."""
        return self.load_whole(room, on_drop).state

    def load_whole(
        self, room: RoomState, on_drop: OnDrop = lambda path: None, cache: StaticCache | None = None
    ) -> WholeState:
        """Like `load`, but include the stored variables, and take the static objects from `cache`, if given."""
        if is_object_graph(room.game) or room.shape == self.shape:
            resolver = self._resolver(room)
            if cache is None:
                loaded = self._read(room.game, resolver=resolver)
            else:
                loaded = self._read_sharing(cache, room.game, resolver=resolver)
            return self._whole(loaded, self._dropping(room, on_drop))
        if room.shape != self._annotated.shape and any(each.kind == "any" for each in self.converter.root.walk()):
            # Without its annotation, a saved dataclass would silently become a dict.
            raise Mismatch("was saved under other annotations, before the game had state_types", "state")
        whole = WholeState(self._annotated.load(room, on_drop))
        return self._whole(self._read(self._write(whole, Numbering()).data))

    def dump(self, state: object) -> bytes:
        """Encode a state or a `WholeState`, and check that it loads. Raises Mismatch with every problem."""
        whole = state if type(state) is WholeState else WholeState(state)
        with self._constants.watching():
            data = self._write(whole, Numbering()).data
        self._keep(data)
        return data

    def create(self, setup: Callable[[], object]) -> bytes:
        """Encode a new state. The host continues with a copy, because `setup` may have used global lists."""
        with self._constants.watching(), self._watching_globals():
            whole = WholeState(None, self._initial_variables())
            with self._watching_rules(), self.variables.installed(whole):
                whole.state = setup()
            written = self._write(whole, Numbering())
        self._check_static(whole, written)
        self._globals.check(written.all_objects)
        self._keep(written.data, written)
        return written.data

    def edit(self, room: RoomState, change: Callable[[Any], T]) -> tuple[bytes, T]:
        """Change the working objects. If anything fails, they are discarded, which undoes the change."""
        working = self._working.pop(id(room.game), None) or self._reload(room)
        try:
            with self._constants.watching(), self._watching_globals():
                with self._watching_rules(), self.variables.installed(working.whole):
                    result = change(working.whole.state)
                written = self._write(working.whole, working.numbering)
        except Exception:
            if working.numbering.static is not None:
                self._discarded = {id(working.data): working}
            raise
        data = room.game if written.data == room.game else written.data  # the caller may keep the old room
        objects = written.all_objects
        needs_copies = self._globals.check(objects)
        if self._is_strict or needs_copies:
            has_new_static = self._has_new_static(written, working.data)
            if self._is_strict and has_new_static:
                self._check_static(working.whole, written)
            self._keep(data, written, None if has_new_static else self._reusable_static(written.numbering))
            return data, result
        if data != working.data and (written.is_delicate or len(objects) >= TRIAL_OBJECTS_MIN):
            self._try_loading(data)
        self._working = {id(data): _Working(data, working.whole, written.numbering)}
        return data, result

    def prepare(self, room: RoomState) -> None:
        """Reload the working objects now if they were discarded."""
        if id(room.game) not in self._working:
            with suppress(Mismatch):  # the call that needs the state reports this
                self._working = {id(room.game): self._reload(room)}

    def migrate(self, room: RoomState, convert: Callable[[Any], Any], on_drop: OnDrop) -> Any:
        """Pass the stored objects to `convert`, and check that it has supplied their new attributes."""
        if not is_object_graph(room.game):
            whole = WholeState(None, self._initial_variables())
            with self.variables.installed(whole):
                whole.state = self._migrate_annotated(room, convert, on_drop)
            return whole
        loaded = read_untrusted(self._catalog, room.game, resolver=self._resolver(room))
        whole = self._whole(loaded, self._dropping(room, on_drop))
        with self._constants.watching():
            with self.variables.installed(whole):
                whole.state = convert(whole.state)
            kept = self._write(whole, Numbering()).all_objects
        unfinished = [each for section in loaded.sections for each in section.unfinished]
        _check_complete((value, form) for value, form in unfinished if id(value) in kept)
        return whole

    def largest_part(self, room: RoomState) -> str:
        """Name the part of the state that takes the longest to encode, and the remedy. Raises Mismatch."""
        working = self._working.get(id(room.game))
        whole = working.whole if working else self.load_whole(room)
        return self._advice.largest_part(whole, self._constants.largest())

    def _check_static(self, whole: WholeState, written: Written) -> None:
        """Raise Mismatch for a reference out of a static part. A running match only warns, and is slower."""
        if written.static is not None:
            self._advice.check(whole)

    def _has_new_static(self, written: Written, previous: bytes) -> bool:
        """Return whether the static objects have changed since the `previous` state, or now include a global."""
        if written.static is None:
            return False
        static_data, _ = split_sections_untrusted(previous)
        return written.static.data != static_data or self._globals.check(written.static.objects)

    def _reusable_static(self, numbering: Numbering) -> Loaded | None:
        static = numbering.static.reset() if isinstance(numbering.static, StaticSection) else None
        if static is not None:
            self._finish(static)
        return static

    def _read_sharing(
        self, cache: StaticCache, data: bytes, time_share: float = 1.0, resolver: Resolver | None = None
    ) -> Loaded:
        static_data, _ = split_sections_untrusted(data)
        if not static_data:
            return self._read(data, time_share, resolver)
        load = partial(read_untrusted, self._catalog, static_data, time_share, self._finish, resolver)
        static = cache.get(self._catalog, self._advice, (static_data, resolver), load)
        finish = partial(cache.finish, self._advice, self._finish)
        loaded = read_untrusted(self._catalog, data, time_share, finish, resolver, static)
        self._check_root(loaded.state)
        return loaded

    def _try_loading(self, data: bytes) -> None:
        """Raise Mismatch if another computer might be unable to load a state."""
        self._read_sharing(self._trial_cache, data, TRIAL_TIME_SHARE)

    def _migrate_annotated(self, room: RoomState, convert: Callable[[Any], Any], on_drop: OnDrop) -> Any:
        converter = self.converter
        if converter.root.kind == "any":
            return convert(thaw(decode_untrusted(room.game)))
        state = convert(self._annotated.thaw(room))
        # Adapting would copy shared objects, so it is only for a result that may still hold plain data.
        problems = converter.problems(state)
        may_have_labels = converter.layout.has_positions
        has_tuples = any(each.kind == "tuple" or each.cls is tuple for each in converter.root.walk())
        if not problems and not has_tuples:
            return state
        if not problems:
            adapted = converter.adapt(state, on_drop)
            return state if adapted == state else adapted  # a saved tuple is a list, which the check accepts
        if all(each.is_about_objects for each in problems) and not may_have_labels:
            return state
        try:
            return converter.adapt(state, on_drop)
        except Mismatch as error:
            if error.is_about_objects:
                return state
            raise

    def _resolver(self, room: RoomState) -> Resolver | None:
        """Return None if the names in a stored state can be taken as they are."""
        if room.shape == self.shape or (room.shape == self._released_shape and not room.constants):
            return None
        return self.identities.resolver_untrusted(room.constants)

    def _dropping(self, room: RoomState, on_drop: OnDrop) -> OnDrop | None:
        """Only a new version may drop a stored variable. With the same one, this program may be out of date."""
        return on_drop if room.version < self._game.version else None

    def _whole(self, loaded: Loaded, on_drop: OnDrop | None = None) -> WholeState:
        variables = self.variables.match_untrusted(loaded.variables, on_drop)
        lacking = self.variables.lacking(variables)
        if not lacking:
            return WholeState(loaded.state, variables)
        if on_drop is None:  # a new version can supply the values in `migrate`
            self._notices.warn(
                f"the room was stored without {', '.join(lacking)}, so this program's own values apply; when you "
                "add stored(...), raise the game's version, so that no earlier program can be the host"
            )
        own = self.variables.current()
        mutable = set(map(id, own.values())) - self._catalog.constants.keys()
        if all(mutable.isdisjoint(map(id, each.objects)) for each in loaded.sections):
            return WholeState(loaded.state, self._initial_variables() | variables)
        # A saved constant has become a stored variable, so both must refer to the same copy.
        copy = self._read(self._write(WholeState(loaded.state, own | variables), Numbering()).data)
        return WholeState(copy.state, copy.variables)

    def _initial_variables(self) -> dict[str, Any]:
        """Return a copy of the program's own values of the stored variables."""
        if not self.variables:
            return {}
        data = self._encode(WholeState(None, self.variables.current()), Numbering()).data
        return read_untrusted(self._catalog, data, finish=self._finish).variables

    def _keep(self, data: bytes, written: Written | None = None, static: Loaded | None = None) -> None:
        """Continue with objects that are loaded from `data`."""
        loaded = self._read(data, TRIAL_TIME_SHARE, static=static)
        if self._checks is not None and written is not None:
            self._checks.check(written, loaded)
        self._working = {id(data): _Working(data, self._whole(loaded), loaded.numbering)}

    def _reload(self, room: RoomState) -> _Working:
        discarded = self._discarded.pop(id(room.game), None)
        static = self._reusable_static(discarded.numbering) if discarded else None
        loaded = self._read(room.game, resolver=self._resolver(room), static=static)
        for section in loaded.sections:
            if section is not static:
                self._constants.mark_used(section.objects)
        if self.clocked and not self._has_checked_times:
            self._has_checked_times = True
            warn_of_saved_times(values_in_untrusted(room.game), self._notices)
        return _Working(room.game, self._whole(loaded), loaded.numbering)

    def _write(self, whole: WholeState, previous: Numbering) -> Written:
        self._check_root(whole.state)
        return self._encode(whole, previous)

    def _encode(self, whole: WholeState, previous: Numbering) -> Written:
        root = [whole.state, whole.variables] if self.variables else whole.state
        try:
            return self._write_root(root, previous, has_variables=bool(self.variables))
        except Exception as error:
            roots = {"state": whole.state} | whole.variables
            survey = Survey(self._catalog, self._constants, self._game.__module__, roots)
            if not survey.problems:
                problem = error.problem if isinstance(error, Mismatch) else f"cannot be stored: {describe(error)}"
                raise Mismatch(problem, "state") from None
        raise combined("state", survey.problems, survey.summary(self._game.__name__))

    def _read(
        self, data: bytes, time_share: float = 1.0, resolver: Resolver | None = None, static: Loaded | None = None
    ) -> Loaded:
        loaded = read_untrusted(self._catalog, data, time_share, self._finish, resolver, static)
        self._check_root(loaded.state)
        return loaded

    def _finish(self, loaded: Loaded) -> None:
        _check_complete(loaded.unfinished)
        for value, form in loaded.unfinished:
            for entry in form.kind.rebuilds:
                self._rebuild(value, form, entry)

    def _check_root(self, state: object) -> None:
        if not issubclass(type(state), self._root):
            raise wrong(f"a {self._root.__name__}", state).inside("state")

    def _rebuild(self, value: Any, form: Form, entry: Transient) -> None:
        """Restore a transient attribute. A missing image on one computer must not make the game unreadable."""
        assert entry.rebuild is not None
        try:
            rebuilt = entry.rebuild(value)
            if name := form.rebuilt_names.get(entry.name):
                form.kind.assign(value, name, rebuilt)
            else:
                setattr(value, entry.name, rebuilt)
        except BaseException as error:
            if is_interruption(error):
                raise
            attribute = f"{form.kind.cls.__name__}.{entry.name}"
            if self._is_strict:
                raise Mismatch(f"cannot be rebuilt: {summarize(error)}", attribute) from error
            if entry not in self._failed_rebuilds:
                self._failed_rebuilds.add(entry)
                frames = "".join(traceback.format_tb(error.__traceback__))
                log.error("cannot rebuild %s; the room stays open\n%s%s", attribute, frames, summarize(error))


def _check_complete(objects: Iterable[tuple[Any, Form]]) -> None:
    lacking = {
        f"{form.kind.cls.__name__}.{name}"
        for value, form in objects
        for name in form.lacking
        if name not in form.kind.attributes(value)
    }
    if lacking:
        names = ", ".join(sorted(lacking))
        raise Incomplete(f"lacks {names}; a new attribute needs a default in its class, or a migration", "state")
