"""`failover get`, `put` and the other commands that call a cluster member's HTTP API."""

import json
import socket
import ssl
import sys
import time
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from functools import partial
from http.client import HTTPException, HTTPResponse
from pathlib import Path
from typing import Any, cast
from urllib.parse import quote

import click
import trio

import failover
from failover.cli.cluster import read_cluster_file
from failover.cli.watch_reader import WatchReader
from failover.http.member_api.app_state import STALE_HINT
from failover.http.member_api.auth import read_only_token
from failover.service.cluster_file import ClusterFile
from failover.service.monitor import serve_monitor

TIMEOUT_S = 15.0
VALUE_MAX = 60_000
STREAM_TIMEOUT_S = 45.0
"""Seconds without data after which an event stream counts as broken. A member sends some every 15 s."""
RECONNECT_DELAY_S = 1.0


class Unavailable(click.ClickException):
    """The member cannot be reached or cannot serve the request at the moment, so a retry may succeed."""


class Client:
    """An HTTP client for one cluster member, authenticated with the token from the cluster file."""

    def __init__(self, file: Path, at: str | None) -> None:
        cluster, tls = _read_with_tls(file)
        try:
            self._base = f"{'https' if tls else 'http'}://{at or f'127.0.0.1:{cluster.group.port() + 1}'}"
        except failover.UsageError as error:
            message = f"{error}; specify a member with --at, such as --at 127.0.0.1:7701"
            raise click.ClickException(message) from None
        self._token = cluster.token
        # Ignore any configured proxy: members are on the local network, and a proxy must not see the token.
        self._opener = urllib.request.build_opener(
            urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=tls)
        )

    def open(
        self,
        method: str,
        path: str,
        body: bytes | None = None,
        *,
        headers: Mapping[str, str] | None = None,
        timeout_s: float = TIMEOUT_S,
    ) -> HTTPResponse:
        """Send an HTTP request and return the response without reading its body.

        Raises ClickException if the member cannot be reached or responds with an error.
        """
        headers = {"Authorization": f"Bearer {self._token}", **(headers or {})}
        request = urllib.request.Request(self._base + path, body, headers, method=method)  # noqa: S310 - http(s)
        try:
            return cast(HTTPResponse, self._opener.open(request, timeout=timeout_s))
        except urllib.error.HTTPError as error:
            message = f"{self._base} returned {error.code} {error.reason}"
            with error, suppress(ValueError, KeyError, TypeError, OSError, HTTPException):
                message = str(json.loads(error.read())["error"])
            raise (Unavailable if error.code in (502, 503) else click.ClickException)(message) from None
        except (OSError, HTTPException) as error:
            why = getattr(error, "reason", error)
            if isinstance(why, ssl.SSLCertVerificationError):
                raise click.ClickException(
                    f"the certificate of {self._base} was rejected: {why.verify_message.rstrip('.')}; check "
                    "tls.ca, and use --at with a name or address that the certificate lists"
                ) from None
            raise Unavailable(
                f"cannot connect to a member at {self._base}: {why}; use --at to specify a member's address"
            ) from None

    def fetch(self, method: str, path: str, body: bytes | None = None, *, timeout_s: float = TIMEOUT_S) -> bytes:
        """Send a request and return the whole response body."""
        with self.open(method, path, body, timeout_s=timeout_s) as answer:
            try:
                return answer.read()
            except (OSError, HTTPException) as error:
                raise Unavailable(f"the response from {self._base} was cut short: {error}") from None

    def lines(self, path: str, headers: Mapping[str, str]) -> Iterator[bytes]:
        """Yield the complete lines of an event stream. Raises Unavailable when the stream ends."""
        with (
            self.open("GET", path, headers=headers, timeout_s=STREAM_TIMEOUT_S) as answer,
            suppress(OSError, HTTPException),
        ):
            while (line := answer.readline()).endswith(b"\n"):
                yield line
        raise Unavailable(f"lost the connection to {self._base}")


def _read_with_tls(file: Path) -> tuple[ClusterFile, ssl.SSLContext | None]:
    try:
        cluster = read_cluster_file(file)
        return cluster, cluster.tls.client_context() if cluster.tls else None
    except failover.UsageError as error:
        raise click.ClickException(str(error)) from None


def member_options[F: Callable[..., Any]](command: F) -> F:
    """Add the FILE argument and the `--at` option, which selects the member to contact."""
    at = click.option(
        "--at",
        metavar="HOST:PORT",
        help="HTTP address of the member to contact.  [default: the member on this machine]",
    )
    return click.argument("file", type=click.Path(dir_okay=False, path_type=Path))(at(command))


@click.command()
@member_options
@click.argument("key")
@click.option("--stale", is_flag=True, help="Read the member's own copy, even if there is no host.")
def get(file: Path, at: str | None, key: str, stale: bool) -> None:
    """Write the value of KEY to standard output."""
    try:
        value = Client(file, at).fetch("GET", f"/kv/{_quoted(key)}{'?stale' if stale else ''}")
    except Unavailable as error:
        raise Unavailable(error.message.replace(STALE_HINT, "pass --stale")) from None
    sys.stdout.buffer.write(value)


