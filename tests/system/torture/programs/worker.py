"""The torture test's worker: a member process with its own clients, a drifting clock and record files."""

import json
import os
import random
import signal
import sys
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any

import trio

import failover
from failover.node.hosting import watchdog_runner
from failover.storage import sqlite_file
from tests.system.processes.programs import worker
from tests.system.processes.support import departures
from tests.system.torture.support import clients, planted
from tests.system.torture.support.clocks import RatedClock, true_ns
from tests.system.torture.support.records import Notes
from tests.system.torture.support.registers import Registers

CLIENTS = 3
LOOK_S = 0.004
NOTE_NS = 20_000_000
"""How often a host session is recorded. A kill can lose up to this much of the session's end."""
TROUBLE_S = 0.1
FORKED_CHILD_S = 2
BAD_NEWS = (failover.StateDiverged, failover.Stopped)


class Worker(worker.Worker):
    """A worker that writes its records to `NAME.history`, `.tenures`, `.news` and `.crashes`."""

    def __init__(self, options: dict[str, Any]) -> None:
        super().__init__(options)
        self.clock = RatedClock(options["rate"], options["offset_s"])
        self.surroundings = failover.Surroundings(clock=self.clock)
        # A member with a custom clock normally has no watchdog. This clock is real time at another rate.
        watchdog_runner.system_clock = self.clock
        self.machine: Registers = Registers()
        stem = Path(options["folder_"]) / options["name"]
        self.history, self.tenures, self.news, self.crashes = (
            Notes(stem.with_suffix(suffix)) for suffix in (".history", ".tenures", ".news", ".crashes")
        )
        self.resting = trio.Event()
        self.rested = trio.Event()
        self._playing = 0
        self._tenures = 0
        _feel_full_disks()
        planted.plant(options.get("planted"), self)

    async def live(self) -> None:
        """Run the clients and record storage errors."""
        assert self.member is not None
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self.note_trouble)
            for number in range(CLIENTS):
                client = self.new_client(f"c{number}")
                ways = clients.changes_of(self.member, client), clients.looks_of(self.member, client)
                nursery.start_soon(self.play, client, *ways)

    def new_client(self, name: str) -> clients.Client:
        """Return a client with its own RNG, seeded from the run's seed and the client's name."""
        full = f"{self.options['name']}.{name}"
        return clients.Client(full, self.history, random.Random(f"{self.options['seed']} {full}"))

    async def play(self, client: clients.Client, change: clients.Way, look: clients.Way) -> None:
        """Run a client until the test sends `rest`."""
        self._playing += 1
        try:
            await client.play(change, look, self.resting.is_set)
        finally:
            self._playing -= 1
            if not self._playing:
                self.rested.set()

    async def note_trouble(self) -> None:
        """Record every change in the member's storage error."""
        assert self.member is not None
        said = ""
        while True:
            now = self.member.status().storage_error or ""
            if now != said:
                self.news.add(kind="trouble", text=now, at=true_ns())
                said = now
            await trio.sleep(TROUBLE_S)

    def hear(self) -> None:
        """Record the events that must never occur, and the failovers that an exit notice caused."""
        for event in self.member.poll() if self.member is not None else ():
            if isinstance(event, BAD_NEWS):
                self.news.add(kind=type(event).__name__, text=repr(event), at=true_ns())
            elif isinstance(event, failover.HostChanged) and event.cause == "crashed":
                self.crashes.add(term=event.epoch.term)

    async def serve(self, host: failover.Host) -> None:
        """Propose every request, tagged with this host's term, and run a client that uses the host directly."""
        self._tenures += 1
        self.host = host
        threading.Thread(target=watch_tenure, args=(host, self.tenures), daemon=True).start()
        async with trio.open_nursery() as nursery:
            client = self.new_client(f"h{self._tenures}")
            nursery.start_soon(self.play, client, clients.commits_of(host), clients.lease_looks_of(host))
            with suppress(failover.NotHost):  # the server function is canceled a moment later
                async for request in host.requests():
                    asked = json.loads(request.body)
                    await request.propose(json.dumps(asked | {"term": host.epoch.term}).encode())
            await trio.sleep_forever()

    # --- commands ---

    async def do_remove(self, member: str) -> dict[str, Any]:
        """Remove a member from the cluster."""
        assert self.member is not None
        await self.member.remove(failover.MemberId(bytes.fromhex(member)))
        return {}

    async def do_fork(self) -> dict[str, Any]:
        """Fork and let the parent exit. The child records how long it still considers itself the host."""
        try:
            if os.fork() == 0 and self.host is not None:
                os.closerange(0, 3)  # the test waits for these pipes to close
                signal.alarm(FORKED_CHILD_S)  # the lease of a host without other voters never ends
                watch_tenure(self.host, self.tenures)
        finally:
            os._exit(0)

    async def do_exec(self) -> dict[str, Any]:
        """Replace this process's program with an idle one."""
        departures.exec_idle_program()

    async def do_close_descriptors(self) -> dict[str, Any]:
        """Close everything except the file in which `watch_tenure` keeps recording."""
        departures.close_descriptors_and_block(keep=self.tenures.fileno())

    async def do_probe(self, name: str) -> dict[str, Any]:
        """Retry a write until it is committed."""
        assert self.member is not None
        client = self.new_client(name)
        asked = {"op": "w", "key": "probe", "arg": f"{self.options['name']} {name}"}
        while not await client.ask(asked, "log", clients.changes_of(self.member, client)):
            pass  # each attempt already waits for its timeout
        return {}

    async def do_rest(self) -> dict[str, Any]:
        """Stop the clients, and wait until all of them have finished."""
        self.resting.set()
        await self.rested.wait()
        return {}

    async def do_dump(self) -> dict[str, Any]:
        """Read every register into the history, save the final state to a file, and return the file's path."""
        assert self.member is not None
        await self.member.read_barrier()
        reader = self.new_client("last")
        for key in sorted(self.machine.values):
            await reader.ask({"op": "r", "key": key}, "local", clients.looks_of(self.member, reader))
        state = self.machine
        path = Path(self.options["folder_"]) / f"{self.options['name']}.state"
        book = {
            "digest": state.digest().hex(),
            "values": state.values,
            "places": state.places,
            "again": state.again,
            "epochs_back": state.epochs_back,
        }
        path.write_text(json.dumps(book))
        return {"path": str(path)}


def _feel_full_disks() -> None:
    """Truncate the write-ahead log at each checkpoint. Otherwise it reuses its space and never hits a full
    disk.
    """
    last: Any = ("journal_size_limit", "0")
    sqlite_file._PRAGMAS = (*sqlite_file._PRAGMAS, last)  # type: ignore[assignment]


def watch_tenure(host: failover.Host, notes: Notes, wait: Callable[[float], None] = time.sleep) -> None:
    """Record the interval in which this member was definitely the host. Runs in a thread, so the loop cannot delay
    it.

    A timestamp counts only if `is_running()` was true both before and after it was taken. A host session never
    resumes once it has ended, so it was running at that timestamp, however long the process was suspended in
    between.
    """
    first = last = noted = 0
    term = host.epoch.term
    while host.is_running():
        moment = true_ns()
        if not host.is_running():  # check again at once: after a pause, the session may end at any moment
            break
        first, last = first or moment, moment
        if last - noted >= NOTE_NS:
            notes.add(term=term, since=first, until=last)
            noted = last
        wait(LOOK_S)
    if last > noted:
        notes.add(term=term, since=first, until=last)


if __name__ == "__main__":
    sys.exit(worker.main(Worker))
