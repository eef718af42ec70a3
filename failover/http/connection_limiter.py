"""Limits the number of concurrent HTTP connections without locking out health checks."""

import logging
from collections.abc import Callable
from dataclasses import replace

import trio

from failover.http.connection import Connection
from failover.http.messages import RETRY_AFTER, HttpError, ProtocolSwitch, Request, Response, Stream
from failover.http.site import Site

log = logging.getLogger("failover")

CONNECTIONS_MAX = 512
"""Maximum number of concurrent HTTP connections, not counting the reserve."""
RESERVE = 64
"""Number of additional connections, each of which may make one health check."""
PROXY_SHARE = 0.75
"""The rest of the connections remains for direct clients, whatever arrives through a proxy."""
EVICTABLE_AFTER_S = 1.0
"""Seconds that a connection must have waited for a request before a new connection may replace it."""


class ConnectionLimiter:
    """Serves a limited number of concurrent HTTP connections.

    At the limit, a new connection replaces the one that has been waiting longest for a complete request. If all
    are in use, it goes into a reserve, where a health check is answered and any other request gets 503. With
    `address_max`, the same applies among the connections from one IP address. All proxies together
    can use `PROXY_SHARE` of the connections instead.
    """

    def __init__(
        self,
        site: Site,
        count_max: int = CONNECTIONS_MAX,
        address_max: int | None = None,
        is_proxy: Callable[[str], bool] = lambda address: False,
    ) -> None:
        self._site = site
        self._is_proxy = is_proxy
        self._reserve_site = replace(site, respond=self._respond_to_probe, detect_protocol=None)
        self._count_max, self._address_max = count_max, address_max or count_max
        self._regular: list[Connection] = []
        self._reserve: list[Connection] = []

    async def serve(self, stream: trio.abc.Stream) -> None:
        """Serve one connection until it closes."""
        connection = Connection(stream, self._site)
        if self._is_proxy(connection.address):
            rivals = [each for each in self._regular if self._is_proxy(each.address)]
            rivals_max = int(PROXY_SHARE * self._count_max)
        else:
            rivals = [each for each in self._regular if each.address == connection.address]
            rivals_max = self._address_max
        if len(rivals) < rivals_max:
            rivals = self._regular if len(self._regular) >= self._count_max else []
        oldest = min(rivals, key=lambda each: each.idle_since, default=None)
        if oldest is not None and trio.current_time() - oldest.idle_since >= EVICTABLE_AFTER_S:
            self._regular.remove(oldest)
            oldest.abort()
            oldest = None
        if oldest is None:
            pool = self._regular
        else:
            pool, connection = self._reserve, Connection(stream, self._reserve_site)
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
        if request.path in self._site.probe_paths:
            return await self._site.respond(request)
        limit = self._address_max
        if len(self._regular) >= self._count_max:
            limit = self._count_max
        elif self._is_proxy(request.client.address):
            limit = int(PROXY_SHARE * self._count_max)
        message = f"the limit of {limit} concurrent connections has been reached"
        raise HttpError(503, message, RETRY_AFTER)
