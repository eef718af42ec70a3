"""Records what a released library makes of random room commands. `test_transcripts.py` replays the result.

python -m tests.tools.room_transcripts COMMIT > tests/unit/api/data/transcripts-COMMIT.jsonl
"""

import subprocess
import sys
import tempfile
from pathlib import Path

import click

from tests.tools.benchmarks.comparison import extract


@click.command()
@click.argument("revision")
@click.option("--seeds", default=6, help="The number of transcripts.")
def main(revision, seeds):
    """Print transcripts from the library of REVISION."""
    with tempfile.TemporaryDirectory() as folder:
        command = [sys.executable, "-m", "tests.tools.room_transcripts.recorder", str(seeds)]
        subprocess.run(command, cwd=extract(revision, Path(folder)), check=True)


if __name__ == "__main__":
    main()
