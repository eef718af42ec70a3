"""`failover sidecar`: runs a member in a separate process for a game that is not written in Python."""

import json
import os
import secrets
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from importlib.resources import files
from pathlib import Path
from typing import Any

import click
import psutil
import trio

import failover
from failover.cli.log_options import configure_logging, log_options
from failover.net.relay import names
from failover.sidecar.sidecar import Sidecar, SidecarOptions
from failover.state.application import checked_application_id
from failover.state.cluster_info import MEMBERS_MAX
from failover.storage.scanned_files import retry_if_locked
from failover.util.portability import decode_text

CLIENTS = {
    "godot4": "failover_client_godot4.gd",
    "godot3": "failover_client_godot3.gd",
    "javascript": "failover_client.js",
    "csharp": "FailoverClient.cs",
    "python": "failover_client.py",
}
"""The client library file for each language. Developers copy these files into their games."""
PRESETS: dict[str, Callable[[], failover.Settings]] = {
    "default": failover.Settings,
    "wired": failover.Settings.wired,
    "internet": failover.Settings.internet,
    "steady": failover.Settings.steady,
}


def _settings(context: click.Context, option: click.Parameter, given: str) -> failover.Settings:
    if given in PRESETS:
        settings = PRESETS[given]()
        # Set `notice_s` to 0, so that the host announces each commit immediately. This reduces the latency of
        # requests. The game gets a request's result only when its own member applies the command, and that member
        # must first learn of the commit from the host.
        return replace(settings, timing=replace(settings.timing, notice_s=0.0))
    try:
        return failover.Settings.from_toml(decode_text(Path(given).read_bytes()))
    except (OSError, ValueError, failover.BadSettings) as error:
        raise click.BadParameter(f"{given}: {getattr(error, 'strerror', None) or error}") from None


def _application_id(context: click.Context, option: click.Parameter, given: str | None) -> str:
    try:
        return checked_application_id(given)
    except failover.UsageError as error:
        raise click.BadParameter(str(error)) from None


def _relays(context: click.Context, option: click.Parameter, given: tuple[str, ...]) -> tuple[str, ...] | None:
    try:
        names.parse_list(given)
    except failover.BadAddress as error:
        raise click.BadParameter(str(error)) from None
    return given or None


def _write_client(language: str, output: Path | None) -> None:
    source = (files("failover.sidecar") / "clients" / CLIENTS[language]).read_bytes()
    if output is None:
        click.echo(source, nl=False)
        return
    try:
        output.write_bytes(source)
    except OSError as error:
        raise click.ClickException(f"cannot write {output}: {error.strerror}") from None


