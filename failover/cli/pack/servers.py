"""Finds the server that a game passes to `share_hosting`. No import leads to it, so PyInstaller would miss it."""

from __future__ import annotations

import ast
import os
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

DEPTH_MAX = 3
_OPENING_FUNCTIONS = ("share_hosting", "open_hosting", "start_screen", "Launcher")
_SKIPPED_FOLDERS = ("build", "dist", "node_modules", "site-packages")


def find_servers(folder: Path) -> list[str]:
    """Return the `server` arguments in a game's source files, as far as they consist of string literals."""
    found: list[str] = []
    for path in _source_files(folder):
        with suppress(OSError, SyntaxError, ValueError):
            source = path.read_bytes()
            if any(name.encode() in source for name in _OPENING_FUNCTIONS):
                found += _servers_in(ast.parse(source))
    return list(dict.fromkeys(found))


def _source_files(folder: Path) -> Iterator[Path]:
    for parent, folders, files in os.walk(folder):
        is_deepest = len(Path(parent).relative_to(folder).parts) >= DEPTH_MAX
        if is_deepest or "pyvenv.cfg" in files:
            folders.clear()
        folders[:] = sorted(each for each in folders if each not in _SKIPPED_FOLDERS and each[0] != ".")
        yield from (Path(parent, each) for each in sorted(files) if each.endswith((".py", ".pyw")))


def _servers_in(module: ast.Module) -> Iterator[str]:
    constants = {}
    for statement in module.body:
        match statement:
            case ast.Assign(targets=[ast.Name(name)], value=value):
                constants[name] = value
    for node in ast.walk(module):
        if isinstance(node, ast.Call) and ast.unparse(node.func).endswith(_OPENING_FUNCTIONS):
            for argument in (each.value for each in node.keywords if each.arg == "server"):
                value = constants.get(argument.id, argument) if isinstance(argument, ast.Name) else argument
                if parts := _strings_in(value):
                    yield "/".join(parts)  # as in `Path(__file__).parent / "server" / "main.py"`


def _strings_in(node: ast.AST) -> list[str]:
    if isinstance(node, ast.Constant) and isinstance(node.value, str):
        return [node.value]
    return [text for child in ast.iter_child_nodes(node) for text in _strings_in(child)]
