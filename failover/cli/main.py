"""The entry point of the `failover` command.

Each error is one line that explains how to fix the problem. The exit status is 1 for errors and 2 for invalid
usage.
"""

from __future__ import annotations

import io
import keyword
import sys
from importlib import import_module
from typing import Any

import click

from failover import __version__, freeze_support

COMMANDS_BY_MODULE = {
    "tryout": ("try",),
    "cluster": ("init", "run", "member"),
    "status": ("status",),
    "cluster_client": ("get", "put", "watch", "monitor", "read-token"),
    "control": ("hand-over", "restart", "pause", "resume"),
    "recovery": ("backup", "restore", "recover", "remove"),
    "sidecar": ("sidecar",),
    "witness": ("witness",),
    "relay": ("relay",),
    "inspect_storage": ("inspect",),
    "doctor": ("doctor",),
    "ticket": ("ticket",),
    "decode": ("decode",),
    "pack": ("pack",),
}
"""Maps each module to the commands that it defines.

Modules are imported on demand, because some of them need the optional dependencies of `failover[service]`.
"""


class Commands(click.Group):
    """The top-level command group, which loads commands lazily and lists the most commonly used ones first."""

    def main(self, *args: Any, **options: Any) -> Any:
        """Run with the arguments exactly as typed.

        On Windows, Click would otherwise expand `*`, `~` and `$NAME` in them, including in keys and values.
        """
        freeze_support()
        return super().main(*args, windows_expand_args=False, **options)

    def list_commands(self, ctx: click.Context) -> list[str]:
        """Return the command names in the order that `--help` lists them."""
        return [name for names in COMMANDS_BY_MODULE.values() for name in names]

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        """Import and return the named command.

        If a package that the command needs is not installed, return a stand-in command that explains how to
        install it.
        """
        for module, names in COMMANDS_BY_MODULE.items():
            if cmd_name in names:
                function = cmd_name.replace("-", "_") + ("_" if keyword.iskeyword(cmd_name) else "")
                try:
                    found = getattr(import_module(f"failover.cli.{module}"), function)
                except ModuleNotFoundError as error:
                    return _not_installed(cmd_name, error.name)
                assert isinstance(found, click.Command)
                return found
        return None


def _not_installed(name: str, missing: str | None) -> click.Command:
    @click.command(name, context_settings={"ignore_unknown_options": True})
    @click.argument("arguments", nargs=-1)
    def report_missing(arguments: tuple[str, ...]) -> None:
        """Requires the `service` extra: pip install 'failover[service]'."""
        raise click.ClickException(
            f"this command needs the package {missing}; run: pip install 'failover[service]'"
        )

    return report_missing


@click.group(cls=Commands, context_settings={"help_option_names": ["-h", "--help"]})
@click.version_option(__version__, message="failover %(version)s")
def main() -> None:
    """Try a game, run a replicated service, a sidecar, a witness or a relay, or inspect the library's files."""
    # On Windows, redirected output uses a legacy code page that cannot encode every member name. Replace such
    # characters instead of failing.
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(errors="replace")
