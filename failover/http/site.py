"""`Site`: what an HTTP server serves on one port."""

from collections.abc import Awaitable, Callable, Collection
from dataclasses import dataclass

from failover.http.messages import ProtocolSwitch, Request, Response, Stream

Respond = Callable[[Request], Awaitable[Response | Stream | ProtocolSwitch]]


@dataclass(frozen=True, slots=True)
class Site:
    """A request handler, and the facts about its paths that affect how connections are served."""

    respond: Respond
    """Returns the response to a request. It may raise HttpError instead."""
    probe_paths: Collection[str] = ()
    """The paths of the health checks, which are answered even at the connection limit."""
    event_path_suffixes: tuple[str, ...] = ()
    """The endings of the paths on which a browser's `EventSource` receives temporary errors as events."""
    detect_protocol: Callable[[bytes], ProtocolSwitch | None] | None = None
    """Lets another protocol share the port. Takes a connection's first bytes, and returns None for HTTP."""
    timeout_s: float | None = None
    """Replaces the default limits for an idle connection and for a request to arrive, and bounds a download."""
