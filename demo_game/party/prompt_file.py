"""Reads a group's own prompts from a text file, whichever editor or system has saved it."""

import codecs
import re
from collections.abc import Callable
from pathlib import Path

from demo_game.party import code_page, deck, spreadsheet
from demo_game.party.answers import folded, normalized

FILE_SIZE_MAX = 1_000_000
_BYTE_ORDER_MARKS = {
    codecs.BOM_UTF32_LE: "utf-32",  # first, because it starts with the mark of UTF-16
    codecs.BOM_UTF32_BE: "utf-32",
    codecs.BOM_UTF16_LE: "utf-16",
    codecs.BOM_UTF16_BE: "utf-16",
    codecs.BOM_UTF8: "utf-8-sig",
}
_OTHER_FORMATS = {
    b"{\\rtf": "an RTF document",
    b"PK\x03\x04": "a DOCX, XLSX, ODT or other ZIP file",
    b"\xd0\xcf\x11\xe0": "a Word or Excel document",
    b"%PDF": "a PDF document",
}
_BINARY = re.compile("[\x00-\x08\x0e-\x19\x1b-\x1f]")
"""The control characters that no text file has. Old DOS editors end a file with 0x1A."""
_SAVE_AS_TEXT = "save it as plain text in UTF-8, with one prompt per line"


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
    text = _decoded(data, doubts.append)
    is_csv = path.suffix.lower() in (".csv", ".tsv")
    prompts = _distinct(spreadsheet.numbered_entries(text, is_csv=is_csv, warn=doubts.append))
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


def _decoded(data: bytes, warn: Callable[[str], None]) -> str:
    try:
        text = _decode(data, warn)
    except UnicodeDecodeError:
        raise BadPromptFile(f"it is not UTF-8, UTF-16 or Windows-1252 text; {_SAVE_AS_TEXT}") from None
    if _BINARY.search(text):
        raise BadPromptFile(f"it holds binary data; {_SAVE_AS_TEXT}")
    return text


def _decode(data: bytes, warn: Callable[[str], None]) -> str:
    for mark, encoding in _BYTE_ORDER_MARKS.items():
        if data.startswith(mark):
            return data.decode(encoding)
    if encoding := _unmarked_utf_16(data):
        return data.decode(encoding)
    try:
        return data.decode()
    except UnicodeDecodeError:
        text = data.decode("cp1252")
    if _BINARY.search(text):  # the caller reports this
        return text
    lines = text.splitlines()
    line = code_page.most_doubtful(lines)
    reading = f"line {lines.index(line) + 1} reads {line[: deck.PROMPT_LENGTH_MAX]!r}"
    if code_page.is_garbled(text):
        raise BadPromptFile(f"it is in an encoding that cannot be identified ({reading}); {_SAVE_AS_TEXT}")
    warn(f"assuming the encoding Windows-1252, in which {reading}; if that is wrong, save the file in UTF-8")
    return text


def _unmarked_utf_16(data: bytes) -> str:
    """Return the variant of UTF-16 in which the data has more line breaks and spaces, or "" if it has none."""
    units = [data[start : start + 2] for start in range(0, len(data), 2)]
    little = sum(unit in (b"\n\0", b"\r\0", b" \0") for unit in units)
    big = sum(unit in (b"\0\n", b"\0\r", b"\0 ") for unit in units)
    if little == big:
        return ""
    return "utf-16-le" if little > big else "utf-16-be"
