"""Loads and captures the world for both kinds of server, and advises the author when that goes wrong.

Only the reaction to an error differs, and that is up to the caller: an in-process server keeps running
with a warning, whereas a script is ended.
"""

import math
import threading
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, Literal

from failover import UsageError, WrongVersion
from failover.hosting.save_queue import SaveQueue, refused_save
from failover.logs import player_logger
from failover.rooms import Game, Reply, is_tryout
from failover.rooms.rules.type_codecs import TYPE_CODECS
from failover.rooms.tryout_folder import compare_constants
from failover.worlds import (
    LiveWorld,
    Loss,
    Model,
    SavedWorld,
    Unreadable,
    is_entry,
    new_codec,
    new_observer,
    seal,
    unseal_untrusted,
)
from failover.worlds.annotated.conversion import Mismatch
from failover.worlds.failures import describe

log = player_logger()

Migrate = Callable[[Any, int], Any]
Caller = Literal["share_hosting", "open_hosting", "attach"]

SCRIPT_CAPTURE_ATTEMPTS = 3
"""Few scripts have a lock, so another thread can spoil one attempt, and a failure would end the server."""
FALSE_WORLD = (
    "the saved %s is false, so `load() or ...` would replace it with a new game; test the result with `is None`"
)
SLOW_CAPTURE_S = 0.015
SLOW_CAPTURES_MAX = 100
"""This many slow saves in a row cause a warning, if each takes longer than the frame before it."""


