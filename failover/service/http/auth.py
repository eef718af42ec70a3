"""Access control for the HTTP API.

A request must carry the bearer token, unless the server listens only on a loopback address.

Even on a loopback address, a request might not come from the user: any web page in the user's browser can send
requests to 127.0.0.1. The server therefore checks two more things if a request has no token. The request must not
come from another website, and its Host header must name this computer.
"""

from __future__ import annotations

import hmac
from enum import Enum
from functools import lru_cache
from ipaddress import ip_address

import failover
from failover.service.http.messages import HttpError, Request

TOKEN_SIZE_MIN, TOKEN_SIZE_MAX = 16, 256
CHALLENGE = ("www-authenticate", "Bearer")


class Access(Enum):
    """The level of authorization that a route requires."""

    ANYBODY = "anybody"
    """No authorization is required. Used for health probes and static pages, which reveal no data."""
    USERS = "users"
    """Requires the token, unless the server listens only on loopback."""
    PROVEN = "proven"
    """Always requires the token."""


def is_loopback(address: str) -> bool:
    """Return whether `address` is `localhost` or a loopback IP address."""
    try:
        return address == "localhost" or ip_address(address).is_loopback
    except ValueError:
        return False


class Auth:
    """Rejects HTTP requests that lack the required authorization."""

    def __init__(self, bind: str, token: str | None) -> None:
        """Create the access check for a server that listens on `bind`.

        Raises UsageError if the token is invalid, or if it is missing and `bind` is not a loopback address.
        """
        self._is_local = is_loopback(bind)
        if token is not None:
            if not TOKEN_SIZE_MIN <= len(token) <= TOKEN_SIZE_MAX or not token.isascii() or " " in token:
                raise failover.UsageError(
                    f"the token must be {TOKEN_SIZE_MIN} to {TOKEN_SIZE_MAX} ASCII characters without spaces"
                )
        elif not self._is_local:
            raise failover.UsageError(
                f"serving HTTP on {bind} requires a token, because other machines can reach that address"
            )
        self._token = token

    def check(self, request: Request, access: Access) -> None:
        """Raise HttpError if the request is not authorized for the given access level."""
        if access is Access.ANYBODY or self._has_token(request):
            return
        if access is Access.PROVEN and self._token is None:
            raise HttpError(
                403, "this endpoint is disabled, because the server was started without an access token"
            )
        if access is Access.PROVEN or not self._is_local:
            raise HttpError(401, "missing token; send the header `Authorization: Bearer TOKEN`", CHALLENGE)
        _check_origin(request)

    def _has_token(self, request: Request) -> bool:
        """Return whether the request carries the server's token. The comparison takes constant time.

        Raises HttpError if the request carries a wrong token, even if its route requires no token.
        """
        given = request.headers.get(b"authorization")
        if given is None or self._token is None:
            return False
        scheme, _, token = given.partition(b" ")
        if scheme.lower() != b"bearer" or not hmac.compare_digest(token, self._token.encode()):
            raise HttpError(401, "invalid token", CHALLENGE)
        return True


def _check_origin(request: Request) -> None:
    """Raise HttpError if the request comes from another website or is addressed to a non-local name.

    Current browsers reveal where a request comes from. They send `Sec-Fetch-Site` with every request, and `Origin`
    with every request that modifies state.

    Checking the Host header prevents DNS rebinding. In that attack, a website points its own DNS name at
    127.0.0.1, so that the browser lets the site's pages read this server's responses.
    """
    headers = request.headers
    host = headers.get(b"host", b"localhost").lower()
    if not _is_local_host(host):
        raise HttpError(
            403,
            "this server accepts only local requests; use localhost in the URL, or start the server with a token",
        )
    origin = headers.get(b"origin")
    site = headers.get(b"sec-fetch-site", b"none")
    if site not in (b"none", b"same-origin") or (origin is not None and origin.lower() != b"http://" + host):
        raise HttpError(403, "cross-site requests are not allowed")


@lru_cache(maxsize=16)
def _is_local_host(host: bytes) -> bool:
    name, colon, port = host.decode("latin-1").rpartition(":")
    return is_loopback((name if colon and port.isdigit() else host.decode("latin-1")).strip("[]"))
