"""A player's journal: a JSON Lines file of received replies, applied commands and member events.

Each record is flushed to the operating system before the program continues, so the journal survives a process
crash. The file is not synced to disk, because only the tests and the showcase read it.

Timestamps come from `time.perf_counter`, a clock that all processes on a computer share.
"""

import json
import threading
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, Self, TextIO

from demo_game.table.machine import DIGEST_EVERY, Applied, Observer, digest_of


class Journal(Observer):
    """Appends JSON records to a file, or discards them if no file is given."""

    def __init__(self, out: TextIO | None = None) -> None:
        self._out = out
        self._lock = threading.Lock()
        if out is not None and out.seekable():
            out.write("\n")  # start a new line, in case a killed process left the last line incomplete

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        if self._out is not None and self._out.seekable():
            self._out.close()

    def write(self, kind: str, **what: object) -> None:
        """Append a timestamped record and flush it. Any thread may call this."""
        if self._out is not None:
            with self._lock:
                self._out.write(json.dumps({"kind": kind, "time": time.perf_counter(), **what}) + "\n")
                self._out.flush()

    def applied(self, entry: Applied) -> None:
        """Record a log entry that this member applied."""
        if self._out is None:
            return
        context = entry.context
        self.write(
            "applied",
            index=context.index,
            term=context.epoch.term,
            sender=context.sender.hex() if context.sender else "",
            at=context.time,
            order=entry.command.hex(),
            reply=entry.reply.hex(),
            digest=digest_of(entry.after).hex() if context.index % DIGEST_EVERY == 0 else "",
        )


def read(path: Path) -> Iterator[dict[str, Any]]:
    """Yield the records in a journal file, skipping any line that a killed process left incomplete."""
    with path.open(encoding="utf-8", errors="replace") as lines:
        yield from parsed(lines)


def survives_crash(records: Sequence[Mapping[str, Any]]) -> bool:
    """Return whether a player's latest process last reported that the game would survive a crash."""
    latest = next((each for each in reversed(records) if each["kind"] in ("player", "protection")), None)
    return latest is not None and bool(latest.get("survives_crash"))


def parsed(lines: Iterable[str]) -> Iterator[dict[str, Any]]:
    """Parse journal lines and yield the valid records."""
    for line in lines:
        try:
            record = json.loads(line)
        except ValueError:
            continue
        if isinstance(record, dict) and "kind" in record:
            yield record