class Keeper:
    """Holds the game's classes. Each of the program's servers has a `SaveQueue` of its own. It is thread-safe.

    Args:
        caller: The function to which the author has passed `state_types` and `migrate`.
    """

    def __init__(
        self,
        caller: Caller,
        state_types: Sequence[object],
        version: int,
        migrate: Migrate | None,
        clock: Callable[[], float],
    ) -> None:
        entries = list(state_types)
        model = Model(
            caller, version=version, entries=entries, type_codecs=TYPE_CODECS, excluded=(Game,), is_live=True
        )
        self.codec = new_codec(model)
        self.lock = threading.RLock()
        """Held from capturing a world until it is queued, so that an older one never replaces a newer one."""
        observer = new_observer(self.codec, samples=is_tryout())
        compare_constants(observer)
        self._live = LiveWorld(self.codec, observer)
        self._caller = caller
        self._is_script = caller == "attach"
        self._version = version
        self._migrate = migrate
        self._clock = clock
        self._loaded: SaveQueue | None = None
        """The queue of the latest server that has called `load`."""
        self._called_at = -math.inf
        """When the latest save ended, even if it was skipped."""
        self._slow_captures = 0
        self._is_paced = False
        """Whether the program uses `save_if_due`."""

    def load(self, saves: SaveQueue, fit: Callable[[bytes], bytes | None] = lambda world: world) -> Any:
        """See `Hosting.load`. `fit` converts an earlier server's world, unless the room has already done so."""
        with self.lock:
            data = saves.world
            if data is not None and not saves.has_saved:
                data = fit(data)
            try:
                world = None if data is None else self._live.restore(data)
            except Mismatch as error:
                raise WrongVersion(f"The saved world cannot be loaded: {error}. It is unchanged.") from error
            self._loaded = saves
            if _is_false_object(world):
                log.warning(FALSE_WORLD, type(world).__name__)
            return world

    def save(self, world: object, saves: SaveQueue | None) -> Reply[None]:
        """See `Hosting.save`. `saves` is None if the server's period as host is over."""
        if world is None:
            raise UsageError(
                "cannot save None, which load() returns in a new game; "
                "pass the world, or True if all of it is in stored(...) variables"
            )
        with self.lock:
            if saves is None or saves.stop_reason:
                return refused_save()
            if saves.world is not None and not saves.has_saved and self._loaded is not saves:
                start = "attach()" if self._is_script else "each BecomeHost"
                raise UsageError(
                    f"this save would erase what earlier servers have saved; call load() after {start}, and "
                    "continue with its result"
                )
            began = self._clock()
            data = self._capture(world)
            self._warn_if_slow(began, world, len(data))
            return saves.add(data)

    def claim_frame(self, saves: SaveQueue) -> bool:
        """Return whether `save_if_due` must save. It needs no lock, because a stale time only delays a warning."""
        self._is_paced = True
        now = self._clock()
        if saves.claim_frame(now):
            return True
        self._called_at = now
        return False

    def seal(self, data: bytes) -> bytes:
        """Return a captured world in the form that a process without the game's classes can hold."""
        return seal(SavedWorld(data, self.codec.shape, self.codec.record_constants(data), self._version))

    def fit(self, sealed: bytes, *, is_from_peer: bool, is_droppable: bool) -> tuple[bytes | None, Loss]:
        """Reverse `seal`, and convert the world to this program's classes. Raises WrongVersion.

        Args:
            is_droppable: Whether values may be dropped without a higher version.
        """
        saved = None
        dropped: list[str] = []
        try:
            saved = unseal_untrusted(sealed, is_from_peer=is_from_peer)
            if saved is None:
                return None, Loss()
            is_older = saved.version < self._version
            if is_older and self._migrate is not None:
                convert = partial(self._run_migrate, self._migrate, saved.version)
                data = self.codec.capture(self.codec.migrate(saved, convert, dropped.append))
                return data, Loss(dropped, is_migrating=True)
            if self.codec.is_native(saved):
                return saved.data, Loss()
            data = self.codec.capture(self.codec.restore(saved, dropped.append))
            rename = "" if is_older else self.codec.find_rename(saved, dropped)
        except Mismatch as error:
            raise self.explain_misfit(saved.version if saved else self._version, error) from None
        if dropped and not is_older and not is_droppable:
            raise self.explain_misfit(saved.version, f"the copies differ, and this one would drop {dropped[0]}")
        return data, Loss(dropped, rename and str(self.explain_misfit(saved.version, rename)))

    def explain_misfit(self, version: int, problem: object) -> WrongVersion:
        """Return the error for a world that was saved by `version` of the game, and that does not fit."""
        is_current = version == self._version
        if is_current:  # joining again also opens a saved game
            sentences = [
                f"The saved world does not fit this copy of the game: {problem}.",
                "If you have not edited the game, install the release that the other players have.",
            ]
        else:
            misfit = f"from version {version} of the game, does not fit version {self._version}"
            sentences = [f"The saved world, {misfit}: {problem}."]
        if not isinstance(problem, Unreadable):
            sentences.append(self._remedy(is_current=is_current))
        return WrongVersion(" ".join([*sentences, "The saved game is unchanged."]))

    def _remedy(self, *, is_current: bool) -> str:
        if is_current and self._is_script:
            return f"Otherwise, pass version={self._version + 1} to share_hosting and migrate to attach."
        if is_current:
            return f"Otherwise, pass version={self._version + 1} and migrate to {self._caller}."
        return "Correct migrate." if self._migrate else f"Pass migrate to {self._caller}, to convert it."

    def _run_migrate(self, migrate: Migrate, version: int, world: Any) -> Any:
        try:
            converted = migrate(world, version)
        except Exception as error:
            log.exception("migrate raised an exception")
            raise self.explain_misfit(version, f"migrate raised {describe(error)}") from error
        return world if converted is None else converted

    def _capture(self, world: object) -> bytes:
        for _ in range(SCRIPT_CAPTURE_ATTEMPTS - 1 if self._is_script else 0):
            with suppress(Exception):
                return self._live.capture(world)
        return self._live.capture(world)

    def _warn_if_slow(self, began: float, world: object, size: int) -> None:
        idle_s = began - self._called_at
        self._called_at = self._clock()
        took_s = self._called_at - began
        if self._slow_captures == SLOW_CAPTURES_MAX:
            return
        self._slow_captures = self._slow_captures + 1 if took_s > max(SLOW_CAPTURE_S, idle_s) else 0
        if self._slow_captures == SLOW_CAPTURES_MAX:
            advice = "save less often, or make the world smaller"
            with suppress(Exception):  # another thread may be changing the world, which must not fail the save
                advice = self._live.largest_part(world)
            if not self._is_paced:
                advice = f"call save_if_due in a game loop; if that is not enough, {advice}"
            message = "each save takes %.0f ms for a world of %d kB, so saving this often slows the game; %s"
            log.warning(message, 1000 * took_s, size // 1000, advice)


def _is_false_object(world: object) -> bool:
    with suppress(Exception):  # its `__len__` may need a transient attribute
        return type(world).__module__ not in ("builtins", "collections") and not world
    return False


def check_world_arguments(state_types: object, migrate: object) -> None:
    """Raise UsageError unless these arguments have the right types."""
    if not isinstance(state_types, list | tuple) or (state_types and not any(map(is_entry, state_types))):
        raise UsageError(f"state_types must be a list of modules and classes, as in [model], got {state_types!r}")
    if migrate is not None and not callable(migrate):
        raise UsageError(f"migrate must be a function, got {migrate!r}")
