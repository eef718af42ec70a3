"""`failover doctor`: checks this computer's network, and explains how to play on it."""

import os
import textwrap

import click
import trio

from failover.doctor.checks import examine
from failover.doctor.report import Grade, advice, lines
from failover.errors import BadAddress
from failover.net.relay import names

ADVICE_WIDTH = 79
_COLORS = {Grade.OK: "green", Grade.WARN: "yellow", Grade.FAIL: "red", Grade.SKIP: None}


@click.command()
@click.option(
    "--relay",
    "relays",
    multiple=True,
    metavar="[KEY@]HOST[:PORT]",
    help="A relay to check, instead of those in FAILOVER_RELAY. Repeat the option for several. Two relays "
    "determine the NAT type more reliably than one.",
)
@click.option(
    "--port",
    type=click.IntRange(0, 65_535),
    default=0,
    help="The UDP port to check, if the game uses a fixed one. Close the game first.",
)
def doctor(relays: tuple[str, ...], port: int) -> None:
    """Check this computer's network, and explain how to play on it.

    Checks the UDP socket, LAN discovery, the relays, the NAT type, port mapping and the TCP port for phones, which
    takes a few seconds. Nothing is sent beyond the local network unless you name a relay. To check port mapping,
    the command asks the router to forward a port, and removes the mapping at once.

    The exit status is 1 if a check is marked FAIL: the socket, LAN discovery or a named relay does not work.
    Otherwise it is 0. A limitation of the router is marked warn, and does not affect the exit status.
    """
    try:
        named = names.parse_list(relays) if relays else names.from_environment(os.environ)
    except BadAddress as error:
        raise click.UsageError(str(error)) from None
    findings = trio.run(examine, named, port)
    report = lines(findings)
    for grade, check, text in report:
        click.echo(f"{click.style(f'{grade.value:<4}', fg=_COLORS[grade])}  {check:<13}  {text}")
    click.echo("\nWhat to do:")
    for text in advice(findings):
        click.echo(
            textwrap.fill(text, ADVICE_WIDTH, initial_indent="- ", subsequent_indent="  ", break_on_hyphens=False)
        )
    if any(line.grade is Grade.FAIL for line in report):
        raise SystemExit(1)
