"""Extracts a field from a JSON object as text, so that its numbers keep all of their digits."""

import json
import re

from failover.machines.service.state import JSON

_STRING_OR_SPACE = re.compile(r'"[^"\\]*(?:\\.[^"\\]*)*"|\s+')
_DECODER = json.JSONDecoder()


def field_text(body: bytes, name: str) -> bytes:
    """Return the field `name` as compact JSON in UTF-8. `body` must be a valid JSON object with that field."""
    text = _STRING_OR_SPACE.sub(_compact, body.decode(json.detect_encoding(body), "surrogatepass"))
    position, found = 0, ""
    while text[position] != "}":  # `position` is at the "{" or "," before a field
        key, colon = _DECODER.raw_decode(text, position + 1)
        _, position = _DECODER.raw_decode(text, colon + 1)
        if key == name:  # as in `json.loads`, the last of several fields with one name wins
            found = text[colon + 1 : position]
    return found.encode()


def _compact(match: re.Match[str]) -> str:
    token = match[0]
    if token[0] != '"':
        return ""
    return token if token.isascii() and "\\" not in token else JSON.encode(json.loads(token)).decode()
