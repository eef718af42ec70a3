"""`serve_http`: serves a member's HTTP API in the same trio event loop as the member."""

from __future__ import annotations

import errno
import ssl
from collections.abc import Callable

import trio

import failover
from failover.node.runtime.trio_tools import open_unwrapping_nursery
from failover.service.http.app_state import AppState
from failover.service.http.auth import Auth
from failover.service.http.connection import Respond
from failover.service.http.connection_limiter import ConnectionLimiter
from failover.service.http.queue_handlers import requeue_expired
from failover.service.http.router import Router
from failover.service.log_stream import open_log
from failover.service.state import ServiceView

PORT = 7701


async def serve_http(
    member: failover.Member,
    *,
    bind: str = "127.0.0.1",
    port: int = PORT,
    token: str | None = None,
    stop: Callable[[], None] | None = None,
    tls: ssl.SSLContext | None = None,
    task_status: trio.TaskStatus[str] = trio.TASK_STATUS_IGNORED,
) -> None:
    """Serve a member's HTTP API and status page until cancelled.

    See docs/reference/http.md for the endpoints.

    Args:
        member: A member that was opened with a `ServiceMachine`.
        bind: The address to listen on: "127.0.0.1" for this computer only, or "0.0.0.0" or "::" for all
            interfaces.
        port: The TCP port to listen on, or 0 for any free port.
        token: The bearer token, 16 to 256 ASCII characters without spaces. A client always needs the token to
            transfer the host role, remove a member or stop a member. If `bind` is not a loopback address, every
            endpoint requires the token, except for the health probes and the static pages.
        stop: Called when a client requests `POST /stop`. If None, that endpoint is disabled.
        tls: A server-side context with a certificate. If given, the server accepts only HTTPS.
        task_status: `url = await nursery.start(serve_http, member)` returns the server's URL once it is listening.

    Raises:
        UsageError: The token is invalid or missing, or the member was not opened with a `ServiceMachine`.
        PortInUse: Another program is using the port.
        BadAddress: The server cannot listen on `bind`, for example because it is not a local address.
    """
    if not isinstance(member.state, ServiceView):
        raise failover.UsageError("the member must be opened with a ServiceMachine")
    auth = Auth(bind, token)
    with open_log() as logs:
        app = AppState(member, logs, stop)
        async with open_unwrapping_nursery() as nursery:
            nursery.start_soon(requeue_expired, app)
            task_status.started(await nursery.start(serve_requests, Router(app, auth).respond, bind, port, tls))


async def serve_requests(
    respond: Respond,
    bind: str,
    port: int,
    tls: ssl.SSLContext | None = None,
    *,
    task_status: trio.TaskStatus[str] = trio.TASK_STATUS_IGNORED,
) -> None:
    """Listen on `bind` and `port`, and pass each request to `respond`. Reports the URL through `task_status`."""
    listeners = await listen(bind, port)
    limiter = ConnectionLimiter(respond)

    async def serve(stream: trio.SocketStream) -> None:
        # The handshake happens on the first read, so the connection's timeouts and limits cover it.
        await limiter.serve(
            stream if tls is None else trio.SSLStream(stream, tls, server_side=True, https_compatible=True)
        )

    async with trio.open_nursery() as nursery:
        await nursery.start(trio.serve_listeners, serve, listeners)
        task_status.started(url_of("http" if tls is None else "https", bind, listeners[0]))


async def listen(bind: str, port: int) -> list[trio.SocketListener]:
    """Open TCP listeners on `bind` and `port`. Raises PortInUse or BadAddress on failure."""
    try:
        return list(await trio.open_tcp_listeners(port, host=None if bind == "::" else bind))
    except OSError as error:
        if error.errno == errno.EADDRINUSE:
            message = f"TCP port {port} on {bind} is already in use; choose another port, or 0 for any free port"
            raise failover.PortInUse(message) from None
        raise failover.BadAddress(
            f"cannot listen for HTTP on {bind}, port {port}: {error.strerror or error}"
        ) from None


def url_of(scheme: str, bind: str, listener: trio.SocketListener) -> str:
    """Return the URL at which this computer can reach the listener."""
    name = {"0.0.0.0": "127.0.0.1", "::": "[::1]"}.get(bind, f"[{bind}]" if ":" in bind else bind)  # noqa: S104
    return f"{scheme}://{name}:{listener.socket.getsockname()[1]}"
