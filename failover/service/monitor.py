"""Serves one status page that shows all members, and a reverse proxy to those members.

The browser's same-origin policy lets the page contact only the server that it was loaded from. This server
therefore forwards the page's requests to the members, and never to any other address. The proxy grants no extra
access, because each member still checks the token that the page sent.
"""

import ssl
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from urllib.parse import urlsplit

import trio

import failover
from failover.http.member_api.auth import Access, Auth
from failover.http.member_api.pages import load_pages
from failover.http.member_api.router import api_site
from failover.http.messages import HttpError, Request, Response, Stream, json_response
from failover.http.server import serve_site
from failover.service.reverse_proxy import MemberAddress, relay

PORT = 7709

Start = Callable[[int], None]


async def serve_monitor(
    members: Sequence[str],
    *,
    bind: str = "127.0.0.1",
    port: int = PORT,
    token: str | None = None,
    start: Start | None = None,
    tls: ssl.SSLContext | None = None,
    tls_names: Mapping[str, str] | None = None,
    task_status: trio.TaskStatus[str] = trio.TASK_STATUS_IGNORED,
) -> None:
    """Serve a status page that shows all members of a service. Runs until cancelled.

    Args:
        members: The base URL of each member's HTTP server, such as "http://10.0.0.1:7701".
        bind: The address to listen on, as in `serve_http`.
        port: The TCP port to listen on, or 0 for any free port.
        token: The bearer token that the members require. To give the token to the page, open `URL/#token=TOKEN` in
            the browser.
        start: Called when the user clicks a member's Start button. The argument is that member's index in
            `members`. If None, the page has no Start buttons.
        tls: The client-side context for `https` URLs. By default, the operating system's certificates are trusted.
        tls_names: For a URL in `members`, the name for which the certificate must be valid, if it is not the URL's
            host.
        task_status: `url = await nursery.start(serve_monitor, members)` returns the page's URL once the server is
            listening.

    Raises:
        UsageError: `members` is empty or contains an invalid URL, or the token is invalid or missing.
        PortInUse: Another program is using the port.
        BadAddress: The server cannot listen on `bind`.
    """
    monitor = _Monitor([_parse_member_url(url, tls, tls_names or {}) for url in members], Auth(bind, token), start)
    await serve_site(api_site(monitor.respond), bind, port, task_status=task_status)


def _parse_member_url(url: str, tls: ssl.SSLContext | None, tls_names: Mapping[str, str]) -> MemberAddress:
    try:
        parts = urlsplit(url)
        if parts.scheme == "http" and parts.hostname and parts.port:
            return MemberAddress(parts.hostname, parts.port)
        if parts.scheme == "https" and parts.hostname and parts.port:
            context = tls or ssl.create_default_context()
            return MemberAddress(parts.hostname, parts.port, context, tls_names.get(url))
    except ValueError:
        pass
    raise failover.UsageError(f"a member's HTTP address must be a URL such as http://10.0.0.1:7701, got {url!r}")


class _Monitor:
    def __init__(self, members: list[MemberAddress], auth: Auth, start: Start | None) -> None:
        if not members:
            raise failover.UsageError("the monitor needs the URL of at least one member")
        self._members = members
        self._auth = auth
        self._start = start
        self._pages = load_pages()
        bases = " ".join(f"/at/{number}" for number in range(len(members)))
        page = self._pages["/"]
        body = bytes(page.body).replace(b'data-members=""', b'data-members="%b"' % bases.encode())
        if start is not None:
            body = body.replace(b"data-members", b"data-starts data-members")
        self._pages["/"] = replace(page, body=body)

    async def respond(self, request: Request) -> Response | Stream:
        """Serve a static page, or forward a request for `/at/N/...` to member number N."""
        if request.method == "GET" and (page := self._pages.get(request.path)):
            return page
        self._auth.check(request, Access.USERS)
        _, at, number, path = (*request.path.split("/", 3), "", "", "")[:4]
        if at != "at" or not number.isdecimal() or int(number) >= len(self._members):
            raise HttpError(404, "not found; use /at/N/PATH to reach member N, such as /at/0/status")
        if (request.method, path) == ("POST", "start") and self._start is not None:
            self._auth.check(request, Access.PROVEN)
            self._start(int(number))
            return json_response({"success": True}, 202)
        return await relay(self._members[int(number)], request, "/" + path)
