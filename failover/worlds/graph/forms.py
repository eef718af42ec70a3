"""Checks the names in a stored state against the catalog, and fits them to classes that have been edited since."""

import dataclasses
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import lru_cache, partial
from typing import Any

from failover.worlds.annotated.layouts import describe_rename
from failover.worlds.annotated.recent_types import FROZEN_DICT
from failover.worlds.annotated.shapes import Mismatch
from failover.worlds.catalog import classes
from failover.worlds.catalog.catalog import Catalog
from failover.worlds.catalog.handles import HANDLES_BY_NAME
from failover.worlds.catalog.kinds import Kind
from failover.worlds.catalog.type_codecs import TypeCodec
from failover.worlds.constants.identities import Resolver
from failover.worlds.format import FormName, decode_form_untrusted
from failover.worlds.graph import sprites


@dataclass(frozen=True)
class Constant:
    """The form of a row that stands for an existing object."""

    value: Any


@dataclass
class Form:
    """How to read the rows that have one code."""

    kind: Kind
    codec: TypeCodec | None
    stored: tuple[str, ...]
    """The names of the attribute values in a row."""
    names: tuple[str, ...] = ()
    """The attributes that an object gets, without the fields of a named tuple."""
    defaults: dict[str, Callable[[], Any]] = field(default_factory=dict)
    """The values that do not come from the row, because the attribute is new or transient."""
    lacking: list[str] = field(default_factory=list)
    """The attributes that the class has gained, and that have no default."""
    rebuilt_names: dict[str, str] = field(default_factory=dict)
    """For each attribute that is rebuilt, the one among `names` that holds it, if any."""
    discarded: dict[int, str] = field(default_factory=dict)
    """The stored attributes that are transient here, by position. If the writer agrees, their values are None."""
    is_verbatim: bool = False
    """Whether the row's values need no `arrange`."""
    convert: Callable[[dict[str, Any]], None] | None = None
    """Updates the `__dict__` of a complete object that plain pygame has stored."""

    def is_item(self, position: int) -> bool:
        """Return whether a value of a row goes to the codec."""
        if position >= len(self.stored):
            return not self.kind.tuple_fields
        return self.stored[position] in self.kind.tuple_fields and self.stored[position] not in self.defaults

    def find_rename(self) -> str:
        """See `WorldCodec.find_rename`. Only a dataclass declares its attributes completely enough for this."""
        cls = self.kind.cls
        if not dataclasses.is_dataclass(cls):
            return ""
        fields = dataclasses.fields(cls)
        known = {each.name for each in fields}.union(
            *(vars(base).get("__static_attributes__", ()) for base in cls.__mro__)
        )
        gone = [name for name in self.stored if name not in known and not classes.has_default(cls, name)]
        added = [each.name for each in fields if each.init and each.name not in self.stored]

        def described(names: list[str]) -> list[str]:
            return [f"{cls.__name__}.{name}" for name in names if not self.kind.is_transient(name)]

        return describe_rename(described(gone), described(added))

    def arrange(self, values: list[Any]) -> list[Any]:
        """Turn the values of a row into those of `names`, followed by the codec's items."""
        found = dict(zip(self.stored, values, strict=False))
        for name, default in self.defaults.items():
            found[name] = default()
        if self.kind.tuple_fields:
            return [found[name] for name in (*self.names, *self.kind.tuple_fields)]
        return [found[name] for name in self.names] + values[len(self.stored) :]


@lru_cache(maxsize=1024)
def resolve_untrusted(catalog: Catalog, data: bytes, resolver: Resolver | None = None) -> Form | Constant:
    """Return the meaning of an encoded `FormName`. Raises Mismatch."""
    stored = decode_form_untrusted(data)
    if stored.needs_python_315 and not FROZEN_DICT:
        raise Mismatch("holds a frozendict, which needs Python 3.15 or later, but this computer has Python 3.14")
    handle = HANDLES_BY_NAME.get(stored.name)
    if handle is not None and stored == FormName(handle.name, codec=handle.codec_name):
        return Form(handle, handle.codec, (), is_verbatim=True)
    if stored.is_constant:
        return Constant((resolver or catalog).find_untrusted(stored.name))
    named = catalog.find_untrusted(stored.name)
    kind = catalog.kinds.get(named) if issubclass(type(named), type) else None
    if kind is None:
        raise Mismatch(f"holds an instance of {stored.name!r:.80}, which cannot be stored")
    if stored.codec != kind.codec_name and not (stored.codec == "" and kind.codec_name == "SimpleNamespace"):
        raise Mismatch(
            f"holds a {kind.cls.__name__} that was stored with another base class or adapter; keep that "
            "class as it was, and convert its objects to a new class in migrate"
        )
    is_plain_sprite = sprites.is_plain_sprite(kind, stored)
    if is_plain_sprite:
        stored = sprites.renamed(kind, stored)
    form = Form(kind, kind.codec if stored.codec else None, stored.attributes)
    names = _kept_attributes(form) + _new_attributes(form, stored)
    if is_plain_sprite:
        form.convert = sprites.convert_groups
        unset = [name for name in sprites.PRIVATE_NAMES.values() if name not in names]
        form.defaults |= dict.fromkeys(unset, type(None))
        form.lacking = [name for name in form.lacking if name not in unset]
        names += unset
    elif sprites.is_plain_ordered_group(kind, stored):
        form.convert = sprites.convert_order
    form.names = tuple(name for name in names if name not in kind.tuple_fields)
    form.discarded = {at: name for at, name in enumerate(form.stored) if kind.is_transient(name)}
    form.is_verbatim = form.names == form.stored and not form.defaults
    for entry in kind.rebuilds:
        for name in kind.spellings(entry.name):
            if name in form.names or kind.is_private(name):
                form.rebuilt_names[entry.name] = name
    return form


def _kept_attributes(form: Form) -> list[str]:
    kind = form.kind
    kept = []
    for name in form.stored:
        has_place = kind.dict_of is not None or name in kind.slots or name in kind.tuple_fields
        if not kind.is_transient(name):
            if not has_place or kind.hides_method(name):
                problem = "would hide a method" if has_place else "the class no longer has"
                raise Mismatch(
                    f"holds a {kind.cls.__name__} with the attribute {name!r:.60}, which {problem}; to drop it, "
                    f"add transient({classes.source_name(kind.cls)}, {name!r:.60}) to state_types; to convert "
                    "it, keep it in the class until migrate has run"
                )
            kept.append(name)
        elif name in kind.tuple_fields or (has_place and kind.needs_placeholder(name)):
            form.defaults[name] = type(None)
            kept.append(name)
    return kept


def _new_attributes(form: Form, stored: FormName) -> list[str]:
    kind = form.kind
    for name in kind.tuple_fields:
        if name not in stored.attributes:
            default = _default_of(kind.cls, name)
            if default is None:
                raise Mismatch(f"holds a {kind.cls.__name__} without the new field {name}, which has no default")
            form.defaults[name] = default
    added = []
    known = {*stored.attributes, *stored.absent}
    for name in kind.declared:
        if name in known:
            continue
        if default := _default_of(kind.cls, name):
            form.defaults[name] = default
            added.append(name)
        else:
            form.lacking.append(name)
    return added


def _default_of(cls: type, name: str) -> Callable[[], Any] | None:
    tuple_defaults = classes.class_attribute(cls, "_field_defaults")
    if tuple_defaults is not classes.MISSING and name in tuple_defaults:
        return partial(tuple_defaults.get, name)
    return classes.fields_of(cls).get(name, classes.Field()).safe_default
