"""`failover pack` runs the server as far as `attach`. A shell script stands in for PyInstaller's executable."""

import json
import shlex
import sys

import psutil
import pytest
from click.testing import CliRunner

from failover.cli.main import main
from failover.cli.pack import program, server_check
from tests.support.waiting import wait_for

pytestmark = pytest.mark.skipif(sys.platform == "win32", reason="the executable is a shell script")

RUN_SCRIPT = (
    "import sys; del sys.argv[0]; sys.path.append(sys.argv[0]);"
    "from failover.hosting.server.packed import run_script; run_script()"
)
ATTACH = "import failover.hosting\nfailover.hosting.attach()\nraise SystemExit('it has become the host')"
FIND_FILE = """
from pathlib import Path

next(folder for folder in Path(".secret").resolve().parents if (folder / ".secret").exists())
"""
RECORD = """
import json, os, subprocess, sys

child = subprocess.Popen([sys.executable, "-c", "import time; time.sleep(600)"])
open("litter.log", "w").close()
with open(os.environ["RECORD"], "w") as file:
    json.dump({"arguments": sys.argv[1:], "pids": [os.getpid(), child.pid]}, file)
"""


@pytest.fixture
def pack(tmp_path, monkeypatch):
    def build(recipe, folder):
        folder.mkdir(parents=True)
        (folder / "failover_server_server.py").write_text((tmp_path / "server.py").read_text())
        executable = folder / "play"
        executable.write_text(f'#!/bin/sh\nexec {shlex.join([sys.executable, "-c", RUN_SCRIPT])} "${{0%/*}}" "$@"')
        executable.chmod(0o755)
        return []

    def run(source, *options, server='"server.py"'):
        (tmp_path / "server.py").write_text(source)
        (tmp_path / "play.py").write_text(f'start_screen("id", server={server})')
        result = CliRunner().invoke(main, ["pack", "game", "play.py", *options], catch_exceptions=False)
        assert any(tmp_path.glob("dist/*.tar.gz")) == (result.exit_code == 0)
        return result

    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("RECORD", str(tmp_path / "record.json"))
    monkeypatch.setenv("FAILOVER_ROOMS", str(tmp_path / "rooms"))
    monkeypatch.setattr("failover.cli.pack.find_spec", lambda name: name)
    monkeypatch.setattr(program, "build", build)
    return run


def is_running(pid):
    try:
        return psutil.Process(pid).status() != psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return False


def test_the_server_gets_its_literal_arguments_and_leaves_nothing_behind(pack, tmp_path):
    result = pack(RECORD + ATTACH, server='["server.py", "--size", "10"]')
    assert result.exit_code == 0 and "Warning" not in result.output
    record = json.loads((tmp_path / "record.json").read_bytes())
    assert record["arguments"] == ["--size", "10"]
    wait_for(lambda: not any(map(is_running, record["pids"])), "the server and its child to end")
    assert not any(tmp_path.rglob("litter.log"))
    assert not (tmp_path / "rooms").exists()


@pytest.mark.parametrize(
    ("source", "problem"),
    [
        ("import missing", "crashed with ModuleNotFoundError"),
        (FIND_FILE, "crashed with StopIteration"),
        ("raise SystemExit", "exited with status 0 before it called attach()"),
    ],
    ids=["module", "file of the author", "exit"],
)
def test_a_server_that_fails_above_attach_fails_the_build(pack, tmp_path, source, problem):
    (tmp_path / ".secret").touch()
    result = pack(f"{source}\n{ATTACH}")
    assert result.exit_code == 1
    assert f"in the packed game, server.py {problem}" in result.output
    assert "--skip-server-check" in result.output


def test_a_server_that_never_calls_attach_fails_the_build(pack, monkeypatch):
    monkeypatch.setattr(server_check, "TIMEOUT_S", 1)
    result = pack("import time; time.sleep(600)")
    assert result.exit_code == 1 and "server.py did not call attach() within 1 seconds" in result.output


@pytest.mark.parametrize(
    ("server", "options"), [('["server.py", str(size)]', []), ("choose()", ["--server", "server.py"])]
)
def test_a_failure_is_only_a_warning_if_the_arguments_are_unknown(pack, server, options):
    result = pack(f"import sys; size = sys.argv[1]\n{ATTACH}", *options, server=server)
    assert result.exit_code == 0
    assert "Warning: in the packed game, server.py crashed with IndexError" in result.output


def test_the_author_can_skip_the_check(pack, tmp_path):
    assert pack(RECORD, "--skip-server-check").exit_code == 0
    assert not (tmp_path / "record.json").exists()
