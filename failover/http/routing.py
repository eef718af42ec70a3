"""Finds the route that matches a request."""

from collections import defaultdict
from collections.abc import Iterable
from typing import Protocol

from failover.http.messages import HttpError


class Routable(Protocol):
    """What `RouteTable` needs to know about a route."""

    @property
    def method(self) -> str:
        """The HTTP method, in uppercase."""

    @property
    def path(self) -> str:
        """The path template. A parameter in braces, if any, directly follows the first segment: `/kv/{key}`."""

    @property
    def is_safe(self) -> bool:
        """Whether the route is read-only, and may therefore also be requested with HEAD."""


class RouteTable[RouteT: Routable]:
    """Finds the route that matches a request's method and path.

    Each route's path is split into the text before its parameter and the text after it. For example,
    `/taken/{id}/done` matches paths that start with `/taken/` and end with `/done`.
    """

    def __init__(self, routes: Iterable[RouteT], not_found: str) -> None:
        """Create the table. `not_found` is the error message for a path that matches no route."""
        self._not_found = not_found
        self._routes: dict[str, list[tuple[str, RouteT]]] = defaultdict(list)
        for route in routes:
            before, _, rest = route.path.partition("{")
            self._routes[before].append((rest.partition("}")[2], route))

    def find(self, method: str, path: str) -> tuple[RouteT, str]:
        """Return the matching route and its path parameter. Raises HttpError (404 or 405) if no route matches."""
        before = path if path in self._routes else path[: path.find("/", 1) + 1]
        allowed = []
        for behind, route in self._routes.get(before, ()):
            if not path.endswith(behind) or (len(path) == len(before)) is not (route.path == before):
                continue
            if route.method == method or (method == "HEAD" and route.is_safe):
                return route, path[len(before) : len(path) - len(behind)]
            allowed += [route.method, "HEAD"] if route.is_safe else [route.method]
        if allowed:
            raise HttpError(405, f"method {method} is not allowed for this path", ("allow", ", ".join(allowed)))
        raise HttpError(404, self._not_found)
