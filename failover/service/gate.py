"""Answers HTTP requests while a machine is still waiting to join its cluster.

Joining can take arbitrarily long, because it needs a majority of the machines. Without a response to `/live`, an
orchestrator would restart the machine in the meantime, and an administrator could not ask what it is waiting for.
"""

from failover.http.member_api.app_state import AppState
from failover.http.member_api.auth import Access, Auth
from failover.http.member_api.log_stream import LogStream
from failover.http.member_api.pages import load_pages
from failover.http.member_api.queue_handlers import requeue_expired
from failover.http.member_api.router import Router
from failover.http.messages import RETRY_AFTER, TEXT, HttpError, Request, Response, Stream

WAITING = "this machine is waiting to join the cluster"


class Gate:
    """Passes requests to the member while `serve` runs, and answers them itself otherwise."""

    def __init__(self, auth: Auth, logs: LogStream) -> None:
        self._router: Router | None = None
        self._auth = auth
        self.logs = logs
        self._pages = load_pages()

    async def serve(self, app: AppState) -> None:
        """Serve the API of an open member until canceled."""
        self._router = Router(app, self._auth)
        try:
            await requeue_expired(app)
        finally:
            self._router = None

    async def respond(self, request: Request) -> Response | Stream:
        """Return the response to a request, or raise HttpError."""
        if self._router is not None:
            return await self._router.respond(request)
        if request.method in ("GET", "HEAD"):
            if request.path == "/live":
                return Response(200, b"live\n", TEXT)
            if request.path in ("/ready", "/host"):
                return Response(503, WAITING.encode() + b"\n", TEXT, (RETRY_AFTER,))
            if page := self._pages.get(request.path):
                return page
        self._auth.check(request, Access.USERS)
        # Each stage of joining logs a warning when it cannot proceed, so the latest warning is the reason.
        reason = self.logs.latest_warning()
        raise HttpError(503, f"{WAITING}: {reason}" if reason else WAITING, RETRY_AFTER)
