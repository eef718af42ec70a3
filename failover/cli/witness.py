"""`failover witness`: provides a third voter for two-player games, from a computer that is always on."""

import logging
import os
import re
import sys
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import contextmanager
from datetime import datetime
from functools import partial
from io import TextIOWrapper
from pathlib import Path
from typing import Any, BinaryIO

import click
import trio

from failover.cli.data_folder import data_folder
from failover.cli.witness_game import NewTicket, Options, WitnessedGame
from failover.cli.witness_server import TICKETS, WitnessServer
from failover.cli.witness_tickets import TEXT_MAX, tickets_in
from failover.errors import BadAddress, BadSettings
from failover.net.relay.names import RELAY_VARIABLE, parse_list
from failover.settings import Settings
from failover.util.portability import decode_text, read_text, shutdown_signals, stdin_is_terminal
from failover.util.trio_tools import open_unwrapping_nursery

TICKETS_VARIABLE = "FAILOVER_TICKETS"


def _ports(context: click.Context, option: click.Parameter, given: str | None) -> Sequence[int]:
    """Parse the `--ports` option, which is a single port (47800) or a range (47800-47819)."""
    if given is None:
        return ()
    found = re.fullmatch(r"([0-9]{1,5})(?:-([0-9]{1,5}))?", given)
    ports = range(int(found[1]), int(found[2] or found[1]) + 1) if found else range(0)
    if not (ports and ports[0] >= 1 and ports[-1] <= 65_535):
        raise click.BadParameter(f"must be a port from 1 to 65535 or a range such as 47800-47819, got {given!r}")
    return ports


@click.command()
@click.argument("tickets", metavar="[TICKET]...", nargs=-1)
@click.option(
    "--tickets-from",
    type=click.File("rb"),
    help="Read tickets from this file, one per line. Use - for standard input.",
)
@click.option(
    "--folder",
    type=click.Path(path_type=Path, file_okay=False),
    envvar="FAILOVER_FOLDER",
    help="Folder for the storage files, one per game.  [default: the user's data folder]",
)
@click.option("--name", default="witness", show_default=True, help="The name shown to players.")
@click.option("--bind", default="::", show_default=True, help="The address to listen on. :: means all interfaces.")
@click.option(
    "--ports",
    callback=_ports,
    metavar="FIRST-LAST",
    help="UDP ports to use, one per game, such as 47800-47819.  [default: any free ports]",
)
@click.option(
    "--address",
    "addresses",
    multiple=True,
    help="A public address or hostname at which players can reach this computer. Requires --ports. May be "
    "repeated.",
)
@click.option(
    "--relay",
    "relays",
    multiple=True,
    envvar=RELAY_VARIABLE,
    metavar="HOST[:PORT]",
    help="The relay on which to look up internet codes. Tickets name their own relay. May be repeated.",
)
@click.option(
    "--settings",
    "settings_file",
    type=click.File("rb"),
    help="A TOML file of failover settings. Use the same settings as the players.",
)
def witness(
    tickets: tuple[str, ...],
    tickets_from: BinaryIO | None,
    folder: Path | None,
    name: str,
    bind: str,
    ports: Sequence[int],
    addresses: tuple[str, ...],
    relays: tuple[str, ...],
    settings_file: BinaryIO | None,
) -> None:
    """Run a witness, so that a two-player game can continue if one player's computer is lost.

    A witness is a member that votes in host elections but does not play. The remaining player and the witness form
    a majority, so the game can continue. The game does not have to be installed on the witness's computer. One
    witness process serves up to 64 games.

    To join a game, pass its TICKET. You need to do this only once, because the witness resumes all of its games
    after a restart. To add a game while the witness is running, put a file containing the ticket into the
    "tickets" subfolder of --folder.

    Other users of this computer can see command-line arguments. To keep tickets secret, use --tickets-from or the
    FAILOVER_TICKETS environment variable.

    Press Ctrl+C to stop. The witness remains a member of each game until a player removes it.
    """
    if addresses and not ports:
        raise click.UsageError(
            "--address requires --ports, because players need a fixed port to reach this computer"
        )
    try:
        parse_list(relays)
    except BadAddress as error:
        raise click.BadParameter(str(error), param_hint="--relay") from None
    options = Options(
        name=name,
        bind=bind,
        ports=ports,
        addresses=addresses,
        relay=relays or None,
        settings=_settings(settings_file),
    )
    folder = folder or _default_folder()
    given = [*tickets, *os.environ.get(TICKETS_VARIABLE, "").split(), *_read(tickets_from)]
    try:
        server = WitnessServer(folder, options, _print_line)
    except OSError as error:
        raise click.ClickException(f"{folder}: {error.strerror or error}") from error
    if not given and server.is_empty and stdin_is_terminal():
        given = [str(click.prompt("Ticket", hide_input=True))]
    with _plain_output():
        _print_line("", f"storing games in {folder}; to add a game, put its ticket in {folder / TICKETS}")
        was_signaled = trio.run(_run_until_signal, partial(server.run, given))
        if not was_signaled:
            raise click.ClickException(
                "no games to witness: no game could be joined with a ticket, and there is no stored game to resume"
            )
        _print_line("", "shut down; this witness remains a member and will resume its games when restarted")


