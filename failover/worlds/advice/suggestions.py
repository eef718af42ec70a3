"""Writes entries for `state_types` as source code that is valid in the module of the game."""

import sys
from itertools import accumulate
from typing import Any, NamedTuple

from failover.worlds.catalog.kinds import Kind
from failover.worlds.catalog.libraries import is_infrastructure

_STATELESS = ("threading.Condition", "asyncio.Lock", "asyncio.Condition")
"""A new instance of these is as good as the old one, whereas None would fail the next move."""


class Source(NamedTuple):
    """An expression, and the import statements that the game's module still needs for it."""

    text: str
    imports: tuple[str, ...] = ()

    def imports_note(self) -> str:
        """Return the end of a message that suggests this expression."""
        statements = " and ".join(f"`{each}`" for each in dict.fromkeys(self.imports))
        return f"; that needs {statements}" if statements else ""


class Suggester:
    """Writes source code for the module that is named `home`."""

    def __init__(self, home: str) -> None:
        self._home = home
        self._globals = getattr(sys.modules.get(home), "__dict__", {})

    def module(self, name: str) -> Source:
        """Refer to a module."""
        package = name.partition(".")[0]
        if package in self._globals and self._globals[package] is sys.modules.get(package):
            return Source(name)
        return Source(name, (f"import {name}",))

    def name(self, value: Any) -> Source:
        """Refer to a class or a function. One that no module exports gets its bare name."""
        module, name = public_name(value) or (self._home, value.__name__)
        if module in (self._home, "__main__", "builtins"):
            return Source(name)
        package = module.partition(".")[0]
        if package in self._globals and self._globals[package] is not sys.modules.get(package):
            return Source(name, (f"from {module} import {name.partition('.')[0]}",))
        return Source(f"{module}.{name}", self.module(module).imports)

    def transient(self, owner: Kind, attribute: str, rebuilt_as: type | None = None) -> Source:
        """Leave out an attribute, which gets a new instance of `rebuilt_as` after loading."""
        short_name = attribute.rpartition("__")[2].lstrip("_")
        if attribute in owner.spellings(short_name):
            attribute = short_name
        cls = owner.cls
        sprite = getattr(sys.modules.get("pygame.sprite"), "Sprite", None)
        if sprite is not None and issubclass(cls, sprite) and attribute in ("image", "mask"):
            cls = sprite  # also covers the sprites that enter the state later
        arguments = [self.name(cls), Source(f'"{attribute}"')]
        if rebuilt_as is not None:
            factory = self.name(rebuilt_as)
            arguments.append(Source(f"rebuild=lambda _: {factory.text}()", factory.imports))
        return self._call("transient", arguments)

    def transient_variable(self, owner: Any, name: str) -> Source:
        """Leave out a variable of a class or a module."""
        return self._call("transient", [self.namespace(owner), Source(f'"{name}"')])

    def namespace(self, owner: Any) -> Source:
        """Refer to a class or a module, even if that is the game's own."""
        if isinstance(owner, type):
            return self.name(owner)
        if owner.__name__ == self._home:
            return Source("sys.modules[__name__]", self.module("sys").imports)
        return self.module(owner.__name__)

    def stored(self, owner: Any, *names: str) -> Source:
        """Store variables of a class or a module."""
        return self._call("stored", [self.namespace(owner), *(Source(f'"{each}"') for each in names)])

    def static(self, owner: Any, name: str) -> Source:
        """Mark an attribute, a key or a stored variable as static."""
        return self._call("static", [self.namespace(owner), Source(f'"{name}"')])

    def instances(self, owner: Any, cls: type) -> Source:
        """Make a constant of each variable of a class or a module that holds an instance of `cls`."""
        namespace = self.namespace(owner)
        base = self.name(cls)
        text = f"{{name: each for name, each in vars({namespace.text}).items() if isinstance(each, {base.text})}}"
        return Source(text, namespace.imports + base.imports)

    def room_clock(self, module: Any) -> Source:
        """Give a module the room's clock."""
        return self._call("room_clock", [self.namespace(module)])

    def graph_adapter(self, cls: type) -> Source:
        """Store one of networkx's graphs."""
        functions = "dump=networkx.adjacency_data, load=networkx.adjacency_graph"
        return self._call("adapter", [self.name(cls), Source(functions, self.module("networkx").imports)])

    def _call(self, function: str, arguments: list[Source]) -> Source:
        imports = [statement for each in arguments for statement in each.imports]
        if function not in self._globals:
            imports.append(f"from failover.rooms import {function}")
        return Source(f"{function}({', '.join(each.text for each in arguments)})", tuple(imports))


def is_stateless(cls: type) -> bool:
    """Return whether the suggested transient for an instance of this class rebuilds it."""
    return is_infrastructure(cls) and ".".join(public_name(cls) or ()) in _STATELESS


def public_name(value: Any) -> tuple[str, str] | None:
    """Return the outermost module that exports a class or a function, and its name there."""
    defining = getattr(getattr(value, "__objclass__", value), "__module__", None) or "builtins"
    qualified_name = value.__qualname__
    outermost, *inner = qualified_name.split(".")
    packages = accumulate(defining.split("."), lambda package, name: f"{package}.{name}")
    for module in (defining.lstrip("_").partition(".")[0], *packages):  # `operator` exports all of `_operator`
        found = getattr(sys.modules.get(module), "__dict__", {}).get(outermost)
        for name in inner:
            found = getattr(found, name, None)
        if getattr(found, "__func__", found) is value:
            return module, qualified_name
    for module in (defining, "types"):
        for name, found in list(getattr(sys.modules.get(module), "__dict__", {}).items()):
            if found is value:  # as in `Point = namedtuple("P", "x y")`, or `types.NoneType`
                return module, name
    return None
