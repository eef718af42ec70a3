"""Logs each problem of a game loop once, instead of sixty times a second."""

from __future__ import annotations

import traceback
from collections.abc import Callable

from failover.rooms.rules.calls import OnBug
from failover.rooms.rules.schema import Schema


class LoopLog:
    """Remembers what one period as host has logged."""

    def __init__(self, schema: Schema, on_bug: OnBug, warn: Callable[[str], None]) -> None:
        self._schema = schema
        self._on_bug = on_bug
        self._warn = warn
        self._ticks = {schema.qualified(name) for name in schema.tick_rates}
        self._bugs: set[object] = set()
        self._slow: set[str] = set()
        self._throttled_s = 0.0
        self._explain_throttling: Callable[[], str] = str

    def on_throttled(self, seconds: float, explain: Callable[[], str]) -> None:
        """Record a wait for commits. `explain` returns its cause and the remedy."""
        self._throttled_s += seconds
        self._explain_throttling = explain

    def on_bug(self, name: str, error: BaseException) -> None:
        """Report an exception, unless a tick has already raised the same type on the same line."""
        if name in self._ticks:
            lines = [(frame.f_code, line) for frame, line in traceback.walk_tb(error.__traceback__)]
            bug = name, type(error), *lines[-1:]
            if bug in self._bugs:
                return
            self._bugs.add(bug)
        self._on_bug(name, error)

    def on_behind(self, name: str) -> None:
        """Warn that a tick, or a timer that restarts itself, has not run as often as it should."""
        if name not in self._slow:
            self._slow.add(name)
            cause = "if the game stays slow, lower the rate, speed up the method, or change less of the state"
            if self._throttled_s:
                cause = self._explain_throttling()
            self._warn(
                f"the host fell behind and skipped some calls of {self._schema.qualified(name)}; {cause} "
                "(not logged again until the next host migration)"
            )
