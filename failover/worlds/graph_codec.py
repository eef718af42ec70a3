"""Stores a world as a graph of the game's own objects. This is what a game with `state_types` uses."""

import traceback
import typing
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import AbstractContextManager, suppress
from functools import partial
from types import UnionType
from typing import Any

from failover.logs import player_logger
from failover.worlds.advice.problems import Survey
from failover.worlds.annotated.conversion import Mismatch, decode_untrusted, thaw
from failover.worlds.annotated.layouts import Layout
from failover.worlds.annotated.shapes import TooLarge, combined, wrong
from failover.worlds.annotated_codec import AnnotatedCodec, earlier_codec
from failover.worlds.catalog.snapshots import is_unknown_container
from failover.worlds.codec import WorldCodec
from failover.worlds.constants.guard import Constants
from failover.worlds.constants.identities import Identities, Resolver
from failover.worlds.declarations import Transient
from failover.worlds.environment.clocks import install_clock
from failover.worlds.environment.global_objects import GlobalObjects
from failover.worlds.environment.variables import StoredVariables
from failover.worlds.failures import describe, is_interruption
from failover.worlds.format import (
    Numbering,
    decode_form_untrusted,
    is_object_graph,
    split_sections_untrusted,
)
from failover.worlds.graph.assembly import summarize
from failover.worlds.graph.forms import Form, resolve_untrusted
from failover.worlds.graph.reader import Incomplete, Loaded, read_untrusted
from failover.worlds.graph.writer import Written, write
from failover.worlds.model import Model, OnDrop, SavedWorld, World
from failover.worlds.notices import Notices
from failover.worlds.static.advice import StaticAdvice
from failover.worlds.static.cache import StaticCache
from failover.worlds.static.writer import StaticWriter

log = player_logger()


TRIAL_TIME_SHARE = 0.25
"""The host must load a state in this share of the time limit, so that slower computers can load it too."""
_EXACT_CODECS = {"", "list", "dict", "tuple", "namedtuple", "OrderedDict", "defaultdict", "deque", "numpy.ndarray"}
"""Loading cannot reorder or alter the items of these."""

INVALID_TEXT = (
    "a string in the world has an unpaired surrogate, as when JavaScript cuts an emoji in half; "
    "the next host gets its escape sequence in its place"
)


