"""Inspects Python classes: their names, the attributes of their instances, and what those would hide."""

import dataclasses
import dis
import functools
import inspect
import sys
import types
from collections import deque
from collections.abc import Callable, Iterator
from itertools import pairwise
from pathlib import Path
from typing import Any, Generic, NamedTuple

from failover.worlds.annotated.recent_types import FROZEN_DICT
from failover.worlds.format import ATOMS

MISSING: Any = dataclasses.MISSING
_HEAP_TYPE = 1 << 9
_NATIVE_METHODS = (types.WrapperDescriptorType, types.MethodDescriptorType)
_SAFE_FACTORIES = (list, dict, set, tuple, frozenset, deque, *FROZEN_DICT)
"""Any other `default_factory` is the game's code, which stored bytes must not be able to call."""
_STORED_MODULES = {"failover.hosting.server.attachment": "failover.hosting.script.attachment"}
"""A script can list `failover.hosting.Player`, whose stored name is part of the format, wherever it is defined."""


def module_name(name: str) -> str:
    """Return the name under which a module is imported, even if it is running as a script."""
    if name not in ("__main__", "__mp_main__"):
        return name
    module = sys.modules.get(name)
    if spec := getattr(module, "__spec__", None):
        return str(spec.name)
    return Path(getattr(module, "__file__", name)).stem


def stored_name(value: Any) -> str:
    """Return the name under which a class or a function is stored."""
    module = module_name(getattr(value, "__module__", None) or "builtins")
    return f"{_STORED_MODULES.get(module, module)}:{value.__qualname__}"


def source_name(value: Any) -> str:
    """Return the expression with which an author refers to a class or a function."""
    module = getattr(value, "__module__", None)
    if module in (None, "__main__", "builtins", "types") or "<locals>" in value.__qualname__:
        return str(value.__name__)
    return f"{module}.{value.__qualname__}"


def is_dunder(name: str) -> bool:
    """Return whether Python reserves this name."""
    return name.startswith("__") and name.endswith("__")


def is_hashable(cls: type) -> bool:
    """Return whether a class itself can be a key, which a metaclass with its own `__eq__` prevents."""
    return type(cls).__hash__ is not None


def class_attribute(cls: type, name: str) -> Any:
    """Return what a class or its bases define under a name, or MISSING. No descriptor is called."""
    for base in cls.__mro__:
        if name in vars(base):
            return vars(base)[name]
    return MISSING


def is_native(cls: type) -> bool:
    """Return whether a class is implemented in native code, and can thus hold data that Python cannot see."""
    stateless: tuple[object, ...] = (object, Generic)
    if cls in stateless:
        return False
    if not cls.__flags__ & _HEAP_TYPE or getattr(vars(cls).get("__new__"), "__self__", None) is cls:
        return True
    return any(type(each) in _NATIVE_METHODS and each.__objclass__ is cls for each in vars(cls).values())


def slots_of(cls: type, base: type) -> dict[str, Any]:
    """Return the descriptors of the slots that a class adds to `base`, by name."""
    slots = {}
    for ancestor in reversed(cls.__mro__):
        if ancestor not in base.__mro__:
            for name, value in vars(ancestor).items():
                if type(value) is types.MemberDescriptorType and value.__name__ == name:
                    slots[name] = value
    return slots


def dict_descriptor(cls: type) -> Any:
    """Return Python's own descriptor for the `__dict__` of instances, or None. It bypasses the class's code."""
    for base in cls.__mro__:
        descriptor = vars(base).get("__dict__")
        if type(descriptor) in (types.GetSetDescriptorType, types.MemberDescriptorType):
            return descriptor
    return None


class Field(NamedTuple):
    """How a declared field gets its value if the constructor receives none."""

    default: Any = MISSING
    default_factory: Any = MISSING

    @property
    def safe_default(self) -> Callable[[], Any] | None:
        """What returns the default without running any of the game's code, if anything does."""
        if self.default is not MISSING:
            return lambda: self.default
        return self.default_factory if self.default_factory in _SAFE_FACTORIES else None


def fields_of(cls: type) -> dict[str, Field]:
    """Return the fields of a dataclass, an attrs class or a pydantic model, or nothing for another class."""
    if dataclasses.is_dataclass(cls):
        return {each.name: Field(each.default, each.default_factory) for each in dataclasses.fields(cls)}
    declared = {each.name: each for each in getattr(cls, "__attrs_attrs__", ())}
    declared.update(getattr(cls, "__pydantic_fields__", {}))
    return {name: _foreign_field(each) for name, each in declared.items()}


def _foreign_field(declared: Any) -> Field:
    if type(declared.default) in _SAFE_FACTORIES and not declared.default:  # pydantic copies a default of []
        return Field(default_factory=type(declared.default))
    if type(declared.default) in ATOMS:  # both libraries mark other defaults with objects of their own
        return Field(declared.default)
    factory = getattr(declared, "default_factory", None) or getattr(declared.default, "factory", MISSING)
    return Field(default_factory=factory)


def hides_method(cls: type, name: str) -> bool:
    """Return whether an entry in an instance's `__dict__` would replace some of the class's behavior."""
    if is_dunder(name):
        return True
    defined = class_attribute(cls, name)
    if defined is MISSING or isinstance(defined, type | functools.cached_property):
        return False
    if inspect.isdatadescriptor(defined):  # a property takes precedence over the instance
        return False
    if not callable(defined) and not hasattr(type(defined), "__get__"):
        return False
    declared = fields_of(cls).get(name)
    return declared is None or declared.default is not defined  # a function can be the default of a field


def declared_attributes(cls: type) -> tuple[str, ...]:
    """Return the fields of a class, and the attributes that its constructors assign, unless it has a default."""
    names = list(fields_of(cls))
    for base in cls.__mro__:
        for method in ("__init__", "__post_init__"):
            if method in vars(base):
                names += _assigned_to_self(inspect.unwrap(vars(base)[method]))
    return tuple(sorted({name for name in names if not has_default(cls, name) and not is_dunder(name)}))


def has_default(cls: type, name: str) -> bool:
    """Return whether reading an attribute works even on an instance that lacks it."""
    defined = class_attribute(cls, name)
    return defined is not MISSING and type(defined) is not types.MemberDescriptorType


def has_cached_property(cls: type) -> bool:
    """Return whether a class or any of its bases has a `cached_property`."""
    return any(isinstance(each, functools.cached_property) for base in cls.__mro__ for each in vars(base).values())


def _assigned_to_self(function: object) -> Iterator[str]:
    """Yield the `name` of each `self.name = ...`. A packed game has no source, so this reads the bytecode."""
    if not isinstance(function, types.FunctionType) or not function.__code__.co_argcount:
        return
    own_name = function.__code__.co_varnames[0]
    instructions = [each for each in dis.get_instructions(function) if each.opname != "EXTENDED_ARG"]
    for load, store in pairwise(instructions):
        if store.opname == "STORE_ATTR" and ("LOAD_FAST" in load.opname or load.opname == "LOAD_DEREF"):
            # One instruction can load two variables.
            loaded = load.argval[-1] if isinstance(load.argval, tuple) else load.argval
            if loaded == own_name:
                yield store.argval
