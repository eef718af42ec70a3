"""Dispatches HTTP requests: finds the route, checks authorization, and turns exceptions into error responses."""

import logging
from collections.abc import AsyncGenerator
from contextlib import aclosing, suppress
from difflib import get_close_matches

import failover
from failover.http.member_api.app_state import AppState, to_http_error
from failover.http.member_api.auth import Access, Auth
from failover.http.member_api.pages import load_pages
from failover.http.member_api.route import Route
from failover.http.member_api.routes import ROUTES
from failover.http.messages import HttpError, Request, Response, Stream
from failover.http.routing import RouteTable
from failover.http.site import Respond, Site

log = logging.getLogger("failover")

METHODS = ("GET", "HEAD", "PUT", "POST", "DELETE")
SIMILARITY_MIN = 0.75
"""A query name that is at least this similar to a known one counts as misspelled, as in `wiat` for `wait`."""


def api_site(respond: Respond) -> Site:
    """Return the site for a function that serves the API, either itself or by forwarding requests to a member."""
    return Site(
        respond,
        probe_paths={route.path for route in ROUTES if route.access is Access.ANYBODY},
        event_path_suffixes=("/kv", "/log"),
    )


def _check_query_names(request: Request, route: Route) -> None:
    """Reject a misspelled query parameter, so that it does not silently change a request's meaning.

    Other unknown parameters are ignored, because existing clients add their own, for example to defeat caches.
    """
    known = [parameter.name for parameter in route.parameters if parameter.where == "query"]
    for name in request.query:
        if name not in known and (meant := get_close_matches(name[:40].lower(), known, 1, SIMILARITY_MIN)):
            raise HttpError(400, f"unknown query parameter {name[:40]!r}; did you mean {meant[0]!r}?")


class Router:
    """Dispatches the requests of all HTTP connections to one member's handlers."""

    def __init__(self, app: AppState, auth: Auth) -> None:
        self._app = app
        self._auth = auth
        self._table = RouteTable(ROUTES, "not found; see /docs for the list of endpoints")
        self._pages = load_pages()

    async def respond(self, request: Request) -> Response | Stream:
        """Return the response to a request. Exceptions from handlers become error responses."""
        try:
            response = await self._dispatch(request)
        except HttpError as refusal:
            response = refusal.response
        except failover.FailoverError as error:
            response = to_http_error(error).response
        except Exception:  # a failure in one request must not stop the member
            log.exception("unexpected error while handling HTTP %s %s", request.method, request.path[:100])
            response = HttpError(500, "internal server error; see the server log").response
        method = request.method if request.method in METHODS else "other"
        self._app.response_counts[method, response.status if isinstance(response, Response) else 200] += 1
        return response

    async def _dispatch(self, request: Request) -> Response | Stream:
        if request.method in ("GET", "HEAD") and (page := self._pages.get(request.path)):
            return page
        route, part = self._table.find(request.method, request.path)
        self._auth.check(request, route.access, is_safe=route.is_safe)
        if request.query_text and route.access is not Access.ANYBODY:  # a probe must not fail for this reason
            _check_query_names(request, route)
        answer = await route.handler(self._app, request, part)
        if not isinstance(answer, Stream):
            return answer
        self._app.check_capacity()
        return Stream(self._counted(answer), answer.content_type)

    async def _counted(self, stream: Stream) -> AsyncGenerator[bytes]:
        with self._app.counted(), suppress(failover.Closed):  # end the stream cleanly when the member stops
            async with aclosing(stream.chunks) as chunks:
                async for chunk in chunks:
                    yield chunk
