"""A mistake in the arguments for a server script gets one line that names it, before anything starts."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from failover import UsageError
from failover.hosting import share_hosting
from failover.hosting.children import command
from failover.hosting.server.messages import VARIABLE


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"server": "nowhere.py"}, r"cannot find the server's script: there is no .*nowhere\.py"),
        ({"server": "nowhere"}, "is not an importable module"),
        ({"server": json}, "server must name a script or a module"),
        ({"server": []}, r"or be a list of strings, .* got \[\]"),
        ({"server": ["", "-v"]}, "server must name a script or a module"),
        ({"server": ["json", "--size", 10]}, r"or be a list of strings, .* got \['json', '--size', 10\]"),
        ({"server": ["json", "a\0b"]}, "cannot contain a NUL character"),
        ({"server": ["json --size 10"]}, "must list each argument separately"),
        ({"server": "json", "state_types": [json]}, r"pass state_types and migrate to attach\(\)"),
        ({"server": "json", "migrate": print}, r"pass state_types and migrate to attach\(\)"),
        ({"origins": ["https://example.org"]}, "origins applies only together with server"),
    ],
)
def test_a_faulty_argument_is_explained(options, message):
    with pytest.raises(UsageError, match=message):
        share_hosting("org.example.script", **options)


def test_a_client_that_is_run_as_the_server_starts_no_further_process(monkeypatch):
    monkeypatch.setenv(VARIABLE, "1 00 1")
    with pytest.raises(UsageError, match=r"must call attach\(\)"):
        share_hosting("org.example.script", server="json")


@pytest.mark.parametrize(
    ("server", "message"),
    [
        ("mine.py --size 10", r'as in \["server.py", "--size", "10"\]'),
        ("mine.main", "not an importable"),
        ("mines.no", "importable"),
    ],
)
def test_looking_for_a_script_never_runs_it(tmp_path, monkeypatch, server, message):
    (tmp_path / "mines").mkdir()
    for name in ("mine.py", "mines/__init__.py"):
        (tmp_path / name).write_text("raise SystemExit('it has run')")
    monkeypatch.syspath_prepend(tmp_path)
    with pytest.raises(UsageError, match=message):
        share_hosting("org.example.script", server=server)


@pytest.mark.parametrize("kind", [list, tuple])
@pytest.mark.parametrize("script", ["mine.py", Path("mine.py"), "mine"], ids=repr)
def test_a_script_gets_its_arguments_and_keeps_its_digest(tmp_path, monkeypatch, script, kind):
    (tmp_path / "mine.py").write_text("import json, sys; print(json.dumps(sys.argv[1:]))")
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(tmp_path)
    found = command.find_command(kind([script, "-m", "two words", "", Path("map.py")]))
    assert json.loads(subprocess.check_output(found.arguments)) == ["-m", "two words", "", "map.py"]
    assert found.read_digest() == command.find_command(script).read_digest() != b""


def test_a_packed_script_keeps_its_digest_whatever_its_arguments(monkeypatch):
    monkeypatch.setattr(command, "is_packed", lambda: True)
    monkeypatch.setattr(command, "packed_executable", lambda: sys.executable)
    monkeypatch.setattr(command, "packed_digest", str.encode)
    found = command.find_command(["json", "--size", "10"])
    assert found.arguments[2:] == ("json", "--size", "10")
    assert found.read_digest() == b"json"
