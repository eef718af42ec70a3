"""The entry point of the `failover` command.

Each error is one line that explains how to fix the problem. The exit status is 1 for errors and 2 for invalid
usage.
"""

import io
import keyword
import sys
from importlib import import_module
from itertools import chain
from typing import Any, NamedTuple

import click

from failover import __version__, freeze_support
from failover.util.portability import stdout_is_classic_console


class Entry(NamedTuple):
    """A command, the module of this package that defines it, and its line in `failover --help`."""

    name: str
    module: str
    summary: str


SECTIONS = {
    "Games": [
        Entry("try", "tryout", "Run several players of your Python game on this computer."),
        Entry("pack", "pack", "Build a game or the sidecar to run without Python."),
        Entry("sidecar", "sidecar", "Add host migration to a game that is not written in Python."),
    ],
    "Network": [
        Entry("doctor", "doctor", "Check this computer's network, and explain how to play on it."),
        Entry("relay", "relay", "Run a relay, so that players in different homes can connect."),
        Entry("witness", "witness", "Run a tie-breaker, so that a game of two survives losing one."),
    ],
    "Debugging": [
        Entry("ticket", "ticket", "Show what an invitation ticket contains, without its secrets."),
        Entry("inspect", "inspect_storage", "Show the contents of a saved game or another storage file."),
        Entry("decode", "decode", "Print the datagrams in a packet capture."),
    ],
    "Services": [
        Entry("init", "cluster", "Create the cluster file that lists a service's machines."),
        Entry("run", "cluster", "Keep a command running on exactly one of those machines."),
        Entry("member", "cluster", "Run a member that serves the HTTP API but runs no command."),
        Entry("status", "status", "Show the state of the service and its machines."),
        Entry("get", "cluster_client", "Print the value of a key in the replicated dictionary."),
        Entry("put", "cluster_client", "Set the value of a key."),
        Entry("watch", "cluster_client", "Print the keys with a prefix, then follow their changes."),
        Entry("monitor", "cluster_client", "Serve a web page that shows all members of the cluster."),
        Entry("read-token", "cluster_client", "Print the cluster's read-only HTTP token."),
        Entry("hand-over", "control", "Transfer the host role to another machine."),
        Entry("restart", "control", "Restart the command on the host, without a hand-over."),
        Entry("pause", "control", "Pause the service for maintenance."),
        Entry("resume", "control", "End a pause, and start the command if it is not running."),
        Entry("backup", "recovery", "Save the state of a running cluster to a file."),
        Entry("restore", "recovery", "Create a new cluster from a backup."),
        Entry("recover", "recovery", "Resume a cluster that has lost a majority of its machines."),
        Entry("remove", "recovery", "Permanently remove a machine from the cluster."),
    ],
}
"""The commands under each heading of `failover --help`.

Modules are imported on demand, because some of them need the optional dependencies of `failover[service]`.
"""


class Commands(click.Group):
    """The top-level command group, which loads commands lazily and lists them in sections."""

    def main(self, *args: Any, **options: Any) -> Any:
        """Run with the arguments exactly as typed.

        On Windows, Click would otherwise expand `*`, `~` and `$NAME` in them, including in keys and values.
        """
        freeze_support()
        return super().main(*args, windows_expand_args=False, **options)

    def list_commands(self, ctx: click.Context) -> list[str]:
        """Return the command names in the order that `--help` lists them."""
        return [entry.name for entries in SECTIONS.values() for entry in entries]

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """List the commands without importing them."""
        width = max(map(len, self.list_commands(ctx)))
        for title, entries in SECTIONS.items():
            if entries:
                with formatter.section(title):
                    formatter.write_dl([(entry.name.ljust(width), entry.summary) for entry in entries])

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        """Import and return the named command.

        If a package that the command needs is not installed, return a stand-in command that explains how to
        install it.
        """
        for entry in chain.from_iterable(SECTIONS.values()):
            if entry.name == cmd_name:
                function = cmd_name.replace("-", "_") + ("_" if keyword.iskeyword(cmd_name) else "")
                try:
                    found = getattr(import_module(f"failover.cli.{entry.module}"), function)
                except ModuleNotFoundError as error:
                    return _not_installed(entry, error.name)
                assert isinstance(found, click.Command)
                return found
        return None


def _not_installed(entry: Entry, missing: str | None) -> click.Command:
    install = "pip install 'PATH/TO/failover[service]'"
    description = f"{entry.summary}\n\nRequires the `service` extra: {install}"

    @click.command(entry.name, help=description, context_settings={"ignore_unknown_options": True})
    @click.argument("arguments", nargs=-1)
    def report_missing(arguments: tuple[str, ...]) -> None:
        raise click.ClickException(f"this command needs the package {missing}; run: {install}")

    return report_missing


@click.group(cls=Commands, context_settings={"help_option_names": ["-h", "--help"]})
@click.version_option(__version__, message="failover %(version)s")
def main() -> None:
    """Tools for games and services that continue when their host fails.

    Add --help to a command for its details and options.
    """
    # On Windows, redirected output uses a legacy code page that cannot encode every member name. Replace such
    # characters instead of failing.
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(errors="replace")
    if stdout_is_classic_console():  # since version 8.5, Click no longer translates colors for it
        click.get_current_context().color = False
