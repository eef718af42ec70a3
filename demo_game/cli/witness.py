"""The `demo-game witness` command."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import Any

import click
import trio

from demo_game.cli import options as cli_options
from demo_game.play import witness as witnessing
from demo_game.play.home_folder import new_data_folder
from demo_game.play.witness import WitnessConfig


@click.command(cls=cli_options.Sectioned, short_help="Run a witness so that a two-player game survives a crash.")
@click.argument("ticket", required=False)
@click.option("--name", default="witness", help="Name that the players see for the witness.")
@cli_options.network_options
def witness(ticket: str | None, name: str, data: Path | None, log_file: Path | None, **rest: Any) -> None:
    """Run a witness on a third computer, so that a two-player game survives a crash.

    A witness votes in host elections but does not play. TICKET works as it does for `join`, and is not needed when
    you resume with an existing --data folder. Press Ctrl+C to stop.
    """
    cli_options.log_to(log_file)
    config = WitnessConfig(data or new_data_folder(), name, **rest)
    if ticket or not config.storage.exists():
        config = replace(config, ticket=cli_options.read_ticket(ticket))
    trio.run(witnessing.witness, config, click.echo)
