"""Postpones the imports of a package's `__init__.py` until each name is first used.

A process then loads only the part of the library that it needs. The package keeps ordinary import statements:

    if not defer_imports(globals()):
        from failover.member import Member, open_member

Type checkers, editors and packaging tools read those statements as usual. The interpreter skips them, and the
package's `__getattr__` runs each one on demand. `lazy from` does the same, but needs Python 3.15.
"""

import dis
import sys
from importlib import import_module
from types import CodeType
from typing import Any


def defer_imports(namespace: dict[str, Any]) -> bool:
    """Give the calling package a `__getattr__` and a `__dir__`. Return False if it must run its imports itself."""
    if "__compiled__" in namespace:  # Nuitka leaves no bytecode
        return False
    package = namespace["__name__"]
    sources = _find_sources(sys._getframe(1).f_code)

    def import_name(name: str) -> object:
        if name not in sources:
            raise AttributeError(f"module {package!r} has no attribute {name!r}")
        # Threads need no lock here: the import system has its own, and they all store the same value.
        if sources[name] == package:
            return import_module(f"{package}.{name}")
        namespace[name] = getattr(import_module(sources[name]), name)
        return namespace[name]

    namespace["__getattr__"] = import_name
    namespace["__dir__"] = lambda: sorted({*namespace, *sources})
    return True


def _find_sources(code: CodeType) -> dict[str, str]:
    """Map each name in a `from` statement to its module. This reads bytecode, as a packaged game has no source."""
    sources = {}
    module = ""
    for instruction in dis.get_instructions(code):
        if instruction.opname == "IMPORT_NAME":
            module = instruction.argval
        elif instruction.opname == "IMPORT_FROM":
            sources[instruction.argval] = module
    return sources
