"""`python -m tests.api_reference` writes docs/reference/api/ from the docstrings, and the texts below fields.

The sources are read, not run. The page of the commands comes from `command_reference`.
`tests/unit/test_api_reference.py` says when a page is old.
"""

from __future__ import annotations

import ast
import re
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from textwrap import dedent

import griffe

from tests import command_reference

ROOT = Path(__file__).parents[1]
FOLDER = ROOT / "docs" / "reference" / "api"
LINE_MAX = 100
SHORT = 330
MADE = "<!-- Made by `python -m tests.api_reference` from the docstrings: change those. -->"


@dataclass(frozen=True)
class Page:
    """A page of the reference, and the names on it in the order in which they are read."""

    title: str
    says: str
    names: str
    package: str = "failover"
    in_table: bool = False
    """Classes that need no more than a line each."""
    are_given: bool = False
    """Only the library makes such objects, so that no default is of interest."""


PAGES = {
    "members": Page(
        "Members",
        "How a program opens a member, and what it can ask of it.",
        "open_member Member start_member MemberThread Unreliable Invite Loss Group listed_games ListedGame"
        " ticket_by_code fingerprint open_witness Witness Address freeze_support",
    ),
    "your-code": Page(
        "State machine and server function",
        "What you write, and what it is given.",
        "StateMachine Context Host Request",
        are_given=True,
    ),
    "settings": Page(
        "Settings",
        "All options with their defaults. `Settings.from_toml` reads them from a file; a misspelt or"
        " impossible one raises `BadSettings`. [Choose settings](../../how-to/choose-settings.md) says which set"
        " to take.",
        "Settings Timing NetSettings FaultSettings Faults",
    ),
    "events": Page(
        "Events",
        "What `Member.poll` and `Member.events` tell. Up to 256 wait for their reader, who may come late:"
        " before you act as host, look at `Member.is_host`.",
        "BecomeHost StopHost HostChanged QuorumLost QuorumRegained MemberJoined MemberLeft JoinRequested"
        " StateDiverged VersionRaised GenerationBegan GenerationMet Rejoined EventsDropped Stopped Event",
        are_given=True,
    ),
    "errors": Page(
        "Errors",
        "Everything that the library raises on purpose is a `FailoverError`.",
        "FailoverError UsageError BadTicket BadAddress BadSettings NotHost Overloaded OutcomeUnknown Refused"
        " LossNotAccepted"
        " Superseded FoundedElsewhere WrongVersion NotAdmitted Unreachable Closed PortInUse StorageInUse"
        " StorageCorrupt StorageCopied StorageMissing StorageFailed MachineFailed ApplyFailed ServeHung"
        " ServeReturned MalformedBytes",
        in_table=True,
    ),
    "status": Page(
        "Status",
        "What `Member.status()` shows: of this member, of the others, and of the network between them.",
        "Status MemberStatus LinkStatus",
        are_given=True,
    ),
    "surroundings": Page(
        "Storages, transports, ids",
        "What a member stands on, for programs that bring their own; and the values by which things are named.",
        "Storage SqliteStorage MemoryStorage Transport UdpTransport NamedTransport Surroundings ClusterId MemberId"
        " Epoch Generation Term LogIndex",
    ),
    "machines": Page(
        "failover.machines",
        "State machines that are ready."
        " [Use a ready dictionary, queue or rules](../../how-to/use-a-ready-machine.md) shows them at work.",
        "Rules open_dictionary start_dictionary Dictionary DictionaryThread Draft Watch Picture Change ABSENT"
        " Absent open_queue start_queue Queue QueueThread Item QueuePicture Full NotHeld PLAIN TEXT RAW Codec"
        " use_queue DictionaryMachine QueueMachine",
        package="failover.machines",
    ),
    "testing": Page(
        "failover.testing",
        "Your game on simulated computers, and checkers."
        " [Test your failover](../../how-to/test-your-failover.md) shows them at work.",
        "Checked simulate Faults Stroke Link Report check_deterministic Command DeterminismReport made_up_member"
        " History Operation Outcome ANY_REPLY check_linearizable check_exactly_once check_order Result Verdict"
        " Violation NoProgress Undecided Model Register Read Write CompareAndSet KeyValue Get Put CompareAndPut"
        " Counter Add AppendOnlyList Append",
        package="failover.testing",
    ),
    "service": Page(
        "failover.service",
        "A member over HTTP. [HTTP](../http.md) has what can be asked.",
        "serve_http serve_monitor ServiceMachine ServicePicture dictionary_of queue_of",
        package="failover.service",
    ),
}


