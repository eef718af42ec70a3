"""Prepares right-to-left text for pygame and pyglet, which draw every line from left to right."""

import re
import unicodedata
from functools import cache
from itertools import groupby
from operator import itemgetter

_RIGHT_TO_LEFT = (
    (0x0590, 0x08FF),  # Hebrew, Arabic, Syriac, Thaana, N'Ko, Samaritan, Mandaic
    (0xFB1D, 0xFDFF),  # Hebrew and Arabic presentation forms
    (0xFE70, 0xFEFF),
    (0x10800, 0x10FFF),
    (0x1E800, 0x1EFFF),
)
_KINDS = {"L": "L", "R": "R", "AL": "R", "EN": "N", "AN": "N"}
"""Maps Unicode bidirectional classes to L (left-to-right), R (right-to-left) or N (number).

Classes that are not listed are treated as neutral.
"""
_MIRRORED = str.maketrans("()[]{}<>«»", ")(][}{><»«")
_LAM_ALEF = re.compile("[\ufedf\ufee0][\ufe82\ufe84\ufe88\ufe8e]")


def displayed(text: str, *, is_english: bool = True) -> str:
    """Return a line with its right-to-left words reversed, and with Arabic letters joined.

    A line of English runs from left to right, even if it starts with a Hebrew name. In any other line, the first
    letter sets the direction.
    """
    if text.isascii() or not _has_right_to_left(text):
        return text
    return _reorder(_join_letters(text), base="L" if is_english else "")


def _has_right_to_left(text: str) -> bool:
    return any(first <= ord(sign) <= last for sign in text for first, last in _RIGHT_TO_LEFT)


def _reorder(line: str, base: str) -> str:
    """Reorder a line for display with a simplified version of the Unicode bidirectional algorithm.

    The result is good enough for names and chat. The rules are:

    - The first letter sets the direction of the line, unless `base` is "L".
    - Spaces and punctuation between two words of the same direction take that direction.
    - All other spaces and punctuation take the direction of the line.
    - A closing parenthesis takes the direction of the opening one.
    - Digits keep their order.
    - Unicode's explicit embedding characters are ignored.
    """
    kinds = [_KINDS.get(unicodedata.bidirectional(character), " ") for character in line]
    base = base or next((kind for kind in kinds if kind in "LR"), "L")
    directions, last = [], base
    for kind in kinds:
        last = kind if kind in "LR" else last
        directions.append(last if kind == "N" else kind)  # a number takes the direction of the preceding text
    padded = base + "".join(directions) + base
    resolved = re.sub(
        r"(?<=(\S)) +(?=(\S))", lambda gap: (gap[1] if gap[1] == gap[2] else base) * len(gap[0]), padded
    )
    sides = list(resolved[1:-1])
    for brackets in re.finditer(r"\([^()]*\)", line):
        sides[brackets.end() - 1] = sides[brackets.start()]
    runs = []
    for direction, group in groupby(zip(line, sides, strict=True), key=itemgetter(1)):
        run = "".join(character for character, _ in group)
        if direction == "R":
            run = "".join(reversed(re.findall(r"\d+(?:[.,:]\d+)*|.", run.translate(_MIRRORED), re.DOTALL)))
        runs.append(run)
    return "".join(reversed(runs) if base == "R" else runs)


def _join_letters(text: str) -> str:
    """Replace each Arabic letter by the presentation form that connects it to its neighbors."""
    forms = _presentation_forms()
    letters = list(text)
    positions = [index for index, letter in enumerate(text) if not unicodedata.combining(letter)]
    bases = ["", *(text[index] for index in positions), ""]
    for index, before, letter, after in zip(positions, bases, bases[1:], bases[2:], strict=False):
        joins_before = (before, "initial") in forms and (letter, "final") in forms
        joins_after = (letter, "initial") in forms and (after, "final") in forms
        if joins_before:
            letters[index] = forms[letter, "medial" if joins_after else "final"]
        elif joins_after:
            letters[index] = forms[letter, "initial"]
    return _LAM_ALEF.sub(lambda pair: _ligature(*pair[0]), "".join(letters))


def _ligature(lam: str, alef: str) -> str:
    """Return the single character that Arabic requires for a lam that is followed by an alef."""
    letter = unicodedata.name(alef).removeprefix("ARABIC LETTER ").removesuffix(" FINAL FORM")
    form = "FINAL" if "MEDIAL" in unicodedata.name(lam) else "ISOLATED"
    return unicodedata.lookup(f"ARABIC LIGATURE LAM WITH {letter} {form} FORM")


@cache
def _presentation_forms() -> dict[tuple[str, str], str]:
    """Map a letter and the name of a form to its character. Unicode records that as "<initial> 0628"."""
    forms = {}
    for character in map(chr, [*range(0xFB50, 0xFBE8), *range(0xFBFC, 0xFC00), *range(0xFE80, 0xFEF5)]):
        if match := re.fullmatch(r"<(\w+)> (\w+)", unicodedata.decomposition(character)):
            forms[chr(int(match[2], 16)), match[1]] = character
    return forms
