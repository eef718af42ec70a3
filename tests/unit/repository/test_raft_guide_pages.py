"""Checks that the test tables in docs/contributing are complete and cite only tests that exist."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

UNIT = Path(__file__).parents[1]
RAFT = UNIT / "raft"
PAGES = UNIT.parents[1] / "docs" / "contributing"
PAPER, BUGS = "raft-conformance.md", "known-raft-bugs.md"
NAMED = re.compile(r"`([\w/]+)`: `(\w+)`")


def rows(page: str) -> list[list[str]]:
    """Return the cells of each table row on a page, without the header rows."""
    lines = (PAGES / page).read_text(encoding="utf-8").splitlines()
    cells = [[cell.strip() for cell in line.strip("| ").split(" | ")] for line in lines if line.startswith("| ")]
    return [row for row in cells if row[-1] != "Tested by"]


def names_in(file: str) -> set[str]:
    """Return the test names in a cited file.

    `hand_over` refers to a test file in tests/unit/raft, and `node/server_function` to one in tests/unit/node.
    For `scripts`, each script file counts as a test.
    """
    if file == "scripts":
        return {path.stem for path in (RAFT / "scripts").glob("*.txt")}
    folder, _, name = file.rpartition("/")
    path = next((found for base in (RAFT, UNIT) if (found := base / folder / f"test_{name}.py").exists()), None)
    if path is None:
        return set()
    return set(re.findall(r"^(?:async )?def test_(\w+)\(", path.read_text(encoding="utf-8"), re.M))


@pytest.mark.parametrize("page", [PAPER, BUGS])
def test_every_named_test_exists(page):
    named = [pair for row in rows(page) for pair in NAMED.findall(row[-1])]
    assert len(named) > 100
    assert [pair for pair in named if pair[1] not in names_in(pair[0])] == []


def test_every_paper_test_is_listed_in_the_docs():
    named = {pair for row in rows(PAPER) for pair in NAMED.findall(row[-1])}
    files = [path.stem.removeprefix("test_") for path in (RAFT / "paper").glob("test_*.py")]
    made = {(f"paper/{file}", name) for file in files for name in names_in(f"paper/{file}")}
    assert len(files) >= 8 and made <= named


def test_every_rule_of_the_paper_has_its_test():
    assert [row for row in rows(PAPER) if not NAMED.search(row[-1])] == []


def test_every_known_bug_has_a_test_or_a_reason_why_it_cannot_apply():
    bare = [row for row in rows(BUGS) if not NAMED.search(row[-1]) and not row[-1].startswith("cannot apply: ")]
    assert bare == []
    assert sum(row[-1].startswith("cannot apply") for row in rows(BUGS)) < 15


def test_no_bug_is_left_out():
    assert [int(row[0]) for row in rows(BUGS)] == list(range(1, 113))