class Reference:
    """All pages, with links between them."""

    def __init__(self) -> None:
        self.root = griffe.load("failover", search_paths=[ROOT], resolve_aliases=True)
        self.items: dict[str, dict[str, griffe.Object]] = {}
        self.anchors: dict[str, str] = {}
        """Where each name is explained: `settings.md#timing`."""
        for page, about in PAGES.items():
            package = self._package(about)
            self.items[page] = {name: _target(package[name]) for name in about.names.split()}
            for name, item in self.items[page].items():
                self._add_anchors(page, name, item, about)
        for each in {about.package: self._package(about) for about in PAGES.values()}.values():
            placed = {
                name for page, about in PAGES.items() if about.package == each.path for name in self.items[page]
            }
            missing = {str(name).strip("'") for name in each.exports or ()} ^ placed
            assert not missing, f"{each.path}: tests/api_reference.py has no page for {sorted(missing)}"

    def _package(self, about: Page) -> griffe.Module:
        return self.root[about.package.partition(".")[2]] if "." in about.package else self.root

    def _add_anchors(self, page: str, name: str, item: griffe.Object, about: Page) -> None:
        anchor = f"{page}.md" if about.in_table else f"{page}.md#{name.lower()}"
        self.anchors.setdefault(name, anchor)
        self.anchors[f"{page} {name}"] = anchor
        for each in _members(item):
            has_heading = each.is_function and not about.in_table and not _is_short(each)
            own = f"{page}.md#{name.lower()}{each.name.lower()}" if has_heading else anchor
            self.anchors.setdefault(f"{name}.{each.name}", own)

    # --- pages ---

    def pages(self) -> Iterator[tuple[str, str]]:
        """The name of each file, and what is in it."""
        for page, about in PAGES.items():
            body = self._table_of_classes(page) if about.in_table else self._sections(page)
            yield (
                f"{page}.md",
                "\n\n".join([f"# {about.title}", MADE, self._linked(about.says, page), *body]) + "\n",
            )
        yield "README.md", self._index()

    def _index(self) -> str:
        rows = []
        for page, about in PAGES.items():
            names = [f"[`{name}`]({self.anchors[f'{page} {name}']})" for name in self.items[page]]
            rows.append(f"| [{about.title}]({page}.md) | {', '.join(names)} |")
        says = "All that `import failover` and its packages make public. What has no page here may change."
        return "\n".join(
            ["# API reference", "", MADE, "", says, "", "| page | names |", "| --- | --- |", *rows, ""]
        )

    def _sections(self, page: str) -> Iterator[str]:
        for name, item in self.items[page].items():
            yield f"## {name}"
            if item.is_class:
                yield from self._class(page, name, item)
            elif item.is_function:
                yield from self._function(page, name, item)
            else:
                yield f"```python\n{name} = {item.value}\n```"
                yield from self._text(page, "", item)

    def _table_of_classes(self, page: str) -> Iterator[str]:
        """Each with what it is a kind of: what catches the one catches the other."""
        rows = ["| error | is a | means, and what to do |", "| --- | --- | --- |"]
        for name, item in self.items[page].items():
            bases = " ".join(f"`{base}`" for base in item.bases)
            text = _in_a_row(item.docstring.value if item.docstring else "")
            fields = [each for each in _members(item) if each.is_attribute]
            if fields and item.name != "ApplyFailed":
                text += f" Has {' and '.join(f'`{each.name}`' for each in fields)}."
            rows.append(f"| `{name}` | {bases} | {self._linked(text, page, name)} |")
        yield "\n".join(rows)

    def _class(self, page: str, name: str, item: griffe.Class) -> Iterator[str]:
        makes = item.members.get("__init__")
        if makes is not None and makes.docstring and len(makes.parameters) > 1:
            yield self._signature(name, makes)
        yield from self._text(page, name, item)
        fields = [each for each in _members(item) if each.is_attribute]
        if fields:
            yield self._fields(page, name, item, fields)
        calls = [each for each in _members(item) if each.is_function]
        if calls:
            yield self._calls(page, name, calls)
        for each in calls:
            if not _is_short(each):
                yield f"### {name}.{each.name}"
                yield from self._function(page, name, each)

    def _fields(self, page: str, name: str, item: griffe.Class, fields: list[griffe.Attribute]) -> str:
        """A table; options have their defaults, and what the ready sets of settings have in place of these."""
        defaults = ["" if PAGES[page].are_given else _default(each) for each in fields]
        others = _ready_sets(self.root) if name == "Timing" else {}
        heads = ["option" if any(defaults) else "field", *(["default"] if any(defaults) else [])]
        heads += [f"`{each}()`" for each in others] + ["type", "means"]
        rows = [heads, ["---"] * len(heads)]
        for each, default in zip(fields, defaults, strict=True):
            row = [f"`{each.name}`", *([f"`{default}`" if default else ""] if any(defaults) else [])]
            row += [f"`{values[each.name]}`" if each.name in values else "" for values in others.values()]
            kind = str(each.annotation or "").replace("|", "\\|")
            text = _in_a_row(each.docstring.value if each.docstring else "")
            rows.append([*row, f"`{kind}`" if kind else "", self._linked(text, page, name)])
        return "\n".join(f"| {' | '.join(row)} |" for row in rows)

    def _calls(self, page: str, name: str, calls: list[griffe.Function]) -> str:
        """All methods in a table: the short ones whole, the others with their first sentence and a link."""
        rows = ["| call | does |", "| --- | --- |"]
        for each in calls:
            text = each.docstring.value
            if _is_short(each):
                call = f"`{_call(each.name, each)}`".replace("|", "\\|")
            else:
                call, text = f"[`{each.name}`](#{name.lower()}{each.name.lower()})", text.partition("\n\n")[0]
            rows.append(f"| {call} | {self._linked(_in_a_row(text), page, name)} |")
        return "\n".join(rows)

    def _function(self, page: str, of: str, item: griffe.Function) -> Iterator[str]:
        yield self._signature(item.name, item)
        yield from self._text(page, of, item)

    def _signature(self, name: str, item: griffe.Function) -> str:
        return f"```python\n{_call(name, item)}\n```"

    # --- texts ---

    def _text(self, page: str, of: str, item: griffe.Object) -> Iterator[str]:
        if item.docstring is None:
            return
        for section in item.docstring.parse("google", warnings=False):
            match section.kind.value:
                case "text":
                    yield from (self._paragraph(each, page, of) for each in section.value.split("\n\n"))
                case "parameters":
                    rows = [f"| `{each.name}` | {self._cell(each, page, of)} |" for each in section.value]
                    yield "\n".join(["| argument | |", "| --- | --- |", *rows])
                case "raises":
                    rows = [f"| {self._names(each)} | {self._cell(each, page, of)} |" for each in section.value]
                    yield "\n".join(["| raises | when |", "| --- | --- |", *rows])
                case "returns":
                    said = " ".join(self._cell(each, page, of) for each in section.value)
                    yield f"**Returns** {said}"
                case "admonition":
                    yield f"{section.title}:"
                    yield from (
                        self._paragraph(each, page, of) for each in section.value.description.split("\n\n")
                    )
                case kind:
                    raise AssertionError(f"{item.path}: a section of the kind {kind}")

    def _names(self, raised: griffe.DocstringRaise) -> str:
        names = re.findall(r"\w+", str(raised.annotation))
        return ", ".join(self._linked(f"`{name}`", "") for name in names)

    def _cell(self, element: griffe.DocstringElement, page: str, of: str) -> str:
        return self._linked(_in_a_row(element.description), page, of)

    def _paragraph(self, text: str, page: str, of: str) -> str:
        if text.lstrip().startswith(">>>"):
            code = re.sub(r"^(>>>|\.\.\.) ?|\s*# doctest:.*$", "", dedent(text), flags=re.M)
            return f"```python\n{code}\n```"
        lines = text.split("\n")
        return self._linked(
            text if any(line.startswith(("- ", " ")) for line in lines) else " ".join(lines), page, of
        )

    def _linked(self, text: str, page: str, of: str = "") -> str:
        """Names in backticks lead to where they are explained, and files of docs/ to their pages."""

        def to_name(match: re.Match[str]) -> str:
            name = match[1].removesuffix("()").removeprefix("failover.")
            if name == of:
                return match[0]
            anchor = next(filter(None, map(self.anchors.get, (f"{of}.{name}", f"{page} {name}", name))), None)
            if anchor is None or anchor in (f"{page}.md", f"{page}.md#{of.lower()}"):
                return match[0]
            return f"[{match[0]}]({anchor.removeprefix(f'{page}.md') if page else anchor})"

        def to_page(match: re.Match[str]) -> str:
            title = (ROOT / match[0]).read_text(encoding="utf-8").partition("\n")[0].removeprefix("# ")
            return f"[{title}](../../{match[1]})"

        text = re.sub(r"(?<!\[)`([A-Za-z_][\w.]*(?:\(\))?)`", to_name, text)
        return re.sub(r"\bdocs/([\w/-]+\.md)", to_page, text)


