"""The pytest plugins in tests/support reject skips, warnings and misplaced tests, and resume a run."""

import os
import re
import shutil
import subprocess
import sys

import pytest

from tests.support.paths import ROOT

pytestmark = pytest.mark.slow

SKIPS_AND_WARNINGS = """
import threading, warnings, pytest

def test_skip(require):
    require(False, "needs a tool")

@pytest.mark.skipif(True, reason="needs a tool")
def test_skipif(): ...

@pytest.mark.only_on("plan9", reason="needs another system")
def test_other_platform():
    assert False

@pytest.mark.only_on("linux", reason="needs Linux")
def test_skip_on_own_platform():
    pytest.skip("needs a tool")

def test_warning():
    warnings.warn("this will be removed", DeprecationWarning)

def test_thread():
    thread = threading.Thread(target=lambda: 1 / 0)
    thread.start()
    thread.join()
"""
MEMBERS = """
import trio
from tests.support.world import Air, World, in_virtual_time

async def open_member():
    async with trio.open_nursery() as nursery:
        player = await World(nursery, Air()).open(create=True)
        await player.close()

def test_real_FOLDER():
    trio.run(open_member)

def test_virtual_FOLDER():
    in_virtual_time(open_member)
"""
BROKEN_AT_FIRST = """
import os, pytest

@pytest.fixture
def cleanup():
    yield
    assert "BROKEN" not in os.environ

def test_passes(): ...

@pytest.mark.xdist_group("group")
def test_in_a_group(): ...

def test_fails():
    assert "BROKEN" not in os.environ

def test_teardown(cleanup): ...

def test_interrupted():
    if "BROKEN" in os.environ:
        raise KeyboardInterrupt
"""


def failures(root, files, *, ci):
    """Run test files with this project's configuration, and return the names of what fails."""
    shutil.copy(ROOT / "pyproject.toml", root)
    shutil.copy(ROOT / "tests" / "conftest.py", root)
    for name, source in files.items():
        path = root / "tests" / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(source, encoding="utf-8")
    command = [sys.executable, "-m", "pytest", "-rfE", "--continue-on-collection-errors"]
    environment = os.environ | {"CI": ci, "PYTHONPATH": str(ROOT)}
    done = subprocess.run(command, cwd=root, env=environment, capture_output=True, text=True, check=False)
    return set(re.findall(r"^(?:FAILED|ERROR) \S*test_(\w+)", done.stdout, re.M))


@pytest.mark.only_on("linux", reason="other systems may skip tests even in CI")
@pytest.mark.parametrize(
    ("ci", "expected"),
    [("false", {"thread"}), ("true", {"thread", "warning", "skip", "skipif", "skip_on_own_platform", "module"})],
)
def test_skips_and_warnings_fail_only_in_ci(tmp_path, ci, expected):
    files = {"test_it.py": SKIPS_AND_WARNINGS, "test_module.py": "import pytest; pytest.importorskip('absent')"}
    assert failures(tmp_path, files, ci=ci) == expected


def test_a_test_that_needs_more_than_its_folder_allows_fails(tmp_path):
    files = {f"{name}/test_it.py": MEMBERS.replace("FOLDER", name) for name in ("unit", "integration", "system")}
    assert failures(tmp_path, files, ci="false") == {"real_unit", "virtual_unit", "real_integration"}


def test_a_resumed_run_repeats_only_the_tests_that_have_not_passed(tmp_path):
    (tmp_path / "test_it.py").write_text(BROKEN_AT_FIRST, encoding="utf-8")
    options = ["-p", "xdist", "-p", "tests.support.progress", "--progress=passed", "-n1", "--dist=loadgroup", "-v"]

    def run(**variables):
        environment = os.environ | {"PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", **variables}
        command = [sys.executable, "-m", "pytest", *options]
        done = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True, check=False)
        return done.returncode, set(re.findall(r"::test_(\w+)", done.stdout))

    assert run(BROKEN="1") == (2, {"passes", "in_a_group", "fails", "teardown", "interrupted"})
    assert run() == (0, {"fails", "teardown", "interrupted"})
    assert run() == (0, set())
