"""`failover status`: reports on the service and its machines."""

from __future__ import annotations

import json
from pathlib import Path

import click
from rich.console import Console
from rich.table import Table
from rich.text import Text

from failover.cli.cluster_client import Client, member_options


@click.command()
@member_options
@click.option("--json", "as_json", is_flag=True, help="Print the member's full status as JSON.")
def status(file: Path, at: str | None, as_json: bool) -> None:
    """Show the members and the host of the cluster in FILE."""
    body = Client(file, at).fetch("GET", "/status")
    if as_json:
        click.echo(body)
        return
    known = json.loads(body)
    table = Table(title=f"term {known['term']}, {known['applied_index']} entries")
    for head in ("machine", "role", "round trip", "voter"):
        table.add_column(head)
    # Members other than the host need not be connected to each other. A missing connection therefore does not
    # always mean that a member is offline. Report members as offline only if this status comes from the host, or
    # if there is no host.
    knows_all = known["host"] in (None, known["member"])
    for each in known["members"]:
        is_offline = not each["is_connected"] and knows_all
        role = "host" if each["is_host"] else "offline" if is_offline else "member"
        trip = f"{each['round_trip_ms']:.1f} ms" if each["round_trip_ms"] is not None else ""
        table.add_row(Text(each["name"]), role, trip, "yes" if each["kind"] == "voter" else "no")
    Console().print(table)
    if known["host"] is None:
        click.echo("The cluster has no host: a majority of the voters must be online.")