def _target(item: griffe.Object | griffe.Alias) -> griffe.Object:
    return item.final_target if item.is_alias else item


def _members(item: griffe.Object) -> list[griffe.Object]:
    """The public ones, as they stand in the source; of attributes those with a text or an option's type."""
    if not item.is_class:
        return []
    found = [each for name, each in item.members.items() if not name.startswith("_") and not each.is_alias]
    lists_all = "dataclass" in item.labels or "Enum" in map(str, item.bases)
    return [each for each in found if each.docstring or (each.is_attribute and lists_all)]


def _is_short(item: griffe.Function) -> bool:
    """Whether a row of a table has room for all of it."""
    text = item.docstring.value
    has_sections = any(each.kind.value != "text" for each in item.docstring.parse("google", warnings=False))
    return len(text) < SHORT and not has_sections and len(_call(item.name, item)) < LINE_MAX and ">>>" not in text


def _call(name: str, item: griffe.Function) -> str:
    """As one writes it; `await` and `async with` where that is how."""
    parameters = [each for each in item.parameters if each.name not in ("self", "cls")]
    words, star = [], False
    for each in parameters:
        by_name = each.kind is griffe.ParameterKind.keyword_only
        words += ["*"] if by_name and not star else []
        star = star or by_name or each.kind is griffe.ParameterKind.var_positional
        sign = {"variadic positional": "*", "variadic keyword": "**"}.get(each.kind.value, "")
        default = (
            f" = {_constant(str(each.default), item.module)}" if each.default is not None and not sign else ""
        )
        words.append(f"{sign}{each.name}" + (f": {each.annotation}" if each.annotation else "") + default)
    returned = str(item.returns or "None")
    before, after = "await " if "async" in item.labels else "", f" -> {returned}" if returned != "None" else ""
    if any("contextmanager" in str(each.value) for each in item.decorators):
        before, after = "async with ", f" as {re.findall(r'[a-z]+', returned.lower())[1]}"
    elif item.name == "__init__":
        before, after = "", ""
    line = f"{before}{name}({', '.join(words)}){after}"
    if len(line) > LINE_MAX:
        line = f"{before}{name}(\n" + "".join(f"    {word},\n" for word in words) + f"){after}"
    return line