@click.command()
@click.option(
    "--create",
    is_flag=True,
    help="Create a new game. If the storage file already contains a game, resume that game instead.",
)
@click.option(
    "--ticket",
    envvar="FAILOVER_TICKET",
    help="Join a game with this ticket or short code. To hide the value from other users of this computer, set "
    "FAILOVER_TICKET instead.",
)
@click.option(
    "--storage",
    type=click.Path(dir_okay=False, path_type=Path),
    help="Save the game in this file. If the file already contains a game, resume that game.  [default: in "
    "memory]",
)
@click.option("--name", default="player", show_default=True, help="The name shown to other players.")
@click.option(
    "--application-id",
    callback=_application_id,
    help="Identifies your game, such as org.example.cards. Programs with another id or none cannot join, and "
    "their games are not listed.  [default: none]",
)
@click.option(
    "--max-members",
    type=click.IntRange(1, MEMBERS_MAX),
    help="Refuse new players once the game has this many members, including disconnected ones. Use the same "
    "value on all members.  [default: no limit]",
)
@click.option(
    "--settings",
    callback=_settings,
    default="default",
    show_default=True,
    help="The name of a preset (default, wired, internet or steady), or the path of a TOML settings file. Use "
    "the same settings on all members.",
)
@click.option(
    "--survivor-continues",
    is_flag=True,
    help="Keep the game running as players crash one after another, down to the last one. A saved game can then "
    "be resumed only with the player who remained last. Use it on all members. Works with any --settings "
    "except those that set voters_kept, such as steady.",
)
@click.option(
    "--bind",
    default="::",
    show_default=True,
    help="The address to listen on for other members. With 127.0.0.1, only members on this computer can connect.",
)
@click.option(
    "--udp-port",
    type=click.IntRange(0, 65_535),
    default=0,
    help="UDP port that other members connect to.  [default: any free port]",
)
@click.option(
    "--address",
    "addresses",
    multiple=True,
    help="An additional address at which other members can reach this computer. May be repeated.",
)
@click.option(
    "--relay",
    multiple=True,
    callback=_relays,
    metavar="[KEY@]HOST[:PORT]",
    help="The relay that connects players in different homes, so that short codes and tickets work over the "
    "internet. May be repeated. An empty value forbids any relay.  [default: FAILOVER_RELAY]",
)
@click.option(
    "--map-port",
    is_flag=True,
    help="Ask the router to forward the UDP port, so that tickets work over the internet without a relay.",
)
@click.option(
    "--port",
    type=click.IntRange(0, 65_535),
    default=0,
    help="TCP port on which the sidecar listens for your game's connection.  [default: any free port]",
)
@click.option(
    "--ready-file",
    type=click.Path(dir_okay=False, path_type=Path),
    help="Write the sidecar's port and token to this file as well as to standard output. Only your user "
    "account can read the file.",
)
@click.option(
    "--parent-pid",
    type=click.IntRange(1, 2**31 - 1),
    metavar="PID",
    help="The ID of your game's process, so that the sidecar exits even if the game is killed before it connects. "
    "Not needed if the sidecar's standard input is a pipe from the game.",
)
@click.option(
    "--client",
    type=click.Choice(list(CLIENTS)),
    help="Print the client library for this language and exit. Copy the library into your game.",
)
@click.option(
    "--output",
    type=click.Path(dir_okay=False, path_type=Path),
    help="With --client, write the client library to this file. In Windows PowerShell, use this option instead "
    "of redirecting with >, which produces a UTF-16 file.",
)
@log_options
def sidecar(
    client: str | None,
    output: Path | None,
    ready_file: Path | None,
    parent_pid: int | None,
    log_level: str,
    log_file: Path | None,
    log_json: bool,
    survivor_continues: bool,
    **options: Any,
) -> None:
    """Run a member for a game that is not written in Python.

    The sidecar runs on the same computer as the game, and exits when the game does. At startup, it prints one line
    of JSON that contains a port and a token. The game connects to that port on 127.0.0.1 and authenticates with
    the token.

    The sidecar creates, joins or resumes a cluster at startup if you pass --create, --ticket or a storage file
    that already belongs to a cluster. Otherwise, the sidecar waits until the game asks it to open a cluster.
    """
    if client is not None:
        _write_client(client, output)
        return
    if output is not None:
        raise click.UsageError("--output requires --client")
    if survivor_continues:
        try:
            options["settings"] = replace(options["settings"], survivor_continues=True)
        except failover.BadSettings as error:
            raise click.UsageError(
                f"--survivor-continues cannot be combined with these --settings: {error}"
            ) from None
    configure_logging(log_level, log_file, as_json=log_json)
    token = secrets.token_hex(16)
    if parent_pid is not None:
        options["is_parent_running"] = partial(psutil.pid_exists, parent_pid)
    process = Sidecar(SidecarOptions(token=token, **options))
    try:
        trio.run(process.run, partial(_announce_ready, token, ready_file))
    except failover.FailoverError as error:
        raise click.ClickException(str(error)) from None
    finally:
        if ready_file is not None:
            retry_if_locked(partial(ready_file.unlink, missing_ok=True))


def _announce_ready(token: str, file: Path | None, port: int) -> None:
    """Print the sidecar's port and token to standard output, and write them atomically to `file` if given."""
    line = json.dumps({"port": port, "token": token, "page": f"http://127.0.0.1:{port}/#token={token}"})
    if file is not None:
        part = file.with_name(f"{file.name}.part")
        part.unlink(missing_ok=True)
        with os.fdopen(os.open(part, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "w", encoding="utf-8") as out:
            out.write(f"{line}\n")
        retry_if_locked(partial(part.replace, file))
    click.echo(line)
