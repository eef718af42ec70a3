"""A worker for `host_stability` that sends requests continuously, and periodically blocks its event loop."""

from __future__ import annotations

import json
import math
import sys
import time
from typing import Any

import trio

import failover
from tests.system.processes.programs.worker import Ledger, Worker
from tests.system.support.parentage import die_with_parent

ASK_S = 0.25
JSON_SIZE = 5_000_000


class BusyLedger(Ledger):
    """A `Ledger` whose `apply` or `digest` blocks when the game's next stall is due."""

    def __init__(self, game: BusyGame) -> None:
        super().__init__()
        self._game = game

    def apply(self, command: bytes, context: failover.Context) -> bytes:
        self._game.work("apply")
        return super().apply(command, context)

    def digest(self) -> bytes:
        self._game.work("digest")
        return super().digest()


class BusyGame(Worker):
    """A worker that stalls as its options specify: `where`, for `busy_s` seconds, every `every_s` seconds."""

    def __init__(self, options: dict[str, Any]) -> None:
        # By default a digest would be due only three times a minute.
        super().__init__(options | {"settings": "digest_every = 3"} if options["where"] == "digest" else options)
        self.machine = BusyLedger(self)
        self._where, self._every_s = options["where"], options["every_s"]
        self._busy_s = options["busy_s"]
        """Length of a stall in seconds. 0 means as long as it takes to encode a large state as JSON."""
        self._due = math.inf
        self._state = (
            [{"name": f"player {n}", "at": n} for n in range(JSON_SIZE // 36)] if self._busy_s == 0 else []
        )
        self.answered_s: list[float] = []
        self.worked = 0

    def work(self, where: str) -> None:
        """Block the thread if a stall is due and `where` is the configured place."""
        if where != self._where or time.monotonic() < self._due:
            return
        end = time.perf_counter() + self._busy_s
        while time.perf_counter() < end:
            sum(range(100))
        if self._state:
            json.dumps(self._state)  # a single C call that holds the GIL throughout
        self._due = time.monotonic() + self._every_s
        self.worked += 1

    async def serve(self, host: failover.Host) -> None:
        """Propose every request."""
        async for request in host.requests():
            self.work("serve")
            await request.propose()

    async def live(self) -> None:
        """Send requests and record their latency. Stalls configured for `task` happen here."""
        assert self.member is not None
        number = 0
        while True:
            await trio.sleep(ASK_S)
            self.work("task")
            began, number = time.monotonic(), number + 1
            await self.member.request(f"{self.options['name']} {number}".encode(), 30.0)
            self.answered_s.append(time.monotonic() - began)

    async def do_begin(self) -> dict[str, Any]:
        """Start stalling. This waits for the test's command so that even the first stall is observed."""
        self._due = time.monotonic() + self._every_s
        return {}

    async def do_measures(self) -> dict[str, Any]:
        """Stop stalling, and return the request latencies and the number of stalls."""
        self._due = math.inf
        return {"answered_s": self.answered_s, "worked": self.worked}


def main() -> None:
    die_with_parent()
    trio.run(BusyGame(json.loads(sys.argv[1])).run)


if __name__ == "__main__":
    main()
