"""Runs `failover witness` as a subprocess and collects its output."""

import sys
from pathlib import Path

from tests.support.paths import ROOT
from tests.system.support.program import Program

COMMAND = [sys.executable, "-c", "from failover.cli.main import main; main()", "witness"]


def start_witness(folder: Path, *tickets: str) -> Program:
    """Tickets are secrets, so they are piped in."""
    witness = Program(*COMMAND, "--folder", folder, "--bind", "127.0.0.1", "--tickets-from", "-", cwd=ROOT)
    for ticket in tickets:
        witness.type(ticket)
    witness.stdin.close()
    return witness
