"""Measures the time from starting a Python process until it has an open member."""

from __future__ import annotations

import os
import statistics
import subprocess
import sys
import time

from tests.support.waiting import DEADLINE_S
from tests.system.support.children import ChildFailed
from tests.tools.benchmarks.bench import Bench
from tests.tools.benchmarks.report import Row, at_most

MEMBER = """
import sys, time, trio, failover

class Machine:
    def apply(self, command, context): return b""
    def view(self): return None
    def snapshot(self): return iter(())
    def restore(self, chunks): pass
    def digest(self): return b""

async def main():
    async with failover.open_member(Machine(), storage=sys.argv[1] or None, found=True):
        print(time.monotonic())

trio.run(main)
"""
FLOOR = """
import time, trio, cbor2
from cryptography.hazmat.primitives.asymmetric import x25519
from cryptography.hazmat.primitives.ciphers import aead

async def main():
    x25519.X25519PrivateKey.generate()
    print(time.monotonic())

trio.run(main)
"""
"""Loads only the dependencies that every member needs. The first key makes `cryptography` load its backend."""


def startups(bench: Bench) -> list[Row]:
    """Create a cluster in a fresh process, with the default settings and cached bytecode."""
    bench.say("process start to an open member")
    floor = bench.once("startup", lambda: _median_ms(bench, FLOOR, "memory"))
    return [
        Row(
            name=f"process start to an open member, {storage}",
            value=_median_ms(bench, MEMBER, storage),
            unit="ms",
            floor=floor,
            relative_goals={"baseline": at_most(0.6)},
        )
        for storage in ("memory", "SQLite")
    ]


def _median_ms(bench: Bench, script: str, storage: str) -> float:
    _run(bench, script, storage)  # writes the bytecode and warms the file cache
    return statistics.median(_run(bench, script, storage) for _ in range(bench.sizes.startups)) * 1e3


def _run(bench: Bench, script: str, storage: str) -> float:
    """Return the seconds from spawning the script until the time that it prints."""
    env = os.environ | {"PYTHONDONTWRITEBYTECODE": ""}
    with bench.storages(storage) as folder:
        command = [sys.executable, "-c", script, str(folder / "member.db") if folder else ""]
        began = time.monotonic()
        child = subprocess.run(
            command, cwd=bench.root, env=env, capture_output=True, text=True, timeout=DEADLINE_S, check=False
        )
    if child.returncode:
        raise ChildFailed(f"the startup script exited with status {child.returncode}: {child.stderr}")
    return float(child.stdout) - began
