"""A mistake in the arguments for a server script gets one line that names it, before anything starts."""

import json

import pytest

from failover import UsageError
from failover.hosting import share_hosting
from failover.hosting.server.messages import VARIABLE


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"server": "nowhere.py"}, r"cannot find the server's script: there is no .*nowhere\.py"),
        ({"server": "nowhere"}, "is not an importable module"),
        ({"server": json}, "server must name a script or a module"),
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
    [("mine.py --size 10", "without arguments"), ("mine.main", "not an importable"), ("mines.no", "importable")],
)
def test_looking_for_a_script_never_runs_it(tmp_path, monkeypatch, server, message):
    (tmp_path / "mines").mkdir()
    for name in ("mine.py", "mines/__init__.py"):
        (tmp_path / name).write_text("raise SystemExit('it has run')")
    monkeypatch.syspath_prepend(tmp_path)
    with pytest.raises(UsageError, match=message):
        share_hosting("org.example.script", server=server)
