"""Turns the event streams of successive `GET /kv?watch` requests into one sequence of changes."""

import json
from collections.abc import Iterable, Iterator
from typing import Any


class WatchReader:
    """Remembers what a watch has reported, so that a reconnect neither repeats nor misses a change.

    After a reconnect, a member may send all entries again. Comparing them with the remembered ETags reveals which
    keys were changed or deleted in the meantime.
    """

    def __init__(self) -> None:
        self._last_id = ""
        self._etags: dict[str, str] = {}
        self.is_current = False
        """Set when a stream has caught up with the member's state."""
        self.error = ""
        """The reason that the member gave for ending the latest stream, if any."""

    def resume_headers(self) -> dict[str, str]:
        """Return the headers for the next request."""
        return {"Last-Event-ID": self._last_id} if self._last_id else {}

    def read(self, lines: Iterable[bytes]) -> Iterator[dict[str, Any]]:
        """Yield each entry in one stream that differs from what was last yielded for its key."""
        self.error = ""
        # The keys that count as deleted unless the stream lists them before its `present` event.
        unconfirmed = set() if self._last_id else set(self._etags)
        for fields in _blocks(lines):
            self._last_id = fields.get("id", self._last_id)
            match fields.get("event"):
                case "reset":
                    unconfirmed = set(self._etags)
                case "present":
                    for key in sorted(unconfirmed):
                        del self._etags[key]
                        yield {"key": key, "value": None}
                    self.is_current = True
                case "unavailable":
                    self.error = json.loads(fields["data"])["error"]
                case None if "data" in fields:
                    entry = json.loads(fields["data"])
                    unconfirmed.discard(entry["key"])
                    before = self._etags.pop(entry["key"], None)
                    if "etag" in entry:
                        self._etags[entry["key"]] = entry["etag"]
                    if entry.get("etag") != before:
                        yield entry


def _blocks(lines: Iterable[bytes]) -> Iterator[dict[str, str]]:
    """Yield the fields of each complete block of a stream of server-sent events."""
    fields: dict[str, str] = {}
    for line in lines:
        if text := line.decode("utf-8", "replace").rstrip("\r\n"):
            name, _, value = text.partition(": ")
            fields[name] = value
        else:
            yield fields
            fields = {}
