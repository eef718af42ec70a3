"""The commands that repair a service's cluster."""

from __future__ import annotations

import json
from pathlib import Path

import click

from failover.cli.cluster_client import Client, member_options


@click.command()
@member_options
@click.argument("machine")
def remove(file: Path, at: str | None, machine: str) -> None:
    """Permanently remove MACHINE from the cluster.

    MACHINE is a member's name or ID.
    """
    client = Client(file, at)
    members = json.loads(client.fetch("GET", "/status"))["members"]
    found = [each["member"] for each in members if machine in (each["name"], each["member"])]
    if len(found) != 1:
        raise click.ClickException(
            f"{len(found)} members have the name or ID {machine}; pass a member ID from `failover status --json`"
        )
    client.fetch("POST", f"/members/{found[0]}/remove", b"")
