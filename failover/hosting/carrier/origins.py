"""Refuses a connection that a foreign web page has opened. Any page can make a browser connect to a local port.

Only the opening bytes are inspected, and none are held back. A connection is cut before the read that reveals a
foreign page, so the server never receives the end of that request's headers.
"""

import ipaddress
import re
from collections.abc import Collection
from urllib.parse import urlsplit

from failover import UsageError

HEAD_SIZE_MAX = 65_536
FORBIDDEN = (
    b"HTTP/1.1 403 Forbidden\r\nContent-Type: text/plain\r\nConnection: close\r\n\r\n"
    b"This page may not connect to the game. Its origin must be listed in share_hosting(origins=...).\n"
)
_REQUEST_LINE = re.compile(rb"[A-Z-]{1,20} \S+ HTTP/1\.\d\r?\n")
_REQUEST_LINE_START = re.compile(rb"[A-Z-]{0,20}|[A-Z-]{1,20} (?:[/*h]\S*(?: [HTP/\d.]{0,8}\r?)?)?")
_HEAD_END = re.compile(rb"\n\r?\n")
_HEADER = re.compile(rb"^(origin|referer|host|user-agent|sec-fetch-site):(.*)\n", re.IGNORECASE | re.MULTILINE)
_DEFAULT_PORTS = {"http": 80, "https": 443}


def checked_origins(origins: object) -> frozenset[str]:
    """Return the author's list in the form that browsers send, or raise UsageError."""
    if isinstance(origins, list | tuple | set | frozenset):
        normalized = {_normalized(each.strip()) if isinstance(each, str) else "" for each in origins}
        if "" not in normalized:
            return frozenset(normalized)
    raise UsageError(f'origins must be a list of URLs, as in ["https://example.org"], got {origins!r:.200}')


class OriginCheck:
    """Inspects the opening bytes of one connection."""

    def __init__(self, allowed: Collection[str]) -> None:
        self.refused = ""
        """What identifies the foreign page, once `allows` has returned False."""
        self._allowed = allowed
        self._head: bytes | None = b""
        """The bytes so far, or None once the inspection is over."""

    def allows(self, data: bytes) -> bool:
        """Return whether the client's next read may be sent."""
        if self._head is None:
            return True
        head = self._head + data
        self._head = None
        if not _REQUEST_LINE.match(head) and not _REQUEST_LINE_START.fullmatch(head):
            return True
        end = _HEAD_END.search(head)
        if end is None and len(head) > HEAD_SIZE_MAX:
            self.refused = "an oversized HTTP request"
        elif end is None:
            self._head = head
            self.refused = self._foreign_page(head, is_complete=False)
        else:
            self.refused = self._foreign_page(head[: end.end()], is_complete=True)
        return not self.refused

    def _foreign_page(self, head: bytes, *, is_complete: bool) -> str:
        fields = [
            (name.decode().lower(), value.decode("latin-1").strip()) for name, value in _HEADER.findall(head)
        ]
        pages = [value for name, value in fields if name == "origin"]
        headers = dict(fields)
        if not pages and is_complete and headers.get("user-agent", "").startswith("Mozilla/"):
            # A browser omits `Origin` for an image, whose connection a later request can reuse. It also does so
            # for the page's own site, whose name may have been pointed at this computer (DNS rebinding).
            if "referer" in headers:
                pages = [headers["referer"]]
            elif headers.get("sec-fetch-site") == "cross-site":
                pages = ["null"]
            elif "host" in headers:
                pages = [f"http://{headers['host']}"]
        foreign = [each for each in pages if not _is_loopback(each) and _normalized(each) not in self._allowed]
        return repr(_normalized(foreign[0]) or foreign[0])[:200] if foreign else ""


def _normalized(url: str) -> str:
    """Return a URL's origin, or "" if it has none."""
    if url.lower() in ("null", "file://"):
        return url.lower()
    try:
        parts = urlsplit(url)
        has_default_port = parts.port in (None, _DEFAULT_PORTS.get(parts.scheme))
        if not parts.scheme or not parts.hostname:
            return ""
        host = parts.hostname.encode("idna").decode()
    except ValueError:
        return ""
    host = f"[{host}]" if ":" in host else host
    return f"{parts.scheme}://{host}" if has_default_port else f"{parts.scheme}://{host}:{parts.port}"


def _is_loopback(url: str) -> bool:
    try:
        host = urlsplit(url).hostname or ""
        return host == "localhost" or host.endswith(".localhost") or ipaddress.ip_address(host).is_loopback
    except ValueError:
        return False
