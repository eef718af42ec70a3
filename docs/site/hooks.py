"""MkDocs hooks that add the pages outside docs/ and build the navigation from docs/README.md."""

import posixpath
import re
from pathlib import Path
from typing import Any

from mkdocs.structure.files import File, Files

ROOT = Path(__file__).parents[2]
INDEX = "docs/README.md"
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


def linked_pages(text: str, page: str) -> list[tuple[str, str]]:
    """Return the title and the site path of each page to which a part of `page` links."""
    links = re.findall(r"\[([^\]]+)\]\(([^)#:]+\.md)\)", text)
    return [(title.replace("`", ""), site_path(link, page)) for title, link in links]


def on_config(config: Any) -> Any:
    """Build the navigation from docs/README.md. Each link in its last section stands for a whole folder."""
    _, *sections, folders = (ROOT / INDEX).read_text(encoding="utf-8").split("\n## ")
    config.nav = [{"Overview": TOP["README.md"]}, "README.md"]
    listed = {TOP["README.md"], "README.md"}
    for section in sections:
        pages = linked_pages(section, INDEX)
        config.nav.append({section.partition("\n")[0]: [{title: page} for title, page in pages]})
        listed.update(page for _, page in pages)

    indexes = linked_pages(folders, INDEX)
    listed.update(index for _, index in indexes)
    groups = []
    for title, index in indexes:
        group = [index]
        for _, page in linked_pages((ROOT / "docs" / index).read_text(encoding="utf-8"), f"docs/{index}"):
            if page not in listed:
                group.append(page)
                listed.add(page)
        groups.append({title: group})
    config.nav.append({folders.partition("\n")[0]: groups})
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
