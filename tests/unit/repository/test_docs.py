"""The documentation's links and references resolve, and its programs are tested."""

import re
from pathlib import Path

import pytest

from failover import Settings
from tests.support.paths import ROOT

DOCS = ROOT / "docs"
PAGES = sorted([*ROOT.glob("*.md"), *DOCS.rglob("*.md")])
GENERATED = {DOCS / "reference" / "commands.md", *DOCS.glob("reference/api/*.md")}
MANUAL = sorted({ROOT / "README.md", *DOCS.rglob("*.md")} - GENERATED - set(DOCS.glob("contributing/*.md")))
SAMPLES = {
    "system/shipping/games.py": {"engines/godot": 1, "engines/node": 1, "engines/unity": 1},
    "system/ui/test_screens_guide.py": {"screens": 4},
    "system/ui/test_reconnecting_client.py": {"hosting/reconnecting-client": 1},
    "system/browser/test_launch_guide.py": {"hosting/launch": 2},
    "system/browser/test_guest_manual.py": {"rooms/phones": 4},
    "system/processes/test_low_level_tutorial.py": {"low-level/tutorial": 3},
    "system/processes/test_low_level_guides.py": {
        "low-level/asyncio": 1,
        "low-level/built-in-state-machines": 5,  # the last runs in test_hosting_guide.py
        "low-level/custom-transport": 2,
        "low-level/exactly-once-requests": 1,
        "low-level/joining": 1,
        "low-level/rolling-upgrades": 1,
        "low-level/testing": 3,  # the first two run in simulation/test_simulate.py
        "low-level/unreliable-messages": 1,
    },
    "system/portable/hosting/test_run_script.py": {"hosting/testing": 1},
    "system/processes/test_bumpers.py": {"rooms/porting": 1},
    "system/processes/test_host_choice.py": {"games/choosing-the-host": 3},
    "system/processes/test_hosting_guide.py": {"hosting/in-process": 2},  # the second: test_bumpers.py
    "system/processes/test_room_examples.py": {
        "rooms/asyncio": 1,
        "rooms/bots": 1,
        "rooms/joining": 1,
        "rooms/lobby-and-events": 2,
        "rooms/own-classes": 2,
        "rooms/quickstart": 1,
        "rooms/real-time": 2,
        "games/saved-games": 1,
        "rooms/testing": 1,
        "rooms/tutorial": 4,
        "rooms/updating": 1,
    },
    "system/processes/test_room_physics.py": {"rooms/libraries": 2},  # the first runs in ui/test_room_sprites.py
    "system/processes/test_script_guide.py": {
        "../README": 4,  # the last: portable/test_readme_programs.py
        "hosting/saving": 2,
        "hosting/server-script": 2,
        "hosting/matches": 2,
    },
    "system/processes/test_sidecar_page.py": {"engines/other-languages": 1},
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
