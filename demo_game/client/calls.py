"""Tracks calls to the member's thread, and passes their results to the front end's thread."""

import time
from collections.abc import Callable
from concurrent.futures import Future
from dataclasses import dataclass, field
from typing import Any

import failover
from demo_game.table.commands import Command


@dataclass(frozen=True, slots=True)
class Call:
    """A call that is awaiting its result. If the host fails, the result comes from the next host."""

    future: Future[Any]
    on_result: Callable[[Any], None]
    on_error: Callable[[Exception], None]
    command: Command | None = None
    """The player's command, if the call sends one and the player should see that it is pending."""
    started_at: float = field(default_factory=time.monotonic)


class Calls:
    """The calls that are in flight, oldest first."""

    def __init__(self, wake: Callable[[], None]) -> None:
        self._wake = wake
        self._calls: list[Call] = []

    def __len__(self) -> int:
        return len(self._calls)

    @property
    def oldest_command(self) -> Call | None:
        """The oldest call that sends one of the player's commands."""
        return next((call for call in self._calls if call.command is not None), None)

    def add(self, call: Call) -> None:
        """Track a call, and wake the front end when it has finished."""
        self._calls.append(call)
        call.future.add_done_callback(lambda _: self._wake())

    def finish(self) -> bool:
        """Run the callbacks of the calls that have finished, and return True if there were any."""
        finished = [call for call in self._calls if call.future.done()]
        for call in finished:
            self._calls.remove(call)
            try:
                result = call.future.result()
            except (failover.FailoverError, ValueError) as error:  # a malformed reply raises ValueError
                call.on_error(error)
            else:
                call.on_result(result)
        return bool(finished)