def _default(item: griffe.Attribute) -> str:
    """What an option is if nobody says it, with numbers as Python and TOML read them; "" for what is no option."""
    value, module = str(item.value), item.module
    if not {"instance-attribute", "class-attribute"} <= item.labels or "init=False" in value:
        return ""
    if made := re.fullmatch(r"field\(default_factory=(\w+)\)", value):
        return f"{made[1]}()"
    return _constant(value.removeprefix("field(default=").partition(", compare")[0], module)


def _constant(value: str, module: griffe.Module) -> str:
    """A default as one may write it: `CODE_S` is 600.0, and `64 * 1024` is 65_536."""
    if value.isupper() and value in module.members:
        value = re.sub(r"^_Default\((.*)\)$", r"\1", str(_target(module[value]).value))
    if re.fullmatch(r"[\d_ *<]+", value):
        number = eval(value)
        return f"{number:_}" if number >= 10_000 else str(number)
    return value.replace("'", '"')


def _ready_sets(root: griffe.Object) -> dict[str, dict[str, str]]:
    """Return the timings of the presets, as their source code gives them."""
    found = {}
    for name in ("wired", "internet", "steady"):
        code = ast.parse(dedent(_target(root["Settings"])[name].source))
        calls = (
            each for each in ast.walk(code) if isinstance(each, ast.Call) and ast.unparse(each.func) == "Timing"
        )
        found[name] = {str(each.arg): ast.unparse(each.value) for each in next(calls).keywords}
    return found


def _in_a_row(text: str) -> str:
    """A text as one cell of a table."""
    return re.sub(r"\s+", " ", text).strip().replace("|", "\\|")


def written() -> dict[Path, str]:
    """All pages that are made, with what is in them."""
    pages = {FOLDER / name: text for name, text in Reference().pages()}
    return pages | {FOLDER.parent / "commands.md": command_reference.page()}


def main() -> None:
    """Write the pages that differ, and say which."""
    pages = written()
    for path in FOLDER.glob("*.md"):
        if path not in pages:
            path.unlink()
    for path, text in pages.items():
        if not path.exists() or path.read_text(encoding="utf-8") != text:
            path.write_text(text, encoding="utf-8")
            sys.stdout.write(f"wrote {path.relative_to(ROOT)}\n")


if __name__ == "__main__":
    main()
