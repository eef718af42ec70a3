"""Checks the `client` argument of `launch`, and turns it into a command line or a URL."""

import os
import re
import shutil
import subprocess
import sys
import threading
from dataclasses import dataclass
from pathlib import PureWindowsPath
from urllib.parse import quote

from failover import UsageError
from failover.hosting.children.command import find_command, find_module, helper_arguments, is_script, search_paths
from failover.hosting.client import browser
from failover.node.hosting.watchdog_command import is_packed

EXAMPLES = '["board.py", "{host}", "{port}"] or "http://{host}:{port}"'
INTERPRETERS = ("python", "python3", "py")
_PLACEHOLDER = re.compile(r"\{(host|port|name|code)\}")
_SHELL_SYMBOL = re.compile(r'[&|<>^%!"()]')


@dataclass(frozen=True)
class ClientCommand:
    """Starts a client that is a program."""

    name: str
    """The file name of the script or program, for messages."""
    start: tuple[str, ...]
    templates: tuple[str, ...]
    """The author's arguments, which have placeholders."""
    environment: dict[str, str]

    def arguments(self, address: tuple[str, int], player: str, code: str = "") -> list[str]:
        """Return the command line for a player. A leading space keeps a name from becoming an option."""
        if self.start[0].lower().endswith((".bat", ".cmd")):  # Windows runs these in its shell
            player = _SHELL_SYMBOL.sub("_", player)
        arguments = [*self.start]
        for template in self.templates:
            is_like_option = template.startswith("{name}") and player.startswith("-")
            arguments.append(_fill(f" {template}" if is_like_option else template, address, player, code))
        return arguments


@dataclass(frozen=True)
class Page:
    """A client that runs in a browser."""

    template: str

    def url(self, address: tuple[str, int], player: str, code: str = "") -> str:
        """Return the URL for a player."""
        return _fill(self.template, address, quote(player, safe=""), quote(code, safe=""))


def find_client(client: object) -> ClientCommand | Page:
    """Return what the `client` argument names, or raise UsageError."""
    items = client if isinstance(client, list | tuple) else [client]
    words = [os.fspath(each) for each in items if isinstance(each, str | os.PathLike)]
    if not words or len(words) < len(items):
        raise UsageError(f"client must be a list of strings or a URL, as in {EXAMPLES}, got {client!r:.120}")
    if len(words) == 1 and re.match("https?://", words[0], re.IGNORECASE):
        found: ClientCommand | Page = Page(words[0])
    elif len(words) == 1 and (items is not client or not is_script(words[0])):
        raise UsageError(f"client must list each argument, or be a URL, as in {EXAMPLES}, got {client!r:.120}")
    else:
        found = _find_program(*words)
    if not any("{port}" in each for each in words):
        raise UsageError(
            f"client must contain {{port}}, which differs for each game, as in {EXAMPLES}, got {client!r:.120}"
        )
    return found


def is_own_module(name: str) -> bool:
    """Return whether a client's first word can mean a module. A missing program may share a name with Python's."""
    spec = None if name in sys.stdlib_module_names else find_module(name)
    return spec is not None and spec.origin is not None


def open_page(url: str) -> None:
    """Open a URL in the player's browser, if there is one, without waiting."""
    start = helper_arguments(browser)
    null = subprocess.DEVNULL
    opener = subprocess.Popen([*start, url], stdin=null, stdout=null, stderr=null, start_new_session=True)  # noqa: S603
    threading.Thread(target=opener.wait, name="failover browser", daemon=True).start()


def _find_program(first: str, *others: str) -> ClientCommand:
    if first in (*INTERPRETERS, sys.executable):  # the Python on the PATH may lack the game's packages
        match others:
            case ("-u", *rest):
                return _find_program(first, *rest)
            case ("-m", module, *rest):
                return _find_python_program(module, *rest)
            case (script, *rest) if is_script(script):
                return _find_python_program(script, *rest)
    if first == "-m" and others:
        return _find_python_program(*others)
    if is_script(first):
        return _find_python_program(first, *others)
    if first == sys.executable and is_packed():
        raise UsageError("in a packaged game, sys.executable is the game; start client with a script's name")
    paths = [*map(str, search_paths(first)), first]
    program = next(filter(None, map(shutil.which, paths)), None)
    if program is None and is_own_module(first):
        return _find_python_program(first, *others)
    if program is None:
        raise UsageError(
            f"cannot find the client's program: {first} is neither an importable module, nor an executable file "
            "beside the main script, in the working directory or on the PATH"
        )
    return ClientCommand(PureWindowsPath(first).name, (program,), others, browser.system_environment())


def _find_python_program(script_or_module: str, *templates: str) -> ClientCommand:
    command = find_command(script_or_module, "client")
    environment = os.environ | {"PYTHONUNBUFFERED": "1"}  # the process is killed, so its buffers would be lost
    if not is_script(script_or_module):  # the working directory may not be the game's
        environment["PYTHONPATH"] = os.pathsep.join(map(str, sys.path))
    return ClientCommand(command.name, command.arguments, templates, environment)


def _fill(template: str, address: tuple[str, int], player: str, code: str) -> str:
    values = {"host": address[0], "port": str(address[1]), "name": player, "code": code}
    return _PLACEHOLDER.sub(lambda match: values[match[1]], template)
