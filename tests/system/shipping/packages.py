"""Builds the engine packages that the tests in this folder use."""

import shutil
import subprocess

from tests.support.paths import ROOT
from tests.system.processes.support.sidecars import FAILOVER

DIST = ROOT / "build" / "engine-packages"


def build(*, is_release: bool) -> None:
    """Run `failover pack engines`, and check that it prints no warning."""
    shutil.rmtree(DIST, ignore_errors=True)
    command = [*FAILOVER, "pack", "engines", "--output", DIST]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    warnings = done.stderr
    if not is_release:
        # Any release of a dependency can add a crate. That must block our release, but not CI.
        warnings = warnings.replace("Warning: found no license for Rust crates", "")
    assert done.returncode == 0 and "Warning" not in warnings, done.stderr
