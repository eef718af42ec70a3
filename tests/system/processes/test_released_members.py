"""The README programs of the releases without rooms share a cluster with the current library."""

import re
import subprocess
from contextlib import closing

import pytest

from tests.support.paths import ROOT
from tests.support.waiting import wait_for
from tests.system.processes.support.example_runner import Terminals


@pytest.fixture
def counters(tmp_path, release, released):
    """Copies of the release's counter, which counts faster and for longer here."""
    readme = subprocess.check_output(["git", "show", f"{release}:README.md"], cwd=ROOT, encoding="utf-8")
    program = re.search(r"```python\n(.*?)```", readme, re.DOTALL)[1]
    program = program.replace("range(100)", "range(100_000)").replace("sleep(1)", "sleep(0.2)")
    script = tmp_path / "counter.py"
    script.write_text(program, encoding="utf-8")
    with closing(Terminals(script)) as counters:
        yield counters


@pytest.mark.parametrize("release", ["70a6de9", "9031b0a"])
def test_a_mixed_cluster_keeps_counting_when_its_creator_is_killed_and_upgraded(tmp_path, counters, start_old):
    def next_total(number):
        return int(counters.expect(number, r"^\d+$")[0])

    start_old(counters, str(tmp_path / "a.db"))
    ticket = counters.expect(0, r"^failover1-\S+")[0]
    counters.start(str(tmp_path / "b.db"), ticket)
    start_old(counters, str(tmp_path / "c.db"), ticket)
    before = max(map(next_total, range(3)))

    counters.kill(counters.running[0].pid)
    counters.start(str(tmp_path / "a.db"))
    resumed = next_total(3)
    assert resumed > before
    wait_for(lambda: next_total(1) > resumed, "the current member to continue")
    wait_for(lambda: next_total(2) > resumed, "the released member to continue")
    totals = [line for each in counters.running.values() for line in each.lines if line.isdecimal()]
    assert len(totals) == len(set(totals)), "a total was printed twice"
