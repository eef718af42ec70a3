"""Answers conditional requests and range requests for a file (RFC 9110, sections 13 and 14).

Safari plays no audio or video without ranges, and validators spare a reload the download of every picture.
"""

import re
from dataclasses import replace

from failover.http.messages import HttpError, Request, Response

_ONE_RANGE = re.compile(r"bytes=\s*([0-9]{0,18})-([0-9]{0,18})", re.IGNORECASE)


def requested_part(request: Request, file: Response) -> Response:
    """Return as much of a response as the request asks for. Only a response with an ETag is a file."""
    etag = dict(file.headers).get("etag")
    if etag is None:
        return file
    known = [each.strip().removeprefix("W/") for each in request.header(b"if-none-match").split(",")]
    if etag in known or "*" in known:
        return replace(file, status=304, body=b"")
    if request.method != "GET" or request.header(b"if-range") not in ("", etag):
        return file
    size = len(file.body)
    wanted = _parse_range(request.header(b"range"), size)
    if wanted is None:
        return file
    if not wanted:
        raise HttpError(416, f"The file has only {size} bytes.", ("content-range", f"bytes */{size}"))
    headers = (*file.headers, ("content-range", f"bytes {wanted[0]}-{wanted[-1]}/{size}"))
    return replace(file, status=206, body=memoryview(file.body)[wanted.start : wanted.stop], headers=headers)


def _parse_range(header: str, size: int) -> range | None:
    """Return the requested offsets, or None to ignore the header, as a server may for several ranges."""
    found = _ONE_RANGE.fullmatch(header)
    if found is None or not any(found.groups()):
        return None
    first, last = found.groups()
    if not first:
        return range(max(0, size - int(last)), size)
    if not last:
        return range(int(first), size)
    if int(last) < int(first):
        return None
    return range(int(first), min(int(last) + 1, size))
