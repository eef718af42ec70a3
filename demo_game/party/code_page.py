"""Judges text that was decoded as Windows-1252, but may have been saved in another code page.

Almost any bytes are valid in every code page, and a few questions are too little text to identify one. So we never
guess another: a file that is evidently garbled is refused, and for any other, the user gets a line to check.
"""

import re

GARBLED_SHARE = 0.25
"""The share of the non-ASCII lines that must look wrong, so that a typo or an odd name does not refuse a file."""
_SIMILAR_CODE_PAGES = ("cp1250", "cp1254", "cp1257")
"""Central European, Turkish and Baltic, in order of priority."""
_ALPHABETS = {
    "Catalan and Italian": "àçèéìíîïòóùúü",
    "Danish, Norwegian and Swedish": "åäæéöøü",
    "Dutch": "áäèéêëíïóöúü",
    "Estonian, Finnish and German": "äéõöüßšž",
    "Faroese and Icelandic": "áæðéíóöøúýþ",
    "French": "àâæçèéêëîïôùûüÿœ",
    "Portuguese and Spanish": "àáâãçéêíñóôõúü",
}
_ACCENTED = set("".join(_ALPHABETS.values()))
_GARBLED = re.compile(
    r"""
    [a-z] [¹³¿¡£¥¯¾¼¶¢¤†‡‰ƒ\u201a\u02c6\u02dc] [a-zà-ÿ]  # a symbol inside a word
    | (?!\b[hnt][ÁÉÍÓÚ]) [a-z] [À-ÖØ-ÞŠŽŸŒ]  # a capital inside a word, except after an Irish prefix
    | ý.*[üç] | [üç].*ý  # Turkish, whose dotless i turns into an Icelandic letter
    """,
    re.VERBOSE,
)


def is_garbled(text: str) -> bool:
    """Return whether the text is evidently in no Western European language."""
    letters = [each for each in text if each.isalpha()]
    if 2 * sum(each.isascii() for each in letters) < len(letters):  # another script
        return True
    lines = [line for line in text.splitlines() if not line.isascii()]
    return sum(map(_looks_wrong, lines)) > GARBLED_SHARE * len(lines)


def most_doubtful(lines: list[str]) -> str:
    """Return the line in which a person would most likely notice a wrong code page."""

    def doubt(line: str) -> list[int]:
        data = line.encode("cp1252")
        differences = [len(set(line) - set(data.decode(other, "replace"))) for other in _SIMILAR_CODE_PAGES]
        return [_looks_wrong(line), *differences, not line.isascii()]

    return max(lines, key=doubt)


def _looks_wrong(line: str) -> bool:
    return bool(_GARBLED.search(line)) or not all(map(_fits_one_alphabet, re.findall(r"\w+", line.lower())))


def _fits_one_alphabet(word: str) -> bool:
    accented = _ACCENTED.intersection(word)
    return any(accented.issubset(alphabet) for alphabet in _ALPHABETS.values())
