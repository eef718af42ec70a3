"""`serve_http`: serves a member's HTTP API in the same trio event loop as the member."""

import ssl
from collections.abc import Callable

import trio

import failover
from failover.http.member_api.app_state import AppState
from failover.http.member_api.auth import Auth
from failover.http.member_api.log_stream import open_log
from failover.http.member_api.queue_handlers import requeue_expired
from failover.http.member_api.router import Router, api_site
from failover.http.server import serve_site
from failover.machines.service.state import ServiceView
from failover.util.trio_tools import open_unwrapping_nursery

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

    See docs/services/http-api.md for the endpoints.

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
            site = api_site(Router(app, auth).respond)
            task_status.started(await nursery.start(serve_site, site, bind, port, tls))
