"""Keeps a stored constant from turning into another one when the program that reads it has other constants.

A state holds only the first name of each constant, which can be an index such as `CARDS[1]`, or an alias. The host
therefore writes a `Record` beside it. A reader with other constants follows the names and keys in that record,
then unchanged contents, and then an edit in place. It refuses the state if those conflict.

That search is for a program that was edited. Two computers that run the same game can have other contents too,
such as positions in pixels, and one's third square may well resemble the other's fourth. A peer's names are
therefore taken as they are, unless something other than changed contents contradicts them. If an entry's labels
have moved, only identical contents identify it.
"""

import enum
import hashlib
from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence
from contextlib import suppress
from functools import cached_property, lru_cache
from types import FunctionType
from typing import Any, NamedTuple

from failover import MalformedBytes
from failover.worlds.annotated.conversion import Converter, Mismatch, decode_untrusted, encode
from failover.worlds.catalog.catalog import Catalog
from failover.worlds.constants.fingerprints import Fingerprint, Fingerprinter, is_numbered
from failover.worlds.constants.tables import TableEdit
from failover.worlds.format import forms_in_untrusted, malformed
from failover.worlds.notices import Notices


class Identity(NamedTuple):
    """Everything that distinguishes one constant from the others."""

    names: list[str]
    """Its names and keys, without indexes."""
    indexes: dict[str, int]
    """Its position in each listed list or tuple, by the table's name."""
    contents: bytes
    family: bytes
    """See `Fingerprint.family`."""
    is_unique: bool
    """Whether no other global object has the same contents."""
    is_distinctive: bool
    """Whether it also has labels that no other constant has. Equal numbers alone can be a coincidence."""
    namesakes: list[str]
    """The names of other constants that differ from one of `names` only in the module."""


class Record(NamedTuple):
    """The decoded form of `RoomState.constants`. Saved rooms contain it, so its meaning must never change."""

    constants: dict[str, Identity]
    """The constants in the state, by the name that the state uses."""
    tables: dict[str, bytes]
    """For each table that those constants are in, the encoded fingerprints of all its entries."""


_RECORD = Converter(Record, "constants")
_TABLE = Converter(list[Fingerprint], "constants")


class Identities:
    """The constants of this program, as they were when its first room opened.

    Args:
        unlisted: The other global instances of listed classes. An alias may have referred to one of them.
    """

    def __init__(self, catalog: Catalog, unlisted: Iterable[object], notices: Notices) -> None:
        self.catalog = catalog
        self.notices = notices
        self._unlisted = unlisted
        self.names: defaultdict[int, list[str]] = defaultdict(list)
        self.indexes: defaultdict[int, dict[str, int]] = defaultdict(dict)
        self.index_names = {f"{name}[{at}]" for name, table in catalog.tables.items() for at in range(len(table))}
        for name, value in catalog.named.items():
            if name not in self.index_names:
                self.names[id(value)].append(name)
        fingerprint = Fingerprinter(catalog).fingerprint
        hashed = catalog.constants.keys() - catalog.unhashed
        values = {id(each): each for each in catalog.named.values() if id(each) in hashed}
        self.fingerprints = {key: fingerprint(value) for key, value in values.items()}
        self.by_contents: dict[bytes, list[Any]] = {}
        for key, value in values.items():
            self.by_contents.setdefault(self.fingerprints[key].contents, []).append(value)
        self._family_sizes = Counter(each.family for each in self.fingerprints.values())
        self.tables: dict[str, list[Fingerprint]] = {}
        for name, table in catalog.tables.items():
            self.tables[name] = [self.fingerprints.get(id(each)) or fingerprint(each) for each in table]
            for at, value in enumerate(table):
                self.indexes[id(value)].setdefault(name, at)
        self._encoded_tables = {name: encode(entries) for name, entries in self.tables.items()}
        self._recorded = {catalog.constants[key]: each for key, each in values.items() if self._needs_record(each)}
        """The constants whose stored name may come to mean something else, by their encoded `FormName`."""
        self._identity = lru_cache(None)(self._new_identity)
        self._encoded = lru_cache(4)(self._encode_used)
        self.resolver_untrusted = lru_cache(4)(self._new_resolver_untrusted)

    def digest(self) -> str:
        """Return a hash that is equal in programs whose names mean the same, or "" if that is always so."""
        if not self._recorded:
            return ""
        return hashlib.blake2b(self._encode(frozenset(self._recorded)), digest_size=8).hexdigest()

    def record_for(self, state: bytes) -> bytes:
        """Return the encoded `Record` for a state that this program has written, or b"" if it needs none."""
        if not self._recorded:
            return b""
        return self._encoded(frozenset(self._recorded.keys() & forms_in_untrusted(state)))

    @cached_property
    def unlisted_contents(self) -> set[bytes]:
        """The contents of the global objects that are not constants."""
        fingerprint = Fingerprinter(self.catalog).fingerprint
        return {fingerprint(each).contents for each in self._unlisted}

    def _new_resolver_untrusted(self, record: bytes, is_from_peer: bool) -> Resolver:
        return Resolver(self, *_parse_untrusted(record), is_from_peer)

    def _needs_record(self, value: Any) -> bool:
        """Return False for an enum member, a class or a function that is stored under its own name."""
        name = self.catalog.first_name(value)
        if ":" not in name:
            return False
        if isinstance(value, enum.Enum):
            return not name.endswith(f".{value._name_}")
        return not (callable(value) and _short(name) == getattr(value, "__qualname__", None))

    def _new_identity(self, key: int) -> Identity:
        fingerprint = self.fingerprints[key]
        names = sorted(self.names[key])
        contents = fingerprint.contents
        family = fingerprint.family
        is_unique = len(self.by_contents[contents]) == 1 and contents not in self.unlisted_contents
        is_distinctive = is_unique and bool(fingerprint.labels) and self._family_sizes[family] == 1
        namesakes = {each for name in names for each in self.catalog.namesakes.get(_short(name), ())}
        return Identity(
            names,
            self.indexes[key],
            contents,
            family,
            is_unique,
            is_distinctive,
            sorted(namesakes.difference(names)),
        )

    def _encode_used(self, forms: frozenset[bytes]) -> bytes:
        for form in sorted(forms):
            value = self._recorded[form]
            if type(value) is FunctionType and not self.names[id(value)]:
                self._warn_if_ambiguous(value)
        return self._encode(forms)

    def _warn_if_ambiguous(self, function: FunctionType) -> None:
        """A fingerprint omits nested code, such as a generator expression, so a reader cannot notice a swap."""
        fingerprint = self.fingerprints[id(function)]
        for table in self.indexes[id(function)]:
            entries = zip(self.catalog.tables[table], self.tables[table], strict=True)
            if any(each is not function and other == fingerprint for each, other in entries):
                self.notices.warn(
                    f"a saved game cannot distinguish some functions in {_short(table)}, so reordering "
                    f"{_short(table)} would swap them; put them in a dict with named keys"
                )

    def _encode(self, forms: frozenset[bytes]) -> bytes:
        values = [self._recorded[each] for each in sorted(forms)]
        constants = {self.catalog.first_name(each): self._identity(id(each)) for each in values}
        if not constants:
            return b""
        tables = sorted({name for each in constants.values() for name in each.indexes})
        return encode(Record(constants, {name: self._encoded_tables[name] for name in tables}))


