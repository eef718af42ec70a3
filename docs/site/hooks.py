"""MkDocs hooks that add the repository's top-level pages and build the navigation from docs/README.md."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any

from mkdocs.structure.files import File, Files

ROOT = Path(__file__).parents[2]
TOP = {"README.md": "start.md", "CONTRIBUTING.md": "contributing.md", "CHANGELOG.md": "changelog.md"}
"""Maps top-level files to their names on the site, where the name README.md belongs to the index of docs/."""
LICENSE = "LICENSE"
LINK = re.compile(r"(?<=\]\()([^)\s:#]+)(?=[)#])")


def on_config(config: Any) -> Any:
    """Build the navigation from docs/README.md, with one section per heading and each page listed once."""
    index = (ROOT / "docs" / "README.md").read_text(encoding="utf-8")
    seen: set[str] = set()
    config.nav = [{"Start": ["README.md", {"Overview": TOP["README.md"]}, "glossary.md", TOP["CHANGELOG.md"]]}]
    for section in index.split("\n## ")[1:]:
        pages = []
        for title, path in re.findall(r"\[([^\]]+)\]\(([^)#]+\.md)\)", section):
            page = TOP.get(path.removeprefix("../"), path)
            if page not in seen:
                pages.append({title.replace("`", ""): page})
            seen.add(page)
        config.nav.append({section.partition("\n")[0]: pages})
    for title, folder in (("API reference", "reference/api"), ("Internals", "internals")):
        names = sorted(path.name for path in (ROOT / "docs" / folder).glob("*.md") if path.name != "README.md")
        config.nav.append({title: [f"{folder}/{name}" for name in names]})
    return config


def on_files(files: Files, config: Any) -> Files:
    """Add the top-level pages and the license, which are outside docs/."""
    for name, uri in {**TOP, LICENSE: LICENSE}.items():
        files.append(File.generated(config, uri, abs_src_path=str(ROOT / name)))
    return files


def on_page_markdown(markdown: str, page: Any, **_: Any) -> str:
    """Rewrite relative links to match the locations of files on the site."""
    uri: str = page.file.src_uri
    depth = uri.count("/")

    def rewrite_link(match: re.Match[str]) -> str:
        link = match[1]
        if uri in TOP.values():  # in the repository, this page is one directory above docs/
            return TOP.get(link, link.removeprefix("docs/"))
        if (ROOT / "docs" / uri).parent.joinpath(link).is_dir():
            return f"{link}/../README.md"
        name = link.rpartition("../")[2]
        is_outside = link.count("../") == depth + 1 and name in TOP
        return "../" * depth + TOP[name] if is_outside else link

    return LINK.sub(rewrite_link, markdown)


def on_page_content(html: str, **_: Any) -> str:
    """Unescape `\\|`. GitHub needs the backslash for code in a table, but MkDocs would display it."""
    return html.replace("\\|", "|")
