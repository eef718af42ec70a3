"""`failover status`: reports on the service and its machines."""

import json
from pathlib import Path
from typing import Any

import click
from rich import box
from rich.console import Console
from rich.table import Table
from rich.text import Text

from failover.cli.cluster_client import Client, member_options
from failover.encoding.displayed_text import displayed_name
from failover.service.gate import WAITING

EXIT_DOWN, EXIT_WARNINGS = 3, 4


@click.command()
@member_options
@click.option("--json", "as_json", is_flag=True, help="Print the member's full status as JSON.")
@click.option("--strict", is_flag=True, help="Exit with status 4 if the service is up but has warnings.")
def status(file: Path, at: str | None, as_json: bool, strict: bool) -> None:
    """Show the state of the service and its machines.

    The exit status is 0 if the service is up, 3 if it is down, and 1 if the member cannot be queried.
    """
    try:
        body = Client(file, at).fetch("GET", "/status?confirm")
    except click.ClickException as error:
        if not error.message.startswith(WAITING):
            raise
        error.show()
        raise SystemExit(EXIT_DOWN) from None
    report = json.loads(body)
    service = report.get("service") or _assess_without_reports(report)
    if as_json:
        click.echo(body)
    else:
        _print(report, service)
    if not service["is_up"]:
        raise SystemExit(EXIT_DOWN)
    if strict and service["warnings"]:
        raise SystemExit(EXIT_WARNINGS)


def _assess_without_reports(report: dict[str, Any]) -> dict[str, Any]:
    """Assess a member that is embedded in a program, and therefore reports no service."""
    host = next((each["name"] for each in report["members"] if each["is_host"]), None)
    return {
        "name": "cluster",
        "is_up": host is not None,
        "summary": "down: there is no host" if host is None else f"{host} is the host",
        "warnings": [f"{each['name']} is down" for each in report["members"] if not each["is_connected"]],
    }


def _print(report: dict[str, Any], service: dict[str, Any]) -> None:
    console = Console(highlight=False)

    def print_line(text: str, style: str = "") -> None:
        console.print(Text(displayed_name(text), style), soft_wrap=True)

    print_line(f"{service['name']}: {service['summary']}", "bold green" if service["is_up"] else "bold red")
    members = sorted(report["members"], key=lambda each: each["name"])
    commands = [each["command"] for each in members if (each.get("command") or {}).get("command")]
    for command in sorted({each["command"] for each in commands}):
        print_line(f"command: {command}")
    headings = ["machine", "address", "role", *(["command", "restarts", "last check"] if commands else [])]
    table = Table(*headings, box=box.SIMPLE_HEAD, pad_edge=False)
    for member in members:
        cells = [member["name"], (member["link"] or {}).get("address", "(queried)"), _role(member)]
        cells += _command_cells(member.get("command")) if commands else []
        table.add_row(*map(Text, map(displayed_name, cells)), style="" if member["is_connected"] else "red")
    console.print(table)
    for warning in service["warnings"]:
        print_line(f"warning: {warning}", "yellow")


def _role(member: dict[str, Any]) -> str:
    if not member["is_connected"]:
        return "down" if member.get("down_s") is None else f"down for {_duration(member['down_s'])}"
    return "host" if member["is_host"] else str(member["kind"])


def _command_cells(command: dict[str, Any] | None) -> list[str]:
    if command is None or not command["command"]:
        return ["unknown" if command is None else "none", "", ""]
    state, check = command["state"], ""
    if state != "standby":
        state += f" {_duration(command['state_s'])}"
        if command["check_ago_s"] is not None:
            check = f"{'failed' if command['check_error'] else 'passed'} {_duration(command['check_ago_s'])} ago"
    return [state, str(command["restarts"]), check]


def _duration(seconds: float) -> str:
    for unit, size in (("d", 86_400), ("h", 3_600), ("min", 60)):
        if seconds >= 2 * size:
            return f"{seconds // size:.0f} {unit}"
    return f"{seconds:.0f} s"
