"""Loads the static files of the status and API pages. The pages use no external resources."""

from importlib.resources import files

from failover.http.member_api.openapi import describe
from failover.http.messages import Response, json_response

FILES = {
    "/": ("status.html", "text/html; charset=utf-8"),
    "/page.css": ("page.css", "text/css; charset=utf-8"),
    "/status.js": ("status.js", "text/javascript; charset=utf-8"),
    "/docs": ("docs.html", "text/html; charset=utf-8"),
    "/docs.js": ("docs.js", "text/javascript; charset=utf-8"),
}
HEADERS = (
    # Allow scripts and styles from this server only, and forbid framing to prevent clickjacking.
    (
        "content-security-policy",
        "default-src 'self'; img-src 'self' data:; base-uri 'none'; frame-ancestors 'none'",
    ),
    ("referrer-policy", "no-referrer"),
)


def load_pages() -> dict[str, Response]:
    """Return the HTTP response for each static page, keyed by path.

    The pages contain no cluster data, so they are served without a token.
    """
    folder = files("failover.http.member_api") / "page"
    pages = {
        path: Response(200, (folder / name).read_bytes(), kind, HEADERS) for path, (name, kind) in FILES.items()
    }
    return pages | {"/openapi.json": json_response(describe())}
