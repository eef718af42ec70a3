"""Finds the script or module that `share_hosting(..., server=...)` names, and the command that runs it."""

from __future__ import annotations

import os
import re
import sys
from contextlib import suppress
from dataclasses import dataclass
from importlib.machinery import ModuleSpec
from importlib.util import find_spec
from pathlib import Path, PureWindowsPath

from failover import UsageError
from failover.hosting.script.messages import VARIABLE
from failover.node.hosting.packed_server import SERVER_ARGUMENT
from failover.node.hosting.watchdog_command import is_packed, packed_executable

Stamps = dict[Path, tuple[int, int]]


@dataclass(frozen=True)
class Command:
    """Starts the server."""

    name: str
    """The script's file name or the module's name, for messages."""
    arguments: tuple[str, ...]
    path: Path | None = None
    """The script's source, unless the game is packaged."""

    def read_stamps(self) -> Stamps:
        """Return what changes when the script or a module beside it is edited, or a package is installed."""
        if self.path is None:
            return {}
        paths = {self.path, *(Path(each) for each in sys.path if str(each).endswith("-packages"))}
        with suppress(OSError):
            paths.update(self.path.parent.glob("*.py"))
        stamps = {}
        for path in paths:
            with suppress(OSError):  # an editor is replacing the file
                status = path.stat()
                stamps[path] = status.st_mtime_ns, status.st_size
        return stamps


def is_script(server: str) -> bool:
    """Return whether an argument names a script, rather than a module."""
    return server.lower().endswith((".py", ".pyw"))


def packed_name(script: str) -> str:
    """Return the module under which `failover pack` stores a script. The client may have a file of its name."""
    return "failover_server_" + re.sub(r"\W", "_", PureWindowsPath(script).stem, flags=re.ASCII)


def find_command(server: object) -> Command:
    """Return the command for an argument of `share_hosting`, or raise UsageError."""
    text = os.fspath(server) if isinstance(server, os.PathLike) else server
    if not isinstance(text, str) or not text:
        raise UsageError(f'server must name a script or a module, as in "server.py", got {server!r:.80}')
    name = PureWindowsPath(text).name
    if VARIABLE in os.environ:  # each process would start another
        raise UsageError(f"{name} runs as the server, so it must call attach() instead of share_hosting()")
    if is_packed():
        return Command(name, _packed_arguments(text))
    if is_script(text):
        path = _find_script(text)
        return Command(name, (sys.executable, str(path)), path)
    spec = _find_module(text)
    if spec is None:
        raise UsageError(f'server={text!r} is not an importable module; for a script, pass its name with ".py"')
    return Command(name, (sys.executable, "-m", text), Path(spec.origin) if spec.origin else None)


def _find_script(text: str) -> Path:
    main_script = getattr(sys.modules.get("__main__"), "__file__", None)
    folders = [Path(main_script).resolve().parent] if main_script else []
    paths = dict.fromkeys(folder / text.replace("\\", "/") for folder in (*folders, Path.cwd()))
    for path in paths:
        if path.is_file():
            return path
    raise UsageError(f"cannot find the server's script: there is no {' or '.join(map(str, paths))}")


def _packed_arguments(server: str) -> tuple[str, ...]:
    executable = packed_executable()
    if executable is None:
        raise UsageError(
            "a packaged game cannot start its server unless its main script first calls failover.freeze_support()"
        )
    modules = [packed_name(server), PureWindowsPath(server).stem] if is_script(server) else [server]
    for module in filter(_find_module, modules):
        return executable, SERVER_ARGUMENT, module
    raise UsageError(
        f"the server, {server}, is not part of this packaged game; pass --server to `failover pack game`, or "
        f"--hidden-import {modules[-1]} to PyInstaller"
    )


def _find_module(module: str) -> ModuleSpec | None:
    with suppress(ImportError, ValueError):
        return find_spec(module)
    return None
