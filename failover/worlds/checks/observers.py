"""Decides when each check runs: in every game, under `failover try`, and in tests."""

import time
import traceback
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, nullcontext, suppress
from dataclasses import replace
from functools import partial
from typing import Any

from failover.logs import player_logger
from failover.worlds.annotated.conversion import decode_untrusted, thaw
from failover.worlds.annotated.shapes import Mismatch
from failover.worlds.annotated_codec import AnnotatedCodec
from failover.worlds.catalog.namespaces import namespaces_in, variables
from failover.worlds.checks.audit import Audit
from failover.worlds.checks.clock_watch import ClockWatch
from failover.worlds.checks.differences import Differences, Global
from failover.worlds.checks.game_code import Code, Profiler, code_in, with_callees
from failover.worlds.checks.globals_watch import Change, GlobalsWatch
from failover.worlds.checks.pickling import PicklingWatch
from failover.worlds.checks.shared_memory import SharedArrays, warn_of_shared_attributes
from failover.worlds.checks.skipped import IsSaved, SkippedVariables, holds_connections
from failover.worlds.codec import WorldCodec
from failover.worlds.environment.variable_lock import VARIABLE_LOCK
from failover.worlds.format import values_in_untrusted
from failover.worlds.graph.reader import Loaded
from failover.worlds.graph.writer import Written
from failover.worlds.graph_codec import GraphCodec
from failover.worlds.model import World
from failover.worlds.observer import Observer, Peers
from failover.worlds.static.writer import StaticSection

log = player_logger()

SAMPLE_SHARE = 0.05
"""The samples of one move, tick or server take at most this share of the time."""
SAMPLE_VALUES_MAX = 2_000
TEST_VALUES_MAX = 20_000
"""How far the search for containers goes in each global."""
SAMPLE_EVENTS_MAX = 100_000
TEST_EVENTS_MAX = 2_000_000
"""Limits on profiling, for each sample and for all tests of a game."""


def new_observer(codec: WorldCodec, *, samples: bool = False, is_test: bool = False) -> Observer:
    """Return the checks for a codec. Create them before the game's code runs.

    Args:
        samples: Whether the author is trying the game out, and can spare some time for the slow checks.
        is_test: Whether a test runs a game without `state_types`. Any other codec was created for that purpose.
    """
    if isinstance(codec, AnnotatedCodec) and (samples or is_test):
        # The checks find the game's modules through a catalog, so they get a codec that lists nothing.
        empty = GraphCodec(replace(codec.model, entries=(), annotation=Any), is_test=is_test)
        return StrictChecks(empty, is_annotated=True) if is_test else SampledChecks(empty, is_annotated=True)
    if not isinstance(codec, GraphCodec):
        return Observer()
    if codec.is_test:
        return StrictChecks(codec)
    if samples:
        return SampledChecks(codec)
    return BasicChecks(codec)


class BasicChecks(Observer):
    """The cheap checks. Rooms in several threads share them; a race only repeats or delays some work."""

    def __init__(self, codec: GraphCodec) -> None:
        self._codec = codec
        self._watches = (PicklingWatch(codec.catalog), SharedArrays(codec.catalog))
        self._skipped: dict[object, SkippedVariables] = {}
        for entry in codec.catalog.stored:
            if not entry.names:
                with _ignoring_errors():
                    self._skipped[entry.owner] = SkippedVariables(
                        codec.catalog, codec.variables, entry.owner, compares_data=not codec.is_test
                    )

    def on_call(self, written: Written, reload: Callable[[], Loaded]) -> None:
        """A room gives the state its own copies, so no global is saved by way of the state."""
        self._check(written, lambda name, value: False)

    def on_save(self, world: World, written: Written, reload: Callable[[], Loaded]) -> None:
        """A server may save a global by itself."""
        self._check(written, partial(self._is_saved, world, written))

    def _check(self, written: Written, is_saved: IsSaved) -> None:
        problems: list[str] = []
        for watch in self._watches:
            with _ignoring_errors():
                problems.extend(watch.problems(written))
        for skipped in self._skipped.values():
            with _ignoring_errors():
                problems.extend(skipped.problems(is_saved))
        for problem in problems:
            self._codec.notices.warn(problem)

    def _is_saved(self, world: World, written: Written, name: str, value: object) -> bool:
        """Return whether a server saves a global by itself, as in `save({"round": ROUND, "players": players})`."""
        if id(value) not in self._codec.catalog.constants:
            static = written.numbering.static
            if id(value) in written.objects or (isinstance(static, StaticSection) and id(value) in static.rows):
                return True
        state = world.state
        if type(state) is tuple:
            return any(each is value for each in state)
        parts = state if type(state) is dict else getattr(state, "__dict__", {})
        with suppress(Exception):  # `==` can run the game's code
            return any(key in parts and parts[key] == value for key in (name, name.lower()))
        return False


