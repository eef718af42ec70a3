"""The documentation is short, its links resolve, its pages are in an index, and its programs are tested."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from failover import Settings

ROOT = Path(__file__).parents[3]
DOCS = ROOT / "docs"
FOLDERS = ("docs", "demo_game", "failover/net", "tests/guide")
PAGES = sorted([*ROOT.glob("*.md"), *(page for folder in FOLDERS for page in (ROOT / folder).rglob("*.md"))])
GENERATED = {DOCS / "reference" / "commands.md", *DOCS.glob("reference/api/*.md")}
MANUAL = sorted({ROOT / "README.md", *DOCS.rglob("*.md")} - GENERATED)
SAMPLES = {
    "shipping/games.py": {"godot": 1, "node": 1, "unity": 1},
    "browser/test_guest_manual.py": {"play-from-a-phone": 4},
    "processes/test_add_to_your_game.py": {"add-to-your-game": 3},
    "processes/test_how_to.py": {
        "ask-once": 1,
        "bring-your-own-transport": 2,
        "change-the-rules": 1,
        "control-who-joins": 1,
        "send-positions": 1,
        "test-your-failover": 3,  # the first two run in simulation/test_simulate.py
        "use-a-ready-machine": 4,
        "use-asyncio": 1,
    },
    "processes/test_room_examples.py": {
        "README": 1,
        "build-a-game": 4,
        "lobby-and-events": 3,
        "port-a-game": 3,
        "real-time-rooms": 1,
        "use-rooms": 6,
    },
    "processes/test_sidecar_page.py": {"use-from-any-language": 1},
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


def test_every_docs_path_mentioned_in_code_or_pages_exists():
    named = re.compile(r"\b(?:docs|demo_game|failover/net|tests/guide)/[\w/-]+\.md\b")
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
    listed = [(name, count, test) for test, pages in SAMPLES.items() for name, count in pages.items()]
    assert sorted((page.stem, n) for page, n in counts.items() if n) == sorted(each[:2] for each in listed)
    for name, _, test in listed:
        assert name in (ROOT / "tests" / test).read_text(encoding="utf-8")


def test_the_fault_settings_in_the_manual_are_valid():
    page = (DOCS / "how-to" / "look-inside.md").read_text(encoding="utf-8")
    (sample,) = re.findall(r"```toml\n(.*?)```", page, re.DOTALL)
    assert Settings.from_toml(sample).net.faults.sent.loss == 0.02


@pytest.mark.parametrize("page", ["README.md", "docs/build-a-game.md"])
def test_a_game_author_can_start_without_the_vocabulary_of_the_internals(page):
    assert re.findall(r"raft|digest|nursery", (ROOT / page).read_text(encoding="utf-8"), re.IGNORECASE) == []
