"""Measures how long the packed sidecar takes to start, compared with a single-file PyInstaller build."""

from __future__ import annotations

import os
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from failover.cli.pack import program
from tests.tools.benchmarks.bench import Bench
from tests.tools.benchmarks.report import Row, at_most

SINGLE_FILE_SCRIPT = "import failover.cli.sidecar\nfrom failover.cli.main import main\nmain()\n"
SINGLE_FILE_OPTIONS = ("--onefile", "--name", "single", "--collect-data", "failover", "single.py")


def starts(bench: Bench) -> list[Row]:
    """Build both programs, and start them in alternation until they print their port."""
    bench.say("building the sidecar twice")
    with tempfile.TemporaryDirectory() as temporary:
        folder = Path(temporary)
        program.build(program.SIDECAR, folder / "packed")
        (folder / "single.py").write_text(SINGLE_FILE_SCRIPT, encoding="ascii")
        pyinstaller = (sys.executable, "-m", "PyInstaller", "--paths", str(bench.root), *SINGLE_FILE_OPTIONS)
        subprocess.run(pyinstaller, cwd=folder, capture_output=True, check=True)
        programs = (folder / "packed" / "failover", folder / "dist" / "single")
        _, *rounds = [[_start_ms(each, folder) for each in programs] for _ in range(2 * bench.sizes.startups + 1)]
        size = sum(path.lstat().st_size for path in (folder / "packed").rglob("*"))
    packed, single = map(statistics.median, zip(*rounds, strict=True))
    return [
        Row(
            name="packed sidecar: start to its first line",
            value=packed,
            unit="ms",
            peers={"single file": single},
            relative_goals={"single file": at_most(0.5)},
        ),
        Row(name="packed sidecar: size", value=size / 1e6, unit="MB"),
    ]


def _start_ms(executable: Path, folder: Path) -> float:
    environment, pipe = os.environ | {"TMPDIR": str(folder)}, subprocess.PIPE
    began = time.monotonic()
    command = (executable, "sidecar", "--log-level=warning")
    with subprocess.Popen(command, env=environment, stdin=pipe, stdout=pipe) as sidecar:
        assert b'"port"' in sidecar.stdout.readline()
        elapsed = time.monotonic() - began
        sidecar.terminate()
    return elapsed * 1e3
