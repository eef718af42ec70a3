"""The portable tests pass without /proc, which macOS lacks."""

import os
import re
import subprocess
import sys
import sysconfig

import pytest

from tests.support.paths import ROOT

HIDE_PROC = ("unshare", "--mount", "sh", "-c", 'mount -t tmpfs none /proc && exec "$@"', "sh")
FOLDERS = ("tests/unit", "tests/integration", "tests/system/portable")
USES_PROC = rb"/proc\b|psutil\.|import .*command_supervisor|file_system_name"


@pytest.mark.timeout(3600)
@pytest.mark.parametrize(
    ("folders", "pattern"),
    [
        pytest.param(FOLDERS, USES_PROC, id="likely"),
        *(pytest.param([folder], b"", id=folder, marks=pytest.mark.long) for folder in FOLDERS),
    ],
)
def test_the_portable_tests_pass_with_proc_hidden(require, monkeypatch, folders, pattern):
    require(sys.platform == "linux" and os.geteuid() == 0, "hiding /proc needs root on Linux")
    monkeypatch.setenv("CI", "false")  # as in the macOS job, a test may skip itself if a requirement is missing
    # A relocatable Python finds its libraries through $ORIGIN, which the loader reads from /proc.
    monkeypatch.setenv("LD_LIBRARY_PATH", sysconfig.get_config_var("LIBDIR"), prepend=os.pathsep)
    portable = sorted(path for folder in folders for path in (ROOT / folder).rglob("test_*.py"))
    files = [path for path in portable if re.search(pattern, path.read_bytes())]
    quick = ("-m", "not long", "--hypothesis-profile=quick", "-p", "no:cacheprovider")
    # mypy's Linux build needs /proc to count the processors.
    quick += ("--deselect", "tests/unit/api/test_typing.py::test_mypy_")
    subprocess.run([*HIDE_PROC, sys.executable, "-m", "pytest", *quick, *files], cwd=ROOT, check=True)
