"""Describes the public API: exported names with their parameters, and commands with their options.

`python -m tests.unit.api.programs.public_api` prints the description as JSON. `data/` has one per release.
"""

import importlib
import inspect
import json
import sys
from dataclasses import fields, is_dataclass
from enum import Enum
from typing import Any

import click

PACKAGES = (
    "failover",
    "failover.hosting",
    "failover.machines",
    "failover.rooms",
    "failover.service",
    "failover.testing",
    "failover.ui",
    "failover.ui.terminal",
)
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


def described(value: Any) -> Any:
    """Describe an exported value: a function by its parameters, a class by its constructor and public
    attributes.
    """
    if not inspect.isclass(value):
        return arguments(value) if callable(value) else None
    names = {name for base in value.__mro__ for name in vars(base) if base is not object and name[0] != "_"}
    if is_dataclass(value):
        names |= {field.name for field in fields(value)}
    members = {name: getattr(value, name, None) for name in sorted(names)}
    return {
        # The signature of an enum class comes from the standard library, and differs between Python versions.
        "": None if value.__name__ in GIVEN or issubclass(value, Enum) else arguments(value),
        **{f".{name}": arguments(each) if callable(each) else None for name, each in members.items()},
    }


def options(command: click.Command) -> Any:
    """Return the options of a command and of its subcommands."""
    taken = sorted(name for each in command.params for name in (*each.opts, *each.secondary_opts))
    if not isinstance(command, click.Group):
        return taken
    context = click.Context(command)
    below = {name: command.get_command(context, name) for name in command.list_commands(context)}
    return {"": taken} | {name: options(each) for name, each in below.items() if each is not None}


def public_api() -> dict[str, Any]:
    """Return the description of the whole public API, using only JSON types."""
    packages = {name: importlib.import_module(name) for name in PACKAGES}
    names = {
        name: {each: described(getattr(p, each)) for each in sorted(p.__all__)} for name, p in packages.items()
    }
    commands = {name: options(importlib.import_module(module).main) for name, module in COMMANDS.items()}
    found: dict[str, Any] = json.loads(json.dumps({"names": names, "commands": commands}))
    return found


if __name__ == "__main__":
    json.dump(public_api(), sys.stdout, indent=1, sort_keys=True)
