"""The README's three programs."""

import re
import textwrap

from tests.support.paths import ROOT

_TEXT = (ROOT / "README.md").read_text(encoding="utf-8")
OWN_SERVER, PORTED_LOOP, GUESS = re.findall(r"```python\n(.*?)```", _TEXT, re.DOTALL)


def guess_with(*attributes: str, before_closing: str = "") -> str:
    """Return the guessing game with more class attributes, and with code to run after its input has ended."""
    program = GUESS
    for line in attributes:
        program = program.replace("    min_players", f"    {line}\n    min_players")
    body, call = program.rsplit("\n\n\n", 1)
    return "\n".join([body, textwrap.indent(before_closing, " " * 8), call])
