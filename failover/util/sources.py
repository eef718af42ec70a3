"""Computes the digest by which two computers compare their copies of a game's rules or of its server script.

The digest covers the whole text of one file. Of the game's other modules that it imports, directly or not, it
covers everything but the variables that none of these files reads, because a module can also hold a player's own
settings.

Equal copies must never differ, so the digest depends only on the text: not on the Python version, the line
endings, the names of files, or which modules happen to be loaded. An empty digest stands for an unknown source.
"""

import ast
import hashlib
import json
import os
import re
import sys
import warnings
from collections.abc import Iterator
from contextlib import suppress
from functools import cache, lru_cache
from importlib.util import decode_source
from pathlib import Path
from types import ModuleType
from typing import NamedTuple

DIGEST_SIZE = 7
PACKED_DIGESTS = "failover-sources.json"
"""The file in a packed game that holds the digest of each module, in place of the source."""
_DEFINITION = ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef
_ASSIGNMENT = ast.Assign | ast.AnnAssign | ast.AugAssign


class _Import(NamedTuple):
    level: int
    """The number of leading dots."""
    names: tuple[str, ...]


class _Source(NamedTuple):
    text: str
    definitions: list[str]
    """The text of each function and class, and of the top-level statements that are not assignments."""
    assignments: list[tuple[str, str]]
    """The name and the text of each assignment."""
    read_names: set[str]
    imports: list[_Import]
    added_paths: list[str]
    """The folder above the file's, and any that a string names, if a statement extends `sys.path`."""


@cache  # the file may be edited while its old code is still running
def module_digest(module: ModuleType) -> bytes:
    """Return the digest of an imported module."""
    if getattr(sys, "frozen", False):
        return packed_digest(module.__name__)
    path = getattr(module, "__file__", None)
    return file_digest(Path(path)) if path else b""


def packed_digest(module: str) -> bytes:
    """Return the digest that `failover pack` has recorded for one of this program's modules."""
    with suppress(AttributeError, OSError, KeyError):  # another tool has packed the game
        digests = json.loads(Path(sys._MEIPASS, PACKED_DIGESTS).read_bytes())  # type: ignore[attr-defined]
        return bytes.fromhex(digests[module])
    return b""


def file_digest(path: Path) -> bytes:
    """Return the digest of a script or a module."""
    files = game_files(path)
    with suppress(OSError, SyntaxError, ValueError):
        if files:
            main, *others = map(_read, files)
            read_names = main.read_names.union(*(each.read_names for each in others))
            definitions = [text for each in others for text in each.definitions]
            assignments = [text for each in others for name, text in each.assignments if name in read_names]
            described = json.dumps([main.text, sorted(definitions + assignments)])
            return hashlib.blake2b(described.encode(), digest_size=DIGEST_SIZE).digest()
    return b""


def game_files(path: Path) -> list[Path]:
    """Return a file, followed by the game's modules to which its imports lead, or nothing if that is unknown."""
    with suppress(OSError, SyntaxError, ValueError):
        files = [path.resolve()]
        folder = files[0].parent
        if _has_libraries(folder):
            return []
        top = folder
        while (top.parent / "__init__.py").is_file() and top != top.parent:
            top = top.parent
        others: list[Path] = []
        for file in files:
            source = _read(file)
            others += [(file.parent / each).resolve() for each in source.added_paths]
            roots = [folder, *(each for each in others if each.is_dir() and not _has_libraries(each))]
            for statement in source.imports:
                files += [each for each in _resolve(statement, file, top, roots) if each not in files]
        return files
    return []


def _has_libraries(folder: Path) -> bool:
    """Return whether packages are installed in a folder, so that the game's modules cannot be told from them."""
    return any(folder.glob("*.dist-info"))


def _is_sibling(name: str, package: Path) -> bool:
    """Return whether a module beside the game's package is the game's too, as opposed to an installed library."""
    installed = _installed_together(package.parent)
    return not installed or any({name, package.name} <= each for each in installed)


@cache
def _installed_together(folder: Path) -> list[set[str]]:
    """Return the top-level modules of each distribution in a folder."""
    return [
        {re.split(r"[/.,]", line)[0] for line in record.read_text("utf-8").splitlines()}
        for record in folder.glob("*.dist-info/RECORD")
    ]


