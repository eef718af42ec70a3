"""Serves the files of the guests' page: the author's folder or the built-in page, and the JavaScript client."""

import hashlib
import mimetypes
import re
import sys
from pathlib import Path
from typing import Any
from urllib.parse import unquote

import trio

from failover import UsageError
from failover.http.messages import HttpError, Response, from_path
from failover.rooms.game import Game

BUILT_IN = Path(__file__).with_name("web")
CLIENT_FILES = ("failover.js", "failover.d.ts")
FILE_SIZE_MAX = 64_000_000
READERS_MAX = 2
POLICY = (
    "default-src 'self'; script-src 'self' 'wasm-unsafe-eval'; style-src 'self' 'unsafe-inline'; "
    "img-src 'self' data: blob:; media-src 'self' data: blob:; worker-src 'self' blob:; "
    "connect-src http: https: data: blob:; "  # the page must reach members that join after it has loaded
    "object-src 'none'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'"
)
_HEADERS = (("content-security-policy", POLICY), ("referrer-policy", "no-referrer"), ("accept-ranges", "bytes"))
# The registry of Windows often has wrong types for these, and browsers then refuse the files.
_TEXT_TYPES = {".html": "text/html", ".css": "text/css", ".js": "text/javascript", ".mjs": "text/javascript"}
_OTHER_TYPES = {".svg": "image/svg+xml", ".wasm": "application/wasm"}
_BYTE_ORDER_MARKS = (b"\xff\xfe", b"\xfe\xff")
_CODE_AND_PUNCTUATION = re.compile(r"(/[0-9A-Za-z_-]+)[^\w-]+")
"""A link that was pasted into a sentence may have taken the full stop or a bracket along."""


class Pages:
    """The static files of one game. An edit shows after a reload."""

    def __init__(self, game: type[Game[Any]]) -> None:
        self._folder = _page_folder(game).resolve()
        self._cache: dict[Path, tuple[object, Response]] = {}
        """Lets all downloads of a file share one copy."""
        self._readers = trio.CapacityLimiter(READERS_MAX)
        if game.guest_page is not None and not (self._folder / "index.html").is_file():
            raise UsageError(f"{game.__name__}.guest_page must be a folder with an index.html, got {self._folder}")

    async def respond(self, path: str) -> Response:
        """Return the file for a request's path. Any word in place of a file name may be a room's code."""
        if found := _CODE_AND_PUNCTUATION.fullmatch(unquote(path)):
            return Response(302, headers=(("location", found[1]),))
        name = from_path(path[1:], "the file name") if "." in path or "/" in path[1:] else "index.html"
        try:
            return await trio.to_thread.run_sync(self._read, name, limiter=self._readers)
        except OSError, ValueError, RuntimeError:  # RuntimeError is a loop of symbolic links
            raise HttpError(404, "There is no such file.") from None

    def _read(self, name: str) -> Response:
        # Check the text first, because on Windows, merely resolving a path can contact a file server.
        if re.search(r"[\\:]|(^|/)([./]|$)", name):
            raise FileNotFoundError(name)
        folder = BUILT_IN.resolve() if name in CLIENT_FILES else self._folder
        file = (folder / name).resolve()
        if not file.is_relative_to(folder) or not file.is_file():
            raise FileNotFoundError(name)
        status = file.stat()
        if status.st_size > FILE_SIZE_MAX:
            raise HttpError(403, f"A file of the page can have at most {FILE_SIZE_MAX:,} bytes.")
        version = status.st_mtime_ns, status.st_size
        if file not in self._cache or self._cache[file][0] != version:
            self._cache[file] = version, _response_for(file)
        return self._cache[file][1]


def _response_for(file: Path) -> Response:
    body = file.read_bytes()
    suffix = file.suffix.lower()
    kind = _OTHER_TYPES.get(suffix) or mimetypes.guess_type(file.name)[0] or "application/octet-stream"
    if text_type := _TEXT_TYPES.get(suffix):
        kind = f"{text_type}; charset=utf-8"
        if body.startswith(_BYTE_ORDER_MARKS):  # browsers read a module as UTF-8, whatever its mark says
            body = body.decode("utf-16", "replace").encode()
    etag = hashlib.blake2b(body, digest_size=12).hexdigest()  # equal on all computers behind one proxy
    return Response(200, body, kind, (*_HEADERS, ("etag", f'"{etag}"')), may_be_stored=True)


def _page_folder(game: type[Game[Any]]) -> Path:
    if game.guest_page is None:
        return BUILT_IN
    owner = next(each for each in game.__mro__ if "guest_page" in vars(each))
    source = getattr(sys.modules.get(owner.__module__), "__file__", None)
    return (Path(source).parent if source else Path.cwd()) / game.guest_page
