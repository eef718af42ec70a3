"""Finds the script or module that is a game's server or client, and the command that runs it."""

import os
import re
import sys
from contextlib import suppress
from dataclasses import dataclass
from importlib.machinery import ModuleSpec, PathFinder
from pathlib import Path, PureWindowsPath
from types import ModuleType
from typing import Literal

from failover import UsageError
from failover.hosting.server.messages import VARIABLE
from failover.node.hosting.watchdog_command import is_packed, packed_executable
from failover.util.portability import SERVER_ARGUMENT
from failover.util.sources import file_digest, game_files, packed_digest

Role = Literal["server", "client"]
Stamps = dict[Path, tuple[int, int]]
EXAMPLE = '["server.py", "--size", "10"]'


@dataclass(frozen=True)
class Command:
    """Starts a script or a module."""

    name: str
    """The script's file name or the module's name, for messages."""
    arguments: tuple[str, ...]
    path: Path | None = None
    """The script's source, unless the game is packaged."""
    packed_module: str = ""
    """The module that holds the script if the game is packaged."""

    def read_digest(self) -> bytes:
        """Return what identifies this copy of the script; see `util.sources`."""
        if self.path is None:
            return packed_digest(self.packed_module)
        return file_digest(main_file(self.path))

    def read_stamps(self) -> Stamps:
        """Return what changes when the script or one of its modules is edited, or a package is installed."""
        if self.path is None:
            return {}
        paths = {self.path, *(Path(each) for each in sys.path if str(each).endswith("-packages"))}
        paths.update(game_files(main_file(self.path)))
        with suppress(OSError):
            paths.update(self.path.parent.glob("*.py"))
        stamps = {}
        for path in paths:
            with suppress(OSError):  # an editor is replacing the file
                status = path.stat()
                stamps[path] = status.st_mtime_ns, status.st_size
        return stamps


def main_file(path: Path) -> Path:
    """Return the file that `python -m` runs for the module or the package whose source is `path`."""
    return path.with_name("__main__.py") if path.name == "__init__.py" else path


def is_script(server: str) -> bool:
    """Return whether an argument names a script, rather than a module."""
    return server.lower().endswith((".py", ".pyw"))


def packed_name(script: str, role: Role) -> str:
    """Return the module under which `failover pack` stores a script. Two scripts can have the same name."""
    return f"failover_{role}_" + re.sub(r"\W", "_", PureWindowsPath(script).stem, flags=re.ASCII)


def find_command(server: object, role: Role = "server") -> Command:
    """Return the command for an argument of `share_hosting` or `launch`, or raise UsageError."""
    text, *arguments = _checked_words(server)
    name = PureWindowsPath(text).name
    if VARIABLE in os.environ:  # each process would start another
        raise UsageError(f"{name} runs as the server, so it must call attach() instead of share_hosting()")
    if is_packed():
        module = _find_packed_module(text, role)
        return Command(name, (*module_arguments(module), *arguments), packed_module=module)
    if is_script(text):
        path = _find_script(text, role)
        return Command(name, (sys.executable, str(path), *arguments), path)
    spec = find_module(text)
    if spec is None and len(text.split()) > 1:
        raise UsageError(f"{role} must list each argument separately, as in {EXAMPLE}, got {text!r:.80}")
    if spec is None:
        raise UsageError(f'{role}={text!r} is not an importable module; for a script, pass its name with ".py"')
    return Command(name, (sys.executable, "-m", text, *arguments), Path(spec.origin) if spec.origin else None)


def _checked_words(server: object) -> list[str]:
    items = server if isinstance(server, list | tuple) else [server]
    words = [os.fsdecode(each) for each in items if isinstance(each, str | os.PathLike)]
    if not words or not words[0] or len(words) < len(items):
        raise UsageError(
            f'server must name a script or a module, as in "server.py", or be a list of strings, as in {EXAMPLE}, '
            f"got {server!r:.80}"
        )
    if any("\0" in each for each in words):
        raise UsageError(f"a command line cannot contain a NUL character, got {server!r:.80}")
    return words


def search_paths(text: str) -> list[Path]:
    """Return where a file may be: beside the main script, or in the working directory."""
    main_script = getattr(sys.modules.get("__main__"), "__file__", None)
    folders = [Path(main_script).resolve().parent] if main_script else []
    return list(dict.fromkeys(folder / text.replace("\\", "/") for folder in (*folders, Path.cwd())))


def _find_script(text: str, role: Role) -> Path:
    paths = search_paths(text)
    for path in paths:
        if path.is_file():
            return path
    raise UsageError(f"cannot find the {role}'s script: there is no {' or '.join(map(str, paths))}")


def module_arguments(module: str) -> tuple[str, ...]:
    """Return the command that runs one of a packaged game's modules."""
    executable = packed_executable()
    if executable is None:
        raise UsageError(
            "a packaged game cannot start its server unless its main script first calls failover.freeze_support()"
        )
    return executable, SERVER_ARGUMENT, module


def helper_arguments(module: ModuleType) -> tuple[str, ...]:
    """Return the command that runs one of the library's files as a script."""
    return module_arguments(module.__name__) if is_packed() else (sys.executable, "-P", str(module.__file__))


def _find_packed_module(text: str, role: Role) -> str:
    modules = [packed_name(text, role), PureWindowsPath(text).stem] if is_script(text) else [text]
    module = next(filter(find_module, modules), "")
    if not module:
        raise UsageError(
            f"the {role}, {text}, is not part of this packaged game; pass --{role} to `failover pack game`, or "
            f"--hidden-import {modules[-1]} to PyInstaller"
        )
    return module


def find_module(module: str) -> ModuleSpec | None:
    """Like `importlib.util.find_spec`, which would import the parent, and so run the script in "server.py -v"."""
    parent, _, own_name = module.rpartition(".")
    package = find_module(parent) if parent else None
    if not own_name or (own_name != module and (package is None or package.submodule_search_locations is None)):
        return None
    folders = list(package.submodule_search_locations or ()) if package else None
    for finder in sys.meta_path:
        # With the whole name, a namespace package would look for its parent in `sys.modules`.
        if spec := finder.find_spec(own_name if finder is PathFinder else module, folders):
            return spec
    return None
