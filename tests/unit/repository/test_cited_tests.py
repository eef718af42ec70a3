"""The tables in docs/contributing cite only tests that exist."""

import re
from functools import cache

import pytest

from tests.support.paths import ROOT

TESTS = ROOT / "tests"
CITATION = re.compile(r"`([\w/]+)`: `(\w+)`")
FILES = sorted(TESTS.rglob("test_*.py"))


@cache
def names_in(file):
    """Return the tests in the files whose paths end in `file`, such as `attacks/channels`, without `test_`."""
    if file == "scripts":
        return {path.stem for path in TESTS.glob("unit/raft/scripts/*.txt")}
    *folders, name = file.split("/")
    pattern = "/".join([*folders, f"test_{name}.py"])
    source = "".join(path.read_text(encoding="utf-8") for path in FILES if path.match(pattern))
    return set(re.findall(r"^(?:async )?def test_(\w+)\(", source, re.M))


@pytest.mark.parametrize("page", ["known-raft-bugs.md", "raft-conformance.md", "security-tests.md"])
def test_every_cited_test_exists(page):
    citations = CITATION.findall((ROOT / "docs" / "contributing" / page).read_text(encoding="utf-8"))
    assert citations
    assert [(file, name) for file, name in citations if name not in names_in(file)] == []
