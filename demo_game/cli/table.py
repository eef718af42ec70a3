"""The commands that play a game: `demo-game host`, `join`, `bot` and `solo`."""

import errno
import os
import sys
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

import click

from demo_game.cli import options as cli_options
from demo_game.client.config import SessionConfig, lobby_setup_commands
from demo_game.play.home_folder import has_game, latest_game, new_data_folder
from demo_game.play.host_function import Pace
from demo_game.play.journal import Journal
from demo_game.play.player import Player
from demo_game.rules.bots import Skill
from demo_game.rules.land import SIZES
from demo_game.table.commands import Command
from demo_game.terminal import console, session
from demo_game.window import start


@click.command(cls=cli_options.Sectioned, short_help="Host a game for your friends.")
@cli_options.player_options
@cli_options.window_options
@cli_options.game_options(alone=False)
@click.option("--listed", is_flag=True, help="List the game on this network, so that anyone there can join it.")
def host(**options: Any) -> None:
    """Host a game for your friends.

    The window shows a short code and a ticket. Share either one to invite your friends. With --terminal or
    --headless, both are printed. With a relay, both work over the internet.
    """
    run_session(options, create=True)


@click.command(cls=cli_options.Sectioned, short_help="Join a friend's game with a code or ticket.")
@click.argument("ticket", required=False)
@cli_options.player_options
@cli_options.window_options
def join(ticket: str | None, **options: Any) -> None:
    """Join a friend's game.

    TICKET is the invitation from your friend. You can use a short code instead: K7QF-3MDA on the same network,
    or T9XB-K7QF-3MDA with your friend's --relay. Pass @FILE to read the ticket from a file, or - to read it from
    standard input.

    To keep the ticket out of your shell history, omit TICKET. The command then reads the FAILOVER_TICKET
    environment variable, or prompts you for the ticket. You need no ticket to resume the game in a --data folder.
    """
    run_session(options, ticket=_ticket_unless_resuming(ticket, options["data"]))


@click.command(cls=cli_options.Sectioned, short_help="Join a game as a bot.")
@click.argument("ticket", required=False)
@cli_options.player_options
def bot(ticket: str | None, **options: Any) -> None:
    """Join a game as a bot, without an interface. TICKET works as it does for `join`."""
    run_session(options | {"headless": True}, ticket=_ticket_unless_resuming(ticket, options["data"]))


@click.command(cls=cli_options.Sectioned, short_help="Play solo against bots.")
@cli_options.player_options
@cli_options.window_options
@cli_options.game_options(alone=True)
def solo(**options: Any) -> None:
    """Play solo against bots. You move first, and there is no turn timer by default."""
    options |= {"bots": options["players"] - 1}
    run_session(options, create=True, alone=True)


def _ticket_unless_resuming(argument: str | None, data: Path | None) -> str | None:
    """Return the ticket to join with, or None if the user gave none and `data` holds a game to resume."""
    is_given = bool(argument or os.environ.get(cli_options.TICKET_VARIABLE))
    if not is_given and data is not None and has_game(latest_game(data)):
        return None
    return cli_options.read_ticket(argument)


def run_session(
    options: dict[str, Any], *, create: bool = False, ticket: str | None = None, alone: bool = False
) -> None:
    """Run a game session from the command-line options: headless, in a window or in the terminal."""
    cli_options.log_to(options["log_file"])
    cli_options.hide_technical_warnings()
    replay = options["save_replay"]
    if replay is not None and not replay.absolute().parent.is_dir():
        raise click.UsageError(
            f"cannot save the replay: the folder {replay.parent} does not exist; create it first"
        )
    setup_commands = _lobby_setup(options) if create else ()

    with open_journal(options["report"]) as journal:
        config = replace(
            session_config(options, journal), ticket=ticket, create=create, setup_commands=setup_commands
        )
        config = replace(config, is_listed=options.get("listed", False))
        if not options["headless"] and not options["terminal"] and start.has_display():
            # A window decides for each game whether it is solo, because it can host another one afterward.
            auto = config.data if config.plays is not None else None
            first = start.LaunchOptions(
                create and not alone, alone, ticket, data=options["data"], auto=auto, listed=config.is_listed
            )
            start.show(cli_options.window_settings(options), first, lambda: config, cli_options.given_name())
            return
        config = config.as_solo() if alone else config
        if options["headless"]:
            # With `--report -`, standard output carries the JSON journal, and must have no other lines.
            session.play_headless(config, (lambda line: None) if str(options["report"]) == "-" else _print_line)
        else:
            console.play_in_terminal(config)


def session_config(options: dict[str, Any], journal: Journal) -> SessionConfig:
    """Build the session settings from the command-line options."""
    return SessionConfig(
        name=options["name"],
        data=latest_game(options["data"]) if options["data"] else new_data_folder(),
        port=options["port"],
        bind=options["bind"],
        addresses=options["addresses"],
        relay=options["relay"],
        map_port=options["map_port"],
        fitness=options["fitness"],
        pace=Pace(bot_delay_ms=int(options.get("bot_delay", 0.7) * 1_000)),
        journal=journal,
        plays=partial(_player, options) if options.get("auto") or options["headless"] else None,
        save_replay=options["save_replay"],
    )


def _player(options: dict[str, Any], member: bytes) -> Player:
    """Build the automatic player from the command-line options."""
    return Player(
        member,
        options["name"],
        Skill[options["skill"].upper()],
        pace_s=options["pace"],
        heartbeat_s=options["heartbeat"],
        linger_s=options["linger"],
    )


def _print_line(line: str) -> None:
    """Print a line, and ignore the error if standard output is a closed pipe.

    A script might read the ticket from the pipe and then exit, which closes the pipe. The game must keep running
    in that case.
    """
    try:
        click.echo(line)
    except OSError as error:
        if error.errno not in (errno.EPIPE, errno.EINVAL):  # Windows reports a closed pipe as EINVAL
            raise


def _lobby_setup(options: dict[str, Any]) -> tuple[Command, ...]:
    """Validate the game options and return the lobby setup commands for a new table."""
    players, bots, turn_s = options["players"], options["bots"], options["turn"]
    if bots >= players:
        raise click.UsageError(f"--bots {bots} leaves no seat for you: set --players to at least {bots + 1}")
    if 0 < turn_s < 10:
        raise click.UsageError(f"--turn must be at least 10 seconds, or 0 for no turn timer, got {turn_s}")
    size = [each.name for each in SIZES].index(options["size"])
    skill = Skill[options["bot_skill"].upper()]
    return lobby_setup_commands(players, size, turn_s, options["rounds"], (skill,) * bots)


def open_journal(path: Path | None) -> Journal:
    """Return a journal that appends its records to the file at `path`.

    If `path` is "-", the records go to standard output. If it is None, they are discarded.
    """
    if path is None:
        return Journal()
    return Journal(sys.stdout if str(path) == "-" else path.open("a", encoding="utf-8"))
