"""docs/reference/counters.md lists exactly the drop reasons that appear in the source."""

import ast
import re
from collections.abc import Iterator
from functools import cache

import pytest

from tests.support.paths import ROOT
from tests.unit.repository.support.syntax import parse, walk

PAGE = (ROOT / "docs" / "reference" / "counters.md").read_text(encoding="utf-8")
ENTRY = re.compile(r"^- ((?:`[^`\n]+`,\s+)*`[^`\n]+`):\s+\S", re.M)
"""A list item that starts with one or more reasons in backticks, followed by a colon and their explanation."""
AREAS = re.findall(r"^## (\w+)$", PAGE, re.M)
SOURCES = sorted((ROOT / "failover").rglob("*.py"))
ADVICE = "docs/reference/counters.md says what each reason means, under its area"


SAID_BY = {
    "initiation": ("responder", "handshake_limits", "handshake_replay"),
    "announcement": ("announcements",),
    "code": ("short_code_server", "short_code_client", "short_code_list", "short_code_exchange"),
}
"""The areas whose reasons are built at run time as `f"area: {reason}"`, and the modules in net/ that supply the
suffix by returning it, passing it to `_drop` or raising MalformedBytes with it.
"""


def listed(text: str) -> list[str]:
    """Return the reasons that the list items in `text` explain."""
    return [reason for head in ENTRY.findall(text) for reason in re.findall(r"`([^`]+)`", head)]


LISTED = listed(PAGE)


def texts(tree: ast.AST) -> Iterator[str]:
    for node in walk(tree):
        if isinstance(node, ast.Constant) and isinstance(node.value, str):
            yield node.value


def halves(source: str) -> set[str]:
    """Return the reason suffixes that appear in a source file."""
    found: set[str] = set()
    for node in walk(parse(source)):
        match node:
            case ast.Return(value=ast.expr() as value) | ast.Assign(targets=[ast.Name(id="refusal")], value=value):
                found |= {text for text in texts(value) if re.fullmatch(r"[a-z][a-z0-9, ]+", text)}
            case ast.Call(func=ast.Attribute(attr="_drop") | ast.Name(id="MalformedBytes"), args=[first]):
                found |= set(texts(first))
    return found


def reasons(source: str) -> set[str]:
    """Return the reasons in a source file. For a reason built at run time, "…" replaces the variable part."""
    tree, found = parse(source), set()
    pattern = re.compile(rf"({'|'.join(AREAS)}): \S.*")
    inside: set[int] = set()
    for node in walk(tree):
        match node:
            case ast.Subscript(value=ast.Name(id="counters") | ast.Attribute(attr="counters" | "_counters")):
                said = node.slice.values[0] if isinstance(node.slice, ast.JoinedStr) else node.slice
                for text in texts(said):
                    assert text.partition(":")[0] in AREAS, f"{text!r}: {ADVICE}"
            case ast.JoinedStr(values=[ast.Constant(value=str(head)), *_]):
                inside |= {id(each) for each in node.values}
                if head.removesuffix(": ") in AREAS:
                    found.add(f"{head}…")
    for node in walk(tree):
        if isinstance(node, ast.Constant) and isinstance(node.value, str) and id(node) not in inside:
            found |= {node.value} if pattern.fullmatch(node.value) else set()
    return found


@cache
def all_reasons() -> set[str]:
    found = {reason for path in SOURCES for reason in reasons(path.read_text(encoding="utf-8"))}
    for area, files in SAID_BY.items():
        found.remove(f"{area}: …")
        for name in files:
            source = next((ROOT / "failover" / "net").rglob(f"{name}.py")).read_text(encoding="utf-8")
            found |= {f"{area}: {half}" for half in halves(source)}
    return found


def is_named(reason: str) -> bool:
    if reason.endswith("…"):
        return any(each.startswith(reason[:-1]) for each in LISTED)
    return reason in LISTED


@pytest.mark.xdist_group("reasons")
def test_every_reason_in_the_source_is_on_the_page():
    assert sorted(reason for reason in all_reasons() if not is_named(reason)) == [], ADVICE


@pytest.mark.xdist_group("reasons")
def test_every_reason_on_the_page_is_in_the_source():
    known = all_reasons()
    open_ended = tuple(reason[:-1] for reason in known if reason.endswith("…"))
    assert sorted(each for each in LISTED if each not in known and not each.startswith(open_ended)) == []


@pytest.mark.parametrize(
    ("source", "found"),
    [
        ('counters["data: planted"] += 1', {"data: planted"}),
        ('self.context.counters["data: a" if x else "data: b"] += 1', {"data: a", "data: b"}),
        ('def f():\n    raise MalformedBytes("data: planted")', {"data: planted"}),
        ('counters[f"initiation: {f()}"] += 1', {"initiation: …"}),
        ('counters[f"socket: {name}"] += 1', {"socket: …"}),
        ('log.info("hello: you")', set()),
    ],
)
def test_the_scanner_finds_an_injected_reason(source, found):
    assert reasons(source) == found


def test_the_scanner_finds_an_injected_reason_suffix():
    source = 'def f():\n self._drop("a")\n if x: raise MalformedBytes("b")\n return "no c" if y else (d, e)'
    assert halves(source) == {"a", "b", "no c"}


def test_the_scanner_rejects_a_reason_with_an_unknown_area():
    with pytest.raises(AssertionError, match="under its area"):
        reasons('self._counters["oddity: planted"] += 1')
