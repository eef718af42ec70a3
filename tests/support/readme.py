"""The README's programs, and the programs of the guides to which it links."""

import re
import subprocess
import textwrap
from pathlib import Path

from tests.support.paths import ROOT

_BLOCK = re.compile(r"```python\n(.*?)```", re.DOTALL)


def blocks(page: str) -> list[str]:
    """Return the Python code blocks of a page, given its path in the repository."""
    return _BLOCK.findall((ROOT / page).read_text(encoding="utf-8"))


def released_blocks(release: str, page: str) -> list[str]:
    """Like `blocks`, for the page as it was at a commit."""
    return _BLOCK.findall(
        subprocess.check_output(["git", "show", f"{release}:{page}"], cwd=ROOT, encoding="utf-8")
    )


GOLD_SERVER, GOLD_CLIENT, GOLD_PLAY, TRIO_SERVER = blocks("README.md")
RETRYING_SERVE, SCRIPT_CLIENT = blocks("docs/hosting/saving.md")
(PLAIN_SERVE,) = re.findall(r"def serve\(.*?\n(?=\n\n)", GOLD_SERVER, re.DOTALL)
SCRIPT_SERVER = GOLD_SERVER.replace(PLAIN_SERVE, RETRYING_SERVE)
(GUESS,) = blocks("docs/rooms/quickstart.md")
OWN_SERVER = blocks("docs/hosting/in-process.md")[1]
PORTED_LOOP = blocks("docs/rooms/porting.md")[0]


def write_launched_game(folder: Path) -> None:
    """Save the three files of the README's game with a server script."""
    for name, source in (("server.py", GOLD_SERVER), ("client.py", GOLD_CLIENT), ("play.py", GOLD_PLAY)):
        (folder / name).write_text(source, encoding="utf-8")


def write_script_game(folder: Path) -> None:
    """Save the two files of the guide's version of that game, whose client reconnects and retries its move."""
    (folder / "server.py").write_text(SCRIPT_SERVER, encoding="utf-8")
    (folder / "client.py").write_text(with_whole_lines(SCRIPT_CLIENT), encoding="utf-8")


def with_whole_lines(client: str) -> str:
    """Make a client print its gold in one write. Unbuffered, another thread's output could split the line."""
    call = 'print("Gold:", gold.strip())'
    assert client.count(call) == 1
    return client.replace(call, r'print(f"Gold: {gold.strip()}\n", end="")')


def guess_with(*attributes: str, on_word: str = "") -> str:
    """Return the guessing game with more class attributes, and with code for a line that is not a number."""
    program = GUESS
    for line in attributes:
        program = program.replace("    min_players", f"    {line}\n    min_players")
    indent = " " * 16
    hint = f'{indent}print("Type a number.")\n'
    assert program.count(hint) == 1
    return program.replace(hint, f"{textwrap.indent(on_word, indent)}\n{hint}")
