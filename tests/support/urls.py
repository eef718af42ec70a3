"""HTTP requests for tests that poll a server."""

import urllib.error
import urllib.request
from http.client import HTTPResponse

from tests.support.waiting import DEADLINE_S


def open_url(url: str, body: bytes | None = None, timeout_s: float = DEADLINE_S) -> HTTPResponse:
    """Like `urlopen`, but close the response inside an `HTTPError`, which would otherwise cause a warning."""
    try:
        return urllib.request.urlopen(url, body, timeout_s)
    except urllib.error.HTTPError as error:
        error.close()
        raise
