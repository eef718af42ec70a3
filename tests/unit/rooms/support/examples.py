"""Imports the rules of the example games in docs/examples."""

import importlib.util
import sys
from unittest import mock

from tests.support.paths import ROOT

EXAMPLES = ROOT / "docs" / "examples"


def load_rules(example: str):
    spec = importlib.util.spec_from_file_location(f"{example}_rules", EXAMPLES / example / "rules.py")
    module = sys.modules[spec.name] = importlib.util.module_from_spec(spec)
    with mock.patch.object(sys, "path", [str(EXAMPLES / example), *sys.path]):
        spec.loader.exec_module(module)
    return module
