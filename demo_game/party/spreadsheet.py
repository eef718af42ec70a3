"""Recognizes the text that a spreadsheet exports. Typed questions also have commas and quotes, and keep them."""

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


def numbered_entries(text: str, *, is_csv: bool, warn: Callable[[str], None]) -> dict[int, str]:
    """Return a table's prompts, or else the text's lines, by line number. `is_csv` comes from the file's name."""
    text = _SEPARATOR_HINT.sub("", text)
    lines = dict(enumerate(text.splitlines(), 1))
    table = _table(text)
    rows = table or _parse(text, _NO_DELIMITER)
    if not rows:
        if is_csv and '"' in text:
            warn("it is not a regular table, so each line is one prompt, with its quotes")
        return lines
    columns = [column for column in zip(*rows.values(), strict=True) if "".join(column).strip()]
    if not columns:
        return {}
    wordiest = max(columns, key=lambda column: sum(map(str.isalpha, "".join(column))))
    cells = dict(zip(rows, wordiest, strict=True))
    if is_csv:
        first = next(cell for cell in wordiest if cell.strip())
        if len(columns) > 1:
            warn(f"it has {len(columns)} columns; using every cell of the one that starts with {first!r}")
        elif not table and (ragged := next(filter(_DELIMITER.search, wordiest), "")):
            warn(f"{ragged!r} is used as one prompt; if it is several cells, delete the other columns")
        elif _looks_like_heading(first, wordiest):
            warn(f"{first!r} is used as a prompt; if it is a heading, delete that row")
        return cells

    changed = [number for number, cell in cells.items() if cell.strip() != lines[number].strip()]
    if not changed:
        return lines
    number = changed[0]
    if len(columns) == 1 and _has_spreadsheet_quoting(lines, cells):
        warn(f"it seems to come from a spreadsheet, so line {number} is read as {cells[number]!r}")
        return cells
    warn(f"line {number} is read as {lines[number]!r}; if a spreadsheet saved the file, end its name with .csv")
    return lines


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


def _has_spreadsheet_quoting(lines: dict[int, str], cells: dict[int, str]) -> bool:
    """Return whether quotes are doubled inside a cell, or surround exactly the cells that need them."""
    quoted = {number for number in cells if lines[number].lstrip("\t;,").startswith('"')}
    if any('"' in cells[number] for number in quoted):
        return True
    return any(
        quoted == {number for number, cell in cells.items() if set(cell) & {delimiter, '"', "\n"}}
        for delimiter in "\t;,"
    )


def _looks_like_heading(first: str, column: tuple[str, ...]) -> bool:
    return "?" not in first and (first.isalpha() or any("?" in cell for cell in column))