def _quoted(argument: str) -> str:
    """Percent-encode a command-line argument. Invalid UTF-8 is passed on for the member to reject."""
    return quote(argument, safe="", errors="surrogateescape")


@click.command(context_settings={"ignore_unknown_options": True})
@member_options
@click.argument("key")
@click.argument("value")
def put(file: Path, at: str | None, key: str, value: str) -> None:
    """Set KEY to VALUE.

    If VALUE is -, the value is read from standard input.
    """
    body = sys.stdin.buffer.read(VALUE_MAX + 1) if value == "-" else value.encode("utf-8", "surrogateescape")
    Client(file, at).fetch("PUT", f"/kv/{_quoted(key)}", body)


@click.command()
@member_options
@click.argument("prefix", default="")
@click.option("--stale", is_flag=True, help="Follow the member's own copy, even if there is no host.")
def watch(file: Path, at: str | None, prefix: str, stale: bool) -> None:
    """Print the keys that start with PREFIX, then follow changes.

    Each line of output is one JSON object. If the connection or the host is lost, the command reports that on
    standard error, reconnects, and prints what changed in the meantime.
    """
    client, reader = Client(file, at), WatchReader()
    path = f"/kv?watch&prefix={_quoted(prefix)}{'&stale' if stale else ''}"
    has_connected = False
    while True:
        try:
            for entry in reader.read(client.lines(path, reader.resume_headers())):
                # Always write JSON as UTF-8, regardless of the pipe's code page.
                click.echo(json.dumps(entry, ensure_ascii=False).encode("utf-8", "backslashreplace"))
        except Unavailable as error:
            problem = error.message.replace(STALE_HINT, "pass --stale")
            if reader.is_current:  # report each outage once
                click.echo(f"{reader.error or problem}; reconnecting", err=True)
                has_connected = True
            elif not has_connected:
                raise Unavailable(problem) from None
            reader.is_current = False
        time.sleep(RECONNECT_DELAY_S)


@click.command("read-token")
@click.argument("file", type=click.Path(dir_okay=False, path_type=Path))
def read_token(file: Path) -> None:
    """Print the read-only HTTP token of the cluster in FILE.

    The token can read the status, metrics, log and stored keys, but cannot change anything.
    """
    try:
        click.echo(read_only_token(read_cluster_file(file).token))
    except failover.UsageError as error:
        raise click.ClickException(str(error)) from None


@click.command()
@click.argument("file", type=click.Path(dir_okay=False, path_type=Path))
@click.argument("members", metavar="[HOST:PORT]...", nargs=-1)
@click.option("--port", default=7709, show_default=True, help="Local port on which to serve the web page.")
def monitor(file: Path, members: tuple[str, ...], port: int) -> None:
    """Serve a web page that shows all members of the cluster in FILE.

    This machine must be able to reach each member's HTTP API. To allow that, start the members with an option such
    as `--http 0.0.0.0:7701`.
    """
    cluster, tls = _read_with_tls(file)
    scheme = "https" if tls else "http"
    names = {} if members else {f"{scheme}://{at}": name for at, name in http_addresses(cluster.group).items()}
    urls = [f"{scheme}://{at}" for at in members] or list(names)

    async def show() -> None:
        async with trio.open_nursery() as nursery:
            serve = partial(serve_monitor, urls, port=port, token=cluster.token, tls=tls, tls_names=names)
            url = await nursery.start(serve)
            click.echo(f"{url}/#token={cluster.token}")

    with suppress(KeyboardInterrupt):
        try:
            trio.run(show)
        except* failover.FailoverError as group:
            raise click.ClickException(str(group.exceptions[0])) from None


def http_addresses(group: failover.Group) -> dict[str, str]:
    """Return each machine's default HTTP address, mapped to the host name under which `group` lists the machine.

    The HTTP port is the UDP port plus one. If there are more machines than addresses, a name stands for several
    machines, and is replaced with all of its IP addresses.
    """
    found = {}
    for address in group.addresses:
        host, _, port = address.rpartition(":")
        name = host.strip("[]")
        for each in _resolve(name) if group.machines > len(group.addresses) else [name]:
            found[f"[{each}]:{int(port) + 1}" if ":" in each else f"{each}:{int(port) + 1}"] = name
    return found


def _resolve(name: str) -> list[str]:
    """Return the IP addresses of `name` in one address family, so that no machine appears twice."""
    try:
        records = socket.getaddrinfo(name, None, type=socket.SOCK_STREAM)
    except OSError as error:
        raise click.ClickException(f"cannot resolve {name}: {error.strerror}; list each HOST:PORT") from None
    family = min(record[0] for record in records)  # IPv4, if there is any
    return sorted({str(record[4][0]) for record in records if record[0] == family})
