"""The `demo-game witness` command: `failover witness` for a single game, with Hexhold's options."""

from pathlib import Path
from typing import Any

import click

import failover
from demo_game.cli import options as cli_options
from demo_game.play.home_folder import new_data_folder
from failover.cli.witness import witness_one_game

STORAGE = "witness.db"


@click.command(cls=cli_options.Sectioned, short_help="Run a witness so that two players survive a lost computer.")
@click.argument("ticket", required=False)
@click.option("--name", default="witness", help="Name that the players see for the witness.")
@cli_options.network_options
def witness(ticket: str | None, data: Path | None, log_file: Path | None, map_port: bool, **options: Any) -> None:
    """Run a witness on a third computer, so that a two-player game survives the loss of a computer.

    Two players survive a crashed game without a witness, but not a power cut, a freeze or a lost connection.

    A witness votes in host elections but does not play. TICKET works as it does for `join`, and is not needed when
    you resume with an existing --data folder. Press Ctrl+C to stop.
    """
    cli_options.log_to(log_file)
    storage = (data or new_data_folder()) / STORAGE
    ticket = cli_options.read_ticket(ticket) if ticket or not storage.exists() else None
    storage.parent.mkdir(parents=True, exist_ok=True)
    witness_one_game(storage, ticket, settings=failover.Settings(port_mapping=map_port), **options)
