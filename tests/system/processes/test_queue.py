"""A replicated queue in real processes on SQLite completes every job while consumers and hosts are killed."""

import sys
from collections import Counter
from contextlib import ExitStack
from pathlib import Path

import failover
from failover.machines import start_queue
from tests.support.paths import ROOT
from tests.support.waiting import DEADLINE_S, wait_for
from tests.system.support.program import Program

JOBS_EACH = 40
"""Jobs enqueued before each kill, so that work is still pending when the kill happens."""
JOBS = 3 * JOBS_EACH


class Takers(ExitStack):
    """Consumer processes and their journals."""

    def __init__(self, folder: Path) -> None:
        super().__init__()
        self.folder = folder
        self.running: dict[str, Program] = {}

    def start(self, name: str, ticket: str) -> list[str]:
        """Start a consumer, wait until it is ready, and return the lines that it has printed."""
        command = [sys.executable, "-W", "error", "-m", "tests.system.processes.programs.queue_worker"]
        files = [str(self.folder / f"{name}.db"), str(self.folder / f"{name}.journal")]
        program = self.running[name] = self.enter_context(Program(*command, *files, ticket, cwd=ROOT, stderr=None))
        program.next_line("^ready$")
        return program.lines

    def notes(self, what: str) -> Counter[str]:
        """Count the journal lines of the given kind for each job."""
        lines = [line for path in self.folder.glob("*.journal") for line in path.read_text().splitlines()]
        return Counter(line.removeprefix(f"{what} ") for line in lines if line.startswith(f"{what} "))


def test_every_job_is_completed_while_consumers_and_hosts_are_killed(tmp_path):
    with Takers(tmp_path) as takers:
        ticket, *_ = takers.start("ann", "found")
        takers.start("bob", ticket)
        with start_queue(storage=tmp_path / "boss.db", ticket=ticket, bind="127.0.0.1") as boss:
            wait_for(lambda: all(m.kind == "voter" for m in boss.member.status().result(DEADLINE_S).members))
            puts = []
            for name in ("ann", "bob", "ann"):
                puts.extend([boss.put("jobs", len(puts) + number, timeout=60) for number in range(JOBS_EACH)])
                wait_for(lambda: len(takers.notes("done")) >= len(puts) - 30, "some of these jobs")
                takers.running[name].kill()
                takers.start(name, "again")
            numbers = [put.result(60) for put in puts]
            wait_for(lambda: boss.view.ready_count + boss.view.held_count == 0)
            # A consumer may be killed after its acknowledgment and before it writes that down.
            wait_for(lambda: len(takers.notes("done")) >= JOBS - 3, "the last journal lines")
            hosts = {e.host for e in boss.member.poll() if isinstance(e, failover.HostChanged)}
    assert len(set(numbers)) == JOBS, "two jobs have the same number"
    assert len(hosts) > 1, "no host migration happened"
    got, done = takers.notes("got"), takers.notes("done")
    assert set(got) == {str(number) for number in range(JOBS)}
    assert set(done.values()) == {1}, "a job was completed twice"
    # A job whose consumer was killed between `got` and `done` is delivered again, as is one that timed out.
    assert sum(got.values()) - JOBS <= 3 + takers.notes("not held").total()
