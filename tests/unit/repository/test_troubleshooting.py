"""Every message that a troubleshooting page quotes appears verbatim in the library."""

import ast
import re

from tests.support.paths import ROOT
from tests.unit.repository.support.syntax import parse, walk

PAGES = [
    ROOT / "docs" / f"{name}.md"
    for name in ("low-level/troubleshooting", "network/troubleshooting", "rooms/testing")
]
VARIES = re.compile(r"%(?:\.\d)?[dfgs]|…|\b\d[\d.]*\b")


def said_by_the_library() -> str:
    """Return all string literals in the library, one per line, with placeholders and numbers replaced by "…"."""
    trees = (parse(path.read_text(encoding="utf-8")) for path in (ROOT / "failover").rglob("*.py"))
    texts = (node.value for tree in trees for node in walk(tree) if isinstance(node, ast.Constant))
    return "\n".join(VARIES.sub("…", text) for text in texts if isinstance(text, str))


def quoted() -> list[str]:
    """Return the messages that the pages quote: inline code with more than three lowercase words."""
    text = "".join(page.read_text(encoding="utf-8") for page in PAGES)
    text = re.sub(r"^```.*?^```", "", text, flags=re.M | re.S)
    return [each for each in re.findall(r"`([^`\n]+)`", text) if len(re.findall(r"[a-z]+ ", each)) > 3]


def test_every_quoted_message_exists_in_the_library():
    said, lines = said_by_the_library(), quoted()
    assert lines
    parts = {line: [each.strip() for each in VARIES.split(line)] for line in lines}
    assert [line for line in lines if not all(part in said for part in parts[line])] == []
