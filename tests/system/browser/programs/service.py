"""Runs three service members in one process, each with a status page, plus a monitor page for all of them.

Prints their URLs as JSON, then logs each line of standard input until it closes. The monitor can stop members and
restart them from their storage files.
"""

import json
import logging
import sys
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

import trio

import failover
from failover.service import ServiceMachine, serve_http, serve_monitor

TOKEN = "a-token-for-tests"
NAMES = ("ann", "ben", "cleo")


class Services:
    """The service's members, identified by their index in `NAMES`."""

    def __init__(self, folder: Path, nursery: trio.Nursery) -> None:
        self._folder = folder
        self._nursery = nursery
        self._ticket: str | None = None
        self.urls: list[str] = []
        self.open_url = ""
        """A second URL of the first member, bound to all interfaces so that even reads require the token."""

    def start(self, number: int) -> None:
        """Restart a stopped member."""
        self._nursery.start_soon(self.run, number)

    async def run(self, number: int, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Run one member and its HTTP server until it is stopped."""
        opening = failover.open_member(
            ServiceMachine(),
            storage=self._folder / f"{NAMES[number]}.db",
            ticket=self._ticket,
            create=self._ticket is None,
            name=NAMES[number],
            bind="127.0.0.1",
            settings=failover.Settings.steady(),
        )
        async with opening as member, trio.open_nursery() as nursery:
            self._ticket = self._ticket or await member.invite(uses=8)
            port = int(self.urls[number].rpartition(":")[2]) if number < len(self.urls) else 0
            stop = nursery.cancel_scope.cancel
            url = await nursery.start(partial(serve_http, member, port=port, token=TOKEN, stop=stop))
            if port == 0:
                self.urls.append(url)
            if not self.open_url:
                self.open_url = await nursery.start(
                    partial(serve_http, member, bind="0.0.0.0", port=0, token=TOKEN)
                )
            task_status.started()


async def main(folder: Path) -> None:
    """Start the members and the monitor, and run until standard input closes."""
    async with trio.open_nursery() as nursery:
        services = Services(folder, nursery)
        for number in range(len(NAMES)):
            await nursery.start(services.run, number)
        monitor = await nursery.start(
            partial(serve_monitor, services.urls, port=0, token=TOKEN, start=services.start)
        )
        urls = dict(zip(NAMES, services.urls, strict=True)) | {"all": monitor, "open": services.open_url}
        print(json.dumps(urls), flush=True)
        while line := await trio.to_thread.run_sync(sys.stdin.readline):
            logging.getLogger("failover").log(*json.loads(line))
        nursery.cancel_scope.cancel()


if __name__ == "__main__":
    with TemporaryDirectory() as folder:
        trio.run(main, Path(folder))
