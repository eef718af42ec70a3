"""Limits the number of concurrent HTTP connections without locking out health checks."""

from __future__ import annotations

import logging

import trio

from failover.service.http.app_state import RETRY_AFTER
from failover.service.http.auth import Access
from failover.service.http.connection import Connection, Respond
from failover.service.http.messages import HttpError, ProtocolSwitch, Request, Response, Stream
from failover.service.http.routes import ROUTES

log = logging.getLogger("failover")

CONNECTIONS_MAX = 512
"""Maximum number of concurrent HTTP connections, not counting the reserve."""
RESERVE = 64
"""Number of additional connections, each of which may make one health check."""
EVICTABLE_AFTER_S = 1.0
"""Seconds that a connection must have waited for a request before a new connection may replace it."""

_PROBES = {route.path for route in ROUTES if route.access is Access.ANYBODY}


class ConnectionLimiter:
    """Serves a limited number of concurrent HTTP connections.

    At the limit, a new connection replaces the one that has been waiting longest for a complete request. If all
    are in use, it goes into a reserve, where a health check is answered and any other request gets 503.
    """

    def __init__(self, respond: Respond, count_max: int = CONNECTIONS_MAX) -> None:
        self._respond = respond
        self._count_max = count_max
        self._regular: list[Connection] = []
        self._reserve: list[Connection] = []

    async def serve(self, stream: trio.abc.Stream) -> None:
        """Serve one connection until it closes."""
        if len(self._regular) >= self._count_max:
            oldest = min(self._regular, key=lambda each: each.idle_since)
            if trio.current_time() - oldest.idle_since >= EVICTABLE_AFTER_S:
                self._regular.remove(oldest)
                oldest.abort()
        if len(self._regular) < self._count_max:
            pool, connection = self._regular, Connection(stream, self._respond)
        else:
            pool, connection = self._reserve, Connection(stream, self._respond_to_probe)
            if len(pool) >= RESERVE:
                pool.pop(0).abort()
        pool.append(connection)
        try:
            await connection.run()
        except Exception:  # a failure on one connection must not stop the member
            log.exception("unexpected error on an HTTP connection")
        finally:
            if connection in pool:
                pool.remove(connection)

    async def _respond_to_probe(self, request: Request) -> Response | Stream | ProtocolSwitch:
        request.is_last = True
        if request.path in _PROBES:
            return await self._respond(request)
        message = f"the limit of {self._count_max} concurrent connections has been reached"
        return HttpError(503, message, RETRY_AFTER).response
