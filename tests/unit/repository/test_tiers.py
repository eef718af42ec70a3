"""`python -m tests` selects the right tests for each tier, and the quick tier imports every module."""

from __future__ import annotations

import subprocess
import sys
import threading

import pytest

from tests.__main__ import CPU_BOUND, MAIN, ROOT, TYPES, main, stages
from tests.support.waiting import DEADLINE_S


def selects(arguments, **marks):
    """Return whether the pytest commands for these arguments select a test with these marks."""
    commands = [command for stage in stages(arguments) for command in stage if command[0] == "pytest"]
    (expression,) = {command[command.index("-m") + 1] for command in commands}
    return eval(expression, {"slow": False, "long": False} | marks)


@pytest.mark.parametrize(
    ("marks", "tiers"),
    [
        ({}, ["quick", "all"]),
        ({"slow": True}, ["all"]),
        ({"long": True}, ["long"]),
        ({"slow": True, "long": True}, ["long"]),
    ],
)
def test_every_test_belongs_to_a_tier(marks, tiers):
    arguments = {"quick": [], "all": ["--all"], "long": ["--long"]}
    assert [name for name in arguments if selects(arguments[name], **marks)] == tiers


def test_the_folders_that_the_main_run_ignores_run_in_the_background():
    assert {MAIN, CPU_BOUND} <= {command for stage in stages(["--all"]) for command in stage}
    ignored = [argument.removeprefix("--ignore=") for argument in MAIN if argument.startswith("--ignore=")]
    assert ignored == [argument for argument in CPU_BOUND if (ROOT / argument).is_dir()]


def test_other_arguments_go_to_pytest():
    assert stages(["-k", "storage"])[-1] == (("pytest", "-k", "storage"), TYPES)
    assert stages(["tests/unit/repository/test_tiers.py::test_it"])[-1][0] == (
        "pytest",
        "tests/unit/repository/test_tiers.py::test_it",
    )


@pytest.mark.parametrize(
    ("arguments", "message"), [(["al"], "no such file or folder: al"), (["--all", "-x"], "leave them out")]
)
def test_bad_arguments_are_explained(capsys, arguments, message):
    with pytest.raises(SystemExit) as stopped:
        stages(arguments)
    assert stopped.value.code == 2
    assert message in capsys.readouterr().err


def test_a_failure_in_any_command_of_a_stage_is_shown_and_stops_the_run(monkeypatch, capfd):
    planned = ((("platform",), ("no_such_module",)), (("this",),))
    monkeypatch.setattr("tests.__main__.stages", lambda argv: planned)
    assert main() == 1
    output = capfd.readouterr().out
    assert "No module named no_such_module" in output
    assert output.splitlines()[-1] == "--- FAILED: no_such_module"
    assert "Zen of Python" not in output


def test_a_background_command_outlasts_its_stage_and_its_failure_fails_the_run(monkeypatch, capsys):
    next_stage_began = threading.Event()

    def run(command, *, is_live):
        if command == MAIN:
            next_stage_began.set()
        if command == CPU_BOUND:
            assert next_stage_began.wait(DEADLINE_S)
            return 1
        return 0

    monkeypatch.setattr("tests.__main__.run", run)
    monkeypatch.setattr(sys, "argv", ["tests", "--all"])
    assert main() == 1
    assert capsys.readouterr().out == f"--- FAILED: {' '.join(CPU_BOUND)}\n"


IMPORT_ALL = """
import importlib, sys, pyglet
pyglet.options.shadow_window = False  # that would need a screen
for name in sys.argv[1:]:
    try:
        importlib.import_module(name)
    except ImportError as error:
        if not str(error).startswith('Library "'):  # of OpenGL, which pip does not install
            raise
"""


def test_every_module_can_be_imported_with_what_pip_installs(tmp_path):
    files = [path for top in ("failover", "demo_game") for path in (ROOT / top).rglob("*.py")]
    names = {path.relative_to(ROOT).with_suffix("").as_posix().replace("/", ".") for path in files}
    modules = sorted(name.removesuffix(".__init__") for name in names if not name.endswith(".__main__"))
    command = [sys.executable, "-c", IMPORT_ALL, *modules]
    # Not a pipe: under Wine, importing pyglet starts a desktop process that would hold it open.
    with (tmp_path / "errors").open("wb") as errors:
        done = subprocess.run(command, cwd=ROOT, stderr=errors, check=False)
    assert done.returncode == 0, (tmp_path / "errors").read_text(encoding="utf-8", errors="replace")
