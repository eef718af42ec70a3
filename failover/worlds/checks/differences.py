"""Notices an uppercase global that differs between the players of `failover try`, such as a random map.

Those players run one program on one computer, so nothing but chance, the time or their arguments can cause that.
"""

from collections.abc import Iterable, Iterator
from itertools import islice
from typing import Any, NamedTuple

from failover.worlds.advice.suggestions import Suggester
from failover.worlds.catalog.catalog import Catalog
from failover.worlds.catalog.libraries import is_random_source
from failover.worlds.catalog.namespaces import label_of, namespaces_in, watched_variables
from failover.worlds.catalog.snapshots import inspected_kind, view_kind
from failover.worlds.constants.fingerprints import Fingerprinter
from failover.worlds.environment.variables import StoredVariables
from failover.worlds.format import ATOMS
from failover.worlds.observer import Peers

_PARTS_MAX = 300
"""How much of each container is compared."""


class Global(NamedTuple):
    """An uppercase variable of a module or a class, with the value that it had when the game opened."""

    namespace: Any
    name: str
    value: Any

    def explain(self, home: str, *, is_annotated: bool) -> str:
        """Return the warning."""
        entry = Suggester(home).stored(self.namespace, self.name)
        remedy = (
            "keep it in the state" if is_annotated else f"add {entry.text} to state_types{entry.imports_note()}"
        )
        return (
            f"{label_of(self.namespace, self.name)} differs between the players, and is not part of the state, "
            "so the next host would use another value; if the rules depend on it, give it the same value "
            f"everywhere, or {remedy}"
        )


class _CompleteFingerprinter(Fingerprinter):
    """These hashes are never saved, so they can cover more containers."""

    def _parts(self, value: Any) -> Iterable[tuple[Any, Any]] | None:
        cls = type(value)
        if is_random_source(cls):
            return None
        parts = super()._parts(value)
        if parts is None and (kind := inspected_kind(self._catalog, cls) or view_kind(self._catalog, cls)):
            parts = enumerate(kind.items(value))
        return None if parts is None else list(islice(parts, _PARTS_MAX))


class Differences:
    """Compares the uppercase globals of the game's own modules, as they were when the game opened.

    Args:
        program: Distinguishes a server script's main module from that of the program which has started it.
    """

    def __init__(self, catalog: Catalog, stored: StoredVariables, peers: Peers, program: str) -> None:
        self._peers = peers
        self._globals = {
            f"{program} {label_of(namespace, name)}": Global(namespace, name, value)
            for namespace in namespaces_in(catalog.find_modules().own)
            for name, value in watched_variables(catalog, namespace).items()
            if name.isupper() and not stored.includes(namespace, name)
        }
        fingerprint = _CompleteFingerprinter(catalog).fingerprint
        self._hashes = {
            label: fingerprint([each.value] if type(each.value) in ATOMS else each.value).contents.hex()
            for label, each in self._globals.items()
        }
        peers.publish_hashes(self._hashes)

    def find(self) -> Iterator[Global]:
        """Yield each variable that differs and has not been reassigned, as it is with a loaded world."""
        others = list(self._peers.read_hashes())
        for label, own in list(self._hashes.items()):
            found = self._globals[label]
            is_unchanged = label in self._hashes and vars(found.namespace).get(found.name) is found.value
            if is_unchanged and any(each.get(label, own) != own for each in others):
                yield found

    def forget(self, found: Global) -> None:
        """Stop comparing a variable, and the other names of the same object, as after `from model import MAP`."""
        for label, each in self._globals.items():
            if each.value is found.value and each.name == found.name:
                self._hashes.pop(label, None)
