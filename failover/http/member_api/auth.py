"""Access control for the HTTP API.

A request must carry the bearer token, unless the server listens only on a loopback address. A second
token, derived from the first, allows only reads.

Even on a loopback address, a request might not come from the user: any web page in the user's browser can send
requests to 127.0.0.1. The server therefore checks two more things if a request has no token. The request must not
come from another website, and its Host header must name this computer.
"""

import hmac
from enum import Enum
from functools import lru_cache
from ipaddress import ip_address

import failover
from failover.http.messages import HttpError, Request

TOKEN_SIZE_MIN, TOKEN_SIZE_MAX = 16, 256
CHALLENGE = ("www-authenticate", "Bearer")
TOKEN_PARAMETER = "access_token"  # noqa: S105 - a name, not a secret
"""The query parameter that carries the read-only token for an `EventSource`, which cannot send headers."""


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


def check_token(token: str) -> None:
    """Raise UsageError if `token` cannot serve as a bearer token."""
    if not TOKEN_SIZE_MIN <= len(token) <= TOKEN_SIZE_MAX or not token.isascii() or " " in token:
        raise failover.UsageError(
            f"the token must be {TOKEN_SIZE_MIN} to {TOKEN_SIZE_MAX} ASCII characters without spaces"
        )


def read_only_token(token: str) -> str:
    """Return the read-only token that belongs to `token`.

    It is derived with a one-way function, so it needs no configuration and does not reveal `token`.
    """
    return "ro-" + hmac.digest(token.encode(), b"failover read-only token", "sha256")[:16].hex()


class Auth:
    """Rejects HTTP requests that lack the required authorization."""

    def __init__(self, bind: str, token: str | None) -> None:
        """Create the access check for a server that listens on `bind`.

        Raises UsageError if the token is invalid, or if it is missing and `bind` is not a loopback address.
        """
        self._is_local = is_loopback(bind)
        if token is not None:
            check_token(token)
        elif not self._is_local:
            raise failover.UsageError(
                f"serving HTTP on {bind} requires a token, because other machines can reach that address"
            )
        self._token = None if token is None else token.encode()
        self._read_token = b"" if token is None else read_only_token(token).encode()

    def check(self, request: Request, access: Access, *, is_safe: bool = True) -> None:
        """Raise HttpError if the request is not authorized. `is_safe` is false if it would change anything."""
        if access is Access.ANYBODY:
            return
        given = self._given_token(request)
        if given is not None and self._token is not None:
            if hmac.compare_digest(given, self._token):
                return
            if not hmac.compare_digest(given, self._read_token):
                raise HttpError(401, "invalid token", CHALLENGE)
            if access is Access.PROVEN or not is_safe:
                raise HttpError(403, "this token is read-only; use the token from the cluster file")
            return
        if access is Access.PROVEN and self._token is None:
            raise HttpError(
                403, "this endpoint is disabled, because the server was started without an access token"
            )
        if access is Access.PROVEN or not self._is_local:
            raise HttpError(401, "missing token; send the header `Authorization: Bearer TOKEN`", CHALLENGE)
        _check_origin(request)

    def _given_token(self, request: Request) -> bytes | None:
        """Return the token that the request carries, or None."""
        if (header := request.headers.get(b"authorization")) is not None:
            scheme, _, token = header.partition(b" ")
            return token if scheme.lower() == b"bearer" else b""
        if (text := request.query.get(TOKEN_PARAMETER)) is None:
            return None
        # URLs end up in logs and browser histories, so the full token is never accepted in one.
        if not hmac.compare_digest(text.encode(), self._read_token):
            raise HttpError(401, f"`{TOKEN_PARAMETER}` must be the token from `failover read-token`", CHALLENGE)
        return self._read_token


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
    is_foreign = origin is not None and origin.lower() not in (b"http://" + host, b"https://" + host)
    if site not in (b"none", b"same-origin") or is_foreign:
        raise HttpError(403, "cross-site requests are not allowed")


@lru_cache(maxsize=16)
def _is_local_host(host: bytes) -> bool:
    name, colon, port = host.decode("latin-1").rpartition(":")
    return is_loopback((name if colon and port.isdigit() else host.decode("latin-1")).strip("[]"))
