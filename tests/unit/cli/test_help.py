"""`python -m failover` introduces its commands, even without the optional dependencies."""

import re
import subprocess
import sys

import click
import pytest

from failover.cli.main import main
from tests.support.paths import ROOT
from tests.support.waiting import DEADLINE_S

pytestmark = pytest.mark.slow

WITHOUT_EXTRAS = """
import runpy, sys
sys.modules.update(prometheus_client=None, wsproto=None, PyInstaller=None)
runpy.run_module("failover", run_name="__main__")
"""


def run(*arguments: str) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-c", WITHOUT_EXTRAS, *arguments]
    return subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=DEADLINE_S, check=False)


def test_every_command_is_described_and_games_come_first():
    usage = run("--help").stdout
    assert re.findall(r"^(\w+):$", usage, re.MULTILINE)[:2] == ["Options", "Games"]
    assert re.findall(r"^  (\w\S+)  +\w", usage, re.MULTILINE) == main.list_commands(click.Context(main))
    assert "Requires" not in usage
    assert "..." not in usage.partition("Games:")[2]


def test_a_command_that_needs_an_extra_explains_how_to_install_it():
    result = run("sidecar", "--port", "0")
    assert result.returncode == 1
    assert "pip install 'PATH/TO/failover[service]'" in result.stderr
