"""Reads a group's own prompts from a text file, whichever editor or system has saved it."""

from __future__ import annotations

import codecs
import re
from pathlib import Path

from demo_game.party import deck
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
    b"PK\x03\x04": "a DOCX, ODT or other ZIP file",
    b"\xd0\xcf\x11\xe0": "a Word or Excel document",
    b"%PDF": "a PDF document",
}
_BINARY = re.compile("[\x00-\x08\x0e-\x19\x1b-\x1f]")
"""The control characters that no text file has. Old DOS editors end a file with 0x1A."""
_SAVE_AS_TEXT = "save it as plain text in UTF-8, with one prompt per line"


class BadPromptFile(ValueError):
    """The message gives the cause and the remedy in one line."""


def read_prompts(path: Path) -> list[str]:
    """Return the distinct prompts in a file, in order. Raises BadPromptFile."""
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
    prompts = _distinct_lines(_decoded(data))
    if problem := deck.problem_with(prompts):
        raise BadPromptFile(problem)
    return prompts


def _distinct_lines(text: str) -> list[str]:
    found: dict[str, str] = {}
    for number, line in enumerate(map(normalized, text.splitlines()), 1):
        if len(line) > deck.PROMPT_LENGTH_MAX:
            limit = deck.PROMPT_LENGTH_MAX
            raise BadPromptFile(f"line {number} has {len(line)} characters, and the limit is {limit}; shorten it")
        if line:
            found.setdefault(folded(line), line)
    return list(found.values())


def _decoded(data: bytes) -> str:
    try:
        text = _decode(data)
    except UnicodeDecodeError:
        raise BadPromptFile(f"it is not UTF-8, UTF-16 or Windows-1252 text; {_SAVE_AS_TEXT}") from None
    if _BINARY.search(text):
        raise BadPromptFile(f"it holds binary data; {_SAVE_AS_TEXT}")
    return text


def _decode(data: bytes) -> str:
    for mark, encoding in _BYTE_ORDER_MARKS.items():
        if data.startswith(mark):
            return data.decode(encoding)
    if encoding := _unmarked_utf_16(data):
        return data.decode(encoding)
    try:
        return data.decode()
    except UnicodeDecodeError:
        text = data.decode("cp1252")
    # Almost any bytes are valid Windows-1252. Western text is mostly ASCII, unlike that of other code pages.
    letters = [each for each in text if each.isalpha()]
    if 2 * sum(each.isascii() for each in letters) < len(letters):
        raise BadPromptFile(f"it is in an encoding that cannot be identified; {_SAVE_AS_TEXT}")
    return text


def _unmarked_utf_16(data: bytes) -> str:
    """Return the variant of UTF-16 in which the data has more line breaks and spaces, or "" if it has none."""
    units = [data[start : start + 2] for start in range(0, len(data), 2)]
    little = sum(unit in (b"\n\0", b"\r\0", b" \0") for unit in units)
    big = sum(unit in (b"\0\n", b"\0\r", b"\0 ") for unit in units)
    if little == big:
        return ""
    return "utf-16-le" if little > big else "utf-16-be"
