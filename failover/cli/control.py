"""The commands that control where and whether a service runs."""

from __future__ import annotations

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
    that are up to date.
    """
    Client(file, at).fetch("POST", "/hand-over" + (f"?to={quote(to, safe='')}" if to else ""), b"")