class GraphCodec(WorldCodec):
    """Connects the catalog, the writer and the reader.

    Beyond `WorldCodec`, it offers the single steps to `WorkingCopy` and `LiveWorld`, which keep objects between
    two encodings. Code outside this package does not use those.

    Args:
        is_test: Whether a `WorkingCopy` acts as if the host changed after every call. Warnings are then Python
            warnings, and a failed `rebuild` is an error.
    """

    def __init__(self, model: Model, *, is_test: bool = False) -> None:
        self.model = model
        self.is_test = is_test
        entries = model.entries or ()
        root = typing.get_origin(model.annotation) or model.annotation
        is_class = (
            isinstance(root, type) and root.__module__ not in ("builtins", "typing") and root is not UnionType
        )
        is_checkable = is_class and not typing.is_typeddict(root) and not getattr(root, "_is_protocol", False)
        self._root: Any = root if is_checkable else object
        self.catalog = model.new_catalog([*entries, root] if is_checkable else entries)
        self.constants = Constants(self.catalog)
        self.notices = Notices(is_test=is_test)
        self._warn_of_unknown_tables()
        if model.is_live:  # a server cannot undo the move, so a refusal would let one player's text stop the game
            self.catalog.on_invalid_text = partial(self.notices.warn, INVALID_TEXT)
        self.clocked = self.catalog.clocked
        for module in self.clocked:
            install_clock(module, self.notices)
        self.variables = StoredVariables(self.catalog)
        self.has_variables = bool(self.variables)
        self.global_objects = GlobalObjects(self.catalog, self.notices)
        self._identities = Identities(self.catalog, self.global_objects.instances(), self.notices)
        self._annotated = earlier_codec(model)
        self.converter = self._annotated.converter
        digest = self.catalog.digest()
        self._released_shape = Layout("objects", digest).digest
        """The shape under failover 0.4.0, which covers the names of constants, but no contents."""
        self.constants_digest = self._identities.digest()
        self.layout = Layout("objects", digest + self.constants_digest, self.variables.names)
        self.shape = self.layout.digest
        transients = sorted((each.owner.__name__, each.name) for each in self.catalog.transients)
        self.types_digest = Layout("objects", f"{digest} {transients}", self.variables.names).digest
        self._advice = StaticAdvice(self.catalog, self.notices)
        self._write_root: Callable[..., Written] = partial(write, self.catalog, self.constants)
        if self.catalog.statics:
            self._write_root = StaticWriter(self.catalog, self.constants, None if is_test else self._advice).write
        self._failed_rebuilds: set[Transient] = set()

    def restore(
        self, saved: SavedWorld, on_drop: OnDrop = lambda path: None, cache: StaticCache | None = None
    ) -> World:
        """Read a graph, or an annotated state from before the game had `state_types`."""
        if is_object_graph(saved.data) or saved.shape == self.shape:
            loaded = self.read(saved.data, resolver=self.resolver_for(saved), cache=cache)
            return self._fitted_world(loaded, saved, on_drop)
        if saved.shape != self._annotated.shape and any(each.kind == "any" for each in self.converter.root.walk()):
            # Without its annotation, a saved dataclass would silently become a dict.
            raise Mismatch("was saved under other annotations, before the game had state_types", "state")
        world = self._annotated.restore(saved, on_drop)
        return self.world_of(self.read(self.write(world, Numbering()).data))

    def capture(self, world: World) -> bytes:
        """Write a world with new codes and numbers, and read it back."""
        if self.model.is_live:  # without calls, nothing shows which changes came from drawing code
            self.constants.accept_changes()
            data = self.write(world, Numbering()).data
        else:
            with self.constants.watching():
                data = self.write(world, Numbering()).data
        self.read_trial(data)
        return data

    def migrate(self, saved: SavedWorld, convert: Callable[[Any], Any], on_drop: OnDrop) -> World:
        """Pass the stored objects to `convert`, and check that it has supplied their new attributes."""
        if not is_object_graph(saved.data):
            world = World(None, self.initial_variables())
            with self.variables.installed(world):
                world.state = self._migrate_annotated(saved, convert, on_drop)
            return world
        loaded = read_untrusted(self.catalog, saved.data, resolver=self.resolver_for(saved))
        unfinished = [each for section in loaded.sections for each in section.unfinished]
        _complete_private(unfinished)
        world = self._fitted_world(loaded, saved, on_drop)
        with self.constants.watching():
            with self.variables.installed(world):
                world.state = convert(world.state)
            kept = self.write(world, Numbering()).all_objects
        _check_complete((value, form) for value, form in unfinished if id(value) in kept)
        return world

    def largest_part(self, world: World) -> str:
        """Also consider the constants, which each call compares."""
        return self._advice.largest_part(world, self.constants.largest())

    def is_native(self, saved: SavedWorld) -> bool:
        """The shape does not show that an attribute with a default is transient."""
        if saved.shape != self.shape or not self.catalog.transients:
            return saved.shape == self.shape
        with suppress(Mismatch):  # restoring reports this
            return all(set(form.discarded.values()) <= form.defaults.keys() for form in self._forms_of(saved))
        return False

    def find_rename(self, saved: SavedWorld, dropped: Sequence[str]) -> str:
        """An object keeps an attribute that its class no longer has, but the game stops reading it."""
        if not is_object_graph(saved.data):
            return self._annotated.find_rename(saved, dropped)
        return next(filter(None, map(Form.find_rename, self._forms_of(saved))), "")

    def record_constants(self, data: bytes) -> bytes:
        return self._identities.record_for(data)

    def installed(self, world: World) -> AbstractContextManager[object]:
        return self.variables.installed(world)

    # --- the steps for `WorkingCopy` and `LiveWorld` ---

    def write(self, world: World, previous: Numbering) -> Written:
        """Encode a world with the `previous` numbering, so that few bytes change. Mismatch lists every problem."""
        self._check_root(world.state)
        return self._encode(world, previous)

    def read(
        self,
        data: bytes,
        time_share: float = 1.0,
        *,
        resolver: Resolver | None = None,
        static: Loaded | None = None,
        cache: StaticCache | None = None,
    ) -> Loaded:
        """Decode a world; see `read_untrusted`. The static objects can come from either `static` or `cache`."""
        loaded = self.read_part(data, time_share, resolver=resolver, static=static, cache=cache)
        self._check_root(loaded.state)
        return loaded

    def read_part(
        self,
        data: bytes,
        time_share: float,
        *,
        resolver: Resolver | None = None,
        static: Loaded | None = None,
        cache: StaticCache | None = None,
        rebuilds: bool = True,
    ) -> Loaded:
        """Like `read`, for a graph with any root. Without `rebuilds`, the objects remain unfinished."""
        finish: Callable[[Loaded], None] | None = self.finish if rebuilds else None
        if cache is not None:
            static_data, _ = split_sections_untrusted(data)
            if static_data:
                load = partial(read_untrusted, self.catalog, static_data, time_share, finish, resolver)
                static = cache.get(self.catalog, self._advice, (static_data, resolver, rebuilds), load)
                finish = finish and partial(cache.finish, self._advice, finish)
        return read_untrusted(self.catalog, data, time_share, finish, resolver, static)

    def read_trial(self, data: bytes, cache: StaticCache | None = None, static: Loaded | None = None) -> Loaded:
        """Decode what this program has just written. Raises Mismatch if a slower computer might be unable to."""
        return self.read(data, TRIAL_TIME_SHARE, static=static, cache=cache)

    def encodes_alike(self, loaded: Loaded) -> bool:
        """Return whether a world that has just loaded is certain to encode to the same bytes."""
        if self.variables or self.catalog.statics or loaded.static:
            return False
        meanings = [resolve_untrusted(self.catalog, each, None) for each in loaded.numbering.codes]
        forms = [each for each in meanings if isinstance(each, Form)]
        return all(
            form.kind.codec_name in _EXACT_CODECS
            and form.stored == (*form.kind.tuple_fields, *form.names)
            and not (form.discarded or form.lacking or form.convert or form.kind.rebuilds or form.kind.private)
            for form in forms
        )

    def check_static(self, world: World, written: Written) -> None:
        """Raise Mismatch for a reference out of a static part. A running match only warns, and is slower."""
        if written.static is not None:
            self._advice.check(world)

    def resolver_for(self, saved: SavedWorld) -> Resolver | None:
        """Return None if the names in a stored state can be taken as they are."""
        if saved.shape == self.shape or (saved.shape == self._released_shape and not saved.constants):
            return None
        return self._identities.resolver_untrusted(saved.constants, saved.is_from_peer)

    def world_of(self, loaded: Loaded, on_drop: OnDrop | None = None) -> World:
        """Fit the variables of a decoded world to those that this program stores."""
        variables = self.variables.match_untrusted(loaded.variables, on_drop)
        lacking = self.variables.lacking(variables)
        if not lacking:
            return World(loaded.state, variables)
        if on_drop is None:  # a new version can supply the values in `migrate`
            self.notices.warn(
                f"the game was saved without {', '.join(lacking)}, so this program's own values apply; when you "
                "add stored(...), raise the game's version, so that no earlier program can be the host"
            )
        own = self.variables.current()
        mutable = set(map(id, own.values())) - self.catalog.constants.keys()
        if all(mutable.isdisjoint(map(id, each.objects)) for each in loaded.sections):
            return World(loaded.state, self.initial_variables() | variables)
        # A saved constant has become a stored variable, so both must refer to the same copy.
        copy = self.read(self.write(World(loaded.state, own | variables), Numbering()).data)
        return World(copy.state, copy.variables)

    def initial_variables(self) -> dict[str, Any]:
        """Return a copy of the program's own values of the stored variables."""
        if not self.variables:
            return {}
        data = self._encode(World(None, self.variables.current()), Numbering()).data
        return read_untrusted(self.catalog, data, finish=self.finish).variables

    def finish(self, loaded: Loaded) -> None:
        """Check that decoded objects have all their attributes, and rebuild the transient ones."""
        _complete_private(loaded.unfinished)
        _check_complete(loaded.unfinished)
        for value, form in loaded.unfinished:
            for entry in form.kind.rebuilds:
                self._rebuild(value, form, entry)

    # --- internals ---

    def _warn_of_unknown_tables(self) -> None:
        """Such a container is one constant, but its author probably means its entries."""
        for name, value in self.catalog.named.items():
            is_listed = name.startswith(":") and not name.endswith("]")
            if is_listed and not isinstance(value, Mapping) and is_unknown_container(self.catalog, type(value)):
                self.notices.warn(
                    f"{name[1:]} in state_types is a {type(value).__name__}, whose entries do not become "
                    "constants, so `is`, `==` and `in` may not recognize them after loading; list a mapping, a "
                    "list or a tuple instead"
                )

    def _encode(self, world: World, previous: Numbering) -> Written:
        root = [world.state, world.variables] if self.variables else world.state
        try:
            return self._write_root(root, previous, has_variables=bool(self.variables))
        except TooLarge as error:
            raise error.inside("state") from None
        except Exception as error:
            roots = {"state": world.state} | world.variables
            survey = Survey(self.catalog, self.constants, roots)
            if not survey.problems:
                problem = error.problem if isinstance(error, Mismatch) else f"cannot be stored: {describe(error)}"
                raise Mismatch(problem, "state") from None
        declaration = "state_types" if self.model.is_live else f"{self.model.name}.state_types"
        raise combined("state", survey.problems, survey.summary(declaration))

    def _migrate_annotated(self, saved: SavedWorld, convert: Callable[[Any], Any], on_drop: OnDrop) -> Any:
        converter = self.converter
        if converter.root.kind == "any":
            return convert(thaw(decode_untrusted(saved.data)))
        state = convert(self._annotated.thaw(saved))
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

    def _fitted_world(self, loaded: Loaded, saved: SavedWorld, on_drop: OnDrop) -> World:
        """Discarding a saved variable takes a higher version. This program may merely lack a `stored` entry."""
        for name in sorted({name for section in loaded.sections for name in section.dropped}):
            on_drop(name)
        return self.world_of(loaded, on_drop if saved.version < self.model.version else None)

    def _forms_of(self, saved: SavedWorld) -> list[Form]:
        """Return the forms of a graph's objects, without its constants. Raises Mismatch."""
        names = [each for each in sorted(saved.forms() or ()) if not decode_form_untrusted(each).is_constant]
        forms = [resolve_untrusted(self.catalog, each) for each in names]
        return [each for each in forms if isinstance(each, Form)]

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
            if self.is_test:
                raise Mismatch(f"cannot be rebuilt: {summarize(error)}", attribute) from error
            if entry not in self._failed_rebuilds:
                self._failed_rebuilds.add(entry)
                frames = "".join(traceback.format_tb(error.__traceback__))
                log.error("cannot rebuild %s; the game stays open\n%s%s", attribute, frames, summarize(error))


def _complete_private(objects: Iterable[tuple[Any, Form]]) -> None:
    for value, form in objects:
        if form.kind.private:
            form.kind.private.complete(value)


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


def new_codec(model: Model, *, is_test: bool = False, is_legacy: bool = False) -> WorldCodec:
    """Return a model's codec. Raises UsageError.

    Args:
        is_test: Whether to imitate a host migration after every call; see `GraphCodec`.
        is_legacy: Whether to return the annotated codec of failover 0.2.0, even if the model has entries.
    """
    if model.entries is None:
        return AnnotatedCodec(model, is_legacy=is_legacy)
    if is_legacy:
        return earlier_codec(model, is_legacy=True)
    return GraphCodec(model, is_test=is_test)
