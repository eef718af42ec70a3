"""The documentation is organized in sections, its links resolve, and its programs are tested."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from failover import Settings

ROOT = Path(__file__).parents[3]
DOCS = ROOT / "docs"
PAGES = sorted([*ROOT.glob("*.md"), *DOCS.rglob("*.md")])
GENERATED = {DOCS / "reference" / "commands.md", *DOCS.glob("reference/api/*.md")}
MANUAL = sorted({ROOT / "README.md", *DOCS.rglob("*.md")} - GENERATED - set(DOCS.glob("contributing/*.md")))
SECTIONED = sorted(DOCS.glob("*/**/*.md"))
SAMPLES = {
    "shipping/games.py": {"engines/godot": 1, "engines/node": 1, "engines/unity": 1},
    "browser/test_guest_manual.py": {"rooms/phones": 4},
    "processes/test_low_level_tutorial.py": {"low-level/tutorial": 3},
    "processes/test_low_level_guides.py": {
        "low-level/asyncio": 1,
        "low-level/built-in-state-machines": 4,
        "low-level/custom-transport": 2,
        "low-level/exactly-once-requests": 1,
        "low-level/joining": 1,
        "low-level/rolling-upgrades": 1,
        "low-level/testing": 3,  # the first two run in simulation/test_simulate.py
        "low-level/unreliable-messages": 1,
    },
    "processes/test_room_examples.py": {
        "../README": 1,
        "rooms/asyncio": 1,
        "rooms/bots": 1,
        "rooms/host-migration": 1,
        "rooms/joining": 1,
        "rooms/lobby-and-events": 3,
        "rooms/porting": 3,
        "rooms/real-time": 1,
        "rooms/saved-games": 1,
        "rooms/testing": 1,
        "rooms/tutorial": 4,
        "rooms/updating": 1,
    },
    "processes/test_sidecar_page.py": {"engines/other-languages": 1},
}
"""Maps each test file to the pages whose programs it runs, with the number of programs on each page."""
LINK = re.compile(r"(?<!`)\[(?:[^\]\[]|!?\[[^\]]*\]\([^)]*\))*\]\(([^)\s]+)\)")


def without_code(text: str) -> str:
    """Remove the code blocks from Markdown text, and replace inline code with a placeholder."""
    return re.sub(r"`[^`\n]+`", "code", re.sub(r"^```.*?^```", "", text, flags=re.M | re.S))


def anchors(page: Path) -> set[str]:
    """Return the anchors of a page's headings, as code hosting sites and MkDocs generate them."""
    text = re.sub(r"^```.*?^```", "", page.read_text(encoding="utf-8"), flags=re.M | re.S)
    titles = re.findall(r"^#+ (.*)$", text, re.M)
    return {re.sub(r"[^\w\- ]", "", title.lower()).strip().replace(" ", "-") for title in titles}


def links(page: Path) -> list[tuple[str, Path, str]]:
    """Return a page's links to local files, as (link target, resolved path, anchor)."""
    found = LINK.findall(without_code(page.read_text(encoding="utf-8")))
    parts = [(link, *link.partition("#")[::2]) for link in found if not re.match(r"[a-z]+:", link)]
    return [(link, (page.parent / path).resolve() if path else page, anchor) for link, path, anchor in parts]


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.relative_to(ROOT).as_posix())
def test_every_link_points_to_an_existing_file_and_heading(page):
    broken = [
        link
        for link, path, anchor in links(page)
        if not path.exists() or (anchor and path.suffix == ".md" and anchor not in anchors(path))
    ]
    assert broken == []


def test_every_page_is_reachable_from_the_index():
    reached, new = set(), {DOCS / "README.md"}
    while new:
        page = new.pop()
        reached.add(page)
        if page.name == "README.md":  # only links from index pages count
            new |= {path for _, path, _ in links(page) if path.suffix == ".md"} - reached
    assert {page for page in PAGES if page.parent != ROOT} - reached == set()


@pytest.mark.parametrize("page", SECTIONED, ids=lambda page: page.relative_to(DOCS).as_posix())
def test_every_page_names_a_section_of_the_index_that_lists_it(page):
    """The section lists the page, or the README.md of the page's folder does."""
    line = page.read_text(encoding="utf-8").split("\n\n")[1]
    match = re.match(r"\*\*Section:\*\* \[([^]]+)\]\((?:\.\./)+README\.md#[\w-]+\)", line)
    assert match, line
    index = (DOCS / "README.md").read_text(encoding="utf-8")
    section = index.partition(f"\n## {match[1]}\n")[2].partition("\n## ")[0]
    assert {page, page.parent / "README.md"} & {(DOCS / link).resolve() for link in LINK.findall(section)}


def test_no_documentation_is_kept_outside_docs():
    """The only exceptions are the READMEs that are shipped inside the engine packages."""
    found = [path for top in ("failover", "demo_game", "tests") for path in (ROOT / top).rglob("*.md")]
    assert [path for path in found if not path.is_relative_to(ROOT / "failover/sidecar/packages")] == []


def test_every_docs_path_mentioned_in_code_or_pages_exists():
    named = re.compile(r"\b(?:docs|demo_game|failover|tests)/[\w/-]+\.md\b")
    texts = [path for folder in ("failover", "demo_game", "tests") for path in (ROOT / folder).rglob("*.py")]
    gone = [
        f"{path.relative_to(ROOT)}: {name}"
        for path in [*texts, *PAGES]
        for name in named.findall(re.sub(r"https://\S+", "", path.read_text(encoding="utf-8")))
        if not (ROOT / name).exists()
    ]
    assert gone == []


def test_every_program_in_the_manual_is_run_by_a_test():
    """When you add a sample, write a test that runs it, and then list it in `SAMPLES`."""
    sample = re.compile(r"^ *```(?:python|js|javascript|ts|gdscript|csharp)$", re.MULTILINE)
    counts = {page: len(sample.findall(page.read_text(encoding="utf-8"))) for page in MANUAL}
    listed = {(DOCS / f"{name}.md").resolve(): n for pages in SAMPLES.values() for name, n in pages.items()}
    assert {page: n for page, n in counts.items() if n} == listed
    for test, pages in SAMPLES.items():
        source = (ROOT / "tests" / test).read_text(encoding="utf-8")
        assert [name for name in pages if Path(name).name not in source] == []


def test_the_fault_settings_in_the_manual_are_valid():
    page = (DOCS / "network" / "debugging.md").read_text(encoding="utf-8")
    (sample,) = re.findall(r"```toml\n(.*?)```", page, re.DOTALL)
    assert Settings.from_toml(sample).net.faults.sent.loss == 0.02


@pytest.mark.parametrize("page", ["README.md", "docs/rooms/tutorial.md"])
def test_a_game_author_can_start_without_the_vocabulary_of_the_internals(page):
    assert re.findall(r"raft|digest|nursery", (ROOT / page).read_text(encoding="utf-8"), re.IGNORECASE) == []
