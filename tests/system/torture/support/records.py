"""Append-only record files that survive SIGKILL.

Each record is one line of JSON, written with a single system call before the action that it announces. A kill
during that call leaves at most one unterminated line, which readers ignore. That is safe: a truncated call record
means that the operation never started, and a truncated return record leaves its outcome unknown.
"""

import json
import os
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import Any

TAIL_SIZE = 4096


class Notes:
    """An append-only file of JSON lines that any thread may write to."""

    def __init__(self, path: Path) -> None:
        self._file = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600)

    def fileno(self) -> int:
        return self._file

    def add(self, **values: Any) -> None:
        """Append a record. The kernel has it by the time this returns."""
        os.write(self._file, json.dumps(values, separators=(",", ":")).encode() + b"\n")


def read_notes(path: Path) -> Iterator[dict[str, Any]]:
    """Yield the complete records in a file, or nothing if the file does not exist."""
    if not path.exists():
        return
    with path.open("rb") as file:
        for line in file:
            if line.endswith(b"\n"):
                yield json.loads(line)


def newest_note(path: Path) -> dict[str, Any] | None:
    """Return the last complete record in a file, or None if there is none."""
    try:
        with path.open("rb") as file:
            file.seek(max(0, path.stat().st_size - TAIL_SIZE))
            *lines, _ = file.read().split(b"\n")
    except FileNotFoundError:
        return None
    return json.loads(lines[-1]) if lines else None


def grouped[T](records: Iterable[T], key: Callable[[T], str]) -> defaultdict[str, list[T]]:
    """Group the records by a key, and keep their order."""
    groups = defaultdict(list)
    for record in records:
        groups[key(record)].append(record)
    return groups
