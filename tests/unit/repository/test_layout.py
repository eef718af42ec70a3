"""The tests are laid out as CONTRIBUTING.md describes, so that a reader can find them."""

from __future__ import annotations

import re
from pathlib import Path

ROOT = Path(__file__).parents[3]
TESTS, LIBRARY = ROOT / "tests", ROOT / "failover"
SUITES = ("unit", "processes", "lab", "torture", "browser", "ui", "support")
SPECIAL_FILES = {"conftest.py", "__init__.py", "__main__.py"}
FILES = [path.relative_to(TESTS) for suite in SUITES for path in sorted((TESTS / suite).rglob("*.py"))]


def is_test(path: Path) -> bool:
    return path.name.startswith("test_")


def is_in_a_helper_folder(path: Path) -> bool:
    return not {"support", "programs"}.isdisjoint(path.parts)


def test_the_unit_tests_mirror_the_packages():
    packages = {path.parent.name for path in LIBRARY.glob("*/__init__.py")}
    folders = {path.parts[1] for path in FILES if path.parts[0] == "unit" and is_test(path)}
    assert folders == packages | {"api", "demo_game", "repository"}


def test_the_unit_tests_of_the_game_mirror_its_packages():
    packages = {path.parent.name for path in ROOT.glob("demo_game/*/__init__.py")}
    assert {path.parent.name for path in TESTS.glob("unit/demo_game/*/test_*.py")} == packages


def test_helpers_and_programs_are_apart_from_tests():
    files = [path for path in FILES if path.name not in SPECIAL_FILES]
    assert [path for path in files if is_test(path) == is_in_a_helper_folder(path)] == []


def test_no_test_file_is_imported():
    """Code that two test files share belongs in a helper module."""
    pattern = re.compile(r"^ *(?:from|import) tests\.[\w.]*\.test_", re.M)
    assert [path for path in FILES if pattern.search((TESTS / path).read_text(encoding="utf-8"))] == []


def test_the_modules_directly_in_tests_are_documented_commands():
    pages = [ROOT / "README.md", ROOT / "CONTRIBUTING.md", *ROOT.glob("docs/contributing/*.md")]
    text = "".join(page.read_text(encoding="utf-8") for page in pages)
    commands = set(re.findall(r"python3? (?:-m )?tests[./](\w+)", text))
    assert {path.stem for path in TESTS.glob("*.py") if path.name not in SPECIAL_FILES} <= commands


def test_every_test_file_and_module_that_a_page_or_a_comment_mentions_exists():
    folders = ("failover", "demo_game", "docs", "tests")
    texts = [path for top in folders for path in (ROOT / top).rglob("*") if path.suffix in (".py", ".md")]
    missing = []
    for path in [*texts, ROOT / "README.md", ROOT / "CONTRIBUTING.md"]:
        text = path.read_text(encoding="utf-8")
        modules = re.findall(r"(?:-m |\")(tests(?:\.\w+)+)", text)
        for name in [*re.findall(r"(?<![\w/])tests/[\w/]+\.py\b", text), *modules]:
            stem = ROOT / name.removesuffix(".py").replace(".", "/")
            # A dotted name may end in an attribute of the module.
            if not (stem.is_dir() or any(each.with_suffix(".py").exists() for each in (stem, stem.parent))):
                missing.append(f"{path.relative_to(ROOT)}: {name}")
    assert missing == []
