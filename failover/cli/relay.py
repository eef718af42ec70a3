"""`failover relay`: a public server through which players behind NATs find and reach each other."""

import logging
import os
import signal
from contextlib import closing, suppress
from pathlib import Path

import click

from failover.cli.log_options import configure_logging, log_options
from failover.errors import BadAddress, PortInUse
from failover.net import addresses
from failover.net.relay.names import DEFAULT_PORT, access_key_of
from failover.net.relay.quotas import Limits
from failover.net.relay.server import RelayServer
from failover.net.relay.serving import serve
from failover.net.relay.transport import open_transport
from failover.net.sockets import ALL, UdpTransport
from failover.node.runtime.surroundings import system_clock

log = logging.getLogger("failover")

KEY_VARIABLE = "FAILOVER_RELAY_KEY"
REPORT_INTERVAL_S = 600.0
_SIGNALS = [getattr(signal, name) for name in ("SIGINT", "SIGTERM", "SIGBREAK") if hasattr(signal, name)]
_DEFAULTS = Limits()


@click.command()
@click.option(
    "--port", type=click.IntRange(0, 65_535), default=DEFAULT_PORT, show_default=True, help="The UDP port."
)
@click.option("--bind", default=ALL, show_default=True, help="The address to listen on. :: means all interfaces.")
@click.option(
    "--metrics",
    metavar="IP:PORT",
    help="Serve Prometheus metrics over HTTP at this address, such as 127.0.0.1:7791. Needs failover[service].",
)
@click.option(
    "--max-members",
    type=click.IntRange(1),
    default=_DEFAULTS.clients,
    show_default=True,
    help="How many members may be registered at once.",
)
@click.option(
    "--max-members-per-network",
    type=click.IntRange(1),
    default=_DEFAULTS.clients_per_network,
    show_default=True,
    help="The same limit for one IPv4 address or IPv6 /56.",
)
@click.option(
    "--max-member-rate",
    type=click.IntRange(32),
    default=int(_DEFAULTS.client_bytes_per_s / 1_000),
    show_default=True,
    metavar="KB_PER_S",
    help="How much one member may send. One network may send four times as much.",
)
@click.option(
    "--max-total-rate",
    type=click.IntRange(32),
    default=int(_DEFAULTS.total_bytes_per_s / 1_000),
    show_default=True,
    metavar="KB_PER_S",
    help="How much all members together may send.",
)
@log_options
def relay(
    port: int,
    bind: str,
    metrics: str | None,
    max_members: int,
    max_members_per_network: int,
    max_member_rate: int,
    max_total_rate: int,
    log_level: str,
    log_file: Path | None,
    log_json: bool,
) -> None:
    """Run a relay, so that players in different homes can join a game with a code.

    Run it on a computer with a public IP address, and name that computer in the game: relay="relay.example.org".
    The relay introduces the players to each other, and forwards their encrypted traffic if they cannot connect
    directly. It cannot read or join a game, and stores nothing on disk.

    Any game can use the relay unless you set an access key in the FAILOVER_RELAY_KEY environment variable. Games
    then name the relay as KEY@relay.example.org.
    """
    configure_logging(log_level, log_file, as_json=log_json)
    key = _access_key()
    limits = Limits(max_members, max_members_per_network, max_member_rate * 1_000, max_total_rate * 1_000)
    try:
        transport = open_transport(bind, port)
    except (BadAddress, PortInUse) as error:
        raise click.ClickException(str(error)) from None
    with closing(transport):
        server = RelayServer(entropy=os.urandom, now=system_clock(), access_key=access_key_of(key), limits=limits)
        if metrics is not None:
            _serve_metrics(metrics, server, transport)
        _run(server, transport, "an access key is required" if key else "any game may use it")


def _access_key() -> str:
    key = os.environ.get(KEY_VARIABLE, "").strip()
    if not all(letter.isascii() and (letter.isalnum() or letter in "-_.~+/=") for letter in key):
        raise click.ClickException(
            f"{KEY_VARIABLE} may contain only ASCII letters, digits and -_.~+/=, because it is part of KEY@HOST"
        )
    return key


def _serve_metrics(text: str, server: RelayServer, transport: UdpTransport) -> None:
    try:
        from failover.cli.relay_metrics import start_metrics  # noqa: PLC0415  # needs an optional package

        address = start_metrics(addresses.parse(text), server, transport)
    except ModuleNotFoundError as error:
        raise click.ClickException(
            f"--metrics needs the package {error.name}; run: pip install 'PATH/TO/failover[service]'"
        ) from None
    except BadAddress as error:
        raise click.ClickException(f"--metrics: {error}") from None
    except OSError as error:
        raise click.ClickException(f"--metrics: cannot listen on {text} ({error.strerror})") from None
    log.info("serving metrics at http://%s/metrics", address)


def _run(server: RelayServer, transport: UdpTransport, access: str) -> None:
    """Serve until a signal arrives. Only a periodic summary is logged, so that a flood cannot fill the disk."""
    with suppress(KeyboardInterrupt):
        for number in _SIGNALS:
            signal.signal(number, signal.default_int_handler)
        log.info("the relay is listening on UDP %s; %s", transport.address, access)
        while True:
            serve(server, transport, system_clock, until=system_clock() + REPORT_INTERVAL_S)
            log.info(
                "%d members, %d open codes; since the start, %.1f MB forwarded and %d datagrams dropped",
                server.client_count,
                server.slot_count,
                server.forwarded_bytes / 1e6,
                server.dropped.total(),
            )
    log.info("the relay has stopped; games reconnect when it starts again")
