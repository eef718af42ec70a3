"""`failover get`, `put` and the other commands that call a cluster member's HTTP API."""

from __future__ import annotations

import json
import sys
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial
from http.client import HTTPException, HTTPResponse
from pathlib import Path
from typing import Any, TypeVar, cast
from urllib.parse import quote

import click
import trio

import failover
from failover.cli.cluster import read_cluster_file
from failover.service.http.monitor import serve_monitor

TIMEOUT_S = 15.0
VALUE_MAX = 60_000
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))
"""A URL opener that ignores any configured HTTP proxy.

Members are on the local network, and a proxy must not see the bearer token.
"""
_F = TypeVar("_F", bound=Callable[..., Any])


class Client:
    """An HTTP client for one cluster member, authenticated with the token from the cluster file."""

    def __init__(self, file: Path, at: str | None) -> None:
        try:
            cluster = read_cluster_file(file)
            self._base = f"http://{at}" if at else f"http://127.0.0.1:{cluster.group.port() + 1}"
        except failover.UsageError as error:
            raise click.ClickException(
                f"{error}; specify a member with --at, such as --at 127.0.0.1:7701" if not at else str(error)
            ) from None
        self._token = cluster.token

    def open(self, method: str, path: str, body: bytes | None = None) -> HTTPResponse:
        """Send an HTTP request and return the response without reading its body.

        Raises ClickException if the member cannot be reached or responds with an error.
        """
        headers = {"Authorization": f"Bearer {self._token}"}
        request = urllib.request.Request(self._base + path, body, headers, method=method)  # noqa: S310 - http
        try:
            return cast(HTTPResponse, OPENER.open(request, timeout=TIMEOUT_S))
        except urllib.error.HTTPError as error:
            with suppress(ValueError, KeyError, TypeError):
                raise click.ClickException(json.loads(error.read())["error"]) from None
            raise click.ClickException(f"{self._base} returned {error.code} {error.reason}") from None
        except (OSError, HTTPException) as error:
            why = getattr(error, "reason", error)
            raise click.ClickException(
                f"cannot connect to a member at {self._base}: {why}; use --at to specify a member's address"
            ) from None

    def fetch(self, method: str, path: str, body: bytes | None = None) -> bytes:
        """Send a request and return the whole response body."""
        with self.open(method, path, body) as answer:
            return answer.read()

    def events(self, path: str) -> Iterator[Any]:
        """Yield the name and JSON data of each server-sent event until the stream ends."""
        with self.open("GET", path) as answer:
            name = ""
            while line := answer.readline().decode():
                field, _, value = line.rstrip("\r\n").partition(": ")
                if field == "event":
                    name = value
                elif field == "data":
                    yield name, json.loads(value)
                    name = ""


def member_options(command: _F) -> _F:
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
def get(file: Path, at: str | None, key: str) -> None:
    """Write the value of KEY to standard output."""
    sys.stdout.buffer.write(Client(file, at).fetch("GET", f"/kv/{quote(key, safe='')}"))


@click.command(context_settings={"ignore_unknown_options": True})
@member_options
@click.argument("key")
@click.argument("value")
def put(file: Path, at: str | None, key: str, value: str) -> None:
    """Set KEY to VALUE.

    If VALUE is -, the value is read from standard input.
    """
    body = sys.stdin.buffer.read(VALUE_MAX + 1) if value == "-" else value.encode("utf-8", "surrogateescape")
    Client(file, at).fetch("PUT", f"/kv/{quote(key, safe='')}", body)


@click.command()
@member_options
@click.argument("prefix", default="")
def watch(file: Path, at: str | None, prefix: str) -> None:
    """Print the keys that start with PREFIX, then follow changes.

    Each line of output is one JSON object.
    """
    for name, data in Client(file, at).events(f"/kv?watch&prefix={quote(prefix, safe='')}"):
        if name != "present":
            # Always write JSON as UTF-8, regardless of the pipe's code page.
            click.echo(json.dumps(data, ensure_ascii=False).encode("utf-8", "backslashreplace"))
    raise click.ClickException("stopped watching: the cluster member closed the HTTP connection")


@click.command()
@click.argument("file", type=click.Path(dir_okay=False, path_type=Path))
@click.argument("members", metavar="[HOST:PORT]...", nargs=-1)
@click.option("--port", default=7709, show_default=True, help="Local port on which to serve the web page.")
def monitor(file: Path, members: tuple[str, ...], port: int) -> None:
    """Serve a web page that shows all members of the cluster in FILE.

    This machine must be able to reach each member's HTTP API. To allow that, start the members with an option such
    as `--http 0.0.0.0:7701`.
    """
    try:
        cluster = read_cluster_file(file)
    except failover.UsageError as error:
        raise click.ClickException(str(error)) from None
    addresses = members or tuple(_default_http_address(address) for address in cluster.group.addresses)

    async def show() -> None:
        async with trio.open_nursery() as nursery:
            serve = partial(
                serve_monitor, [f"http://{each}" for each in addresses], port=port, token=cluster.token
            )
            url = await nursery.start(serve)
            click.echo(f"{url}/#token={cluster.token}")

    with suppress(KeyboardInterrupt):
        try:
            trio.run(show)
        except* failover.FailoverError as group:
            raise click.ClickException(str(group.exceptions[0])) from None


def _default_http_address(udp_address: str) -> str:
    """Return a machine's default HTTP address. The HTTP port is the machine's UDP port plus one."""
    host, _, port = udp_address.rpartition(":")
    return f"{host}:{int(port) + 1}"
