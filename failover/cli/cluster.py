"""`failover init`, `run` and `member`: create and run a highly available service on a few machines."""

import os
import secrets
import shlex
import socket
import sys
from collections.abc import Callable, Mapping
from functools import partial
from pathlib import Path
from typing import Any

import click
import trio

import failover
import failover.service.checks as checks_by
from failover.cli.data_folder import data_folder
from failover.cli.log_options import configure_logging, log_options
from failover.service.cluster_file import SECRET_SIZE, SIZE_MAX, ClusterFile, service_settings
from failover.service.command_runner import CommandRunner
from failover.service.machine import LocalConfig, run_machine
from failover.service.protection import Protection


@click.command()
@click.argument("file", type=click.Path(dir_okay=False, path_type=Path))
@click.option(
    "--members",
    required=True,
    help="The machines' addresses and UDP ports, such as 10.0.0.1:7700,10.0.0.2:7700,10.0.0.3:7700.",
)
@click.option(
    "--expect",
    type=click.IntRange(1, 7),
    help="Maximum number of machines in the cluster. Set this if a DNS name in --members resolves to several "
    "machines.",
)
@click.option("--name", help="The cluster's name.  [default: FILE without its extension]")
def init(file: Path, members: str, expect: int | None, name: str | None) -> None:
    """Create a cluster file for a replicated service.

    Copy FILE unchanged to every machine, then run `failover run FILE -- COMMAND` on each of them, in any order.
    """
    addresses = tuple(members.replace(",", " ").split())
    try:
        group = failover.Group(addresses=addresses, secret=secrets.token_bytes(SECRET_SIZE), size=expect or 0)
        text = ClusterFile(name or file.stem, group, secrets.token_hex(16), service_settings()).text()
        with os.fdopen(os.open(file, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "w", encoding="utf-8") as out:
            out.write(text)
    except failover.UsageError as error:
        raise click.ClickException(str(error)) from None
    except FileExistsError:
        message = f"{file} already exists; to create a new, separate cluster, delete the file first"
        raise click.ClickException(message) from None
    except OSError as error:
        raise click.ClickException(f"{file}: {error.strerror}") from None
    click.echo(
        f"Copy {file} to every machine. Keep it secret: it grants full read and write access to the cluster."
    )
    if group.machines % 2 == 0:
        click.echo(
            f"Note: a cluster of {group.machines} machines tolerates no more failures than a cluster of "
            f"{group.machines - 1}, because a majority must stay online."
        )


def machine_options[F: Callable[..., Any]](command: F) -> F:
    """Add the FILE argument and the per-machine options that `run` and `member` share."""
    for option in (
        click.option(
            "--http",
            metavar="[ADDRESS:]PORT",
            help="Address and port on which the HTTP API listens.  [default: 127.0.0.1, on the port after the "
            "UDP port]",
        ),
        click.option(
            "--ephemeral",
            is_flag=True,
            help="Keep the replicated state only in memory. After a restart, this machine joins as a new member.",
        ),
        click.option(
            "--folder",
            type=click.Path(file_okay=False, path_type=Path),
            help="Folder in which this machine stores the replicated state.  [default: the user's data folder]",
        ),
        click.option(
            "--port",
            type=click.IntRange(1, 65_534),
            help="UDP port for cluster traffic.  [default: the port in FILE]",
        ),
        click.option(
            "--name",
            default=socket.gethostname,
            help="This machine's name in the cluster.  [default: its hostname]",
        ),
        click.argument("file", type=click.Path(dir_okay=False, path_type=Path)),
    ):
        command = option(command)
    return log_options(command)


@click.command()
@machine_options
def member(**options: Any) -> None:
    """Run a cluster member that serves the HTTP API but runs no command.

    The member joins the cluster described in FILE and keeps a copy of the cluster's state.
    """
    _run(options, None)


class PassthroughCommand(click.Command):
    """A Click command that runs another program, whose command line must follow a `--` argument.

    Everything after `--` is passed to that program unchanged.
    """

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Parse the arguments, and raise a usage error if they do not include `--`.

        Without `--`, the options of the user's command would be parsed as options of `failover run`.
        """
        if "--" not in args and not {"-h", "--help"} & set(args):
            raise click.UsageError("put -- before the command: failover run FILE -- COMMAND ARGUMENT...", ctx)
        return super().parse_args(ctx, args)


@click.command(cls=PassthroughCommand)
@machine_options
@click.option(
    "--stop-within",
    type=click.FloatRange(0, 3600),
    default=3.0,
    show_default=True,
    help="Seconds that COMMAND gets to exit after SIGTERM, before it is killed with SIGKILL.",
)
@click.option(
    "--check",
    help="Health check command, run every 5 s without a shell. If the check fails three times in a row, COMMAND "
    "is restarted.",
)
@click.option(
    "--check-http",
    metavar="URL",
    help="Like --check, but the check is an HTTP request to URL. A 2xx or 3xx status passes.",
)
@click.option(
    "--pid-namespace/--no-pid-namespace",
    default=None,
    help="Run COMMAND in its own PID namespace, so that the kernel kills all of its processes if failover dies.  "
    "[default: for root, where permitted]",
)
@click.option(
    "--watchdog",
    metavar="DEVICE",
    type=click.Path(dir_okay=False, path_type=Path),
    help="A watchdog device, such as /dev/watchdog, that resets this machine if COMMAND cannot be stopped.",
)
@click.argument("command", metavar="-- COMMAND...", nargs=-1, required=True)
def run(
    command: tuple[str, ...], stop_within: float, check: str | None, check_http: str | None, **options: Any
) -> None:
    """Keep COMMAND running on exactly one of the machines in FILE.

    If that machine fails, another machine starts COMMAND within seconds. The new process starts only after the old
    process and all of its children have stopped. COMMAND must stay in the foreground.

    COMMAND receives the environment variables FAILOVER_EPOCH, FAILOVER_MEMBER, FAILOVER_HTTP and FAILOVER_TOKEN.
    FAILOVER_EPOCH is a fencing token: a number that increases with each failover.

    Example: failover run office.toml -- python3 server.py --port 8080
    """
    if sys.platform == "win32":
        raise click.ClickException(
            "`failover run` requires Linux or macOS; only `failover member` is available on Windows"
        )
    try:
        checks = [checks_by.check_command(shlex.split(check))] if check and check.strip() else []
        checks += [checks_by.check_http(check_http)] if check_http else []
    except ValueError as error:
        raise click.BadParameter(f"{check!r}: {error}", param_hint="--check") from None
    except failover.UsageError as error:
        raise click.BadParameter(str(error), param_hint="--check-http") from None

    def runner(variables: Mapping[str, str]) -> CommandRunner:
        protection = Protection.choose(wants_namespace=options["pid_namespace"], watchdog=options["watchdog"])
        environment = {**os.environ, **variables}
        return CommandRunner(list(command), environment, stop_within, tuple(checks), protection=protection)

    _run(options, runner)


def _run(options: dict[str, Any], make_runner: Callable[[Mapping[str, str]], CommandRunner] | None) -> None:
    configure_logging(options["log_level"], options["log_file"], as_json=options["log_json"])
    try:
        cluster = read_cluster_file(options["file"])
        port = options["port"] or cluster.group.port()
        folder = None if options["ephemeral"] else options["folder"] or default_folder(cluster.name)
        local = LocalConfig(name=options["name"], port=port, folder=folder, http=_http(options["http"], port))
        trio.run(partial(run_machine, cluster, local, make_runner))
    except failover.FailoverError as error:
        raise click.ClickException(str(error)) from None


def read_cluster_file(file: Path) -> ClusterFile:
    """Read and parse a cluster file. Raises ClickException, BadSettings or BadAddress if that fails."""
    try:
        with file.open("rb") as opened:
            raw = opened.read(SIZE_MAX + 1)
    except OSError as error:
        raise click.ClickException(
            f"cannot read {file}: {error.strerror}; create a cluster file with `failover init`"
        ) from None
    if len(raw) > SIZE_MAX:
        raise click.ClickException(f"{file} is not a cluster file: it is larger than 64 KB")
    return ClusterFile.parse(raw, os.environ, file.parent)


def default_folder(name: str) -> Path:
    """Return the folder in which a machine stores the state of the named cluster, unless --folder is given."""
    try:
        base = data_folder()
    except RuntimeError:  # HOME is not set and the user has no passwd entry
        raise click.ClickException("this account has no home folder; specify --folder") from None
    return base / "cluster" / "".join(sign if sign.isalnum() else "-" for sign in name)


def _http(text: str | None, port: int) -> tuple[str, int]:
    if text is None:
        return "127.0.0.1", port + 1
    address, _, number = text.rpartition(":")
    if not number.isdecimal() or int(number) > 65_535:
        raise click.BadParameter(f"--http must be PORT or ADDRESS:PORT, such as 0.0.0.0:7701, got {text!r}")
    return address.strip("[]") or "127.0.0.1", int(number)
