"""The commands that control where and whether a service runs."""

from pathlib import Path
from urllib.parse import quote

import click

from failover.cli.cluster_client import Client, member_options


@click.command("hand-over")
@member_options
@click.argument("to", default="")
def hand_over(file: Path, at: str | None, to: str) -> None:
    """Transfer the host role to another machine.

    TO is the name of the new host. If TO is omitted, the cluster chooses the most suitable of the voting members
    that are up to date. The host first stops its command, which gets the full --stop-within period.
    """
    Client(file, at).fetch("POST", "/hand-over" + (f"?to={quote(to, safe='')}" if to else ""), b"")


@click.command()
@member_options
def restart(file: Path, at: str | None) -> None:
    """Restart the command on the host, without a hand-over."""
    Client(file, at).fetch("POST", "/restart", b"")


@click.command()
@member_options
@click.option("--stop", is_flag=True, help="Also stop the command.")
def pause(file: Path, at: str | None, stop: bool) -> None:
    """Pause the service for maintenance.

    A running command keeps running, even if it fails its health checks. If it exits, or if its machine fails, no
    machine starts it again until `failover resume`.
    """
    client = Client(file, at)
    client.fetch("POST", "/pause", b"")
    if stop:
        client.fetch("POST", "/restart", b"")
    click.echo("Paused. No machine will start the command until you run `failover resume`.")


@click.command()
@member_options
def resume(file: Path, at: str | None) -> None:
    """End a pause, and start the command if it is not running."""
    Client(file, at).fetch("POST", "/resume", b"")
