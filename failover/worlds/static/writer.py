"""Encodes a state in two sections, and reuses the static one for as long as none of its objects changes.

The static section holds everything that is reachable from a marked attribute. The split thus affects only speed:
if a tile refers to a moving unit, the unit is static too, and each of its moves encodes the section again.
"""

from failover.worlds.catalog.catalog import Catalog
from failover.worlds.constants.guard import Constants
from failover.worlds.format import Numbering, join_sections
from failover.worlds.graph.forms import Form, resolve_untrusted
from failover.worlds.graph.reader import Loaded
from failover.worlds.graph.writer import Written, write
from failover.worlds.static.advice import ChangeRate, StaticAdvice
from failover.worlds.static.change_watch import ChangeWatch
from failover.worlds.static.marks import Marked, StaticMarks


class StaticSection(Numbering):
    """The `Numbering.static` of a state that this program has written, together with the section itself."""

    def __init__(self, catalog: Catalog, marked: list[Marked], written: Written) -> None:
        super().__init__(written.numbering.codes, written.numbering.numbers)
        self._catalog = catalog
        self._objects = list(written.objects.values())
        self.data = written.data
        self.rows = {key: row for row, key in enumerate(written.objects)}
        self.constants = [written.objects[key] for key in catalog.constants if key in self.rows]
        self.watch = ChangeWatch(catalog, self._objects)
        self._outermost = {id(each.value) for each in marked if id(each.owner) not in self.rows}

    def matches(self, marked: list[Marked]) -> bool:
        """Return whether the section holds all these values, and none that has been replaced."""
        return self._outermost <= {id(each.value) for each in marked} <= self.rows.keys()

    def reset(self) -> Loaded | None:
        """Make the objects like newly loaded ones that are still unfinished, or return None if they have changed.

        This keeps a rejected move cheap. Its effects can remain only in transient attributes, which are dropped.
        """
        if self.watch.has_changed():
            return None
        catalog = self._catalog
        kinds = {cls: kind for cls, kind in catalog.kinds.items() if kind.transients}
        unfinished = []
        for value in self._objects if kinds else ():
            kind = kinds.get(type(value))
            if kind is None or id(value) in catalog.constants:
                continue
            if kind.tuple_fields or kind.private or kind.codec_name == "adapter":
                return None
            encoded_form, _ = kind.split(value)
            form = resolve_untrusted(catalog, encoded_form)
            assert isinstance(form, Form)
            for name in filter(kind.is_transient, kind.attributes(value)):
                if name in form.names:
                    kind.assign(value, name, None)
                else:
                    kind.delete(value, name)
            unfinished.append((value, form))
        return Loaded(self._objects[0], self, unfinished, self._objects, {})


class StaticWriter:
    """Writes the states of a game that has `static` entries. Without `advice`, it does not warn."""

    def __init__(self, catalog: Catalog, constants: Constants, advice: StaticAdvice | None) -> None:
        self._catalog = catalog
        self._constants = constants
        self._marks = StaticMarks(catalog)
        self._advice = advice
        self._rate = ChangeRate()

    def write(self, root: object, previous: Numbering, *, has_variables: bool) -> Written:
        """Like `writer.write`. The result has a `static` only if that section had to be encoded."""
        section = previous.static
        if isinstance(section, StaticSection) and not section.watch.has_changed():
            written = self._write_rest(root, previous, section, has_variables)
            if section.matches(self._marks.among(written.objects.values())):
                for constant in section.constants:
                    self._constants.check(constant)
                self._rate.record_reuse()
                return written
        marked = self._marks.find(root)
        static = write(self._catalog, self._constants, [each.value for each in marked], section or Numbering())
        written = self._write_rest(root, previous, StaticSection(self._catalog, marked, static), has_variables)
        # The advice walks the whole state, so it waits until that is known to fit.
        if isinstance(section, StaticSection) and self._rate.record_change() and self._advice is not None:
            self._advice.warn_of_changes(root, section.watch.first_changed())
        return written._replace(static=static)

    def _write_rest(
        self, root: object, previous: Numbering, section: StaticSection, has_variables: bool
    ) -> Written:
        rest = write(
            self._catalog, self._constants, root, previous, has_variables=has_variables, static_rows=section.rows
        )
        rest.numbering.static = section
        return rest._replace(data=join_sections(section.data, rest.data))
