"""The tables in docs/contributing cite and count only tests that exist."""

import re
from collections import Counter
from functools import cache

import pytest

from tests.support.paths import ROOT

TESTS = ROOT / "tests"
CITATION = re.compile(r"`([\w/]+)`: `(\w+)`")
FILES = sorted(TESTS.rglob("test_*.py"))
SCRIPTS = sorted(TESTS.glob("unit/raft/scripts/*.txt"))
COUNTED_ROW = re.compile(r"^\| (\d+) \| [^|]+ \| (\d+)", re.M)


@cache
def names_in(file):
    """Return the tests in the files whose paths end in `file`, such as `attacks/channels`, without `test_`."""
    *folders, name = file.split("/")
    pattern = "/".join([*folders, f"test_{name}.py"])
    source = "".join(path.read_text(encoding="utf-8") for path in FILES if path.match(pattern))
    return set(re.findall(r"^(?:async )?def test_(\w+)\(", source, re.M))


@pytest.mark.parametrize("page", ["known-raft-bugs.md", "security-tests.md"])
def test_every_cited_test_exists(page):
    citations = CITATION.findall((ROOT / "docs" / "contributing" / page).read_text(encoding="utf-8"))
    assert citations
    assert [(file, name) for file, name in citations if name not in names_in(file)] == []


@pytest.mark.parametrize(
    ("page", "tag"), [("raft-conformance.md", "raft-rule"), ("known-raft-bugs.md", "raft-bug")]
)
def test_every_raft_row_has_as_many_tests_as_it_claims(page, tag):
    """A test names its rows in its docstring. When you add or delete such a test, update the row's count."""
    rows = COUNTED_ROW.findall((ROOT / "docs" / "contributing" / page).read_text(encoding="utf-8"))
    claimed = {row: int(count) for row, count in rows}
    assert rows
    assert len(claimed) == len(rows), "two rows have the same number"
    source = "".join(path.read_text(encoding="utf-8") for path in [*FILES, *SCRIPTS])
    found = Counter(re.findall(rf"{tag}-(\d+)", source))
    assert dict(found) == claimed