class _WorldChecks(BasicChecks):
    """The slow checks, which tests and samples share."""

    def __init__(self, codec: GraphCodec, values_max: int, *, is_annotated: bool) -> None:
        super().__init__(codec)
        self._globals = GlobalsWatch(codec.catalog, codec.notices, values_max, is_annotated=is_annotated)
        self._clocks = ClockWatch(
            codec.catalog, codec.notices, is_live=codec.model.is_live, is_annotated=is_annotated
        )
        self._audit = Audit(codec.catalog, codec.notices, is_live=codec.model.is_live)
        self._profiler: Profiler | None = None

    @contextmanager
    def watching_rules(self) -> Iterator[None]:
        self._clocks.forget_reads()
        try:
            with self._profiler.recording() if self._profiler else nullcontext():
                yield
        except (AttributeError, TypeError) as error:
            self._explain_none(error)
            raise

    def inspect(self, written: Written, reload: Callable[[], Loaded]) -> None:
        """Inspect an encoded world. Raises Mismatch for one that cannot work in a real room."""
        self._clocks.check(lambda: [*values_in_untrusted(written.data), *written.all_objects.values()])
        warn_of_shared_attributes(self._codec.catalog, written.all_objects, self._codec.notices)
        self._audit.check(written, reload)

    def _warn_of_opaque_globals(self, functions: Iterable[Code]) -> None:
        for problem in self._globals.opaque_problems(functions, self._skipped):
            self._codec.notices.warn(problem)

    def _explain_none(self, error: Exception) -> None:
        """Point to the transient attributes that the failed function uses."""
        if "None" not in str(error):
            return
        *_, (frame, _) = traceback.walk_tb(error.__traceback__)
        for entry in self._codec.catalog.transients:
            if entry.name in frame.f_code.co_names and entry.rebuild is None and isinstance(entry.owner, type):
                error.add_note(
                    f"{entry.owner.__name__}.{entry.name} is transient, so it is None after loading; if the rules "
                    "need it, give its entry in state_types a function that restores it, with rebuild=..."
                )


class StrictChecks(_WorldChecks):
    """Checks every call. A test has one thread, so whatever changes during a call was changed by the rules."""

    def __init__(self, codec: GraphCodec, *, is_annotated: bool = False) -> None:
        super().__init__(codec, TEST_VALUES_MAX, is_annotated=is_annotated)
        self._profiler = Profiler(TEST_EVENTS_MAX, self._clocks.on_native_call)

    @contextmanager
    def watching_call(self, name: str) -> Iterator[None]:
        """Fail a call that changes a listed module or class."""
        with self._globals.watching():
            yield
        assert self._profiler is not None
        self._warn_of_opaque_globals(self._profiler.code.values())

    def on_annotated_call(self, data: bytes) -> None:
        """Check the clocks."""
        self._clocks.check(partial(_plain_values, data))

    def on_call(self, written: Written, reload: Callable[[], Loaded]) -> None:
        """Run the remaining checks."""
        super().on_call(written, reload)
        self.inspect(written, reload)


