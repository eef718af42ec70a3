"""Describes the documented API: names with their members and parameters, and commands with their options.

`python -m tests.unit.api.programs.public_api` prints the description as JSON. `data/` has that of the previous
release.
"""

import importlib
import inspect
import json
import os
import sys
from enum import Enum
from typing import Any

import click
import griffe
import pyglet

from tests.tools.api_reference import PAGES, Reference, documented_members

COMMANDS = {"failover": "failover.cli.main", "demo-game": "demo_game.cli"}

GIVEN = {"Hosting", "Member", "Room", "ServerHost"}
"""Classes that only the library instantiates, so their constructors are not part of the public API."""


def arguments(function: Any) -> str | None:
    """Return a function's parameters in a compact notation, or None if it has no signature.

    In `a, b=, -c=`, `a` is required, `b` is optional, and `c` is optional and keyword-only.
    """
    try:
        parameters = inspect.signature(function).parameters.values()
    except TypeError, ValueError:
        return None
    signs = {"POSITIONAL_ONLY": "/", "KEYWORD_ONLY": "-", "VAR_POSITIONAL": "*", "VAR_KEYWORD": "**"}
    return ", ".join(
        signs.get(each.kind.name, "") + each.name + "=" * (each.default is not each.empty) for each in parameters
    )


def described(value: Any, documented: griffe.Object) -> Any:
    """Describe a function by its parameters, and a class by its constructor and its documented members."""
    if not inspect.isclass(value):
        return arguments(value) if callable(value) else None
    # A field that only instances have is not an attribute of the class.
    members = {each.name: getattr(value, each.name, None) for each in documented_members(documented)}
    return {
        # The signature of an enum class comes from the standard library, and differs between Python versions.
        "": None if value.__name__ in GIVEN or issubclass(value, Enum) else arguments(value),
        **{f".{name}": arguments(each) if callable(each) else None for name, each in members.items()},
    }


def options(command: click.Command) -> Any:
    """Return the options of a command and of its subcommands, except those that `--help` hides."""
    shown = [each for each in command.params if not getattr(each, "hidden", False)]
    taken = sorted(name for each in shown for name in (*each.opts, *each.secondary_opts))
    if not isinstance(command, click.Group):
        return taken
    context = click.Context(command)
    below = {name: command.get_command(context, name) for name in command.list_commands(context)}
    return {"": taken} | {name: options(each) for name, each in below.items() if each and not each.hidden}


def public_api() -> dict[str, Any]:
    """Return the description of everything in the API reference and in the commands' help."""
    os.environ["PYGAME_HIDE_SUPPORT_PROMPT"] = "1"  # pygame would print a greeting before the JSON
    pyglet.options.shadow_window = False  # lets `failover.ui.pyglet` be imported without a display
    names: dict[str, dict[str, Any]] = {}
    for page, items in Reference().items.items():
        package = importlib.import_module(PAGES[page].package)
        for name, documented in items.items():
            names.setdefault(package.__name__, {})[name] = described(getattr(package, name), documented)
    commands = {name: options(importlib.import_module(module).main) for name, module in COMMANDS.items()}
    return {"names": names, "commands": commands}


if __name__ == "__main__":
    json.dump(public_api(), sys.stdout, indent=1, sort_keys=True)
