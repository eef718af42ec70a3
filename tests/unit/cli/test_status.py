"""`failover status` has exit statuses that scripts can rely on."""

import json

import pytest
from click.testing import CliRunner

from failover.cli.cluster_client import Client
from failover.cli.main import main


def member(name, **fields):
    return {"name": name, "kind": "voter", "is_host": False, "is_connected": True, "link": None} | fields


@pytest.fixture
def status(tmp_path, monkeypatch):
    file = str(tmp_path / "office.toml")
    CliRunner().invoke(main, ["init", file, "--members", "127.0.0.1:7700"])

    def status(report, *options):
        monkeypatch.setattr(
            Client, "fetch", lambda *_: json.dumps({"member": "01", "host": "02"} | report).encode()
        )
        return CliRunner().invoke(main, ["status", file, *options], catch_exceptions=False)

    return status


@pytest.mark.parametrize(
    ("is_up", "warnings", "options", "expected"),
    [
        (True, [], ["--strict"], 0),
        (True, ["ben is down"], [], 0),
        (True, ["ben is down"], ["--strict"], 4),
        (False, [], [], 3),
        (False, [], ["--json"], 3),
    ],
)
def test_the_exit_status_reflects_the_service(status, is_up, warnings, options, expected):
    service = {"name": "office", "is_up": is_up, "summary": "a summary", "warnings": warnings}
    result = status({"service": service, "members": [member("ann")]}, *options)
    assert result.exit_code == expected
    assert all(text in result.output for text in ["a summary", *warnings])


def test_an_embedded_member_is_judged_by_whether_it_knows_a_host(status):
    assert status({"host": None, "members": [member("ann")]}).exit_code == 3
    members = [member("ann"), member("ben", is_host=True), member("cleo", is_connected=False)]
    assert status({"members": members}).exit_code == 0
    assert "warning: cleo is down" in status({"members": members}).output
