"""The system report that `showcase --report` writes for users to send to the developers."""

import getpass
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner

from demo_game.cli import main
from demo_game.cli import showcase as command
from demo_game.showcase import report as reports
from demo_game.showcase.figures import Departure, Failover, Figures
from demo_game.window import start


@pytest.fixture(autouse=True)
def _few_tries(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(reports, "TIMES", 3)


def asked(tmp_path: Path, *arguments: str) -> tuple[Any, str]:
    """Run `showcase --report`, and return the command's result and the report."""
    file = tmp_path / "report.txt"
    result = CliRunner().invoke(main, ["showcase", "--report", str(file), *arguments])
    return result, file.read_text(encoding="utf-8")


def test_report_runs_every_check_and_is_short(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    shown = []

    def run(show: Any) -> Figures:
        shown.append((show.windows, show.plain))
        return Figures([Failover(Departure.CRASH, "Ada", "Björn", 84.2)])

    monkeypatch.setattr(command, "run", run)
    monkeypatch.setattr(command, "_run_in_windows", run)
    monkeypatch.setattr(start, "has_display", lambda: True)
    result, text = asked(tmp_path)
    assert result.exit_code == 0, result.output
    assert shown == [(0, True), (3, False)], "first as text, then in windows"
    lines = text.splitlines()
    assert [line.split(":")[0] for line in lines[5:]] == [
        "works   clock",
        "works   storage",
        "works   sockets, IPv4",
        "works   sockets, IPv6",
        "works   showcase as text",
        "works   showcase in windows",
    ]
    assert '"gap_ms": 84.2' in lines[-1] and "SQLite" in text and len(text) < 3_000


def test_report_includes_failures_with_personal_data_redacted(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    secret = f"{Path.home()}/game.db of {getpass.getuser()} at 192.0.2.7 and fe80::1, failover1-abc {'0f' * 16}"
    monkeypatch.setattr(command, "run", lambda _: Figures(complaints=[f"Ada ended: {secret}"]))
    result, text = asked(tmp_path, "--headless")
    assert result.exit_code == 1 and "some checks failed" in result.output
    assert "FAILS   showcase as text: CheckFailed: Ada ended: (removed)" in text
    assert "skipped showcase in windows" in text
    assert not [part for part in (str(Path.home()), "192.0.2.7", "fe80", "failover1-", "0f0f") if part in text]
