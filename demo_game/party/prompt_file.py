"""Reads a group's own prompts from a text file or a spreadsheet's export."""

from collections.abc import Callable
from pathlib import Path

import chardet

from demo_game.party import deck, spreadsheet
from demo_game.party.answers import folded, normalized

FILE_SIZE_MAX = 1_000_000
_UNICODE = ("ascii", "utf-8", "utf-16", "utf-32")
"""The prefixes of the encodings that are accepted.

A few questions are too little text to identify a legacy code page. Of 8,609 files with 3 to 15 lines in 14 code
pages, chardet 7.9 misread 64, so such a file is refused instead.
"""
_OTHER_FORMATS = {
    b"{\\rtf": "an RTF document",
    b"PK\x03\x04": "a DOCX, XLSX, ODT or other ZIP file",
    b"\xd0\xcf\x11\xe0": "a Word or Excel document",
    b"%PDF": "a PDF document",
}
_SAVE_AS_TEXT = "save it as plain text in UTF-8, with one prompt per line"
_SAVE_AS_UTF_8 = 'save it again with the encoding UTF-8, or from a spreadsheet as "CSV UTF-8"'


class BadPromptFile(ValueError):
    """The message gives the cause and the remedy in one line."""


def read_prompts(path: Path, warn: Callable[[str], None] = lambda doubt: None) -> list[str]:
    """Return the distinct prompts in a file, in order. Raises BadPromptFile.

    If a usable file can be read in more than one way, `warn` is called with a line that names the doubt.
    """
    try:
        with path.open("rb") as file:
            data = file.read(FILE_SIZE_MAX + 1)
    except OSError as error:
        raise BadPromptFile(f"cannot read it: {error.strerror}") from None
    for start, kind in _OTHER_FORMATS.items():
        if data.startswith(start):
            raise BadPromptFile(f"it is {kind}; {_SAVE_AS_TEXT}")
    if len(data) > FILE_SIZE_MAX:
        raise BadPromptFile(f"it is larger than the limit of {FILE_SIZE_MAX:,} bytes")
    doubts: list[str] = []
    prompts = _distinct(_numbered_entries(path, data, doubts.append))
    if problem := deck.problem_with(prompts):
        raise BadPromptFile(problem)
    for doubt in doubts:
        warn(doubt)
    return prompts


def _distinct(entries: dict[int, str]) -> list[str]:
    found: dict[str, str] = {}
    for number, entry in entries.items():
        line = normalized(entry)
        if len(line) > deck.PROMPT_LENGTH_MAX:
            limit = deck.PROMPT_LENGTH_MAX
            raise BadPromptFile(f"line {number} has {len(line)} characters, and the limit is {limit}; shorten it")
        if line:
            found.setdefault(folded(line), line)
    return list(found.values())


def _numbered_entries(path: Path, data: bytes, warn: Callable[[str], None]) -> dict[int, str]:
    """Return a spreadsheet's prompts, or else the text's lines, by line number."""
    encoding = (chardet.detect(data, max_bytes=FILE_SIZE_MAX)["encoding"] or "").lower()
    if not encoding:
        raise BadPromptFile(f"it holds binary data; {_SAVE_AS_TEXT}")
    if not encoding.startswith(_UNICODE):
        raise BadPromptFile(f"its encoding is not UTF-8 or UTF-16; {_SAVE_AS_UTF_8}")
    try:
        text = data.decode(encoding)
    except UnicodeDecodeError as error:
        raise BadPromptFile(f"byte {error.start + 1} is not valid {encoding.upper()}; {_SAVE_AS_UTF_8}") from None
    # Excel's "Unicode Text" is a table in UTF-16, although its name ends with .txt.
    is_from_excel = encoding == "utf-16" and spreadsheet.has_quoted_cell(text)
    if path.suffix.lower() in (".csv", ".tsv") or is_from_excel:
        return spreadsheet.numbered_entries(text, warn)
    lines = dict(enumerate(text.splitlines(), 1))
    if rows := [number for number, line in lines.items() if spreadsheet.looks_like_row(line)]:
        remedy = "if a spreadsheet saved the file, end its name with .csv"
        warn(f"line {rows[0]} is read as {lines[rows[0]]!r}; {remedy}")
    return lines
