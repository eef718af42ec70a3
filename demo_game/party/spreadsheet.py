"""Finds the prompts in a table that a spreadsheet has exported."""

import csv
import io
import re
from collections.abc import Callable

Rows = dict[int, list[str]]
"""The cells of each row that is not blank, by the number of the line on which the row starts."""

_SEPARATOR_HINT = re.compile(r"\Asep=[,;\t|](?=[\r\n])")
"""A first line that names the delimiter, for Excel."""
_DELIMITER = re.compile(r"\t|[,;](?! )")
_NO_DELIMITER = "\x1f"
_QUOTED_CELL = re.compile(r'(?:^|\t)"((?:[^"]|"")*)"(?=[\t\r]|$)', re.MULTILINE)
_ROW = re.compile(r'^".*"$|^[,;]|[,;]$|\t')


def has_quoted_cell(text: str) -> bool:
    """Return whether a cell between tabs is quoted because it has a comma, a quote or a line break."""
    return any(set(cell) & set(',"\n') for cell in _QUOTED_CELL.findall(text))


def looks_like_row(line: str) -> bool:
    """Return whether a line of a text file has the quotes or the delimiters of an exported row."""
    return bool(_ROW.search(line.strip()))


def numbered_entries(text: str, warn: Callable[[str], None]) -> dict[int, str]:
    """Return a table's prompts by line number."""
    text = _SEPARATOR_HINT.sub("", text)
    table = _table(text)
    rows = table or _parse(text, _NO_DELIMITER)
    if not rows:
        if '"' in text:
            warn("it is not a regular table, so each line is one prompt, with its quotes")
        return dict(enumerate(text.splitlines(), 1))
    columns = [column for column in zip(*rows.values(), strict=True) if "".join(column).strip()]
    if not columns:
        return {}
    wordiest = max(columns, key=lambda column: sum(map(str.isalpha, "".join(column))))
    first = next(cell for cell in wordiest if cell.strip())
    if len(columns) > 1:
        warn(f"it has {len(columns)} columns; using every cell of the one that starts with {first!r}")
    elif not table and (ragged := next(filter(_DELIMITER.search, wordiest), "")):
        warn(f"{ragged!r} is used as one prompt; if it is several cells, delete the other columns")
    elif _looks_like_heading(first, wordiest):
        warn(f"{first!r} is used as a prompt; if it is a heading, delete that row")
    return dict(zip(rows, wordiest, strict=True))


def _table(text: str) -> Rows:
    """Return the rows if all have the same number of cells, which is at least two."""
    for delimiter in "\t;,":
        rows = _parse(text, delimiter)
        widths = {len(row) for row in rows.values()}
        if len(widths) == 1 and widths != {1}:
            is_punctuation = all(row[1].startswith(" ") for row in rows.values())
            if not is_punctuation:
                return rows
    return {}


def _parse(text: str, delimiter: str) -> Rows:
    """Return no rows if the quoting is invalid."""
    reader = csv.reader(io.StringIO("\n".join(text.splitlines())), delimiter=delimiter, strict=True)
    rows = {}
    number = 1
    try:
        for row in reader:
            if len(row) > 1 or "".join(row).strip():
                rows[number] = row
            number = reader.line_num + 1
    except csv.Error:
        return {}
    return rows


def _looks_like_heading(first: str, column: tuple[str, ...]) -> bool:
    return "?" not in first and (first.isalpha() or any("?" in cell for cell in column))
