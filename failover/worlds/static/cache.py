"""Lets the successive views of one reader share their static objects.

A reader may change its objects, as when `view` erases the tiles that a player has not explored. A `ChangeWatch`
notices that, and the next view gets new objects. The watch cannot see transient and cached attributes, or inside
an adapted object, so objects with such hidden parts never go to another reader.
"""

from collections.abc import Callable, Hashable
from contextlib import suppress
from functools import lru_cache
from typing import NamedTuple

from failover.worlds.catalog.catalog import Catalog
from failover.worlds.catalog.classes import has_cached_property
from failover.worlds.format import FORMS_MAX
from failover.worlds.graph.reader import Loaded
from failover.worlds.static.advice import ChangeRate, StaticAdvice
from failover.worlds.static.change_watch import ChangeWatch


class _Copy(NamedTuple):
    key: object
    loaded: Loaded
    watch: ChangeWatch


class StaticCache:
    """Holds one copy of a static section, until the section or the copy changes.

    Args:
        samples: Whether each use checks only some of the objects. That suffices for a game loop's drawing code,
            whose changes affect only its own picture.
        common: Holds the copy that all readers use if its objects have no hidden parts.
    """

    def __init__(self, *, samples: bool = False, common: StaticCache | None = None) -> None:
        self._common = common
        self._has_changed = ChangeWatch.sample_has_changed if samples else ChangeWatch.has_changed
        self._copy: _Copy | None = None
        self._rate = ChangeRate()
        self._harmless_forms: set[bytes] = set()
        self._can_share = True

    def get(self, catalog: Catalog, advice: StaticAdvice, key: object, load: Callable[[], Loaded]) -> Loaded:
        """Return the result of `load`, or an earlier one with the same `key`."""
        common = self._common
        shared = None if common is None else common._copy
        if shared is not None and shared is not self._copy and shared.key == key:
            self._copy = shared
        copy = self._copy
        if copy is not None and copy.key == key:
            if not self._has_changed(copy.watch):
                self._rate.record_reuse()
                return copy.loaded
            self._has_changed = ChangeWatch.has_changed  # this reader is now known to change its views
            if self._rate.record_change():
                advice.warn_of_changed_views(copy.watch.first_changed())
        self._copy = None
        loaded = load()
        if not self._can_share:
            return loaded
        with suppress(Exception):  # an adapter's `dump` can fail on this computer, which only prevents sharing
            self._copy = _Copy(key, loaded, ChangeWatch(catalog, loaded.objects, ignores_caches=True))
        if common is not None:
            common._copy = None if _has_hidden_parts(catalog, loaded) else self._copy
        return loaded

    def finish(self, advice: StaticAdvice, finish: Callable[[Loaded], None], rest: Loaded) -> None:
        """Call `finish` on the rest of a state. If a `rebuild` writes to the static objects, stop sharing them.

        That check is too slow for every frame, so it runs whenever the state holds a new kind of object.
        """
        copy = self._copy
        forms = rest.numbering.codes.keys()
        if copy is None or forms <= self._harmless_forms or len(self._harmless_forms) > FORMS_MAX:
            finish(rest)
        elif copy.watch.sets_transients(lambda: finish(rest)):
            self._copy = None
            self._can_share = False
            advice.warn_of_rebuilds()
        else:
            self._harmless_forms.update(forms)


class ReaderCaches:
    """Gives each reader, such as a guest or a bot, its own cache. It keeps those of the latest `readers_max`."""

    def __init__(self, readers_max: int, *, samples: bool = False) -> None:
        common = StaticCache()
        self._caches = lru_cache(readers_max)(lambda reader: StaticCache(samples=samples, common=common))

    def of(self, reader: Hashable) -> StaticCache:
        """Return a reader's cache. The key should include the seat, because a spectator may have seen more."""
        return self._caches(reader)


def _has_hidden_parts(catalog: Catalog, loaded: Loaded) -> bool:
    classes = {type(each) for each in loaded.objects if id(each) not in catalog.constants}
    kinds = [catalog.kinds[cls] for cls in classes if cls in catalog.kinds]
    return any(each.transients or each.codec_name == "adapter" or has_cached_property(each.cls) for each in kinds)
