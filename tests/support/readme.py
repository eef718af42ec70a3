"""The README's two programs, and the programs of the guides to which it links."""

import re
import textwrap
from pathlib import Path

from tests.support.paths import ROOT


def blocks(page: str) -> list[str]:
    """Return the Python code blocks of a page, given its path in the repository."""
    return re.findall(r"```python\n(.*?)```", (ROOT / page).read_text(encoding="utf-8"), re.DOTALL)


TRIO_SERVER, GUESS = blocks("README.md")
OWN_SERVER = blocks("docs/hosting/in-process.md")[1]
PORTED_LOOP = blocks("docs/rooms/porting.md")[0]


def write_script_game(folder: Path) -> None:
    """Save the two files of the guide to server scripts."""
    for name, source in zip(("server.py", "client.py"), blocks("docs/hosting/server-script.md"), strict=True):
        (folder / name).write_text(source, encoding="utf-8")


def guess_with(*attributes: str, on_word: str = "") -> str:
    """Return the guessing game with more class attributes, and with code to run for a line that is no number."""
    program = GUESS
    for line in attributes:
        program = program.replace("    min_players", f"    {line}\n    min_players")
    indent = " " * 16
    hint = f'{indent}print("Type a number.")\n'
    assert program.count(hint) == 1
    return program.replace(hint, f"{textwrap.indent(on_word, indent)}\n{hint}")
