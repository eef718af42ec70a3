"""Evaluates the `If-Match` and `If-None-Match` headers of a request (RFC 9110, section 13.1).

A value's ETag is the hash that the dictionary uses for its conditional writes, so this module compares hashes.
"""

import re
from dataclasses import dataclass

from failover.http.messages import Request
from failover.machines.dictionary_machine import VALUE_HASH_SIZE, value_hash

NO_VALUE = value_hash(None)
"""The hash of a key that does not exist."""

_HASH = re.compile(f"[0-9a-fA-F]{{{2 * VALUE_HASH_SIZE}}}")
_TAG = f'(?:(W/)?"([^"]*)"|({_HASH.pattern}))'
"""An entity tag. The quotes around a hash are optional, because a shell removes them easily."""
_TAGS = re.compile(rf"[ \t,]*(?:{_TAG}[ \t]*(?:,[ \t,]*|$))*")


def etag(value: bytes) -> str:
    """Return the strong ETag of a value, with its quotes."""
    return f'"{value_hash(value).hex()}"'


@dataclass(frozen=True, slots=True)
class Tags:
    """The values that one conditional header names."""

    hashes: frozenset[bytes] = frozenset()
    is_wildcard: bool = False
    is_malformed: bool = False
    """A malformed header names no value."""

    @classmethod
    def parse(cls, text: str, *, allow_weak: bool) -> Tags:
        """Parse `*` or a list of entity tags. Tags that this server cannot have issued are left out."""
        if text == "*":
            return cls(is_wildcard=True)
        if not _TAGS.fullmatch(text):
            return cls(is_malformed=True)
        tags = (quoted or bare for weak, quoted, bare in re.findall(_TAG, text) if allow_weak or not weak)
        return cls(frozenset(bytes.fromhex(tag) for tag in tags if _HASH.fullmatch(tag)) - {NO_VALUE})

    def includes(self, current: bytes) -> bool:
        """Return whether the header names the value whose hash is `current`."""
        return current != NO_VALUE if self.is_wildcard else current in self.hashes


@dataclass(frozen=True, slots=True)
class Conditions:
    """The preconditions of a request. A field is None if its header is absent."""

    match: Tags | None
    none_match: Tags | None

    @classmethod
    def of(cls, request: Request) -> Conditions | None:
        """Return the request's preconditions, or None if it has none."""
        has_match, has_none_match = b"if-match" in request.headers, b"if-none-match" in request.headers
        if not has_match and not has_none_match:
            return None
        return cls(
            Tags.parse(request.header(b"if-match"), allow_weak=False) if has_match else None,
            Tags.parse(request.header(b"if-none-match"), allow_weak=True) if has_none_match else None,
        )

    def passes_match(self, current: bytes) -> bool:
        """Return whether `If-Match` is absent or true for the value whose hash is `current`."""
        return self.match is None or self.match.includes(current)

    def passes(self, current: bytes) -> bool:
        """Return whether both conditions are absent or true for the value whose hash is `current`."""
        return self.passes_match(current) and (self.none_match is None or not self.none_match.includes(current))

    def candidates(self) -> list[bytes] | None:
        """Return the hashes of all values that pass, or None if infinitely many do."""
        if self.match is not None and not self.match.is_wildcard:
            return [each for each in self.match.hashes if self.passes(each)]
        if self.none_match is not None and self.none_match.is_wildcard:
            return [NO_VALUE] if self.passes(NO_VALUE) else []
        return None
