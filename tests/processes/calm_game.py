"""One member whose game keeps its loop busy now and then, and which asks the host for something all the time."""

from __future__ import annotations

import json
import math
import sys
import time
from typing import Any

import trio

import failover
from tests.benchmarks.parentage import die_with_parent
from tests.processes.worker import Ledger, Worker

ASK_S = 0.25
JSON_SIZE = 5_000_000


class BusyLedger(Ledger):
    """Takes its time in one of its methods."""

    def __init__(self, game: BusyGame) -> None:
        super().__init__()
        self._game = game

    def apply(self, command: bytes, context: failover.Context) -> bytes:
        """Some commands take longer."""
        self._game.work("apply")
        return super().apply(command, context)

    def digest(self) -> bytes:
        """So do some digests."""
        self._game.work("digest")
        return super().digest()


class BusyGame(Worker):
    """Where it is busy, for how long, and how often, is among its options."""

    def __init__(self, options: dict[str, Any]) -> None:
        # By default a digest would be due only three times a minute.
        super().__init__(options | {"settings": "digest_every = 3"} if options["where"] == "digest" else options)
        self.machine = BusyLedger(self)
        self._where, self._every_s = options["where"], options["every_s"]
        self._busy_s = options["busy_s"]
        """0 = for as long as it takes to write a large state as JSON."""
        self._due = math.inf
        self._state = (
            [{"name": f"player {n}", "at": n} for n in range(JSON_SIZE // 36)] if self._busy_s == 0 else []
        )
        self.answered_s: list[float] = []
        self.worked = 0

    def work(self, where: str) -> None:
        """Keep the thread busy if it is time to, and this is the place."""
        if where != self._where or time.monotonic() < self._due:
            return
        end = time.perf_counter() + self._busy_s
        while time.perf_counter() < end:
            sum(range(100))
        if self._state:
            json.dumps(self._state)  # in one piece: nobody else has Python's lock meanwhile
        self._due = time.monotonic() + self._every_s
        self.worked += 1

    async def serve(self, host: failover.Host) -> None:
        """Propose every request."""
        async for request in host.requests():
            self.work("serve")
            await request.propose()

    async def live(self) -> None:
        """Ask, and measure; beside it, maybe, work."""
        assert self.member is not None
        number = 0
        while True:
            await trio.sleep(ASK_S)
            self.work("task")
            began, number = time.monotonic(), number + 1
            await self.member.request(f"{self.options['name']} {number}".encode(), 30.0)
            self.answered_s.append(time.monotonic() - began)

    async def do_begin(self) -> dict[str, Any]:
        """Be busy from now on: the very first time is watched, too."""
        self._due = time.monotonic() + self._every_s
        return {}

    async def do_measures(self) -> dict[str, Any]:
        """How long answers took, and how often the game was busy; it is not any more."""
        self._due = math.inf
        return {"answered_s": self.answered_s, "worked": self.worked}


def main() -> None:
    """Run it."""
    die_with_parent()
    trio.run(BusyGame(json.loads(sys.argv[1])).run)


if __name__ == "__main__":
    main()
