"""`python -m tests` selects the right tests for each tier, and the quick tier imports every module."""

from __future__ import annotations

import subprocess
import sys

import pytest

from tests.__main__ import ROOT, TYPES, main, stages


def selects(arguments, **marks):
    """Return whether the pytest command for these arguments selects a test with these marks."""
    (command,) = (command for stage in stages(arguments) for command in stage if command[0] == "pytest")
    return eval(command[command.index("-m") + 1], {"slow": False, "long": False} | marks)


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


def test_other_arguments_go_to_pytest():
    assert stages(["-k", "storage"])[-1] == (("pytest", "-k", "storage"), TYPES)
    assert stages(["tests/unit/test_tiers.py::test_it"])[-1][0] == ("pytest", "tests/unit/test_tiers.py::test_it")


@pytest.mark.parametrize(
    ("arguments", "message"), [(["al"], "no such file or folder: al"), (["--all", "-x"], "leave them out")]
)
def test_bad_arguments_are_explained(capsys, arguments, message):
    with pytest.raises(SystemExit) as stopped:
        stages(arguments)
    assert stopped.value.code == 2
    assert message in capsys.readouterr().err


def test_a_failure_in_the_background_is_shown_and_stops_the_run(monkeypatch, capfd):
    planned = ((("platform",), ("no_such_module",)), (("this",),))
    monkeypatch.setattr("tests.__main__.stages", lambda argv: planned)
    assert main() == 1
    output = capfd.readouterr().out
    assert "No module named no_such_module" in output
    assert output.splitlines()[-1] == "--- FAILED: no_such_module"
    assert "Zen of Python" not in output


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