class Resolver:
    """Finds this program's constants for the names in a state that a program with other constants has written."""

    def __init__(
        self,
        current: Identities,
        saved: dict[str, Identity],
        tables: dict[str, list[Fingerprint]],
        is_from_peer: bool,
    ) -> None:
        self._is_from_peer = is_from_peer
        self._current = current
        self._catalog = current.catalog
        self._saved = saved
        self._edits = {
            name: TableEdit(entries, current.tables[name])
            for name, entries in tables.items()
            if name in current.tables
        }
        self._found: dict[str, Any] = {}

    def find_untrusted(self, name: str) -> Any:
        """Return the constant that a stored name stood for. Raises Mismatch."""
        saved = self._saved.get(name)
        if saved is None:
            if name in self._current.index_names:
                self._warn_of_guess(name.rpartition("[")[0], "failover 0.4.0 stored only their indexes")
            return self._catalog.find_untrusted(name)
        if name not in self._found:
            self._found[name] = self._resolve(name, saved)
        return self._found[name]

    def _resolve(self, name: str, saved: Identity) -> Any:
        # The hash limits the author's answer to the saves in which the name had these contents.
        answer = f"{_short(name)}#{saved.contents.hex()[:6]}"
        for spelling in (f":{answer}", answer):
            if spelling in self._catalog.named:
                return self._catalog.named[spelling]
        found = self._follow_peer(name, saved) if self._is_from_peer else None
        if found is None:
            found = self._follow_edit(name, saved)
        if len(found) == 1:
            return found[0]
        raise Mismatch(
            f"holds the constant that was {_short(name)!r:.80} when it was stored, but that was removed, or its "
            "names, position and contents now point to different constants; to state which one it is, add "
            f"{{{answer!r:.160}: the_constant}} at the end of state_types"
        )

    def _follow_edit(self, name: str, saved: Identity) -> list[Any]:
        named = self._follow_names(saved.names, saved)
        candidates = _distinct(named)
        if len(candidates) > 1:
            found = self._choose_among_aliases(saved, candidates)
        elif candidates:
            found = self._check_named(saved, candidates[0], has_lost_names=len(named) < len(saved.names))
        else:
            found = self._follow_contents(saved)
        if len(found) != 1 and not candidates and not saved.indexes:
            self._catalog.find_untrusted(name)  # explains how to declare a new name
        return found

    def _follow_peer(self, name: str, saved: Identity) -> list[Any] | None:
        """Return the candidates for a peer's constant, or None if the peer's game has evidently been edited."""
        # Its keys in other tables prove nothing, because they can depend on the screen too.
        variables = [each for each in saved.names if not each.endswith("]")]
        table = name.rpartition("[")[0]
        if table in saved.indexes:
            edit = self._edits.get(table)
            if edit is None or not edit.may_be_same_table:
                return None
            index = saved.indexes[table]
            found = [self._catalog.tables[table][index]]
            # A screen changes numbers, but does not turn "sword" into "shield". Python changes a lambda's labels.
            has_only_labels = not variables and type(found[0]) is not FunctionType
            if has_only_labels and edit.has_moved_labels(index):
                return self._current.by_contents.get(saved.contents, [])
        elif is_numbered(name) and saved.is_distinctive and saved.contents in self._current.by_contents:
            return None  # the record lacks the rest of a dict, so this is the only sign of a permutation
        else:
            found = self._follow_names([name], saved)
        if not found or id(found[0]) not in self._catalog.constants:
            return None
        if any(each is not found[0] for each in self._follow_names(variables, saved)):
            return None
        return found

    def _follow_names(self, names: list[str], saved: Identity) -> list[Any]:
        named = self._catalog.named
        others = {id(named[each]) for each in saved.namesakes if each in named}
        found = []
        for name in names:
            with suppress(Mismatch):
                value = self._catalog.find_untrusted(name)
                if name not in self._current.index_names and (name in named or id(value) not in others):
                    found.append(value)
        return found

    def _choose_among_aliases(self, saved: Identity, candidates: list[Any]) -> list[Any]:
        """An alias now refers to something else, so only unchanged contents show which name is the alias."""
        unchanged = [each for each in candidates if self._is_unchanged(saved, each)]
        if saved.is_distinctive or all(self._has_new_name(saved, each) for each in candidates):
            return unchanged
        return [each for each in unchanged if not self._has_new_name(saved, each)]

    def _check_named(self, saved: Identity, value: Any, *, has_lost_names: bool) -> list[Any]:
        """The remaining names agree, but they may all be aliases."""
        current = self._current
        if self._is_unchanged(saved, value) or id(value) not in current.fingerprints:
            return [value]
        for table, index in saved.indexes.items():
            edit = self._edits.get(table)
            new_index = current.indexes[id(value)].get(table, -1)
            if edit is None or new_index == index:
                continue
            is_in_place = edit.unchanged.get(index) == index
            if is_in_place and edit.unchanged.get(new_index) == new_index:  # only the alias has moved
                return [self._catalog.tables[table][index]]
            if (is_in_place and new_index < 0) or edit.resembles_another(current.fingerprints[id(value)], index):
                return []
        if saved.is_unique and saved.contents in current.unlisted_contents:
            return []
        # Balancing can give one constant the former numbers of another. Keys from `enumerate` prove nothing.
        has_only_new_numbers = current.fingerprints[id(value)].family == saved.family
        is_balanced = has_only_new_numbers and not all(map(is_numbered, saved.names))
        if saved.is_unique and saved.contents in current.by_contents and not is_balanced:
            return []
        if has_lost_names and self._has_new_name(saved, value):
            return []
        return [value]

    def _follow_contents(self, saved: Identity) -> list[Any]:
        equal = self._current.by_contents.get(saved.contents, [])
        if saved.is_distinctive and len(equal) == 1:
            return equal
        found = []
        for table, index in saved.indexes.items():
            edit = self._edits.get(table)
            if edit is None or (new_index := edit.follow(index)) is None:
                continue
            value = self._catalog.tables[table][new_index]
            is_replaced = saved.names and index not in edit.unchanged and self._has_new_name(saved, value)
            if id(value) in self._catalog.constants and not is_replaced:
                found.append(value)
                if index in edit.guessed and index in edit.unchanged and not edit.old[index].labels:
                    self._warn_of_guess(table, "several have equal contents, apart from images and the like")
        return _distinct(found)

    def _is_unchanged(self, saved: Identity, value: Any) -> bool:
        fingerprint = self._current.fingerprints.get(id(value))
        return fingerprint is not None and fingerprint.contents == saved.contents

    def _has_new_name(self, saved: Identity, value: Any) -> bool:
        return not set(map(_short, saved.names)).issuperset(map(_short, self._current.names[id(value)]))

    def _warn_of_guess(self, table: str, reason: str) -> None:
        self._current.notices.warn(
            f"assuming that the entries of {_short(table)} have kept their positions since the game was saved, "
            f"because {reason}"
        )


def _parse_untrusted(data: bytes) -> tuple[dict[str, Identity], dict[str, list[Fingerprint]]]:
    if not data:
        return {}, {}
    with suppress(MalformedBytes, Mismatch):
        record: Record = _RECORD.load(decode_untrusted(data))
        tables = {name: _TABLE.load(decode_untrusted(each)) for name, each in record.tables.items()}
        places = [place for each in record.constants.values() for place in each.indexes.items()]
        if all(0 <= index < len(tables.get(table, ())) for table, index in places):
            return record.constants, tables
    raise malformed("the record of its constants is invalid")


def _short(name: str) -> str:
    return name.partition(":")[2]


def _distinct(values: Sequence[Any]) -> list[Any]:
    return list({id(each): each for each in values}.values())
