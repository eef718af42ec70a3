"""Listens on a TCP port and serves a site there."""

import errno
import ssl

import trio

import failover
from failover.http.connection_limiter import ConnectionLimiter
from failover.http.site import Site


async def serve_site(
    site: Site,
    bind: str,
    port: int,
    tls: ssl.SSLContext | None = None,
    *,
    task_status: trio.TaskStatus[str] = trio.TASK_STATUS_IGNORED,
) -> None:
    """Serve `site` on `bind` and `port` until canceled. Reports the URL through `task_status`."""
    listeners = await listen(bind, port)
    limiter = ConnectionLimiter(site)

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
