"""`failover ticket`: prints a ticket's contents, omitting its secrets."""

import sys
from datetime import UTC, datetime
from typing import BinaryIO

import click
from rich.console import Console
from rich.table import Table
from rich.text import Text

from failover.errors import BadTicket
from failover.ids import short
from failover.net.tickets import TEXT_SIZE_MAX, Ticket
from failover.util.portability import read_text, stdin_is_terminal


@click.command()
@click.argument("file", type=click.File("rb"), required=False)
def ticket(file: BinaryIO | None) -> None:
    """Show a ticket's contents, without its secrets.

    The ticket is read from FILE, from a pipe or from a hidden prompt. It cannot be passed as an argument, because
    other users of this computer can see command-line arguments.
    """
    try:
        shown = Ticket.parse(_read(file))
    except BadTicket as error:
        raise click.ClickException(str(error)) from error
    except UnicodeDecodeError as error:
        raise click.ClickException("cannot read the ticket: the input is not text") from error
    table = Table(title="Ticket", show_header=False)
    table.add_column(style="bold")
    table.add_column(overflow="fold")
    table.add_row("invite", shown.fingerprint())
    table.add_row("cluster", shown.cluster.hex())
    table.add_row("expires", _format_expiry(shown.expires_at))
    for contact in shown.contacts:
        where = ", ".join(str(address) for address in (*contact.names, *contact.addresses))
        table.add_row("contact", Text(f"{short(contact.member)} at {where}"))
    if shown.relay is not None:
        table.add_row("relay", Text(str(shown.relay)))
    Console().print(table)


def _read(file: BinaryIO | None) -> str:
    if file is None and stdin_is_terminal():
        return str(click.prompt("Ticket", hide_input=True))
    # Longer input is truncated to this limit, which far exceeds the size of a valid ticket, even one with line
    # breaks inserted. Truncated input is therefore still too long to be a ticket, and the parser rejects it.
    return read_text(file or sys.stdin.buffer, 4 * TEXT_SIZE_MAX)


def _format_expiry(expires_at: int) -> str:
    if expires_at == 0:
        return "never"
    try:
        moment = datetime.fromtimestamp(expires_at, UTC)
    except OverflowError, ValueError, OSError:  # the year is beyond this platform's date range
        return "in the far future"
    over = " (expired)" if moment < datetime.now(UTC) else ""
    return f"{moment:%Y-%m-%d %H:%M} UTC{over}"