def witness_one_game(storage: Path, ticket: str | None, **options: Any) -> None:
    """Run the witness of a single game until a signal or its removal. This implements `demo-game witness`.

    `options` are the fields of `Options`. Unlike `failover witness`, this raises errors instead of retrying.
    """

    async def run() -> None:
        game = WitnessedGame(storage, Options(is_brief=True, **options), click.echo)
        await game.run(NewTicket(ticket) if ticket is not None else None)

    trio.run(_run_until_signal, run)


@contextmanager
def _plain_output() -> Iterator[None]:
    """Print the library's log records to standard output for the duration of the block.

    Characters that standard output cannot encode are replaced.
    """
    if isinstance(sys.stdout, TextIOWrapper):
        sys.stdout.reconfigure(errors="replace")
    library, handler = logging.getLogger("failover"), _PrintHandler(logging.INFO)
    handler.addFilter(lambda record: record.name != "failover.events")  # `GameLog` already reports events
    level = library.level
    library.addHandler(handler)
    library.setLevel(logging.INFO)
    try:
        yield
    finally:
        library.removeHandler(handler)
        library.setLevel(level)


class _PrintHandler(logging.Handler):
    def emit(self, record: logging.LogRecord) -> None:
        _print_line("", self.format(record))


def _default_folder() -> Path:
    try:
        return data_folder() / "witness"
    except RuntimeError:  # HOME is not set and the user has no passwd entry
        raise click.ClickException("cannot find your home folder: set HOME or specify --folder") from None


def _read(file: BinaryIO | None) -> list[str]:
    try:
        return tickets_in(read_text(file, TEXT_MAX)) if file is not None else []
    except UnicodeDecodeError as error:
        raise click.ClickException("cannot read tickets: the input is not text") from error


def _settings(file: BinaryIO | None) -> Settings:
    try:
        return Settings.from_toml(decode_text(file.read())) if file is not None else Settings()
    except (BadSettings, UnicodeDecodeError) as error:
        raise click.ClickException(str(error)) from error


async def _run_until_signal(work: Callable[[], Awaitable[None]]) -> bool:
    """Run `work`. Return True if a signal stopped it, or False if it returned."""
    was_signaled = False

    async def wait_for_signal() -> None:
        nonlocal was_signaled
        with trio.open_signal_receiver(*shutdown_signals()) as signals:
            async for _ in signals:
                was_signaled = True
                nursery.cancel_scope.cancel()

    async with open_unwrapping_nursery() as nursery:
        nursery.start_soon(wait_for_signal)
        await work()
        nursery.cancel_scope.cancel()
    return was_signaled


def _print_line(cluster: str, line: str) -> None:
    click.echo(f"{datetime.now().astimezone():%H:%M:%S}  {cluster or 'witness':8}  {line}")
