"""Runs each target under atheris in its own process, forked from a parent that has imported all modules.

The parsers and the stateful protocol code are instrumented, so that libFuzzer keeps and mutates inputs that reach
new branches. libFuzzer terminates its process when its time is up or an input fails.
"""

import hashlib
import logging
import os
import re
import signal
import sys
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NoReturn

INSTRUMENTED = ["failover", "tests"]
"""atheris can select only top-level packages."""
INPUT_S_MAX = 100
"""An input that takes longer than this counts as a failure. A three-member simulation takes 3 s, or ten times as
long on a heavily loaded computer.
"""
MEMORY_MB_MAX = 1_500
GRACE_S = 60
"""A fuzzer process that overruns its time by this much is considered hung."""


@dataclass(frozen=True)
class Result:
    """The result of fuzzing one target."""

    name: str
    runs: int
    is_good: bool


def load() -> dict[str, Any]:
    """Import all targets with instrumentation, and return them by name. They must not have been imported yet."""
    import atheris  # imported lazily, because some platforms have no wheels

    assert "failover.net" not in sys.modules, "failover.net is already imported, so it cannot be instrumented"
    sys.stderr.flush()
    shown = os.dup(2)
    with open(os.devnull, "wb") as nothing:  # atheris prints a line for every module
        os.dup2(nothing.fileno(), 2)
        try:
            with atheris.instrument_imports(include=INSTRUMENTED):
                from tests.simulation.fuzz.targets.table import PLANTED, TARGETS
        finally:
            os.dup2(shown, 2)
            os.close(shown)
    return TARGETS | PLANTED


def fuzz(name: str, target: Any, seconds: float, corpus: Path, found: Path) -> Result:
    """Fuzz one target for `seconds`, and print a replay command for each failing input."""
    folder = corpus / name
    plant(target, folder)
    found.mkdir(parents=True, exist_ok=True)
    before, said_in = set(found.iterdir()), folder.with_suffix(".said")
    process = os.fork()
    if process == 0:
        _become_fuzzer(name, target, seconds, folder, found, said_in)
    is_good = _wait_for(process, seconds + GRACE_S) == 0
    said = said_in.read_text(encoding="utf-8", errors="replace")
    counted = re.search(r"number_of_executed_units: (\d+)", said)
    runs = int(counted[1]) if counted else 0
    print(f"{'good' if is_good else 'BAD ':4} {name:14} {runs:>9,} inputs", flush=True)
    if not is_good:
        print(said[-4_000:])
    for path in sorted(set(found.iterdir()) - before):
        print(f"replay: python -m tests.simulation.fuzz --replay {path}", flush=True)
    return Result(name, runs, is_good)


def plant(target: Any, folder: Path) -> None:
    """Write the target's seed inputs into the corpus directory."""
    folder.mkdir(parents=True, exist_ok=True)
    for seed in target.seeds():
        (folder / hashlib.sha1(seed, usedforsecurity=False).hexdigest()).write_bytes(seed)


def _become_fuzzer(name: str, target: Any, seconds: float, corpus: Path, found: Path, said_in: Path) -> NoReturn:
    """Run libFuzzer in the forked child, with its output redirected to `said_in`. Exits by raising SystemExit."""
    with open(said_in, "wb") as said:
        os.dup2(said.fileno(), 1)
        os.dup2(said.fileno(), 2)
    import atheris

    logging.disable(logging.CRITICAL)
    options = [
        f"-max_total_time={max(1, round(seconds))}", f"-max_len={target.size_max}", "-len_control=20",
        f"-timeout={INPUT_S_MAX}", f"-rss_limit_mb={MEMORY_MB_MAX}", f"-artifact_prefix={found}/{name}-",
        "-verbosity=0", "-print_final_stats=1", str(corpus),
    ]  # fmt: skip
    atheris.Setup(["tests.simulation.fuzz", *options], target.run)
    atheris.Fuzz()
    sys.exit(0)  # not `os._exit`, because libFuzzer saves its findings during shutdown


def _wait_for(process: int, seconds: float) -> int:
    """Return the child's exit status, or kill it and return -1 if it is still running after `seconds`."""
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        done, status = os.waitpid(process, os.WNOHANG)
        if done:
            return os.waitstatus_to_exitcode(status)
        time.sleep(0.05)
    os.kill(process, signal.SIGKILL)
    os.waitpid(process, 0)
    return -1