def _resolve(statement: _Import, importer: Path, top: Path, roots: list[Path]) -> list[Path]:
    """Return the files that an import runs, if they are in one of the folders `roots`, or belong with `top`."""
    if statement.level:
        roots = list(importer.parents[statement.level - 1 : statement.level])
    elif statement.names[0] == "failover":
        return []
    elif statement.names[0] in sys.stdlib_module_names and statement.names[0] != top.name:
        roots = roots[:1]  # the other folders are guesses, which may hold unrelated files
    elif statement.names[0] == top.name:
        roots = [top.parent]
    elif (top / "__init__.py").is_file() and _is_sibling(statement.names[0], top):
        roots = [*roots, top.parent]
    return next(filter(None, (list(_descend(each, statement.names)) for each in roots)), [])


def _descend(folder: Path, names: tuple[str, ...]) -> Iterator[Path]:
    for name in names:
        entries = os.listdir(folder)  # unlike a lookup, this is case-sensitive on every system
        is_package = name in entries and (folder / name / "__init__.py").is_file()
        if not is_package and f"{name}.py" in entries:
            yield folder / f"{name}.py"
            return
        folder /= name
        if is_package:
            yield folder / "__init__.py"
        elif name not in entries or not folder.is_dir():
            return


def _read(path: Path) -> _Source:
    return _parse(decode_source(path.read_bytes()).rstrip())


@lru_cache(maxsize=1024)
def _parse(text: str) -> _Source:
    with warnings.catch_warnings(action="ignore"):  # importing the module reports these
        tree = ast.parse(text)
    lines = text.split("\n")

    def text_of(node: ast.stmt, *decorators: ast.expr) -> str:
        first = decorators[0].lineno if decorators else node.lineno
        return "\n".join(lines[first - 1 : node.end_lineno])

    source = _Source(text, [], [], set(), [], [])
    source.definitions.extend(text_of(each) for each in tree.body if _has_effect(each))
    for node in ast.walk(tree):
        if isinstance(node, _DEFINITION):
            source.definitions.append(text_of(node, *node.decorator_list))
        elif isinstance(node, _ASSIGNMENT):
            targets = node.targets if isinstance(node, ast.Assign) else [node.target]
            names = {each.id for target in targets for each in ast.walk(target) if isinstance(each, ast.Name)}
            source.assignments.extend((name, text_of(node)) for name in names)
        elif isinstance(node, ast.Name | ast.Attribute) and isinstance(node.ctx, ast.Load):
            source.read_names.add(node.id if isinstance(node, ast.Name) else node.attr)
        elif isinstance(node, ast.Call) and _extends_path(node):
            texts = [each.value for each in ast.walk(node) if isinstance(each, ast.Constant)]
            # A leading separator follows a computed folder, as in `folder + "/shared"`. A colon marks a drive.
            names = {each for each in texts if isinstance(each, str) and ":" not in each}
            paths = [each.replace("\\", "/").lstrip("/") for each in sorted(names)]
            source.added_paths.extend(["..", *paths, *(f"../{each}" for each in paths if ".." not in each)])
        elif isinstance(node, ast.Import):
            source.imports.extend(_Import(0, tuple(each.name.split("."))) for each in node.names)
        elif isinstance(node, ast.ImportFrom):
            package = node.module.split(".") if node.module else []
            source.imports.extend(_Import(node.level, (*package, each.name)) for each in node.names)
            source.read_names.update(each.name for each in node.names)
    return source


def _has_effect(statement: ast.stmt) -> bool:
    """Return whether importing a module runs this statement, other than to define or assign a name."""
    match statement:
        case ast.Expr(ast.Constant()) | ast.If(ast.Compare(ast.Name("__name__"))):
            return False
    return not isinstance(statement, _DEFINITION | _ASSIGNMENT)


def _extends_path(call: ast.Call) -> bool:
    match call.func:
        case ast.Attribute(ast.Attribute(ast.Name("sys"), "path"), "insert" | "append"):
            return True
    return False
