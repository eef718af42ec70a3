"""Imports the rules of the example games in docs/examples."""

import importlib.util
import sys

from tests.support.paths import ROOT

EXAMPLES = ROOT / "docs" / "examples"


def load_rules(example: str):
    spec = importlib.util.spec_from_file_location(f"{example}_rules", EXAMPLES / example / "rules.py")
    module = sys.modules[spec.name] = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module
