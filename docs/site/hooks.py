"""MkDocs hooks that add the pages outside docs/ and build the navigation from docs/README.md."""

from __future__ import annotations

import posixpath
import re
from pathlib import Path
from typing import Any

from mkdocs.structure.files import File, Files

ROOT = Path(__file__).parents[2]
TOP = {"README.md": "start.md", "CONTRIBUTING.md": "contributing.md", "CHANGELOG.md": "changelog.md"}
"""Maps top-level files to their names on the site, where the name README.md belongs to the index of docs/."""
OUTSIDE = TOP | {name: name for name in ("LICENSE", "failover/rooms/guests/web/failover.d.ts")}
"""Maps the repository path of every file outside docs/ to its path on the site."""
LINK = re.compile(r"(?<=\]\()([^)\s:#]+)(?=[)#])")


def site_path(link: str, page: str) -> str:
    """Return the site path of a link's target, given the repository path of the page that contains the link."""
    target = posixpath.normpath(posixpath.join(posixpath.dirname(page), link))
    if (ROOT / target).is_dir():  # the site has no directory listings
        target = posixpath.join(posixpath.dirname(target), "README.md")
    return OUTSIDE.get(target, target.removeprefix("docs/"))


def on_config(config: Any) -> Any:
    """Build the navigation from docs/README.md, with one section per heading and each page listed once."""
    index = (ROOT / "docs" / "README.md").read_text(encoding="utf-8")
    start = ["README.md", TOP["README.md"], "is-this-for-my-game.md", "glossary.md", TOP["CHANGELOG.md"]]
    seen = set(start)
    config.nav = [{"Start": [{"Overview": page} if page == TOP["README.md"] else page for page in start]}]
    for section in index.split("\n## ")[1:]:
        pages = []
        for title, link in re.findall(r"\[([^\]]+)\]\(([^)#]+\.md)\)", section):
            page = site_path(link, "docs/README.md")
            if page not in seen:
                pages.append({title.replace("`", ""): page})
            seen.add(page)
        config.nav.append({section.partition("\n")[0]: pages})
    for title, folder in (("API reference", "docs/reference/api"), ("Test guide", "docs/contributing")):
        pages = sorted(site_path(path.name, f"{folder}/") for path in (ROOT / folder).glob("*.md"))
        config.nav.append({title: [page for page in pages if page not in seen]})
    return config


def on_files(files: Files, config: Any) -> Files:
    """Add the files outside docs/ that the pages link to."""
    for name, uri in OUTSIDE.items():
        files.append(File.generated(config, uri, abs_src_path=str(ROOT / name)))
    return files


def on_page_markdown(markdown: str, page: Any, **_: Any) -> str:
    """Rewrite relative links to match the locations of files on the site."""
    source = Path(page.file.abs_src_path).resolve().relative_to(ROOT.resolve()).as_posix()
    folder = posixpath.dirname(page.file.src_uri) or "."
    return LINK.sub(lambda match: posixpath.relpath(site_path(match[1], source), folder), markdown)


def on_page_content(html: str, **_: Any) -> str:
    """Unescape `\\|`. GitHub needs the backslash for code in a table, but MkDocs would display it."""
    return html.replace("\\|", "|")