class SampledChecks(_WorldChecks):
    """Checks as many calls or saves as the time allows, and never fails one. It serves only one room.

    After a sample, the same move or tick goes unchecked for a multiple of the time that the sample took. A
    turn-based game is thus checked on every move, and a large real-time game on a few ticks each second. A sample
    compares the globals with those of the previous one, so it also finds the changes that were made in between.
    """

    def __init__(
        self, codec: GraphCodec, clock: Callable[[], float] = time.perf_counter, *, is_annotated: bool = False
    ) -> None:
        super().__init__(codec, SAMPLE_VALUES_MAX, is_annotated=is_annotated)
        self._is_annotated = is_annotated
        self._differences: Differences | None = None
        self._later_rules: dict[int, Code] = {}
        """Like `_rules`, without `setup`, which may well copy a random table into the state."""
        self._clock = clock
        self._due_at: dict[str, float] = {}
        self._sample: tuple[str, float] | None = None
        """The name and the start of the current call or save, if it is being checked."""
        self._rules: dict[int, Code] = {}
        """The functions that are known to be part of the rules, by the `id` of their bodies."""
        self._server: list[Any] = []
        """The modules and classes of a game's own server."""
        self._suspects: list[Change] = []
        """The changes that none of those explains. Most come from drawing code."""
        self._has_baseline = False
        self._refresh_globals()  # the first copy is the slowest, so make it before the game runs

    def compare_with(self, peers: Peers) -> None:
        with _ignoring_errors(), VARIABLE_LOCK.held():
            codec = self._codec
            self._differences = Differences(codec.catalog, codec.variables, peers, codec.model.name)

    @contextmanager
    def watching_call(self, name: str) -> Iterator[None]:
        """Report the globals that have changed, if the rules mention them."""
        if not self._start_sample(name):
            yield
            return
        if not self._has_baseline:  # the program has set up its window since the game opened
            self._has_baseline = self._refresh_globals()
        profiler = self._profiler = Profiler(SAMPLE_EVENTS_MAX, self._clocks.on_native_call)
        try:
            yield
            with _ignoring_errors():
                self._blame_rules(profiler.code)
                self._warn_of_opaque_globals(self._rules.values())
                if name != "setup" and not profiler.code.keys() <= self._later_rules.keys():
                    self._later_rules |= with_callees(profiler.code)
                self._report_differences(self._is_used_by_rules)
        finally:
            self._profiler = None
            self._schedule_sample()

    def on_call(self, written: Written, reload: Callable[[], Loaded]) -> None:
        """Run the remaining checks on a sampled call."""
        super().on_call(written, reload)
        if self._sample is not None:
            self._finish_sample(partial(self.inspect, written, reload))

    def on_annotated_call(self, data: bytes) -> None:
        """Check the clocks on a sampled call."""
        if self._sample is not None:
            self._finish_sample(partial(self._clocks.check, partial(_plain_values, data)))

    def on_save(self, world: World, written: Written, reload: Callable[[], Loaded]) -> None:
        """Report the globals that have changed, if they belong to the server, or if its code mentions them."""
        super().on_save(world, written, reload)
        if not self._start_sample("save"):
            return
        with _ignoring_errors():
            if not self._has_baseline:  # a server's start assigns many globals, as it will on the next host
                self._find_server_code(written)
                self._has_baseline = self._refresh_globals()
            for change in self._take_changes():
                if self._is_lost_by_server(world, written, change):
                    self._report(change)
            self._warn_of_opaque_globals(self._rules.values())
            self._report_differences(partial(self._is_used_by_server, world, written))
        self._finish_sample(partial(self.inspect, written, reload))

    def on_restore(self) -> None:
        """Forget the changes that were made while this program was only a client."""
        self._has_baseline = False
        self._due_at.clear()

    def _start_sample(self, name: str) -> bool:
        now = self._clock()
        is_due = now >= self._due_at.get(name, now)
        self._sample = (name, now) if is_due else None
        return is_due

    def _finish_sample(self, inspect: Callable[[], None]) -> None:
        with _ignoring_errors():
            try:
                inspect()
            except Mismatch as error:
                self._codec.notices.warn(str(error))
        self._schedule_sample()

    def _schedule_sample(self) -> None:
        assert self._sample is not None
        name, began = self._sample
        self._due_at[name] = began + (self._clock() - began) / SAMPLE_SHARE

    def _refresh_globals(self) -> bool:
        with _ignoring_errors(), VARIABLE_LOCK.held():
            self._globals.refresh()
            return True
        return False

    def _take_changes(self) -> list[Change]:
        """Return each variable only once, so that those which change in every frame soon cost nothing."""
        if not self._has_baseline:
            return []
        with VARIABLE_LOCK.held():  # a view in another thread would swap the stored variables
            changes = self._globals.changes()
        for change in changes:
            self._globals.ignore(change)
        return [each for each in changes if each.namespace not in self._skipped]

    def _blame_rules(self, code: dict[int, Code]) -> None:
        changes = self._take_changes()
        if not code.keys() <= self._rules.keys():
            self._rules |= with_callees(code)
            changes += self._suspects
            self._suspects = []
        for change in changes:
            if change.is_used_by(self._rules.values()):
                self._report(change)
            else:
                self._suspects.append(change)

    def _report(self, change: Change) -> None:
        self._codec.notices.warn(self._globals.explain(change))

    def _report_differences(self, is_used: Callable[[Global], bool]) -> None:
        if self._differences is None:
            return
        for found in filter(is_used, self._differences.find()):
            self._differences.forget(found)
            self._codec.notices.warn(found.explain(self._codec.catalog.home, is_annotated=self._is_annotated))

    def _is_used_by_rules(self, found: Global) -> bool:
        """A constant stays outside the state even if `setup` puts it there."""
        is_constant = id(found.value) in self._codec.catalog.constants
        rules = self._rules if is_constant else self._later_rules
        return any(code.mentions(found.namespace, found.name) for code in rules.values())

    def _is_used_by_server(self, world: World, written: Written, found: Global) -> bool:
        if self._is_saved(world, written, found.name, found.value):
            return False
        if self._codec.model.name == "attach":  # a script's process runs nothing but the server
            return True
        return any(code.mentions(found.namespace, found.name) for code in self._rules.values())

    def _find_server_code(self, written: Written) -> None:
        """A module is part of the server if it is listed, or if the world holds one of its globals."""
        catalog = self._codec.catalog
        modules = catalog.find_modules().own
        namespaces = list(catalog.namespaces)
        for module in modules.values():
            keys = {id(each) for each in variables(catalog, module).values() if type(each) is not tuple}
            if not written.objects.keys().isdisjoint(keys - catalog.constants.keys()):
                namespaces.append(module)
        # The main script's functions and globals also run the window.
        self._server = [each for each in namespaces if each.__name__ != "__main__"]
        self._rules = {id(each.body): each for each in code_in(self._server)}
        self._clocks.assume_reads(self._rules.values(), code_in(namespaces_in(modules)))

    def _is_lost_by_server(self, world: World, written: Written, change: Change) -> bool:
        if self._codec.variables.includes(change.namespace, change.name):
            return False
        if self._is_saved(world, written, change.name, change.contents.root):
            return False
        if any(part.value is world.state for part in change.contents.parts) or holds_connections(change.contents):
            return False  # the server itself, or its clients
        return change.namespace in self._server or change.is_used_by(self._rules.values())


def _plain_values(data: bytes) -> list[Any]:
    """Return all values in an annotated state."""
    values = [thaw(decode_untrusted(data))]
    for value in values:
        if isinstance(value, dict):
            values += value.items()
        elif isinstance(value, list | tuple | set):
            values += value
    return values


@contextmanager
def _ignoring_errors() -> Iterator[None]:
    """A check must not fail the game, although another thread can change a dict while the check is reading it."""
    try:
        yield
    except Exception:
        log.debug("a check of the game's state was skipped", exc_info=True)
