"""Selects entries of the key-value store and converts them to JSON, for listings and watches."""

import base64
from collections.abc import Iterator
from typing import Any

from failover.http.member_api.conditions import etag
from failover.machines.tree import Tree


def entry(key: bytes, value: bytes | None) -> dict[str, Any]:
    """Return a dictionary entry as JSON data.

    If the value is valid UTF-8, it goes into the field "value" as a string. Otherwise it is Base64-encoded and
    goes into the field "base64". For a deleted key, the field "value" is null.
    """
    fields: dict[str, Any] = {"key": key.decode("utf-8", "replace")}
    if value is None:
        return fields | {"value": None}
    try:
        fields["value"] = value.decode()
    except UnicodeDecodeError:
        fields["base64"] = base64.b64encode(value).decode()
    return fields | {"etag": etag(value)}


def scan(tree: Tree[bytes], prefix: bytes, after: bytes = b"") -> Iterator[tuple[bytes, bytes]]:
    """Yield the entries whose keys start with `prefix` and sort after `after`."""
    for key, value in tree.items(max(prefix, after)):
        if not key.startswith(prefix):
            return
        if key != after:
            yield key, value
