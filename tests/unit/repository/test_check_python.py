"""The README's commands start with `tests/check_python.py`, which rejects a Python that is too old."""

import ast
import runpy
import sys
import tomllib
from unittest.mock import patch

import pytest

from tests.support.paths import ROOT

SCRIPT = ROOT / "tests" / "check_python.py"


def test_the_error_names_the_version_that_the_project_requires():
    required = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]["requires-python"]
    code = compile(ast.parse(SCRIPT.read_bytes(), feature_version=(3, 7)), SCRIPT, "exec")
    with pytest.raises(SystemExit) as stopped, patch.object(sys, "version_info", (3, 9, 6)):
        exec(code, {})
    assert f"needs Python {required.removeprefix('>=')} or newer, but this is Python 3.9." in stopped.value.code


def test_a_supported_python_passes_without_output(capsys):
    runpy.run_path(str(SCRIPT))
    assert capsys.readouterr() == ("", "")
