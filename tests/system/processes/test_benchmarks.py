"""The benchmarks that reach into the library still run, because nothing else notices when its internals change."""

import json
import subprocess
import sys

import pytest

from tests.support.paths import ROOT


@pytest.mark.long
def test_the_benchmarks_of_single_components_report_results(tmp_path):
    names = ("core", "log-length", "net-cost", "full-machines", "objects")
    command = (sys.executable, "-m", "tests.tools.benchmarks", *names, "--quick", "--json", tmp_path / "rows.json")
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    assert "becoming leader" in json.dumps(json.loads((tmp_path / "rows.json").read_bytes()))
