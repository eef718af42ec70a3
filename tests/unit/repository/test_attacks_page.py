"""docs/contributing/security-tests.md lists every attack and attack test, and names only tests that exist."""

import re
from pathlib import Path

UNIT = Path(__file__).parents[1]
NET, TESTS = UNIT / "net", UNIT.parent
PAGE = TESTS.parent / "docs" / "contributing" / "security-tests.md"
NAMED = re.compile(r"`([\w/]+)`: `(\w+)`")
ATTACKS = 28


def rows() -> list[list[str]]:
    """Return the rows of the attack tables as (number, attack, tests)."""
    lines = PAGE.read_text(encoding="utf-8").splitlines()
    return [[cell.strip() for cell in line.strip("| ").split(" | ")] for line in lines if re.match(r"\| \d", line)]


def names_in(file: str) -> set[str]:
    """Return the test names in a file that the page abbreviates, such as `attacks/channels`.

    The file may be under `tests/unit/net`, `tests/unit` or `tests`.
    """
    folder, _, name = file.rpartition("/")
    found = [base / folder / f"test_{name}.py" for base in (NET, UNIT, TESTS)]
    path = next((each for each in found if each.exists()), None)
    return (
        set() if path is None else set(re.findall(r"^(?:async )?def test_(\w+)\(", path.read_text("utf-8"), re.M))
    )


def test_no_attack_is_left_out():
    assert sorted(int(row[0]) for row in rows()) == list(range(1, ATTACKS + 1))


def test_every_attack_names_a_test_or_is_marked_as_pending():
    assert [row for row in rows() if not NAMED.search(row[-1]) and not row[-1].startswith("next")] == []


def test_every_named_test_exists():
    named = NAMED.findall(PAGE.read_text(encoding="utf-8"))
    assert len(named) > 25
    assert [pair for pair in named if pair[1] not in names_in(pair[0])] == []


def test_every_attack_test_is_listed_on_the_page():
    named = {pair for row in rows() for pair in NAMED.findall(row[-1])}
    files = [f"attacks/{path.stem.removeprefix('test_')}" for path in (NET / "attacks").glob("test_*.py")]
    made = {(file, name) for file in files for name in names_in(file)}
    assert len(files) >= 5 and made <= named
