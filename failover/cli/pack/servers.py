"""Finds the server and the client that a game names. No import leads to them, so PyInstaller would miss them."""

import ast
import os
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from failover.hosting.children.command import Role, is_script
from failover.hosting.client.command import INTERPRETERS, is_own_module

Arguments = tuple[str, ...] | None
"""What a game passes to its server script, or None if that is known only at run time."""

DEPTH_MAX = 3
_OPENING_FUNCTIONS = ("share_hosting", "open_hosting", "start_screen", "Launcher", "launch")
_SKIPPED_FOLDERS = ("build", "dist", "node_modules", "site-packages")


def find_arguments(folder: Path, role: Role) -> dict[str, Arguments]:
    """Return the servers or the clients that a game's source names in string literals, with their arguments.

    Of a client's command, this returns only the script or the module, or "" if it has none.
    """
    found: dict[str, Arguments] = {}
    for path in _source_files(folder):
        with suppress(OSError, SyntaxError, ValueError):
            source = path.read_bytes()
            if any(name.encode() in source for name in _OPENING_FUNCTIONS):
                for name, arguments in _arguments_in(ast.parse(source), role, folder):
                    found.setdefault(name, arguments)
    return found


def _source_files(folder: Path) -> Iterator[Path]:
    for parent, folders, files in os.walk(folder):
        is_deepest = len(Path(parent).relative_to(folder).parts) >= DEPTH_MAX
        if is_deepest or "pyvenv.cfg" in files:
            folders.clear()
        folders[:] = sorted(each for each in folders if each not in _SKIPPED_FOLDERS and each[0] != ".")
        yield from (Path(parent, each) for each in sorted(files) if each.endswith((".py", ".pyw")))


def _arguments_in(module: ast.Module, role: Role, folder: Path) -> Iterator[tuple[str, Arguments]]:
    constants = {}
    for statement in module.body:
        match statement:
            case ast.Assign(targets=[ast.Name(name)], value=value):
                constants[name] = value

    def resolve(node: ast.expr) -> ast.expr:
        return constants.get(node.id, node) if isinstance(node, ast.Name) else node

    def path_in(node: ast.expr) -> str:
        return "/".join(_strings_in(resolve(node)))  # as in `Path(__file__).parent / "server" / "main.py"`

    def words_in(node: ast.expr) -> list[ast.expr]:
        match node:
            case ast.List(words) | ast.Tuple(words):
                return [resolve(each) for each in words]
            case ast.BinOp(ast.List(words) | ast.Tuple(words), ast.Add(), more):
                return [*words, more]
        return [node]

    for node in ast.walk(module):
        if isinstance(node, ast.Call) and ast.unparse(node.func).endswith(_OPENING_FUNCTIONS):
            arguments = {each.arg: resolve(each.value) for each in node.keywords}
            if "server" not in arguments or role not in arguments:
                continue
            command = arguments[role]
            if role == "client":
                words = command.elts if isinstance(command, ast.List | ast.Tuple) else []
                yield _find_python_program([path_in(each) for each in words], folder), None
            elif (words := words_in(command)) and (path := path_in(words[0])):
                literals = tuple(str(each.value) for each in words[1:] if isinstance(each, ast.Constant))
                yield path, literals if len(literals) == len(words[1:]) else None


def _find_python_program(words: list[str], folder: Path) -> str:
    match [each for each in words if each != "-u"]:
        case [interpreter, "-m", module, *_] if interpreter in (*INTERPRETERS, ""):  # `sys.executable` has no text
            return module
        case ["-m", module, *_]:
            return module
        case [module, *_] if module and not is_script(module) and _is_module(module, folder):
            return module
        case others:
            return next(filter(is_script, others[:2]), "")  # the first may be "python"


def _is_module(name: str, folder: Path) -> bool:
    path = folder / name.replace(".", "/")
    return Path(f"{path}.py").is_file() or (path / "__main__.py").is_file() or is_own_module(name)


def _strings_in(node: ast.AST) -> list[str]:
    if isinstance(node, ast.Constant) and isinstance(node.value, str):
        return [node.value]
    return [text for child in ast.iter_child_nodes(node) for text in _strings_in(child)]
