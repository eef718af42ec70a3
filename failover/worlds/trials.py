"""Loads what the host has just written, so that a world that the next host could not load is never committed.

Loading a whole world costs more than encoding it, and most worlds are certain to load. A trial therefore covers
only what is in doubt:

- The delicate containers, with all that they reach, whenever any of that has changed; see `Catalog.is_delicate`.
- One object of each new form, with all that it reaches.
- The whole world at first, and once a large one has grown, because loading has a time limit.

Only a trial that meets a form for the first time rebuilds the transient attributes. A `rebuild` may load an image,
and its failure does not refuse a world, but it can change a key's hash.
"""

from failover.worlds.annotated.shapes import TooLarge
from failover.worlds.format import STATIC_ROW, Numbering, join_sections
from failover.worlds.graph.reader import Loaded, load_limit_s
from failover.worlds.graph.writer import Written, write
from failover.worlds.graph_codec import TRIAL_TIME_SHARE, GraphCodec
from failover.worlds.static.cache import StaticCache
from failover.worlds.static.writer import StaticSection

LARGE_OBJECTS = 50_000
"""A world with this many objects could come close to the time limit."""
GROWTH = 1.25
"""A large world is loaded again once it has grown by this factor."""


class Trials:
    """Remembers what has loaded among the successive versions of one world."""

    def __init__(self, codec: GraphCodec) -> None:
        self._codec = codec
        self._cache = StaticCache(samples=True)
        self._loaded_forms: set[bytes] = set()
        self._rebuilt_forms: set[bytes] = set()
        """The forms that have loaded as a part of a doubtful object, with their transient attributes rebuilt."""
        self._next_size = 0.0
        """The number of objects at which the whole world is loaded again."""
        self._loaded_part = b""

    def check(self, written: Written) -> None:
        """Raise Mismatch if the next host could not load a world. Its objects must not have changed since."""
        size = 0
        new_forms: set[bytes] = set()
        is_delicate = False
        for section in written.sections:
            size += len(section.objects)
            new_forms |= section.examples.keys() - self._loaded_forms
            is_delicate |= bool(section.delicate)
        if size >= self._next_size:
            self.record(self.load(written.data))
        elif new_forms or is_delicate:
            self._check_part(written, new_forms)
            self._loaded_forms |= new_forms

    def load(self, data: bytes) -> Loaded:
        """Load a whole world, but reuse its static objects if they have not changed. Raises Mismatch."""
        return self._codec.read_trial(data, self._cache)

    def record(self, loaded: Loaded) -> None:
        """Record a whole world that has loaded, for whatever purpose."""
        self._loaded_forms.update(form for each in loaded.sections for form in each.numbering.codes)
        size = sum(len(each.objects) for each in loaded.sections)
        self._next_size = max(self._next_size, LARGE_OBJECTS, GROWTH * size)

    def _check_part(self, written: Written, new_forms: set[bytes]) -> None:
        codec = self._codec
        doubtful = [written.objects[key] for key in written.delicate]
        doubtful += [value for form, value in written.examples.items() if form in new_forms]
        section = written.numbering.static
        rows = section.rows if isinstance(section, StaticSection) else None
        try:
            part = write(
                codec.catalog, None, doubtful, Numbering(), static_rows=rows, known_items=written.delicate
            )
            data = part.data
            if isinstance(section, StaticSection) and _needs_static(written, part, new_forms):
                data = join_sections(section.data, data)
        except TooLarge:  # the list has taken a world that is close to a limit past it
            self.load(written.data)
            return
        if data == self._loaded_part:
            return
        rebuilds = bool(new_forms) or not part.examples.keys() <= self._rebuilt_forms
        tried = written.data if self._may_depend_on_order(part) else data
        time_share = TRIAL_TIME_SHARE * load_limit_s(len(written.data)) / load_limit_s(len(tried))
        codec.read_part(tried, time_share, cache=self._cache, rebuilds=rebuilds)
        self._rebuilt_forms.update(part.examples)
        self._loaded_part = data

    def _may_depend_on_order(self, part: Written) -> bool:
        """The rest of the world decides where the reader enters a cycle, and so which keys it hashes first.

        A container that is in a cycle has a second link, apart from that in the list of doubtful objects.
        """
        kinds = self._codec.catalog.kinds
        linked_twice = [part.objects[key] for key in part.delicate if key in part.numbering.numbers]
        codecs = [kinds[type(each)].codec for each in linked_twice]
        return any(each is not None and each.keys for each in codecs)


def _needs_static(written: Written, part: Written, new_forms: set[bytes]) -> bool:
    """Return whether the doubtful part reaches the static section, or that has changed and is in doubt itself."""
    changed = written.static
    if changed is not None and (changed.delicate or not new_forms.isdisjoint(changed.examples)):
        return True
    return STATIC_ROW in part.numbering.codes
