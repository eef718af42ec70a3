"""Finds the modules in which a game's code can keep data, whether or not `state_types` lists them."""

import sys
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from types import FunctionType, ModuleType
from typing import Any

from failover.util.standard_library import is_standard
from failover.worlds.annotated.recent_types import LAZY_IMPORT
from failover.worlds.catalog.classes import is_hashable
from failover.worlds.catalog.libraries import distribution_of, is_installed

MEDIA_PACKAGES = frozenset(("PIL", "arcade", "pygame", "pyglet", "pyxel", "tkinter"))
_TOOLS = frozenset(("_pytest", "failover", "hypothesis", "numpy", "pandas", "pytest", "scipy", "torch", "trio"))
"""Large packages that keep none of a game's objects in their globals."""


def with_submodules(module: ModuleType) -> list[ModuleType]:
    """Return a module, and those of its submodules that have been imported."""
    imported = sys.modules.copy()
    names = sorted(name for name in imported if name.startswith(f"{module.__name__}."))
    return [module, *(imported[name] for name in names if getattr(imported[name], "__name__", None) == name)]


def holds_no_state(name: object) -> bool:
    """Return whether the module with this name belongs to Python, or to a library that holds no game's state."""
    package = _top_level(name)
    return is_standard(package) or package in MEDIA_PACKAGES or package in _TOOLS


def classes_in(module: ModuleType) -> list[type]:
    """Return the classes that a module defines at its top level."""
    values = list(vars(module).values())
    found = [each for each in values if issubclass(type(each), type) and each.__module__ == module.__name__]
    return list(filter(is_hashable, found))


class GameModules:
    """The modules that are reachable through imports from a game's class and its listed modules and classes.

    Finding them resolves the lazy imports of the game's own modules. Any scan of their globals would otherwise
    see placeholders, and its result would depend on the order of the imports and on the moves so far.
    """

    def __init__(self, namespaces: Iterable[Any]) -> None:
        self.own: dict[str, ModuleType] = {}
        """The game's own modules, by name. An installed distribution counts too, if a part of it is listed."""
        self.libraries: dict[str, ModuleType] = {}
        """The modules of the installed packages that the game imports directly."""
        queue = [module for each in namespaces if (module := _module_of(each)) is not None]
        packages = {_top_level(each.__name__) for each in queue}
        distributions = {distribution_of(each) for each in packages if not holds_no_state(each)} - {""}
        for module in queue:
            name = module.__name__
            if name in self.own or name in self.libraries or holds_no_state(name):
                continue
            top_level = _top_level(name)
            is_listed = top_level in packages or (distributions and distribution_of(top_level) in distributions)
            if is_listed or not is_installed(top_level):
                self.own[name] = module
                queue += _resolve_lazy_imports(module)
                queue += _imports(module)
            else:
                package = sys.modules.get(top_level, module)
                self.libraries |= {each.__name__: each for each in with_submodules(package)}


def _top_level(name: object) -> str:
    return str(name).partition(".")[0]


def _module_of(value: Any) -> ModuleType | None:
    """Return a module itself, or the one that defines a function, a class or an instance's class."""
    if not issubclass(type(value), ModuleType):
        definition = value if issubclass(type(value), type | FunctionType) else type(value)
        value = sys.modules.get(str(definition.__module__))
    return value if type(value) is ModuleType else None  # a subclass may import lazily on any access


def _resolve_lazy_imports(module: ModuleType) -> list[ModuleType]:
    """Bind a module's lazy names, and return the submodules that were waiting to be imported."""
    if not LAZY_IMPORT:
        return []
    names = [name for name, value in list(vars(module).items()) if issubclass(type(value), LAZY_IMPORT)]
    pending = [each.rpartition(".") for each in sorted(vars(sys).get("lazy_modules", ()))]
    children = [name for parent, _, name in pending if parent == module.__name__]  # from `lazy import a.b`
    for name in (*names, *children):
        # An optional dependency may be missing. The game gets the error if it uses the name.
        with suppress(Exception), _hiding_main_script():
            getattr(module, name)
    return [each for name in children if type(each := vars(module).get(name)) is ModuleType]


@contextmanager
def _hiding_main_script() -> Iterator[None]:
    """Make importing the main script fail, because that would run the game again. Annotations may refer to it."""
    main = sys.modules.get("__main__")
    spec = getattr(main, "__spec__", None)
    name = spec.name if spec else Path(getattr(main, "__file__", "__main__")).stem
    if name in sys.modules:
        yield
        return
    sys.modules[name] = None  # type: ignore[assignment]
    try:
        yield
    finally:
        del sys.modules[name]


def _imports(module: ModuleType) -> Iterator[ModuleType]:
    values = list(vars(module).values())
    members = [each for cls in classes_in(module) for each in vars(cls).values()]
    for function in (*values, *members):
        if type(function) is FunctionType:  # its names include the modules that its body imports
            values += map(sys.modules.get, function.__code__.co_names)
    return filter(None, map(_module_of, values))
